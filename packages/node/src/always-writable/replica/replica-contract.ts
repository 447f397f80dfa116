/** Helpers of the local replica that turn errors into refusals, and that build long replies over several turns. */
import { Buffer } from 'node:buffer';
import { LsmError } from '@kvd/lsm';
import type { DiskWait } from '@kvd/lsm/internal';
import {
  encodeResults,
  type FailureReason,
  type FetchReplyMessage,
  ReplicationError,
  type ScanReplyMessage,
  type SequenceResult,
} from '@kvd/replication';
import type { Scheduler } from '../../resources/scheduler.ts';
import { causeOfError } from '../../database/failure-causes.ts';
import { failed, type Refusal } from '../requests/refusals.ts';

/**
 * Commands that need more than one slice of work: read-only commands with a long reply, or the commands of a long
 * write.
 */
export interface UnfinishedCommands {
  /** Runs the next slice. Returns the replies once they are complete. */
  goOn(): readonly SequenceResult[] | undefined;
  /** Reports when the next slice can run without waiting for the disk. */
  readonly diskWait: DiskWait;
}

const NOTHING = Buffer.alloc(0);

/** The reply of a replica that refuses a fetch. */
export function refusedFetch(reason: string): Omit<FetchReplyMessage, 'kind' | 'stream'> {
  return { status: 'refused', reason, role: 'fallback', doubt: true, records: [] };
}

/** The reply of a replica that refuses a scan. See ScanReplyMessage for `reason`. */
export function refusedScan(reason: string): Omit<ScanReplyMessage, 'kind' | 'stream'> {
  return { status: 'refused', reason, doubt: true, records: [], covered: NOTHING };
}

/** The error codes for exceeding a limit on siblings. The client's request causes them, not a fault of this node. */
const SIBLINGS: ReadonlySet<string> = new Set(['REPLICATION_TOO_MANY_SIBLINGS', 'REPLICATION_SIBLINGS_TOO_LARGE']);

/** Whether the error means that the write would have left too many siblings, or siblings that are too large. */
export function isAboutSiblings(error: unknown): boolean {
  return error instanceof ReplicationError && SIBLINGS.has(error.code);
}

/**
 * Returns the failure reason for an error: 'limit' if the client's request caused it, and otherwise 'engine'. After an
 * 'engine' error, it is unknown what has changed.
 */
function reasonOfError(error: unknown): FailureReason {
  const isBadContext = error instanceof ReplicationError && error.code === 'REPLICATION_BAD_CONTEXT';
  return isBadContext || isAboutSiblings(error) ? 'limit' : 'engine';
}

/** The error text for a write that could not read the key's stored record. */
function detailOfError(error: unknown): string {
  const { message } = error as Error;
  return isCorruption(error) ? `the data of this key is corrupt at this node: ${message}` : message;
}

/** The outcome of a request whose run has thrown `error`. */
export function refusalOfError(error: unknown): Refusal {
  return failed(reasonOfError(error), detailOfError(error), causeOfError(error));
}

/** Whether the error means that data on the disk is corrupt. */
export function isCorruption(error: unknown): boolean {
  return error instanceof LsmError && error.code === 'LSM_CORRUPTION';
}

/**
 * Returns why the engine rejected a batch. LSM_BUSY, LSM_NO_SPACE and LSM_CLOSED guarantee that nothing was written, so
 * another node may run the write.
 */
export function reasonOfRefusal(error: Error): FailureReason {
  const code = error instanceof LsmError ? error.code : '';
  if (code === 'LSM_BUSY') return 'busy';
  if (code === 'LSM_NO_SPACE') return 'overload';
  return code === 'LSM_CLOSED' ? 'stopping' : 'engine';
}

/** Whether a loop over the records of one request should call `keepAlive` at this record. */
export function isKeepAliveDue(count: number, record: Uint8Array): boolean {
  return count % 128 === 0 || record.length >= 64 * 1024;
}

export interface OpenRead extends UnfinishedCommands {
  /** Releases the data that the read holds. */
  close(): void;
}

/** Builds as much of the reply in each turn as the budget and the disk allow. `done` gets the encoded results, or the error. */
export function buildLongReply(
  scheduler: Scheduler,
  unfinished: UnfinishedCommands,
  done: (value: Uint8Array | undefined, error?: unknown) => void,
): void {
  const { diskWait } = unfinished;
  let results: readonly SequenceResult[] | undefined;
  try {
    while (results === undefined && diskWait.isReady()) {
      results = diskWait.step(() => unfinished.goOn());
      if (scheduler.isSpent) break;
    }
  } catch (error) {
    return done(undefined, error);
  }
  if (results === undefined)
    diskWait.whenLoaded(() => scheduler.laterBriefly(() => buildLongReply(scheduler, unfinished, done)));
  else done(encodeResults(results));
}
