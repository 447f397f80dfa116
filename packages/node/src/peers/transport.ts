/**
 * Sends messages to the other nodes and receives theirs. Each node dials every other node. Its requests travel on that
 * connection, and the replies come back on it. So two nodes have two connections, one for the requests of each. A peer
 * is reachable exactly while the connection that this node has dialled is open.
 *
 * The cores of one host dial each other by local sockets, where the system has them (decision 0025).
 *
 * Delivery is not reliable. A message may be dropped (and counted) or lost with its connection, so its sender has a
 * timeout. But a reply goes only to the connection that its request came on. It therefore never reaches a later
 * incarnation of the requester, which reuses the same stream numbers for other requests. To ensure this, the transport
 * gives each incoming request a new local stream number, and restores the requester's number in the reply.
 */
import { Buffer } from 'node:buffer';
import { decodeMessage, encodeMessage, type Message, messageType, type NodeId } from '@kvd/replication';
import { NodeError } from '../errors.ts';
import type { Scheduler } from '../resources/scheduler.ts';
import { hostOf, isLoopback } from '../runtime/address.ts';
import {
  type Listener,
  LOCAL_ADDRESS,
  type Runtime,
  type Socket,
  type SocketHandlers,
  type TimerHandle,
} from '../runtime/runtime.ts';
import type { AgreedClock, ClockReading } from './agreed-clock.ts';
import { ConnectionReport, TransportCounters } from './connection-report.ts';
import { encodeConsistent, type Payload } from './consistent-message.ts';
import { isAnsweredAtLength } from './deferred-requests.ts';
import { CHUNK_BYTES, MESSAGE_BYTES_MAX } from './frames/frame.ts';
import type { MessageBytes } from './frames/scattered-bytes.ts';
import { type AcceptedPeer, Handshake, type Identity, refuse } from './handshake/handshake.ts';
import { type Hello, NONCE_BYTES, type HandshakeRefusal } from './handshake/hello.ts';
import { PeerSecret } from './handshake/peer-proof.ts';
import { LinkPace } from './link-pace.ts';
import { resolveTransportOptions, type TransportOptions } from './options.ts';
import { type CloseReason, type ConnectionOwner, PeerConnection } from './peer-connection.ts';
import { PeerLink } from './peer-link.ts';

export interface PeerAddress {
  readonly id: NodeId;
  readonly host: string;
  readonly peerPort: number;
  /** Another address at which the peer may be. Connection attempts alternate between it and the main address. */
  readonly elsewhere?: { readonly host: string; readonly peerPort: number } | undefined;
}

export interface TransportSetup {
  readonly self: PeerAddress & { readonly incarnation: number };
  readonly cluster: { readonly id: Uint8Array; readonly generation: number };
  readonly runtime: Pick<
    Runtime,
    'clock' | 'timers' | 'random' | 'secrets' | 'mac' | 'network' | 'log' | 'probe' | 'workedMs' | 'relieveMemory'
  >;
  /** Limits the time that one turn of the event loop may take. */
  readonly scheduler: Scheduler;
  /**
   * The cluster's agreed clock. The transport passes it the peers' clock readings, and sends its reading to the peers.
   */
  readonly clock: Pick<AgreedClock, 'reading' | 'heard'>;
  /** Returns the nodes to connect to, which may include this node. Called at each heartbeat. */
  readonly peers: () => readonly PeerAddress[];
  /** The hybrid time to put on a message. */
  readonly hybridNow: () => number;
  /** Called with each message from a peer. The callback may keep the bytes in `message`. */
  readonly onMessage: (from: NodeId, message: Message, hybridTime: number) => void;
  readonly onHandshake?: (peer: AcceptedPeer) => void;
  /** Whether peers of another cluster generation should prove their generation. Called for each connection. */
  readonly wantsEvidence?: () => boolean;
  /** Called when a peer has proved that it belongs to another generation. */
  readonly onOtherGeneration?: (node: NodeId, generation: number) => void;
  readonly onReachable: (node: NodeId) => void;
  readonly onUnreachable: (node: NodeId) => void;
  /** Reports whether the connection that `node` has dialled, which carries its requests, is open. */
  readonly onCaller?: (node: NodeId, isThere: boolean) => void;
  /** Called when a peer has announced that long work blocks its event loop. */
  readonly onBusy?: (node: NodeId) => void;
  readonly onLongWrite?: () => void;
  /**
   * Called just before the messages of this turn are written. Messages that the callback sends are written with them.
   */
  readonly onTurnEnd?: () => void;
  readonly options?: TransportOptions;
  /** Whether the node is in another data centre. Absent: none is. */
  readonly isFar?: (node: NodeId) => boolean;
  /** Whether the node is another core of this host. Absent: none is. */
  readonly isSameHost?: (node: NodeId) => boolean;
  /** Bytes per second that may be sent to other data centres; 0 or absent: no limit. */
  readonly farBytesPerSecond?: number;
  /** The secret that all nodes of the cluster must prove to have; '' or absent: no proof is asked for. */
  readonly peerSecret?: string;
}

/**
 * The most requests that may wait for a reply on one connection. Beyond that, the oldest are forgotten and get no
 * reply.
 */
const UNANSWERED_MAX = 65_536;
/** After this value, stream numbers wrap around. */
const STREAM_MAX = 0x3fff_ffff;
/** How long `stop` waits for written data to be sent. */
const STOP_MS = 500;
/** How long a message without a deadline of its own may wait to be sent. */
const QUEUE_MS = 10_000;
/** The most connections that have not finished their handshake. When another one arrives, the oldest is closed. */
const UNAUTHENTICATED_MAX = 64;
/**
 * Once a turn has worked this long, `keepAlive` tells the peers that this node is busy. That is well before the peers
 * would consider this node slow.
 */
const BUSY_MS = 8;
/**
 * The minimum size of a bulk message: a large handoff or repair message that gives way to other traffic. A shorter
 * background message does not delay other traffic, so it is queued as usual.
 */
const BULK_BYTES_MIN = 32 * 1024;

interface EncodedMessage {
  readonly message: Message;
  readonly payload: MessageBytes;
}

/** Stands in for any already encoded message of a consistent database, where only the message's kind is needed. */
const CONSISTENT: Message = { kind: 'consistent', stream: 0, payload: new Uint8Array(0) };
/**
 * One in this many attempts to dial another core of this host uses TCP instead of the local socket. This applies only
 * while that core has no connection to this node.
 */
const TCP_EVERY = 4;

export class Transport implements ConnectionOwner {
  readonly counters = new TransportCounters();
  readonly scheduler: Scheduler;
  readonly #setup: TransportSetup;
  readonly #options: Required<TransportOptions>;
  #identity: Identity;
  readonly #report: ConnectionReport;
  readonly #secret: PeerSecret | undefined;
  readonly #links = new Map<NodeId, PeerLink>();
  /** For each peer, the connection that the peer has dialled. */
  readonly #accepted = new Map<NodeId, PeerConnection>();
  /** Connections with deferred requests left over when a turn's time budget ran out. A later turn handles them. */
  readonly #nextTurn = new Set<PeerConnection>();
  /** All connections that have a socket. */
  readonly #connections = new Set<PeerConnection>();
  /** Accepted connections that have not identified themselves yet. */
  readonly #unauthenticated = new Set<PeerConnection>();
  readonly #dirty: PeerConnection[] = [];
  readonly #pace: LinkPace;
  /** Connections to other data centres that wait for the bandwidth limit, in the order in which they may write. */
  readonly #toCross = new Set<PeerConnection>();
  #paceTimer: TimerHandle | undefined;
  #listener: Listener | undefined;
  #localListener: Listener | undefined;
  #heartbeat: TimerHandle | undefined;
  #stopped: (() => void) | undefined;
  /** The last large write of this turn. It is encoded once for all owners that receive it. */
  #lastLong: EncodedMessage | undefined;
  #lastStream = 0;

  constructor(setup: TransportSetup) {
    this.#setup = setup;
    this.scheduler = setup.scheduler;
    this.#options = resolveTransportOptions(setup.options);
    this.#report = new ConnectionReport(setup.runtime, this.counters);
    this.#pace = new LinkPace(setup.farBytesPerSecond ?? 0);
    const { peerSecret = '' } = setup;
    this.#secret = peerSecret === '' ? undefined : new PeerSecret(Buffer.from(peerSecret, 'utf8'), setup.runtime.mac);
    const { id, incarnation } = setup.self;
    this.#identity = { id, incarnation, clusterId: setup.cluster.id, generation: setup.cluster.generation };
  }

  /** True while received messages are unprocessed. While this is true, a peer's silence must not count as a failure. */
  get isBehind(): boolean {
    for (const connection of this.#connections) if (connection.isBehind) return true;
    return false;
  }

  /** Whether replies from the given peer have arrived and are not processed yet. */
  hasUnread(node: NodeId): boolean {
    return this.#links.get(node)?.open?.isBehind === true;
  }

  /** The port that the transport listens on, once started. */
  get port(): number {
    return this.#listener?.port ?? 0;
  }

  /** Starts to listen and to dial. `done` gets NODE_PORT_IN_USE or NODE_LISTEN if the transport cannot listen. */
  start(done: (error?: NodeError) => void): void {
    const { self, runtime } = this.#setup;
    const address = { host: self.host, port: self.peerPort };
    runtime.network.listen(
      address,
      (socket) => this.#accept(socket),
      (error, listener) => {
        if (error) return done(listenError(error, address));
        if (this.#stopped) return listener?.close(() => {});
        this.#listener = listener;
        this.#listenLocally((problem) => {
          if (problem === undefined) this.#tick();
          done(problem);
        });
      },
    );
  }

  /**
   * Listens on the Unix socket for the other cores of this host. If that fails, the cores use TCP. But if another
   * process holds the socket's name, the start fails, because the other cores would dial that process.
   */
  #listenLocally(done: (error?: NodeError) => void): void {
    const { network, log } = this.#setup.runtime;
    if (network.local === undefined) return done();
    const name = this.#localName(this.#identity.id);
    network.local.listen(
      name,
      (socket) => this.#accept(socket),
      (error, listener) => {
        if (this.#stopped) return listener?.close(() => {});
        if ((error as { code?: unknown } | undefined)?.code === 'EADDRINUSE') {
          const text = `the unix socket @${name} is in use; 'ss -xlp' shows by which process`;
          return done(new NodeError('NODE_LISTEN', text, { cause: error }));
        }
        if (error) log('warn', 'local-socket-failed', { error, next: 'the cores of this host use TCP' });
        this.#localListener = listener;
        done();
      },
    );
  }

  #localName(id: NodeId): string {
    return `kvd/${Buffer.from(this.#identity.clusterId).toString('hex')}/${id}`;
  }

  /**
   * Queues a message to be sent at the end of this turn. Returns false, and counts the message as dropped, if the peer
   * is unreachable, if its queue is full, or if the connection that a reply belongs to has closed.
   */
  send(to: NodeId, message: Message): boolean {
    if (isReply(message)) return this.#reply(to, message);
    const connection = this.#links.get(to)?.open;
    if (connection !== undefined) return this.#put(connection, message);
    this.counters.droppedUnreachable++;
    return false;
  }

  /**
   * Sends a message of a consistent database. Such a message has no reply, so it may use the connection that either
   * node has dialled. A node that has just left the ring has only the connection that it has dialled itself.
   */
  sendConsistent(to: NodeId, payload: Payload): boolean {
    const connection = this.#links.get(to)?.open ?? this.#accepted.get(to);
    return (
      connection !== undefined && this.#put(connection, CONSISTENT, encodeConsistent(payload, this.#setup.hybridNow()))
    );
  }

  /** Whether `sendConsistent` has a connection to use. */
  isLinked(node: NodeId): boolean {
    return this.#links.get(node)?.open !== undefined || this.#accepted.has(node);
  }

  /**
   * Sends a reply on the connection that the request came on, if that is still open and the request has no reply yet.
   */
  #reply(to: NodeId, message: Message): boolean {
    const connection = this.#accepted.get(to);
    const stream = connection?.unanswered.get(message.stream);
    if (connection === undefined || stream === undefined) {
      this.counters.droppedReplies++;
      return false;
    }
    if (message.kind !== 'forward-batch-reply' || message.isLast) connection.unanswered.delete(message.stream);
    return this.#put(connection, { ...message, stream });
  }

  #put(connection: PeerConnection, message: Message, encoded?: MessageBytes): boolean {
    const last = this.#lastLong?.message === message ? this.#lastLong : undefined;
    const payload = encoded ?? last?.payload ?? encodeMessage(message, this.#setup.hybridNow());
    if (message.kind === 'replicate' && payload.length > CHUNK_BYTES) this.#share({ message, payload });
    const deadline = this.now() + remainingMs(message);
    const isBulk = payload.length >= BULK_BYTES_MIN && isCatchUp(message);
    if (payload.length > MESSAGE_BYTES_MAX || !connection.send(messageType(message), payload, deadline, isBulk)) {
      this.counters.droppedOverflow++;
      this.#setup.runtime.probe?.('transport-overflow');
      return false;
    }
    this.counters.sent++;
    if (payload.length > CHUNK_BYTES / 4) this.#setup.runtime.relieveMemory?.();
    return true;
  }

  #share(long: EncodedMessage): void {
    this.#lastLong = long;
    this.#setup.runtime.timers.defer(() => (this.#lastLong = undefined));
  }

  /** Whether requests to the node can be sent now. This node itself is always reachable. */
  reachable(node: NodeId): boolean {
    return node === this.#identity.id || this.#links.get(node)?.open !== undefined;
  }

  /** The reason why either end refused the last connection attempt to the node. Undefined if it was not refused. */
  refusal(node: NodeId): string | undefined {
    return this.#links.get(node)?.refusal;
  }

  /** Whether an attempt to connect to the peer has failed, or the connection to it was lost. */
  hasFailed(node: NodeId): boolean {
    return this.#links.get(node)?.hasFailed === true;
  }

  /** Returns the incarnation that the peer gave in the handshake, or undefined if the peer is unreachable. */
  incarnation(node: NodeId): number | undefined {
    return this.#links.get(node)?.open?.peer?.incarnation;
  }

  /** The shortest round trip of a heartbeat, in milliseconds, once one is known. */
  roundTripMs(node: NodeId): number | undefined {
    return this.#links.get(node)?.open?.roundTripMs;
  }

  /** Dials new peers and disconnects from removed ones. This also runs at each heartbeat. */
  refresh(): void {
    const wanted = new Set(this.#setup.peers().map((peer) => peer.id));
    wanted.delete(this.#identity.id);
    for (const [id, link] of this.#links) {
      if (wanted.has(id)) continue;
      link.stop();
      this.#links.delete(id);
    }
    for (const id of wanted) if (!this.#links.has(id)) this.#link(id);
  }

  /** The size of all unsent messages. */
  unsentBytes(): number {
    let bytes = 0;
    for (const connection of this.#connections) bytes += connection.queuedBytes;
    return bytes;
  }

  /** Returns the size of the largest queue of unsent replies to a single peer. */
  unsentReplyBytes(): number {
    let bytes = 0;
    for (const connection of this.#accepted.values()) bytes = Math.max(bytes, connection.queuedBytes);
    return bytes;
  }

  /** Asks all peers for their time now, and not at the next heartbeat. */
  askTime(): void {
    for (const connection of this.#connections) if (connection.isOpen) connection.ping(this.now());
  }

  /**
   * Tells the peers that this node is busy. Call this every few milliseconds during work that cannot yield the event
   * loop. The peers then keep their connections, and wait for this node instead of skipping it. Returns whether the
   * announcement goes out to all peers.
   */
  keepAlive(intervalMs?: number): boolean {
    if ((this.#setup.runtime.workedMs?.() ?? Infinity) < BUSY_MS) return false;
    let areAllTold = true;
    for (const connection of this.#connections) if (!connection.keepAlive(this.now(), intervalMs)) areAllTold = false;
    return areAllTold;
  }

  /** Tells all peers that a slow write is in progress here. They then let their requests wait beyond the timeout. */
  announceLongWrite(): void {
    for (const connection of this.#connections) connection.announceLongWrite();
  }

  /** Dials the peer again. Call this when the peer's address has changed. */
  redial(node: NodeId): void {
    this.#links.get(node)?.redial();
  }

  /** Moves this node to another generation of its cluster. All connections are made again. */
  beginGeneration(generation: number): void {
    this.#identity = { ...this.#identity, generation };
    for (const connection of [...this.#connections]) connection.close({ kind: 'replaced' });
    for (const link of this.#links.values()) link.redial();
  }

  /** Sends the queued messages, closes everything, and calls `done`. No other callback runs after this call. */
  stop(done: () => void): void {
    const { timers } = this.#setup.runtime;
    let waitsFor = this.#listener ? 2 : 1;
    const finished = (): void => {
      if (--waitsFor === 0) done();
    };
    const patience = timers.set(STOP_MS, () => {
      for (const connection of this.#connections) connection.destroy();
    });
    this.#stopped = () => {
      timers.clear(patience);
      finished();
    };
    for (const timer of [this.#heartbeat, this.#paceTimer]) if (timer !== undefined) timers.clear(timer);
    for (const link of this.#links.values()) link.stop();
    for (const connection of this.#connections) connection.finish();
    this.#localListener?.close(() => {});
    this.#listener?.close(finished);
    if (this.#connections.size === 0) timers.defer(this.#stopped);
  }

  now(): number {
    return this.#setup.runtime.clock.monotonicMs();
  }

  reading(): ClockReading {
    return this.#setup.clock.reading();
  }

  timeReported({ peer }: PeerConnection, reading: ClockReading, roundTripMs: number): void {
    this.#setup.clock.heard((peer as AcceptedPeer).id, reading, roundTripMs);
  }

  longWrite(): void {
    if (!this.#stopped) this.#setup.onLongWrite?.();
  }

  busy({ dialled }: PeerConnection): void {
    if (dialled !== undefined && !this.#stopped) this.#setup.onBusy?.(dialled);
  }

  opened(connection: PeerConnection, peer: AcceptedPeer): void {
    this.#report.opened(connection, peer);
    this.#setup.onHandshake?.(peer);
    this.#unauthenticated.delete(connection);
    this.#closeEarlier(connection, peer);
    if (connection.dialled === undefined) {
      this.#accepted.set(peer.id, connection);
      this.#setup.onCaller?.(peer.id, true);
      this.#links.get(peer.id)?.dial();
      return;
    }
    const link = this.#links.get(peer.id);
    if (link) link.refusal = undefined;
    this.#setup.onReachable(peer.id);
  }

  /**
   * Whether a message is delivered even if the turn's time budget is spent. This holds for short messages of consistent
   * databases, which work and send in every turn, outside the budget. If these messages waited, a busy node would read
   * fewer messages than its peers write, and Raft would treat the growing delay as a failure. Long messages do wait,
   * because they would otherwise fill the memory.
   */
  isUrgent(type: number, payload: Buffer): boolean {
    return payload.length <= CHUNK_BYTES / 2 && type === messageType(CONSISTENT);
  }

  message(connection: PeerConnection, type: number, payload: Buffer): void {
    const peer = connection.peer as AcceptedPeer;
    const decoded = this.#decode(connection, type, payload);
    if (payload.length > CHUNK_BYTES / 4) this.#setup.runtime.relieveMemory?.();
    if (!decoded || this.#stopped) return;
    const { message, hybridTime } = decoded;
    if (message.kind !== 'consistent' && isReply(message) !== (connection.dialled !== undefined)) {
      this.counters.droppedMisdirected++;
      return;
    }
    this.counters.received++;
    // Give the request a local stream number. Changing it in place is safe, because the message was just decoded.
    if (!isReply(message) && message.kind !== 'consistent' && message.kind !== 'decide')
      (message as { stream: number }).stream = this.#take(connection, message.stream);
    if (isAnsweredAtLength(message) && this.#mustHold(connection)) {
      this.counters.heldQuestions++;
      const deadline = this.now() + remainingMs(message);
      connection.deferred.add({ message, hybridTime, deadline });
    } else this.#setup.onMessage(peer.id, message, hybridTime);
  }

  /**
   * Gives an incoming request a local stream number, and remembers the sender's number for the reply. The low two bits
   * are kept, because they identify the kind of state machine that sent the request (cluster/driver/stream-ids.ts).
   */
  #take({ unanswered }: PeerConnection, stream: number): number {
    const next = this.#lastStream - (this.#lastStream & 3) + 4;
    this.#lastStream = (next > STREAM_MAX ? 4 : next) + (stream & 3);
    unanswered.set(this.#lastStream, stream);
    if (unanswered.size > UNANSWERED_MAX) {
      for (const oldest of unanswered.keys()) {
        unanswered.delete(oldest);
        break;
      }
    }
    return this.#lastStream;
  }

  #mustHold(connection: PeerConnection): boolean {
    return connection.queuedBytes >= this.#options.holdBytes || !connection.deferred.isEmpty;
  }

  /**
   * Handles the connection's deferred requests while its send queue has space. They were deferred because their answers
   * would have been dropped from a full queue.
   */
  flushed(connection: PeerConnection): void {
    if (connection.deferred.isEmpty || this.#nextTurn.has(connection)) return;
    while (!this.#stopped && connection.isOpen && connection.queuedBytes < this.#options.holdBytes) {
      const question = connection.deferred.take(this.now());
      if (question === undefined) return;
      this.#setup.onMessage((connection.peer as AcceptedPeer).id, question.message, question.hybridTime);
      if (this.scheduler.isSpent && connection.isOpen && !connection.deferred.isEmpty)
        return this.#answerLater(connection);
    }
  }

  #answerLater(connection: PeerConnection): void {
    this.#nextTurn.add(connection);
    this.scheduler.later(() => {
      this.#nextTurn.delete(connection);
      this.flushed(connection);
    });
  }

  closed(connection: PeerConnection, reason: CloseReason): void {
    this.counters.expired += connection.takeExpired();
    this.#report.closed(connection, reason);
    const { peer, dialled, openedAt } = connection;
    if (dialled === undefined) {
      if (peer && this.#accepted.get(peer.id) === connection) this.#callerLost(peer.id);
      return;
    }
    const link = this.#links.get(dialled);
    if (link) link.refusal = reason.kind === 'refused' ? reason.refusal.reason : undefined;
    const evidence = reason.kind === 'refused' && reason.by === 'peer' ? reason.refusal.evidence : undefined;
    if (evidence !== undefined && !this.#stopped) this.#setup.onOtherGeneration?.(dialled, evidence.generation);
    link?.lost(connection, openedAt === undefined ? 0 : this.now() - openedAt);
    if (openedAt !== undefined && !this.#stopped) this.#setup.onUnreachable(dialled);
  }

  #callerLost(peer: NodeId): void {
    this.#accepted.delete(peer);
    if (!this.#stopped) this.#setup.onCaller?.(peer, false);
  }

  gone(connection: PeerConnection): void {
    this.#unauthenticated.delete(connection);
    this.#toCross.delete(connection);
    this.#connections.delete(connection);
    if (this.#stopped && this.#connections.size === 0) this.#stopped();
  }

  isFar(peer: NodeId): boolean {
    return this.#setup.isFar?.(peer) === true;
  }

  remoteCapacity(connection: PeerConnection): number {
    const waitMs = this.#pace.freeMs - this.now();
    // While the pacing timer is set, the connections in `#toCross` go first, even if the rate limit already allows a
    // write.
    if (waitMs <= 0 && this.#paceTimer === undefined) {
      this.#toCross.delete(connection);
      return this.#pace.writeBytes;
    }
    this.#toCross.add(connection);
    this.#paceTimer ??= this.#setup.runtime.timers.set(waitMs, () => {
      this.#paceTimer = undefined;
      for (const next of this.#toCross) this.waiting(next);
    });
    return 0;
  }

  crossed(bytes: number): void {
    this.#pace.wrote(bytes, this.now());
  }

  waiting(connection: PeerConnection): void {
    if (this.#dirty.includes(connection)) return;
    if (this.#dirty.push(connection) === 1) this.#setup.runtime.timers.defer(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    this.#setup.onTurnEnd?.();
    this.flush();
  };

  /** Writes the queued messages now, instead of at the end of the turn. */
  flush(): void {
    if (this.#dirty.length === 0) return;
    const dirty = this.#dirty.slice();
    // Empty `#dirty` in place instead of replacing it, so that the array keeps its allocated capacity.
    while (this.#dirty.length > 0) this.#dirty.pop();
    for (const connection of dirty) connection.flush();
  }

  #tick(): void {
    const now = this.now();
    for (const connection of this.#connections) {
      this.counters.expired += connection.takeExpired();
      connection.tick(now);
    }
    this.refresh();
    this.#heartbeat = this.#setup.runtime.timers.set(this.#options.heartbeatMs, () => this.#tick());
  }

  #link(id: NodeId): void {
    const { timers, random } = this.#setup.runtime;
    const link = new PeerLink(id, { timers, random, dial: () => this.#dial(id) });
    this.#links.set(id, link);
    link.dial();
  }

  #dial(id: NodeId): PeerConnection {
    const connection = this.#connection(id);
    const { network } = this.#setup.runtime;
    if (network.local !== undefined && this.#isLocal(id)) {
      connection.attach(network.local.connect(this.#localName(id), connection));
      return connection;
    }
    const peer = this.#setup.peers().find((candidate) => candidate.id === id);
    const caller = peer && this.#callerOf(peer);
    const places = [peer, peer?.elsewhere, caller].filter((at) => at !== undefined);
    const at = places[(this.#links.get(id)?.attempts ?? 0) % places.length];
    const certifiedAs = (at === caller ? peer : at)?.host ?? '';
    const address = { host: at?.host ?? '', port: at?.peerPort ?? 0, certifiedAs };
    connection.attach(network.connect(address, connection));
    return connection;
  }

  /**
   * Whether to dial the peer by its local socket instead of TCP. Only another core of this host has such a socket. If
   * that core has dialled this node, this node uses the same kind of socket. Otherwise some attempts use TCP, because
   * the core may have no local socket.
   */
  #isLocal(id: NodeId): boolean {
    if (this.#localListener === undefined || this.#setup.isSameHost?.(id) !== true) return false;
    const caller = this.#accepted.get(id);
    if (caller !== undefined) return caller.remoteAddress === LOCAL_ADDRESS;
    return ((this.#links.get(id)?.attempts ?? 0) + 1) % TCP_EVERY !== 0;
  }

  /**
   * Returns the host from which the peer has dialled this node, with the peer's port. That is a second address to dial,
   * because a DNS cache may still resolve the peer's host name to its old address.
   */
  #callerOf({ id, host, peerPort }: PeerAddress): Pick<PeerAddress, 'host' | 'peerPort'> | undefined {
    const caller = this.#accepted.get(id);
    if (caller === undefined || caller.remoteAddress === LOCAL_ADDRESS) return undefined;
    // Skip a peer on a loopback address. All such peers dial from 127.0.0.1, where the peer's port may belong to
    // another node.
    return isLoopback(host) ? undefined : { host: hostOf(caller.remoteAddress), peerPort };
  }

  #accept(socket: Socket): void {
    if (this.#stopped) {
      this.counters.refused++;
      socket.handle(TURNED_AWAY);
      socket.destroy();
      return;
    }
    if (this.#unauthenticated.size >= UNAUTHENTICATED_MAX) this.#closeOldestUnauthenticated();
    const connection = this.#connection(undefined);
    this.#unauthenticated.add(connection);
    connection.attach(socket);
    socket.handle(connection);
  }

  /**
   * Makes room for a new connection by closing the oldest one that has not finished its handshake. If new connections
   * were refused instead, idle sockets could keep the members out.
   */
  #closeOldestUnauthenticated(): void {
    const [oldest] = this.#unauthenticated;
    if (oldest === undefined) return;
    this.#unauthenticated.delete(oldest);
    this.#report.crowdedOut(oldest);
    oldest.close({ kind: 'replaced' });
  }

  #connection(dialled: NodeId | undefined): PeerConnection {
    const nonce = Buffer.alloc(NONCE_BYTES);
    this.#setup.runtime.secrets.fill(nonce);
    const objection = (hello: Hello): HandshakeRefusal | undefined => this.#objection(hello);
    const handshake = new Handshake({
      self: this.#identity,
      nonce,
      expected: dialled,
      objection,
      secret: this.#secret,
      wantsEvidence: this.#setup.wantsEvidence?.(),
    });
    const connection = new PeerConnection({ dialled, handshake, owner: this, options: this.#options });
    this.#connections.add(connection);
    return connection;
  }

  /**
   * Refuses an older incarnation of a peer while a newer one is connected. The older one is a process that was thought
   * dead, or runs on an old copy of the peer's disk.
   */
  #objection(hello: Hello): HandshakeRefusal | undefined {
    for (const connection of [this.#accepted.get(hello.from), this.#links.get(hello.from)?.open]) {
      const known = connection?.isOpen ? (connection.peer?.incarnation ?? 0) : 0;
      if (known > hello.incarnation) {
        const text = `incarnation ${hello.incarnation} of ${hello.from} is older than ${known}, which is connected`;
        return refuse('stale', text);
      }
    }
    return undefined;
  }

  /** Closes the connections to earlier incarnations of the peer, and the connection that the new one replaces. */
  #closeEarlier(connection: PeerConnection, peer: AcceptedPeer): void {
    const accepted = this.#accepted.get(peer.id);
    const dialled = this.#links.get(peer.id)?.open;
    const older = (other: PeerConnection): boolean => (other.peer?.incarnation ?? 0) < peer.incarnation;
    if (accepted && (connection.dialled === undefined || older(accepted))) accepted.close({ kind: 'replaced' });
    if (dialled && dialled !== connection && older(dialled)) dialled.close({ kind: 'replaced' });
  }

  #decode(connection: PeerConnection, type: number, payload: Buffer): ReturnType<typeof decodeMessage> | undefined {
    try {
      return decodeMessage(type, payload);
    } catch (error) {
      if ((error as { code?: unknown }).code !== 'REPLICATION_BAD_MESSAGE') throw error;
      connection.close({ kind: 'bad-message', error: error as Error });
      return undefined;
    }
  }
}

/** Whether the message is a reply. The kind of each reply is that of its request, followed by `-reply`. */
export function isReply(message: Message): boolean {
  return message.kind.endsWith('-reply');
}

/**
 * Whether the message belongs to a handoff or to anti-entropy. The receiver handles such messages in the background, so
 * they may be reordered relative to other messages.
 */
function isCatchUp(message: Message): boolean {
  if (message.kind === 'replicate') return message.purpose === 'handoff' || message.purpose === 'exchange';
  return message.kind === 'exchange-table-reply';
}

/** Returns how many milliseconds the message may wait in the send queue before its sender no longer needs it. */
function remainingMs(message: Message): number {
  // Forwarded writes and their replies never expire in the queue, because the outcome of a dropped write would be
  // unknown. The coordinator refuses a write that arrives too late.
  if (message.kind === 'forward-batch' || message.kind === 'forward-batch-reply') return Infinity;
  return 'header' in message ? message.header.remainingMs : QUEUE_MS;
}

const TURNED_AWAY: SocketHandlers = { data() {}, closed() {} };

/** The error for a peer port that cannot be listened on. */
export function listenError(cause: Error, address: { host: string; port: number }): NodeError {
  const where = `${address.host}:${address.port}`;
  if ((cause as { code?: unknown }).code === 'EADDRINUSE') {
    return new NodeError('NODE_PORT_IN_USE', `peer port ${where} is in use; choose another with --peer-port`, {
      cause,
    });
  }
  return new NodeError('NODE_LISTEN', `cannot listen for peers on ${where}: ${cause.message}`, { cause });
}
