/** The real runtime: what a node uses outside of tests. */
import { NodeFileSystem, WorkerRunner } from '@kvd/lsm';
import type { LogLevel, ProcessUsage, Runtime } from '../runtime.ts';
import { NodeClock, NodeTimers } from './node-timers.ts';
import { NodeCpu } from './node-cpu.ts';
import { createLog } from './node-log.ts';
import { nodeMac } from '../node-mac.ts';
import { type HandedConnections, NodeNetwork } from './node-network.ts';
import { NodeTls, type TlsSettings } from './node-tls.ts';
import { NodeRandom, NodeSecrets } from './node-random.ts';
import { NodeSpareMemory } from './node-spare-memory.ts';

export interface RealRuntimeOptions {
  /** The least level that is logged. */
  readonly logLevel: LogLevel;
  /**
   * Form of the log on stderr: for people, or for machines.
   * @default 'text'
   */
  readonly logForm?: 'text' | 'json';
  /**
   * The most that the heap of the thread for flushes and compactions may take.
   * @default 0, which leaves it to Node
   */
  readonly threadHeapBytes?: number;
  /** A memory limit that the process cannot see in its cgroups, such as that of its ECS task. */
  readonly outerLimitBytes?: number | undefined;
  readonly handed?: HandedConnections | undefined;
  readonly tls?: TlsSettings | undefined;
}

export interface RealRuntime extends Runtime {
  readonly tls?: NodeTls | undefined;
}

/**
 * The caller must close the runtime's `tasks`, after the last engine that uses them, and stop its `tls`. Throws
 * NODE_BAD_CONFIG if the certificates cannot be used.
 */
export function createRealRuntime(options: RealRuntimeOptions): RealRuntime {
  const clock = new NodeClock();
  const output = { wallMs: () => clock.wallMs(), write: (line: string) => process.stderr.write(line) };
  const log = createLog({ level: options.logLevel, form: options.logForm ?? 'text' }, output);
  const tls = options.tls && new NodeTls(options.tls, { clock, log });
  const network = new NodeNetwork(options.handed, tls);
  const fileSystem = new NodeFileSystem();
  const spareMemory = new NodeSpareMemory(options.outerLimitBytes);
  const tasks = new WorkerRunner({ heapBytesMax: options.threadHeapBytes ?? 0 });
  return {
    clock,
    timers: new NodeTimers(network.arrivals),
    random: new NodeRandom(),
    secrets: new NodeSecrets(),
    mac: nodeMac,
    network,
    tls,
    sharedSettings: options.handed?.settings,
    fileSystem,
    tasks,
    processUsage: () => processUsage(tasks.memoryBytes),
    cpu: new NodeCpu(clock, { processes: options.handed?.processes }),
    spareMemoryBytes: (processes) => spareMemory.bytes(processes),
    openFilesMax: fileSystem.openFilesMax(),
    log,
  };
}

export function processUsage(threadBytes: number): ProcessUsage {
  const { user, system } = process.cpuUsage();
  const { rss, heapTotal, arrayBuffers } = process.memoryUsage();
  const memory = { residentBytes: rss, heapBytes: heapTotal, bufferBytes: arrayBuffers, threadBytes };
  return { processId: process.pid, ...memory, cpuUserUs: user, cpuSystemUs: system };
}
