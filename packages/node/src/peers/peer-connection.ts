/**
 * One connection to a peer, from the first byte to the last: handshake, heartbeat, messages both ways.
 *
 *     handshake ──► open ──► closed ──► gone (the socket has closed)
 *         └──► refused ─────────┘
 *
 * `opened` and `closed` are called at most once each, `gone` exactly once; nothing is delivered before `opened` or
 * after `closed`. A connection is silent when nothing has come for `SILENCE_MS`: both ends ping, so an idle connection
 * is not silent. It is also silent when no complete frame has come for `FRAME_MS`, because a corrupted length field
 * makes the decoder wait for bytes that never come.
 *
 * One chunk from the socket may hold hundreds of messages. When the time budget of an event loop turn is spent, the
 * remaining messages wait for a later turn, and the socket is not read meanwhile. Unless a frame or a message is
 * malformed, all received messages are delivered before `closed` is called, so that no answer is lost.
 */
import { Buffer } from 'node:buffer';
import { NodeError } from '../errors.ts';
import type { Scheduler } from '../resources/scheduler.ts';
import type { Socket, SocketHandlers } from '../runtime/runtime.ts';
import type { ClockReading } from './agreed-clock.ts';
import { BulkWindow } from './bulk-window.ts';
import { DeferredRequests } from './deferred-requests.ts';
import { compressed } from './frames/compression.ts';
import {
  badFrame,
  controlFrame,
  FLAG_COMPRESSED,
  FRAME_PAYLOAD_BYTES_MAX,
  TYPE_HELLO,
  TYPE_PING,
  TYPE_PONG,
  TYPE_PROOF,
  TYPE_REFUSAL,
} from './frames/frame.ts';
import { FrameDecoder } from './frames/frame-decoder.ts';
import { MessageAssembly, type MessageSink } from './frames/message-assembly.ts';
import { OutgoingQueue } from './frames/outgoing-queue.ts';
import type { MessageBytes } from './frames/scattered-bytes.ts';
import type { AcceptedPeer, Handshake } from './handshake/handshake.ts';
import { encodeRefusal, HELLO_BYTES_MAX, type HandshakeRefusal } from './handshake/hello.ts';
import type { TransportOptions } from './options.ts';

export type CloseReason =
  | { readonly kind: 'ended' | 'silent' | 'slow-handshake' | 'replaced' | 'stopped' }
  | { readonly kind: 'error'; readonly error: Error | undefined }
  | { readonly kind: 'bad-frame' | 'bad-message'; readonly error: Error }
  /** The handshake was refused. `by` is the end that refused, and `peer` is the name that the other end gave. */
  | {
      readonly kind: 'refused';
      readonly by: 'here' | 'peer';
      readonly refusal: HandshakeRefusal;
      readonly peer: string | undefined;
    };

export interface ConnectionOwner {
  readonly scheduler: Scheduler;
  now(): number;
  /** The clock reading that this node reports to its peers. */
  reading(): ClockReading;
  /** Called with the peer's clock reading, which the peer took during the round trip that has just ended. */
  timeReported(connection: PeerConnection, reading: ClockReading, roundTripMs: number): void;
  opened(connection: PeerConnection, peer: AcceptedPeer): void;
  /** The peer has announced that long work blocks its event loop. */
  busy(connection: PeerConnection): void;
  /** The peer has announced that it is running a long write. It still answers other requests during that write. */
  longWrite?(): void;
  /** Whether the message is delivered even if the time budget of this turn is spent. */
  isUrgent(type: number, payload: Buffer): boolean;
  /** Called with each message from the peer. The owner may keep `payload`. */
  message(connection: PeerConnection, type: number, payload: Buffer): void;
  closed(connection: PeerConnection, reason: CloseReason): void;
  gone(connection: PeerConnection): void;
  /** Whether the peer is in another data centre. */
  isFar(peer: string): boolean;
  /**
   * Returns about how many bytes the connection may write to another data centre now. If the result is 0, the owner
   * flushes the connection as soon as the bandwidth limit allows another write.
   */
  remoteCapacity(connection: PeerConnection): number;
  crossed(bytes: number): void;
  /** The connection has queued data. The owner must call `flush` at the end of this turn. */
  waiting(connection: PeerConnection): void;
  /** The connection has written some of its queued data to the socket. */
  flushed(connection: PeerConnection): void;
}

export interface ConnectionSetup {
  /** The node that this node has dialled, or `undefined` for an accepted connection. */
  readonly dialled: string | undefined;
  readonly handshake: Handshake;
  readonly owner: ConnectionOwner;
  readonly options: Required<TransportOptions>;
}

const PING_BYTES = 8;
/** The payload of the ping that tells the peer that long work blocks this node's event loop. */
const BUSY_PING = Buffer.alloc(PING_BYTES);
/** The payload of the ping that tells the peer that this node runs a slow write, but still answers other requests. */
const LONG_WRITE_PING = Buffer.alloc(PING_BYTES, 0xff);
/** The size of a pong. It holds the ping's payload, the sender's wall-clock time and the cluster's agreed time. */
const TIMED_PONG_BYTES = PING_BYTES + 16;
/**
 * A connection that receives nothing for this long is closed. The time spans several heartbeats, so a busy peer is not
 * considered dead.
 */
export const SILENCE_MS = 3000;
/**
 * A connection that receives no complete frame for this long is closed. Even the largest frame crosses the slowest link
 * in less time.
 */
const FRAME_MS = 30_000;
/** The longest time from dialling, or being dialled, to the end of the handshake. */
const HANDSHAKE_MS = 3000;
const SMALL_MESSAGE_BYTES = 8 * 1024;
/**
 * How many socket writes of ordinary messages may go ahead of a bulk frame that is ready to be sent. A bulk frame
 * carries large background messages. The limit lets them make progress on a link that is always full.
 */
const WRITES_PER_BULK_FRAME = 2;

export class PeerConnection implements SocketHandlers, MessageSink {
  readonly dialled: string | undefined;
  /**
   * Requests received on this connection that wait for a reply, oldest first. Maps this node's stream number to the
   * sender's.
   */
  readonly unanswered = new Map<number, number>();
  /** Requests that wait until the peer has read the earlier answers. */
  readonly deferred = new DeferredRequests();
  readonly #handshake: Handshake;
  readonly #owner: ConnectionOwner;
  readonly #options: Required<TransportOptions>;
  readonly #decoder: FrameDecoder;
  readonly #queue: OutgoingQueue;
  readonly #bulkWindow = new BulkWindow();
  /** The number of socket writes of ordinary messages since the last frame of large background messages. */
  #writesSinceBulk = 0;
  /** Received messages that wait for a later turn of the event loop. */
  #unread: { readonly type: number; readonly payload: Buffer }[] = [];
  #socket: Socket | undefined;
  #state: 'handshake' | 'open' | 'refused' | 'closed' = 'handshake';
  #peer: AcceptedPeer | undefined;
  #blocked = false;
  #isFar = false;
  #hasAnswered = false;
  #since: number;
  /** The time since anything arrived, counted in this node's heartbeats. */
  #unheardMs = 0;
  /**
   * When the last complete frame arrived, to within a heartbeat. `#frames` is the decoder's frame count at that time.
   */
  #framedAt: number;
  #frames = 0;
  #pingedAt = 0;
  /** When this node last announced long work to the peer. Reset to -Infinity in the next turn of the event loop. */
  #keptAliveAt = -Infinity;
  /** When the connection was opened, in monotonic milliseconds. `undefined` if it never was. */
  openedAt: number | undefined;
  /**
   * The shortest measured time from ping to pong. The minimum is kept because it reflects the network's delay, and not
   * the time that a busy node takes to answer.
   */
  roundTripMs: number | undefined;

  constructor(setup: ConnectionSetup) {
    this.dialled = setup.dialled;
    this.#handshake = setup.handshake;
    this.#owner = setup.owner;
    this.#options = setup.options;
    this.#decoder = new FrameDecoder(new MessageAssembly(this));
    this.#decoder.payloadBytesMax = HELLO_BYTES_MAX;
    this.#queue = new OutgoingQueue({ bytesMax: setup.options.queueBytesMax });
    this.#since = this.#owner.now();
    this.#framedAt = this.#since;
  }

  /** Call this right after the constructor, with the socket that uses this connection as its handlers. */
  attach(socket: Socket): void {
    this.#socket = socket;
  }

  get remoteAddress(): string {
    return this.#socket?.remoteAddress ?? '?';
  }

  get isOpen(): boolean {
    return this.#state === 'open';
  }

  /** The peer, once the handshake has succeeded. */
  get peer(): AcceptedPeer | undefined {
    return this.#peer;
  }

  get queuedBytes(): number {
    return this.#queue.bytes;
  }

  /** Queues a message. Returns false if the connection is not open or its queue is full. */
  send(type: number, payload: MessageBytes, deadline: number, isBulk = false): boolean {
    if (this.#state !== 'open') return false;
    const small = this.#isFar ? compressed(payload) : undefined;
    const isTaken =
      small === undefined
        ? this.#queue.push(type, payload, deadline, 0, isBulk)
        : this.#queue.push(type, small, deadline, FLAG_COMPRESSED, isBulk);
    if (!isTaken) return false;
    if (!this.#blocked) this.#owner.waiting(this);
    return true;
  }

  /** Whether some received messages have not been processed yet. */
  get isBehind(): boolean {
    return this.#unread.length > 0;
  }

  /** Messages dropped since the last call because they had waited past their deadline. */
  takeExpired(): number {
    const expired = this.#queue.expired;
    this.#queue.expired = 0;
    return expired;
  }

  /** Writes queued messages until the socket's buffer is full. */
  flush(): void {
    const now = this.#owner.now();
    this.#keptAliveAt = -Infinity;
    while (this.#state === 'open' && !this.#blocked) {
      const room = this.#isFar ? this.#owner.remoteCapacity(this) : undefined;
      const bytes = this.#queue.hasBulk ? this.#nextWithBulk(now, room) : this.#queue.next(now, room);
      if (bytes === undefined) break;
      if (this.#isFar) this.#owner.crossed(bytes.length);
      this.#blocked = this.#socket?.write(bytes) === false;
    }
    this.#owner.flushed(this);
  }

  #nextWithBulk(now: number, room: number | undefined): Buffer | undefined {
    const mayGo =
      room !== 0 && (this.#bulkWindow.isOpen(this.roundTripMs) || this.#owner.scheduler.clients.isQuiet(now));
    if (!mayGo) return this.#queue.next(now, room);
    const other = this.#writesSinceBulk++ < WRITES_PER_BULK_FRAME ? this.#queue.next(now, room) : undefined;
    if (other !== undefined) return other;
    this.#writesSinceBulk = 0;
    const frame = this.#queue.nextBulk(now);
    if (frame === undefined) return this.#queue.next(now, room);
    this.#pushMark(this.#bulkWindow.sent(frame.length));
    return frame;
  }

  #pushMark(mark: number | undefined): void {
    if (mark !== undefined) this.#queue.pushControl(pingFrame(mark));
  }

  /**
   * Call this at each heartbeat. It pings the peer, and closes the connection if the peer is silent or the handshake
   * takes too long.
   */
  tick(now: number): void {
    const { heartbeatMs } = this.#options;
    if (this.#state === 'open') {
      // Measure the silence in this node's heartbeats, not by the clock. After the process has stalled, timers run
      // before the received data is read, so the clock would make a live peer look silent.
      this.#unheardMs = this.isBehind ? 0 : this.#unheardMs + heartbeatMs;
      if (this.#decoder.frames !== this.#frames)
        [this.#frames, this.#framedAt] = [this.#decoder.frames, now - heartbeatMs];
      // Resend the flow-control ping (bulk-window.ts) if the peer has not echoed it. The ping or its echo may have been
      // dropped.
      this.#pushMark(this.#bulkWindow.unechoedMark);
      if (this.#unheardMs > SILENCE_MS || now - this.#framedAt > FRAME_MS) this.close({ kind: 'silent' });
      else this.ping(now);
    } else if (now - this.#since > HANDSHAKE_MS) {
      if (this.#state === 'handshake') this.close({ kind: 'slow-handshake' });
      else this.#socket?.destroy();
    }
  }

  /** Closes the connection at once. Unsent messages are lost. */
  close(reason: CloseReason): void {
    if (this.#state === 'closed') return;
    if (reason.kind !== 'bad-message' && reason.kind !== 'bad-frame') while (this.#unread.length > 0) this.#readOne();
    // Delivering the unread messages may have closed the connection.
    if ((this.#state as string) === 'closed') return;
    const isReported = this.#state === 'refused';
    this.#become('closed');
    this.#decoder.stop();
    this.#socket?.destroy();
    if (!isReported) this.#owner.closed(this, reason);
  }

  /** Writes as many queued messages as the socket accepts now, and then closes the connection. */
  finish(): void {
    if (this.#state !== 'open') return this.close({ kind: 'stopped' });
    this.flush();
    this.#become('closed');
    this.#decoder.stop();
    this.#socket?.end();
    this.#owner.closed(this, { kind: 'stopped' });
  }

  /** Closes the socket at once, when `finish` takes too long. */
  destroy(): void {
    this.#socket?.destroy();
  }

  connected(): void {
    if (this.#state !== 'handshake' || this.dialled === undefined) return;
    this.#socket?.write(controlFrame(TYPE_HELLO, this.#handshake.hello(this.dialled)));
  }

  data(chunk: Buffer): void {
    this.#unheardMs = 0;
    try {
      this.#decoder.push(chunk);
    } catch (error) {
      if (!(error instanceof NodeError && error.code === 'NODE_BAD_FRAME')) throw error;
      this.close({ kind: 'bad-frame', error });
    }
  }

  drained(): void {
    this.#blocked = false;
    this.flush();
  }

  ended(): void {
    this.close({ kind: 'ended' });
  }

  closed(error?: Error): void {
    this.close({ kind: 'error', error });
    this.#owner.gone(this);
  }

  message(type: number, payload: Buffer): void {
    if (this.#state === 'handshake')
      throw new NodeError('NODE_BAD_FRAME', 'a message came before the handshake was done');
    if (this.#state !== 'open') return;
    if (this.#unread.length === 0 && (!this.#owner.scheduler.isTaken || this.#owner.isUrgent(type, payload)))
      return this.#owner.message(this, type, payload);
    this.#unread.push({ type, payload });
    if (this.#unread.length > 1) return;
    this.#socket?.pause();
    this.#readLater();
  }

  /**
   * Schedules a step that processes the unread messages. If the first message is small, the step gets the priority of a
   * small request, because the messages may carry the requests of many clients.
   */
  #readLater(): void {
    const { scheduler } = this.#owner;
    if ((this.#unread[0]?.payload.length ?? 0) <= SMALL_MESSAGE_BYTES) scheduler.request(() => this.#readOn(), 1);
    else scheduler.later(() => this.#readOn());
  }

  #readOn(): void {
    if (this.#unread.length === 0) return;
    do this.#readOne();
    while (
      this.#unread[0] !== undefined &&
      (!this.#owner.scheduler.isSpent || this.#owner.isUrgent(this.#unread[0].type, this.#unread[0].payload))
    );
    if (this.#unread.length > 0) this.#readLater();
    else if (this.#state === 'open') this.#socket?.resume();
  }

  #readOne(): void {
    const { type, payload } = this.#unread.shift() as { readonly type: number; readonly payload: Buffer };
    if (this.#state === 'open') this.#owner.message(this, type, payload);
  }

  control(type: number, payload: Buffer): void {
    if (this.#state === 'handshake') this.#judge(type, payload);
    else if (this.#state === 'open') this.#controlWhenOpen(type, payload);
  }

  #judge(type: number, payload: Buffer): void {
    const result = this.#handshake.receive(type, payload);
    switch (result.status) {
      case 'accepted':
        return this.#accept(result.peer, result.proof);
      case 'challenged':
        return this.#answer(result.peer);
      case 'rejected': {
        const peer = this.dialled ?? this.#handshake.claimedName;
        return this.close({ kind: 'refused', by: 'peer', refusal: result.refusal, peer });
      }
      case 'refused':
        return this.#refuse(result.refusal, result.peer);
    }
  }

  /**
   * Completes the handshake: sends this node's proof or hello if the peer still needs it, and then reports the
   * connection as open.
   */
  #accept(peer: AcceptedPeer, proof: Buffer | undefined): void {
    if (proof !== undefined) this.#socket?.write(controlFrame(TYPE_PROOF, proof));
    else if (this.dialled === undefined && !this.#hasAnswered) this.#answer(peer);
    this.#open(peer);
  }

  #answer(peer: AcceptedPeer): void {
    this.#hasAnswered = true;
    this.#socket?.write(controlFrame(TYPE_HELLO, this.#handshake.hello(peer.id)));
  }

  #open(peer: AcceptedPeer): void {
    this.#peer = peer;
    this.#become('open');
    this.openedAt = this.#since;
    this.#decoder.payloadBytesMax = FRAME_PAYLOAD_BYTES_MAX;
    this.#decoder.takesCompressed = true;
    this.#isFar = this.#owner.isFar(peer.id);
    this.#owner.opened(this, peer);
    // Ping at once: a node that has just started must know the time before it serves anybody.
    if (this.isOpen) this.ping(this.#owner.now());
  }

  /**
   * Sends the refusal. The socket is not destroyed at once, so that the reason reaches the peer. `tick` destroys it if
   * it stays open.
   */
  #refuse(refusal: HandshakeRefusal, peer: string | undefined): void {
    this.#become('refused');
    this.#decoder.stop();
    this.#socket?.write(controlFrame(TYPE_REFUSAL, encodeRefusal(refusal)));
    this.#socket?.end();
    this.#owner.closed(this, { kind: 'refused', by: 'here', refusal, peer });
  }

  #controlWhenOpen(type: number, payload: Buffer): void {
    if (type === TYPE_PING && payload.equals(BUSY_PING)) this.#owner.busy(this);
    else if (type === TYPE_PING && payload.equals(LONG_WRITE_PING)) this.#owner.longWrite?.();
    else if (type === TYPE_PING && payload.length === PING_BYTES) this.#pong(payload);
    else if (type === TYPE_PONG) this.#measure(payload);
    else badFrame(`of type ${type} and ${payload.length} bytes came after the handshake`);
  }

  /** Asks the peer for a sign of life, and for its time. */
  ping(now: number): void {
    // Never send a time of 0, at which a clock may start. The peer would take those bytes for BUSY_PING.
    this.#pingedAt = now || Number.MIN_VALUE;
    this.#pushControl(pingFrame(this.#pingedAt));
  }

  /**
   * Tells the peer that long work blocks this node's event loop. The first call in a turn writes a ping at once, and
   * later calls write one per `intervalMs`. Queued messages are not sent with the ping. Returns false if the socket is
   * full.
   */
  keepAlive(now: number, intervalMs: number = this.#options.heartbeatMs): boolean {
    if (!this.isOpen || this.#blocked || now - this.#keptAliveAt < intervalMs) return !this.#blocked;
    this.#keptAliveAt = now;
    this.#blocked = this.#socket?.write(controlFrame(TYPE_PING, BUSY_PING)) === false;
    return !this.#blocked;
  }

  announceLongWrite(): void {
    if (this.isOpen) this.#pushControl(controlFrame(TYPE_PING, LONG_WRITE_PING));
  }

  #pong(ping: Buffer): void {
    const { wallMs, agreedMs } = this.#owner.reading();
    const payload = Buffer.allocUnsafe(TIMED_PONG_BYTES);
    payload.set(ping);
    payload.writeDoubleBE(agreedMs, payload.writeDoubleBE(wallMs, PING_BYTES));
    this.#pushControl(controlFrame(TYPE_PONG, payload));
  }

  #pushControl(frame: Buffer): void {
    this.#queue.pushControl(frame);
    if (!this.#blocked) this.#owner.waiting(this);
  }

  /** Handles a pong. Only the answer to the latest heartbeat is used to measure the round trip and the peer's time. */
  #measure(payload: Buffer): void {
    if (payload.length !== TIMED_PONG_BYTES) return;
    const echo = payload.readDoubleBE(0);
    if (echo < 0) this.#bulkWindow.echoed(echo);
    if (this.#queue.hasBulk && !this.#blocked) this.#owner.waiting(this);
    if (echo !== this.#pingedAt) return;
    const elapsed = this.#owner.now() - this.#pingedAt;
    this.roundTripMs = Math.min(elapsed, this.roundTripMs ?? elapsed);
    const reading = { wallMs: payload.readDoubleBE(PING_BYTES), agreedMs: payload.readDoubleBE(PING_BYTES + 8) };
    this.#owner.timeReported(this, reading, elapsed);
  }

  #become(state: 'open' | 'refused' | 'closed'): void {
    this.#state = state;
    this.#since = this.#owner.now();
  }
}

function pingFrame(value: number): Buffer {
  const payload = Buffer.alloc(PING_BYTES);
  payload.writeDoubleBE(value);
  return controlFrame(TYPE_PING, payload);
}
