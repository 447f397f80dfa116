/**
 * What happens in an engine behind its calls, for logs, metrics and tests. Listeners must not wait. What one throws is an
 * uncaught error of the program, and stops neither the engine nor the other listeners.
 */
import type { LsmError } from './errors.ts';
import type { Timers } from './runtime/timers.ts';

export type EngineEvent =
  | { readonly type: 'flush'; readonly tables: number; readonly bytesWritten: number }
  | {
      readonly type: 'compaction';
      readonly level: number;
      readonly outputLevel: number;
      readonly tablesIn: number;
      readonly tablesOut: number;
      readonly bytesRead: number;
      readonly bytesWritten: number;
    }
  /** A table changed its level, unread. */
  | { readonly type: 'move'; readonly level: number; readonly outputLevel: number }
  /** Tables were removed unread, because range deletes hide all their entries. */
  | { readonly type: 'excision'; readonly tables: number }
  | { readonly type: 'ingestion'; readonly tables: number; readonly level: number }
  /** Answers to writes are now delayed by `delayMs`; 0: the stall is over. Sent when it begins and ends. */
  | { readonly type: 'stall'; readonly delayMs: number }
  /** Room on the disk fell below the reserve, or came back. */
  | { readonly type: 'space'; readonly isLow: boolean; readonly freeBytes: number }
  /** The disk was full when the engine was opened; from now on it takes writes. */
  | { readonly type: 'resumption' }
  /** Bytes on the disk are not what was written; reads and compactions of that range are refused. */
  | { readonly type: 'corruption'; readonly error: LsmError }
  /** A background job failed and will be tried again, or, with LSM_DURABILITY_LOST, the engine has failed. */
  | { readonly type: 'error'; readonly error: Error };

export type EngineListener = (event: EngineEvent) => void;

export class EventHub {
  readonly #listeners = new Set<EngineListener>();
  readonly #timers: Pick<Timers, 'defer'>;

  constructor(timers: Pick<Timers, 'defer'>) {
    this.#timers = timers;
  }

  /** Subscribes the listener until the returned function is called. */
  subscribe(listener: EngineListener): () => void {
    if (typeof listener !== 'function') throw new TypeError('a listener must be a function');
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  emit(event: EngineEvent): void {
    for (const listener of this.#listeners) {
      try {
        listener(event);
      } catch (error) {
        this.#timers.defer(() => {
          throw error;
        });
      }
    }
  }
}
