/**
 * Peer requests whose answers may be long. They are held back, in arrival order, while the queue to that peer is so
 * full that the answer would be dropped. A request whose sender has given up is discarded.
 */
import type { Message } from '@kvd/replication';

export interface DeferredRequest {
  readonly message: Message;
  readonly hybridTime: number;
  /** When the asker gives up, monotonic ms. */
  readonly deadline: number;
}

/** True for requests that are answered with records or lists of records. All other answers are a few bytes. */
export function isAnsweredAtLength({ kind }: Message): boolean {
  return (
    kind === 'fetch' ||
    kind === 'scan' ||
    kind === 'exchange-leaves' ||
    kind === 'exchange-keys' ||
    kind === 'exchange-table'
  );
}

/** The most requests held per connection. Beyond that, the oldest are discarded. */
const HELD_MAX = 16_384;

export class DeferredRequests {
  readonly #held: DeferredRequest[] = [];

  get isEmpty(): boolean {
    return this.#held.length === 0;
  }

  add(question: DeferredRequest): void {
    if (this.#held.length >= HELD_MAX) this.#held.shift();
    this.#held.push(question);
  }

  /** The next one that somebody still waits for. */
  take(now: number): DeferredRequest | undefined {
    let question = this.#held.shift();
    while (question !== undefined && question.deadline < now) question = this.#held.shift();
    return question;
  }
}
