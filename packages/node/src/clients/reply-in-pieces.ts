/**
 * A long reply on its way to one client. The next piece is requested when the previous one is sent, so at most two are
 * in memory here.
 */
import type { RestOfReply } from '@kvd/redis';

export class ReplyInPieces {
  readonly #rest: RestOfReply;
  readonly #wake: (isLost: boolean) => void;
  #piece: Uint8Array | undefined;
  #isAsked = false;
  /** True when all pieces have been taken. */
  isDone = false;

  /** `wake` is called when the next piece has arrived, or when the rest of the reply is lost. */
  constructor(first: Uint8Array, rest: RestOfReply, wake: (isLost: boolean) => void) {
    this.#piece = first;
    this.#rest = rest;
    this.#wake = wake;
  }

  /** The next piece; undefined if it has not arrived yet. */
  take(): Uint8Array | undefined {
    const piece = this.#piece;
    this.#piece = undefined;
    if (this.#rest.isOver) this.isDone = true;
    if (this.isDone || this.#isAsked) return piece;
    this.#isAsked = true;
    this.#rest.next((piece) => {
      this.#isAsked = false;
      this.#piece = piece;
      this.#wake(piece === undefined);
    });
    return piece;
  }

  /** The client wants no more of it. */
  drop(): void {
    if (!this.#rest.isOver) this.#rest.drop();
  }
}
