/**
 * A connection's input in the node's memory account. Large requests take turns: a connection that needs more than the
 * account has is not read until its turn comes. It then keeps the turn for as long as its request grows, so that many
 * halves of requests cannot fill the memory.
 */
import { Holding, type MemoryAccount, SMALL_REQUEST_BYTES } from '../requests/memory-account.ts';

/** A request grows beside others only while there is room for the copies that it will need on its way. */
const COPIES = 4;

export class InputMemory {
  readonly #account: MemoryAccount;
  readonly #onTurn: () => void;
  readonly #granted: Holding;
  readonly #buffered: Holding;
  #neededBytes = 0;
  #heldBytes = 0;
  #neededAtLook = 0;
  #hasTurn = false;

  constructor(account: MemoryAccount, onTurn: () => void) {
    this.#account = account;
    this.#onTurn = onTurn;
    this.#granted = new Holding(account, 'arguments');
    this.#buffered = new Holding(account, 'buffered');
  }

  /** While true, the socket must not be read. */
  get isWaiting(): boolean {
    return this.#granted.isWaiting;
  }

  /** `neededBytes`: the commands that were taken, with the declared size of an incomplete one. */
  update(heldBytes: number, neededBytes: number): void {
    const hasShrunk = neededBytes < this.#neededBytes;
    this.#heldBytes = heldBytes;
    this.#neededBytes = neededBytes;
    if (hasShrunk || neededBytes <= SMALL_REQUEST_BYTES) this.#hasTurn = false;
    if (neededBytes <= SMALL_REQUEST_BYTES) this.#granted.release();
    else if (!this.isWaiting && neededBytes > this.#granted.bytes) this.#grow();
    else if (!this.isWaiting && hasShrunk) this.#granted.set(neededBytes);
    this.#countRest();
  }

  /** Call it every few seconds. A client that sends little or nothing loses its turn, unless its commands are running. */
  look(isRunning: boolean): void {
    const isIdle = !isRunning && Math.abs(this.#neededBytes - this.#neededAtLook) < SMALL_REQUEST_BYTES;
    this.#neededAtLook = this.#neededBytes;
    if (!isIdle || this.isWaiting) return;
    this.#hasTurn = false;
    this.#granted.release();
    this.#countRest();
  }

  #grow(): void {
    const bytes = this.#neededBytes;
    this.#granted.release();
    this.#buffered.release();
    if (this.#hasTurn || this.#account.admits('arguments', COPIES * bytes)) return this.#granted.set(bytes);
    this.#granted.reserve(COPIES * bytes, () => {
      const { shareBytes } = this.#account;
      this.#granted.set(0);
      this.#hasTurn = this.#account.bytesIn('arguments') < shareBytes;
      // With the whole share of the stage, it is the only request that grows beyond the limit.
      this.#granted.set(Math.max(this.#neededBytes, this.#hasTurn ? shareBytes : 0));
      this.#neededAtLook = -Infinity;
      this.#countRest();
      this.#onTurn();
    });
  }

  #countRest(): void {
    this.#buffered.set(Math.max(0, this.#heldBytes - this.#granted.bytes));
  }
}
