import { fileError, type FileError } from './file-error.ts';

/**
 * The lock file of a directory: one line of JSON, `{"format":1,"ownerToken":…,"pid":…,"hostname":…,"network":…}`. The token is
 * what fences; pid and host are for people. The file stays after a killed process, so its being there proves nothing.
 */
export const LOCK_FILE_NAME = 'LOCK';

export interface LockHolder {
  readonly ownerToken: string;
  readonly pid: number;
  readonly hostname: string;
  /** The namespace of its sockets; empty: the system has none. */
  readonly network: string;
}

export function encodeLockHolder(holder: LockHolder): string {
  const { ownerToken, pid, hostname, network } = holder;
  return `${JSON.stringify({ format: 1, ownerToken, pid, hostname, network })}\n`;
}

/** `undefined` for anything that is not a whole lock file, as a process that dies while writing it leaves. */
export function decodeLockHolder(text: string): LockHolder | undefined {
  try {
    const { ownerToken, pid, hostname, network = '' } = JSON.parse(text) as Partial<LockHolder>;
    const whole = typeof ownerToken === 'string' && Number.isInteger(pid) && typeof hostname === 'string';
    return whole ? { ownerToken, pid: pid as number, hostname, network } : undefined;
  } catch {
    return undefined;
  }
}

/** A crash can leave a lock file empty, cut off or filled with zeros. Any other content belongs to another program. */
export function mayBeLockFile(text: string): boolean {
  return '{"format":'.startsWith(text.replaceAll('\0', '').slice(0, 10));
}

/** The `EBUSY` error for a second opener, and for a holder that was fenced. */
export function directoryBusy(directory: string, holder: LockHolder | undefined): FileError {
  const what =
    holder === undefined
      ? 'its LOCK file is gone: the directory was moved or removed, or is being opened by another process'
      : `directory is in use by process ${holder.pid} on ${holder.hostname}`;
  return fileError('EBUSY', 'lock', directory, what);
}
