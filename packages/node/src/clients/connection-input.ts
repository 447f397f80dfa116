/**
 * What a client has sent and the connection has not taken yet.
 *
 *   socket ─► chunks that are read ahead ─► decoder ─► a command that the gate holds back
 *
 * Many clients send a whole pipeline before they read the first reply. Even when the replies fill the buffers, such a
 * client reads only after the node has taken all its requests. So its requests are read ahead, but not started.
 */
import { Buffer } from 'node:buffer';
import { type Command, REQUEST_BYTES_MAX, RespDecoder, UNAUTHENTICATED_LIMITS } from '@kvd/redis';
import type { MemoryAccount } from '../resources/memory-account.ts';
import type { Socket } from '../runtime/runtime.ts';
import type { Session } from '../sessions/session.ts';
import { COUNTED_BYTES_MIN, READ_AHEAD_BYTES_MAX, REQUEST_STALL_MS } from '../settings/client-limits.ts';
import { InputMemory } from './input-memory.ts';

type Flow = 'reading' | 'reading-ahead' | 'paused';

export class ConnectionInput {
  readonly memory: InputMemory;
  flow: Flow = 'reading';
  /** True if there is a command, or a part of one. */
  hasMore = false;
  /** A command that was put back. Nothing behind it is decoded. */
  held: Command | undefined;
  /** The client has closed its side. */
  hasEnded = false;
  readonly #socket: Socket;
  readonly #session: Session;
  readonly #decoder = new RespDecoder();
  #ahead: Buffer[] = [];
  #aheadBytes = 0;
  /** True if the socket was paused since the last `hasCaughtUp`, so input may wait in its buffers. */
  #wasPaused = false;
  #stalledSinceMs: number | undefined;

  /** `resume` is called when a wait for memory has ended. */
  constructor(socket: Socket, session: Session, account: MemoryAccount, resume: () => void) {
    this.#socket = socket;
    this.#session = session;
    this.memory = new InputMemory(account, session.clients.requests, resume);
    this.updateLimits();
  }

  /** The size of the last command that `next` returned. */
  get commandBytes(): number {
    return this.#decoder.commandBytes;
  }

  add(chunk: Buffer): void {
    this.#stalledSinceMs = undefined;
    this.hasMore = true;
    if (this.flow === 'reading' && this.#aheadBytes === 0) return this.#decoder.push(chunk);
    this.#ahead.push(Buffer.from(chunk));
    this.#aheadBytes += chunk.length;
  }

  /** The next complete command. Throws NODE_BAD_RESP. */
  next(): Command | undefined {
    let args = this.held ?? this.#decoder.next();
    this.held = undefined;
    while (args === undefined && this.#ahead.length > 0) {
      const chunk = this.#ahead.shift() as Buffer;
      this.#aheadBytes -= chunk.length;
      this.#decoder.push(chunk);
      args = this.#decoder.next();
    }
    this.hasMore = this.#aheadBytes > 0 || this.#decoder.isWithinCommand;
    return args;
  }

  putBack(args: Command): void {
    this.held = args;
    this.hasMore = true;
  }

  /** Counts the input with the bytes of the commands in flight, and sets the flow as far as the memory allows. */
  update(requestBytes: number, wanted: Flow): void {
    const { queued, watchedBytes } = this.#session;
    const takenBytes = requestBytes + (queued?.bytes ?? 0);
    const heldBytes = takenBytes + watchedBytes + (this.hasMore ? this.#decoder.waitingBytes + this.#aheadBytes : 0);
    const neededBytes = takenBytes + (this.hasMore ? this.#decoder.declaredBytes : 0);
    const isCounted = Math.max(heldBytes, neededBytes) >= COUNTED_BYTES_MIN || this.memory.heldBytes > 0;
    // A client that only watches keys may do so for long, and must not keep others from their turn.
    const hasMemory =
      !isCounted || this.memory.update(heldBytes, neededBytes === 0 ? 0 : neededBytes + watchedBytes, queued?.bytes);
    const before = this.flow;
    this.flow = !hasMemory || (wanted === 'reading-ahead' && this.isAheadFull) ? 'paused' : wanted;
    if (this.flow === before) return;
    this.#wasPaused ||= this.flow === 'paused';
    if (this.flow === 'paused') this.#socket.pause();
    else if (before === 'paused') this.#socket.resume();
  }

  /** Unauthenticated clients have lower limits. Returns true if the limits have changed. */
  updateLimits(): boolean {
    const before = this.#decoder.limits;
    this.#decoder.limits = this.#session.authenticated ? this.#session.clients.requestLimits : UNAUTHENTICATED_LIMITS;
    return this.#decoder.limits !== before;
  }

  /** One client may use its whole read-ahead buffer, although that is more than the node's share for requests. */
  get isAheadFull(): boolean {
    const isTooLarge = this.#session.clients.requests.isTooLarge(this.memory.heldBytes, READ_AHEAD_BYTES_MAX);
    return this.#aheadBytes >= READ_AHEAD_BYTES_MAX || (this.#aheadBytes > 0 && isTooLarge);
  }

  /** True if an incomplete command must be refused. If we only stopped reading, its bytes would stay for ever. */
  get isOverLimit(): boolean {
    const { requests } = this.#session.clients;
    const isGrowing = this.hasMore && this.flow !== 'paused' && this.#decoder.isWithinCommand;
    if (!isGrowing || !requests.isFull || !requests.isTooLarge(this.memory.heldBytes)) return false;
    // The gauge has room for the bytes of one largest request. The overhead of very many arguments comes on top.
    return requests.isFullWithout(Math.max(0, this.#decoder.waitingBytes - REQUEST_BYTES_MAX));
  }

  /** Call it every few seconds. True if the node has waited too long for the rest of a command. */
  isStalled(nowMs: number): boolean {
    const isAwaited = this.flow === 'reading' && this.hasMore && !this.hasEnded && !this.#session.closing;
    this.#stalledSinceMs = isAwaited ? (this.#stalledSinceMs ?? nowMs) : undefined;
    return nowMs - (this.#stalledSinceMs ?? nowMs) >= REQUEST_STALL_MS;
  }

  /** True if all input is taken, and the socket has been read since the last call. */
  hasCaughtUp(): boolean {
    const mayHaveMore = this.#wasPaused || this.hasMore;
    this.#wasPaused = this.flow === 'paused';
    return !mayHaveMore;
  }

  /** The input counts for as long as a command is running, which also keeps in memory those that waited for it. */
  close(isRunning: boolean): void {
    this.held = undefined;
    this.#ahead = [];
    if (!isRunning) this.memory.update(0, 0);
    else if (this.memory.isWaiting) this.memory.update(this.memory.heldBytes, 0);
  }
}
