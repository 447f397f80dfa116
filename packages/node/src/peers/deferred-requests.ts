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
  return kind === 'fetch' || kind === 'scan' || kind === 'exchange-leaves' || kind === 'exchange-keys';
}

/** The most requests held per connection. Beyond that, the oldest are discarded. */
const HELD_MAX = 16_384;

export class DeferredRequests<Connection extends object> {
  readonly #held = new Map<Connection, DeferredRequest[]>();

  has(connection: Connection): boolean {
    return this.#held.size > 0 && this.#held.has(connection);
  }

  add(connection: Connection, question: DeferredRequest): void {
    const line = this.#held.get(connection);
    if (line === undefined) this.#held.set(connection, [question]);
    else {
      if (line.length >= HELD_MAX) line.shift();
      line.push(question);
    }
  }

  /** The next one that somebody still waits for. */
  take(connection: Connection, now: number): DeferredRequest | undefined {
    if (this.#held.size === 0) return undefined;
    const line = this.#held.get(connection);
    if (line === undefined) return undefined;
    let question = line.shift();
    while (question !== undefined && question.deadline < now) question = line.shift();
    if (line.length === 0) this.#held.delete(connection);
    return question;
  }

  forget(connection: Connection): void {
    this.#held.delete(connection);
  }
}
