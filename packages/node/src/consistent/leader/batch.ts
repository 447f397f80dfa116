/** The requests that one log entry, or one round of heartbeats, confirms. */
import type { Command } from '@kvd/redis';
import type { RawChange } from '../pages/effects.ts';
import type { Task } from './sessions.ts';

export interface Batch {
  readonly tasks: Task[];
  /** The messages of expired keys, by the number of tasks that come before them. */
  readonly expiryMessages: Map<number, readonly Command[]>;
  /** The records of transactions across shards, and what follows their commit. */
  readonly raw: RawChange[];
  readonly confirmed: (() => void)[];
  expiredKeys: number;
  replyBytes: number;
  /** The turns of the event loop for which it has waited for more requests. */
  turns: number;
  /** What must be committed, or confirmed, before the answers leave. */
  index: number;
  readId: number;
}

export const newBatch = (): Batch => ({
  tasks: [],
  expiryMessages: new Map(),
  raw: [],
  confirmed: [],
  expiredKeys: 0,
  replyBytes: 0,
  turns: 0,
  index: 0,
  readId: 0,
});
