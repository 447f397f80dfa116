import type { Granted } from '../grants.ts';

export interface MachineReport {
  readonly diskFreeBytes: number | undefined;
  /** The resident memory of this process. */
  readonly memoryBytes: number | undefined;
  readonly maxMemoryBytes: number;
  /** The CPU time of all threads of this process since it began. */
  readonly cpuUsedMs: number | undefined;
  /** This process's part of the node's CPU limit. */
  readonly cpuLimitCores: number | undefined;
  /** The turns of the event loop since the process began. */
  readonly turns: number | undefined;
  /** When this node last took part in a complete backup; 0 if it never has. */
  readonly lastBackupMs: number | undefined;
  /** Where the console listens. Undefined if it is off. */
  readonly console: { readonly host: string; readonly port: number; readonly isSecure: boolean } | undefined;
}

export function machineReport({ config, runtime, checkpoints }: Granted<'backups'>): MachineReport {
  const { adminHost: host, adminPort: port, maxMemoryBytes } = config;
  return {
    diskFreeBytes: ifReadable(() => runtime.fileSystem.space?.(config.dataDirectory)?.freeBytes),
    memoryBytes: runtime.processUsage?.().residentBytes,
    maxMemoryBytes,
    cpuUsedMs: runtime.cpu?.usedMs(),
    cpuLimitCores: runtime.cpu?.limitCores(),
    turns: runtime.turns?.(),
    lastBackupMs: ifReadable(() => checkpoints.lastBackupMs),
    console: port === 0 || config.console === 'no' ? undefined : { host, port, isSecure: config.tlsCertFile !== '' },
  };
}

/** Returns undefined if `read` throws. When the disk fails, operators need the other statistics most. */
function ifReadable(read: () => number | undefined): number | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
