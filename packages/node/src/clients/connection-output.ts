/**
 * What one connection has to send, and how much of it waits where:
 *
 *   answered, behind what is not ─► encoded, not given to the socket ─► in the socket's buffer ─► the client
 *
 * Invariants: the socket gets WRITE_BYTES at a time, so that we can see whether the client reads. The node's gauge
 * counts all bytes that wait here, except a short reply and the rest of a write that caused no back-pressure.
 */
import { Holding, type MemoryAccount } from '../resources/memory-account.ts';
import { Fifo } from '../runtime/fifo.ts';
import { COUNTED_BYTES_MIN, WRITE_BYTES } from '../settings/client-limits.ts';
import type { ByteGauge } from '../sessions/byte-gauge.ts';
import type { Socket } from '../runtime/runtime.ts';

export class ConnectionOutput {
  /** Bytes that are encoded, and not given to the socket. */
  unsentBytes = 0;
  readonly #socket: Socket;
  readonly #gauge: ByteGauge;
  readonly #account: MemoryAccount;
  readonly #sendable: Holding;
  readonly #parked: Holding;
  #isParked = false;
  #answeredBytes = 0;
  readonly #unsent = new Fifo<Uint8Array>();
  /** Bytes in the socket when it last signalled back-pressure; 0 once it has drained. */
  #blockedBytes = 0;
  /** Bytes last reported to the gauge. */
  #counted = 0;
  /** Since when too much output has waited without the client reading any. */
  #stalledSinceMs: number | undefined;

  constructor(socket: Socket, gauge: ByteGauge, account: MemoryAccount) {
    this.#account = account;
    this.#sendable = new Holding(account, 'replies');
    this.#parked = new Holding(account, 'buffered');
    this.#socket = socket;
    this.#gauge = gauge;
  }

  /** Bytes of replies that are ready and not sent yet. */
  get bytes(): number {
    return this.#answeredBytes + this.unsentBytes + this.#socket.bufferedBytes;
  }

  /** The socket must take what it was offered before anything more is encoded. */
  get isBlocked(): boolean {
    return this.#unsent.length > 0;
  }

  get isSocketFull(): boolean {
    return this.#blockedBytes > 0;
  }

  /** The client has not taken what was offered to it. */
  get isHeldUp(): boolean {
    return this.isBlocked || this.isSocketFull;
  }

  /** True if all clients together have too much output waiting, and this one has at least the mean share. */
  get isTooLarge(): boolean {
    return this.#gauge.isTooLarge(this.#counted);
  }

  /** Counts a reply that waits for its turn. */
  addAnswered(bytes: number): void {
    this.#answeredBytes += bytes;
    this.#recount();
  }

  /** While parked, the answered replies are behind a command that waits for memory. They must not keep it waiting. */
  park(isParked: boolean): void {
    this.#isParked = isParked;
    this.#recount();
  }

  /** Queues a piece for the next `send`. The caller must not change it afterwards. */
  add(piece: Uint8Array): void {
    for (let at = 0; at < piece.length; at += WRITE_BYTES)
      this.#unsent.push(piece.length <= WRITE_BYTES ? piece : piece.subarray(at, at + WRITE_BYTES));
    this.unsentBytes += piece.length;
  }

  /**
   * The pieces replace `answeredBytes` of the waiting replies. Returns whether the operating system has taken them all,
   * so that their memory may be reused.
   */
  send(lastPiece: Uint8Array, answeredBytes = 0): boolean {
    this.#answeredBytes -= answeredBytes;
    const isAlone = this.#unsent.length === 0 && lastPiece.length > 0 && lastPiece.length <= WRITE_BYTES;
    if (!isAlone) this.add(lastPiece);
    else if (!this.#socket.write(lastPiece)) this.#blockedBytes = this.#socket.bufferedBytes;
    this.#writeOn();
    return this.#unsent.length === 0 && this.#socket.bufferedBytes === 0;
  }

  drained(): void {
    this.#stalledSinceMs = undefined;
    this.#blockedBytes = 0;
    this.#writeOn();
  }

  /**
   * Writes as much as the socket takes. Short output is one write; long output continues when the client has read some.
   */
  #writeOn(): void {
    while (this.#unsent.length > 0) {
      const bytes = this.#unsent.shift() as Uint8Array;
      this.unsentBytes -= bytes.length;
      if (this.#socket.write(bytes)) continue;
      this.#blockedBytes = this.#socket.bufferedBytes;
      break;
    }
    this.#recount();
  }

  /** The client has gone. */
  close(): void {
    this.#answeredBytes = 0;
    this.#unsent.clear();
    this.unsentBytes = 0;
    this.#blockedBytes = 0;
    this.#recount();
  }

  /**
   * True if the client has read nothing for `stallMs` while too much output waits: more than `bytesMax`,
   * `isTooLarge`, or any while others wait for memory. Call it every few seconds. Replies that wait for a slow
   * command are not a stall of the client.
   */
  isStalled(nowMs: number, bytesMax: number, stallMs: number): boolean {
    const isInTheWay = this.#account.isAwaited('replies') && this.isHeldUp;
    const isMuch = this.bytes > bytesMax || this.isTooLarge || isInTheWay;
    this.#stalledSinceMs = isMuch && this.#socket.bufferedBytes > 0 ? (this.#stalledSinceMs ?? nowMs) : undefined;
    return nowMs - (this.#stalledSinceMs ?? nowMs) >= stallMs;
  }

  #recount(): void {
    const bytes = this.#answeredBytes + this.unsentBytes + this.#blockedBytes;
    if (bytes < COUNTED_BYTES_MIN && this.#counted === 0) return;
    const parkedBytes = this.#isParked ? this.#answeredBytes : 0;
    this.#parked.set(parkedBytes);
    this.#sendable.set(bytes - parkedBytes);
    this.#gauge.change(this.#counted, bytes);
    this.#counted = bytes;
  }
}
