/** The requests that one log entry, or one round of heartbeats, confirms. */
import type { Command } from '@kvd/redis';
import type { RawChange } from '../pages/page-effects.ts';
import type { Task } from './sessions.ts';

export interface Batch {
  readonly tasks: Task[];
  /** The requests that have paused after running in this batch. It stores their receipts, but does not answer them. */
  paused: Set<Task> | undefined;
  /** Whether it commits the changes that were logged ahead. */
  commitsAhead: boolean;
  /** The messages of expired keys, by the number of tasks that come before them. */
  readonly expiryMessages: Map<number, readonly Command[]>;
  /** The records of transactions across shards, and what follows their commit. */
  readonly raw: RawChange[];
  readonly confirmed: (() => void)[];
  expiredKeys: number;
  replyBytes: number;
  transactions: number;
  /** What must be committed, or confirmed, before the answers leave. */
  index: number;
  readId: number;
  /** It commits all of its leader's changes up to this version (reads/key-versions.ts). */
  version: number;
}

export const newBatch = (): Batch => ({
  tasks: [],
  paused: undefined,
  commitsAhead: false,
  expiryMessages: new Map(),
  raw: [],
  confirmed: [],
  expiredKeys: 0,
  replyBytes: 0,
  transactions: 0,
  index: 0,
  readId: 0,
  version: 0,
});
