/**
 * A connection's input in the node's memory account. Large requests take turns: a connection that needs more than the
 * account has is not read until its turn comes. It then keeps the turn for as long as its request grows, so that many
 * halves of requests cannot fill the memory.
 */
import { Holding, type MemoryAccount, SMALL_REQUEST_BYTES } from '../resources/memory-account.ts';
import type { ByteGauge } from '../sessions/byte-gauge.ts';

/** A request grows beside others only while there is room for the copies that it will need on its way. */
const COPIES = 4;

export class InputMemory {
  heldBytes = 0;
  readonly #account: MemoryAccount;
  readonly #gauge: ByteGauge;
  readonly #onTurn: () => void;
  readonly #granted: Holding;
  readonly #buffered: Holding;
  #neededBytes = 0;
  #neededAtLook = 0;
  #hasTurn = false;

  constructor(account: MemoryAccount, gauge: ByteGauge, onTurn: () => void) {
    this.#gauge = gauge;
    this.#account = account;
    this.#onTurn = onTurn;
    this.#granted = new Holding(account, 'arguments');
    this.#buffered = new Holding(account, 'buffered');
  }

  /** While true, the socket must not be read. */
  get isWaiting(): boolean {
    return this.#granted.isWaiting;
  }

  /**
   * `neededBytes`: the commands that were taken, with the declared size of an incomplete one. `queuedBytes` of them are
   * in an open MULTI. Returns false while it waits.
   */
  update(heldBytes: number, neededBytes: number, queuedBytes = 0): boolean {
    const before = this.#neededBytes;
    const isLarge = neededBytes > SMALL_REQUEST_BYTES;
    this.#gauge.change(this.heldBytes, heldBytes);
    this.heldBytes = heldBytes;
    this.#neededBytes = neededBytes;
    // Each QUEUED reply frees a little, although the transaction still grows.
    if (neededBytes < before && queuedBytes <= SMALL_REQUEST_BYTES) this.#hasTurn = false;
    if (isLarge && !this.isWaiting) {
      if (neededBytes > this.#granted.bytes) this.#grow();
      else if (neededBytes < before) this.#granted.set(neededBytes);
    } else if (!isLarge && before > SMALL_REQUEST_BYTES) this.#granted.release();
    this.#countRest();
    return !isLarge || !this.isWaiting;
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
    const { shareBytes } = this.#account;
    if (this.#hasTurn || this.#account.admits('arguments', COPIES * bytes)) {
      this.#hasTurn ||= bytes >= shareBytes;
      return this.#granted.set(bytes);
    }
    this.#granted.reserve(COPIES * bytes, () => {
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
    this.#buffered.set(Math.max(0, this.heldBytes - this.#granted.bytes));
  }
}
