/**
 * One client: bytes become commands, commands run side by side, replies leave in the order of their requests.
 *
 *   socket ─► decoder ─► pump: an entry per command ─► handler … reply(value)
 *                             │ FIFO of entries                  │
 *   socket ◄─ one write ◄─ flush: the finished ones at its head ◄┘
 *
 * While clients are paused (client-pause.ts), or the node is overloaded (admission.ts), a command that has been read is
 * held, and nothing behind it is read.
 *
 * Many clients send a whole pipeline before they read the first reply. Even when the replies fill the buffers, such a
 * client reads only after the node has taken all its requests. So while a client reads no replies, its requests are
 * read ahead, up to READ_AHEAD_BYTES_MAX, but not started.
 *
 * No client holds the event loop: when a turn is spent (turn-budget.ts), commands that have been read and the rest of a long reply
 * wait for a later one.
 *
 * Invariants: Replies are in request order. Commands on one slot take effect in that order too (slot-queues.ts). A
 * command that is `alone` takes effect after all earlier commands and before all later ones. At most IN_FLIGHT_MAX
 * commands are unanswered, and fewer while all clients together send more than is answered in time (admission.ts).
 * Nothing more is started while OUTPUT_PAUSE_BYTES wait to be sent. The commands limit the size of their replies. A
 * reply within that limit is delivered to a client that reads it. Large requests and replies wait for the node's memory
 * (input-memory.ts, postponed-commands.ts). A client is disconnected if it reads nothing for OUTPUT_STALL_MS while it has more than
 * OUTPUT_BYTES_MAX waiting, or a large share of an excessive total, or a full read-ahead buffer. So is a client that
 * does not finish sending a command. After a protocol error the earlier commands are answered, then the error is sent
 * and the connection ends. When the node stops, every command that was received gets a reply (server.ts).
 */
import { Buffer } from 'node:buffer';
import type { Command, RespProtocol, RespValue, RespWriter, ValueInPieces } from '@kvd/redis';
import {
  errorOf,
  failure,
  isArray,
  isFailure,
  isHttp,
  isInPieces,
  LongReply,
  NO_ARRAY,
  REQUEST_LIMITS,
  RespDecoder,
  UNAUTHENTICATED_LIMITS,
  weightOf,
} from '@kvd/redis';
import { Fifo } from '../runtime/fifo.ts';
import {
  EXPECTED_BYTES_MAX,
  IN_FLIGHT_MAX,
  LONG_REPLY_BYTES,
  OUTPUT_BYTES_MAX,
  OUTPUT_PAUSE_BYTES,
  OUTPUT_STALL_MS,
  PUSHED_BYTES_MAX,
  READ_AHEAD_BYTES_MAX,
  REFUSED_REPLY_BYTES,
  REQUESTS_PAUSE_BYTES,
  UNAUTHENTICATED_OUTPUT_BYTES,
} from '../settings/client-limits.ts';
import { measure, RunningCommand } from './running-command.ts';
import { isHeldBack } from '../commands/dispatch.ts';
import {
  CLIENT_GONE,
  readFailed,
  STOPPED_UNANSWERED,
  STOPPING,
  TOO_MANY_REPLIES,
  TOO_MANY_REQUESTS,
} from '../commands/common/reply-errors.ts';
import { ConnectionOutput } from './connection-output.ts';
import { InputMemory } from './input-memory.ts';
import { PostponedCommands } from './postponed-commands.ts';
import { NodeError } from '../errors.ts';
import type { ByteGauge } from '../sessions/byte-gauge.ts';
import { loadOf } from '../sessions/admission.ts';
import { isLarge, type Place } from '../sessions/large-requests.ts';
import { isOnKeys, resolveFor } from './queued-commands.ts';
import { hasLostAccess } from '../commands/access/authorization.ts';
import { ReplyInPieces } from './reply-in-pieces.ts';
import { guardAgainstResend } from './resends.ts';
import { RequestStall } from './request-stall.ts';
import type { Socket } from '../runtime/runtime.ts';
import type { NodeServices } from '../driver/services.ts';
import type { Session } from '../sessions/session.ts';
import { SlotQueues } from './slot-queues.ts';
import { trackCommand } from './tracked-commands.ts';
import { runPipeline } from '../commands/execution/pipeline.ts';

/**
 * A reply is expected to be as large as earlier ones. A new connection has no history, so it starts with a high
 * estimate.
 */
const FIRST_EXPECTED_BYTES = 2 * 1024 * 1024;

/** How long the client may take to close after we have closed. Also the interval of checks while it still reads. */
const LINGER_MS = 250;
/** A client that reads nothing during this many checks is disconnected. */
const LINGER_LOOKS = 40;

/**
 * A client has probably given up if it ends its side this long after its last command and has no answer yet. A closed
 * connection looks the same as a half-closed one, but a client that only has nothing more to send ends its side at
 * once.
 */
const GIVEN_UP_MS = 100;

/** A connection that has waited for admission may start this many commands, so that pipelines still form batches. */
const ADMITTED_AT_ONCE = 16;

const HTTP_REFUSAL = failure('ERR kvd: this port speaks the Redis protocol (RESP), not HTTP; try redis-cli or kvctl');

/** A value that answers no command. It leaves after the replies to the commands that were taken before it. */
interface Push {
  readonly value: RespValue;
  readonly protocol: RespProtocol;
  /** The number of those commands. A blocked command is not among them. */
  readonly after: number;
}

export interface ConnectionOwner {
  readonly services: NodeServices;
  /** Shared by all connections: what is written is taken at once. */
  readonly writer: RespWriter;
  /** Counts the waiting output of all connections. */
  readonly output: ByteGauge;
  /** Calls `flush` once, later in this turn. */
  flushLater(connection: Connection): void;
  /** The client has authenticated, or is no longer authenticated. */
  authenticationChanged(connection: Connection): void;
  closed(connection: Connection): void;
}

export class Connection {
  /** Set by the owner while the connection is on its list of those to flush. */
  isFlushAwaited = false;
  readonly session: Session;
  readonly queues: SlotQueues<RunningCommand> = new SlotQueues((entry) => this.#start(entry));
  readonly #owner: ConnectionOwner;
  readonly #socket: Socket;
  readonly #decoder = new RespDecoder();
  /** Answered commands whose statistics are not recorded yet. They share one reading of the clock. */
  readonly #unmeasured = new Fifo<RunningCommand>();
  readonly #output: ConnectionOutput;
  readonly #input: InputMemory;
  readonly #postponed: PostponedCommands;
  readonly #stall = new RequestStall();
  /** Commands that are unanswered or whose reply is unsent, oldest first. */
  readonly #entries = new Fifo<RunningCommand>();
  #expectedBytes = FIRST_EXPECTED_BYTES;
  #pumping = false;
  /** A command that was read and is held back, by CLIENT PAUSE or until it is admitted. */
  #held: Command | undefined;
  readonly #goOn = (): void => this.#pump();
  #awaitsAdmission = false;
  /** Commands that may still start ahead of the connections that wait for admission. */
  #admitted = 0;
  readonly #onAdmitted = (): void => this.#takeAdmitted();
  /** True while received commands wait: for space, for a turn, or for the end of CLIENT PAUSE. */
  #waits = false;
  /** Bytes read ahead while commands wait; empty when nothing waits. */
  #ahead: Buffer[] = [];
  #aheadBytes = 0;
  /** True while commands, or the rest of a long reply, wait for a later turn. */
  #awaitsTurn = false;
  /** True during the turn that this connection has waited for. */
  #isInTurn = false;
  /** True if one command may start even though others have spent this turn. */
  #hasTurn = false;
  readonly #onTurn = (): void => this.#takeTurn();
  #paused = false;
  #inputEnded = false;
  /** The node stops, and refuses the commands that have not started. */
  #isStopping = false;
  /** True if the socket was paused since the last `finishIfCaughtUp`, so input may wait in its buffers. */
  #wasPaused = false;
  /** Writes that were taken since the connection was last idle. They may all belong to one pipeline. */
  #recentWrites = 0;
  #receivedMs = 0;
  #answeredMs = 0;
  /** The time at which this pump's commands on keys count as taken; undefined until it is read. */
  #takenMs: number | undefined;
  #outputEnded = false;
  #closed = false;
  /** Request bytes of commands whose replies are not sent yet. */
  #requestBytes = 0;
  /** `#requestBytes` plus all other input held, as last reported to the node's gauge. */
  #countedBytes = 0;
  /** Commands that have no reply yet. */
  #unanswered = 0;
  /** The load of the unanswered commands, as reported to admission. */
  #load = 0;
  /** The command that runs alone, or waits for all earlier ones. No later command is taken until it is answered. */
  #alone: RunningCommand | undefined;
  /** The command in `#alone` has not begun yet. */
  #aloneWaits = false;
  #lastWords: RespValue | undefined;
  /** A push that waits for the gap between two replies. */
  #notice: RespValue | undefined;
  readonly #pushes = new Fifo<Push>();
  /** The number of commands whose replies have been sent. */
  #repliesSent = 0;
  /** Whether the owner counts this client as one that has given its password. */
  #isAuthenticated: boolean;

  constructor(owner: ConnectionOwner, socket: Socket, session: Session) {
    this.#owner = owner;
    this.#socket = socket;
    const { memory: account } = owner.services;
    this.#output = new ConnectionOutput(socket, owner.output, account);
    this.#input = new InputMemory(account, this.#goOn);
    const start = (entry: RunningCommand): void => this.#start(entry);
    this.#postponed = new PostponedCommands({ account, gauge: owner.output, output: this.#output, start });
    this.session = session;
    this.#isAuthenticated = session.authenticated;
    session.kill = () => this.destroy();
    session.push = (value) => this.#push(value);
    session.mayWait = () => this.#mayWait();
    if (!session.authenticated) this.#decoder.limits = UNAUTHENTICATED_LIMITS;
    socket.handle({
      data: (chunk) => this.#received(chunk),
      drained: () => this.#drained(),
      ended: () => this.#ended(),
      closed: () => this.#gone(),
    });
  }

  /** Commands that are not answered or whose answer is not on its way. */
  get inFlight(): number {
    return this.#entries.length;
  }

  /** Sends a push, if the client has asked for notices. It replaces one that still waits. */
  notify(notice: RespValue): void {
    if (!this.session.wantsNotices || this.session.protocol !== 3 || this.session.closing) return;
    this.#notice = notice;
    this.#owner.flushLater(this);
  }

  #push(value: RespValue): void {
    if (this.session.closing) return;
    const isCrowdingOut = this.#owner.output.isFull && this.#output.isTooLarge && this.#output.isHeldUp;
    if (this.#output.bytes > PUSHED_BYTES_MAX || isCrowdingOut) {
      this.session.closing = true;
      return this.#cutOff('client-output-overflow', { bytes: this.#output.bytes, limit: PUSHED_BYTES_MAX });
    }
    const after = this.#repliesSent + this.inFlight - Number(this.#alone?.mayBlock === true);
    this.#pushes.push({ value, protocol: this.session.protocol, after });
    this.#output.addAnswered(weightOf(value));
    this.#owner.flushLater(this);
  }

  /** A blocked command puts no load on the node. */
  #mayWait(): boolean {
    const entry = this.#alone;
    if (entry === undefined || this.#closed || this.#inputEnded || this.#isStopping || this.session.closing)
      return false;
    this.#endLoad(entry);
    entry.hasBlocked = true;
    return true;
  }

  /**
   * Call it every few milliseconds while the node stops. Once all input has been taken, the connection takes no more,
   * answers its commands, and closes.
   */
  finishIfCaughtUp(): void {
    this.session.blocked?.unblock(NO_ARRAY);
    const mayHaveInput = this.#wasPaused || this.#hasUntakenInput;
    this.#wasPaused = this.#paused;
    if (mayHaveInput && !this.#inputEnded) return;
    if (!this.#inputEnded) this.session.closing = true;
    this.flush();
  }

  /** From now on, answers commands with an error instead of starting them. */
  refuseCommands(): void {
    this.#isStopping = true;
    if (!this.#awaitsAdmission) return;
    this.#awaitsAdmission = false;
    this.session.clients.admission.forget(this.#onAdmitted);
    this.#owner.flushLater(this);
  }

  /** Answers the running commands with an error instead of waiting for them. Call `refuseCommands` first. */
  abandonCommands(): void {
    for (const entry of this.#entries.toArray()) {
      if (entry.value !== undefined) continue;
      if (entry.hasBegun) entry.reply(entry.mayWrite ? STOPPED_UNANSWERED : STOPPING);
      else if (entry.postponedBytes > 0) entry.reply(STOPPING);
    }
  }

  get #hasUntakenInput(): boolean {
    return this.#held !== undefined || this.#decoder.isWithinCommand || this.#ahead.length > 0;
  }

  destroy(): void {
    this.#socket.destroy();
  }

  /** A handler has answered. A second answer is dropped. If the client has gone, the answer is only counted. */
  answered(entry: RunningCommand, value: RespValue): void {
    if (entry.place !== undefined) this.#leave(entry, entry.place);
    if (entry.value !== undefined) return;
    const weight = weightOf(value);
    const mayWait = !this.#closed && (!this.#isStopping || this.#postponed.hasTurn(entry));
    if (mayWait && this.#postponed.refuses(entry, weight, entry === this.#entries.first)) {
      if (isInPieces(value)) value.rest.drop();
      this.#expectedBytes = Math.max(weight, this.#expectedBytes);
      return this.#owner.flushLater(this);
    }
    const isRefused = weight >= REFUSED_REPLY_BYTES && !entry.hasKeys && this.#owner.output.isFull;
    entry.value = isRefused ? TOO_MANY_REPLIES : value;
    if (isInPieces(value)) this.#expectPieces(entry, value, isRefused);
    entry.weight = isRefused ? weightOf(TOO_MANY_REPLIES) : weight;
    const error = errorOf(entry.value);
    if (error !== undefined) this.session.clients.countError(error);
    entry.mayHoldError = error !== undefined || entry.resolved.name === 'exec';
    this.#unanswered--;
    this.#endLoad(entry);
    this.#unmeasured.push(entry);
    if (this.#closed || !entry.hasKeys) this.#measure();
    if (this.#closed) return this.#forgetInput();
    this.#output.addAnswered(entry.weight);
    this.#expectedBytes = Math.max(weight, this.#expectedBytes * 0.75);
    entry.onAnswered?.();
    if (entry.entries.length > 0) this.queues.leave(entry);
    if (this.#alone !== undefined) this.#settleAlone(entry);
    if (!this.#pumping) this.#owner.flushLater(this);
  }

  #measure(): void {
    if (this.#unmeasured.length === 0) return;
    const nowMs = this.#owner.services.runtime.clock.monotonicMs();
    this.#answeredMs = nowMs;
    while (this.#unmeasured.length > 0) measure(this.#unmeasured.shift() as RunningCommand, nowMs);
  }

  #expectPieces(entry: RunningCommand, { bytes, rest }: ValueInPieces, isRefused: boolean): void {
    if (isRefused || entry.silent || this.#closed) return rest.drop();
    entry.pieces = new ReplyInPieces(bytes, rest, (isLost) => {
      // Half a reply cannot be taken back.
      if (isLost) this.#cutOff('client-reply-lost', {});
      else this.#owner.flushLater(this);
    });
  }

  #settleAlone(answered: RunningCommand): void {
    const alone = this.#alone as RunningCommand;
    if (answered === alone) this.#alone = undefined;
    else if (this.#aloneWaits && this.#unanswered === 1) {
      // Start it only once. The last earlier command may start within another answer, so two answers can get here.
      this.#aloneWaits = false;
      this.#startInPlace(alone);
    }
  }

  /** Sends the finished replies at the head of the queue in one write, then continues with waiting commands. */
  flush(): void {
    this.#send();
    this.#pump();
  }

  #received(chunk: Buffer): void {
    this.#receivedMs = this.#owner.services.runtime.clock.monotonicMs();
    this.session.clients.bytesReceived += chunk.length;
    this.#stall.received();
    if (this.session.closing) return;
    if (this.#waits) this.#readAhead(chunk);
    else this.#decoder.push(chunk);
    this.#pump(this.#receivedMs);
    if (!this.#closed) this.#refuseIfTooMuch();
  }

  #readAhead(chunk: Buffer): void {
    this.#ahead.push(Buffer.from(chunk));
    this.#aheadBytes += chunk.length;
  }

  #next(): Command | undefined {
    for (;;) {
      const args = this.#decoder.next();
      const chunk = args === undefined ? this.#ahead.shift() : undefined;
      if (chunk === undefined) return args;
      this.#aheadBytes -= chunk.length;
      this.#decoder.push(chunk);
    }
  }

  #ended(): void {
    this.#inputEnded = true;
    const quietMs = this.#owner.services.runtime.clock.monotonicMs() - this.#receivedMs;
    // Commands that have not started are refused: the client may have written their keys over another connection since.
    const isUnanswered = this.#unanswered > 0 || this.#awaitsAdmission;
    if (isUnanswered && quietMs >= GIVEN_UP_MS) this.session.isClientGone = true;
    if (this.session.blocked !== undefined) this.session.isClientGone = true;
    this.session.blocked?.unblock(NO_ARRAY);
    // Hundreds of clients may leave at once.
    if (!this.#awaitsTurn && this.#owner.services.budget.isSpent) this.#awaitTurn();
    else this.#pump();
  }

  #gone(): void {
    this.#closed = true;
    for (const entry of this.#entries.toArray()) {
      entry.pieces?.drop();
      // A started command keeps running and counts until it is answered. Otherwise clients that give up and reconnect
      // could exceed the bound each time.
      if (!entry.hasBegun) this.#endLoad(entry);
    }
    this.session.clients.admission.forget(this.#onAdmitted);
    this.session.clients.large.forget(this.session);
    this.#entries.clear();
    this.#pushes.clear();
    this.#ahead = [];
    this.#postponed.release();
    this.#output.close();
    this.#forgetInput();
    this.#held = undefined;
    this.session.isClientGone = true;
    this.session.blocked?.unblock(NO_ARRAY);
    this.session.subscriber?.removeAll();
    this.session.stopTracking();
    this.#measure();
    this.session.clients.pause.forget(this.#goOn);
    this.#owner.closed(this);
  }

  /**
   * Stops counting the input of a client that has gone, once none of its commands runs. A running command also keeps in
   * memory those that waited for it.
   */
  #forgetInput(): void {
    if (this.#load === 0) this.#countInput(0, 0);
    else if (this.#input.isWaiting) this.#countInput(this.#countedBytes, 0);
  }

  #drained(): void {
    this.#output.drained();
    this.#pump();
  }

  /** Starts commands and sends replies until there is nothing to do or something to wait for. */
  #pump(nowMs?: number): void {
    if (this.#pumping || this.#closed) return;
    this.#pumping = true;
    this.#takenMs = nowMs;
    while (this.#takeOne() || this.queues.startHeld() || this.#send());
    this.#pumping = false;
    this.#owner.services.runtime.doing?.('');
    if (!this.#closed) this.#settle();
  }

  /** True when a command was started. */
  #takeOne(): boolean {
    if (this.session.closing || !this.#hasCapacity() || this.#yields()) return false;
    try {
      const args = this.#held ?? this.#next();
      if (args === undefined) return false;
      if (isHttp(args)) this.#refuse(HTTP_REFUSAL);
      else if (this.#isHeldBack(args) || this.#waitsForAdmission(args)) return false;
      else this.#take(args);
    } catch (error) {
      if (!(error instanceof NodeError) || error.code !== 'NODE_BAD_RESP') throw error;
      this.#refuse(failure(`ERR ${error.message}`));
    }
    return true;
  }

  /** True if more input must wait for a later turn: this turn is spent, or others have waited longer. */
  #yields(): boolean {
    if (this.#awaitsTurn) return true;
    if (!this.#decoder.isWithinCommand && this.#ahead.length === 0) return false;
    const { budget } = this.#owner.services;
    const mayGoOn = this.#hasTurn || !(this.#isInTurn ? budget.isSpent : budget.isTaken);
    if (mayGoOn) {
      this.#hasTurn = false;
      return false;
    }
    this.#awaitTurn();
    return true;
  }

  #awaitTurn(): void {
    this.#awaitsTurn = true;
    this.#owner.services.budget.later(this.#onTurn);
  }

  #takeTurn(): void {
    this.#awaitsTurn = false;
    this.#isInTurn = true;
    this.#hasTurn = true;
    this.flush();
    this.#isInTurn = false;
    this.#hasTurn = false;
  }

  /** An unauthenticated client gets its error even during a pause. */
  #isHeldBack(args: Command): boolean {
    const { pause } = this.session.clients;
    const isHeld =
      pause.isOn &&
      this.#isAuthenticated &&
      isHeldBack(pause.mode, args, this.session.queued?.commands ?? [], this.#owner.services);
    this.#held = isHeld ? args : undefined;
    if (isHeld) pause.hold(this.#goOn);
    return isHeld;
  }

  /** Commands without keys never wait here, so PING, INFO and administration work under any load. */
  #waitsForAdmission(args: Command): boolean {
    if (this.#load > 0 || this.#admitted > 0 || this.#isAdmitted) return false;
    if (!this.#isAuthenticated || this.session.isClientGone || !isOnKeys(this.session, args)) return false;
    this.#held = args;
    this.#awaitsAdmission = true;
    this.session.clients.admission.wait(this.#onAdmitted, this.#owner.services);
    return true;
  }

  get #isAdmitted(): boolean {
    const { admission } = this.session.clients;
    return admission.admits(this.#load) || (this.#admitted > 0 && admission.hasCapacity) || this.#isStopping;
  }

  #takeAdmitted(): void {
    this.#awaitsAdmission = false;
    this.#admitted = ADMITTED_AT_ONCE;
    this.#takeTurn();
    this.#admitted = 0;
  }

  #hasCapacity(): boolean {
    if (this.#alone !== undefined || this.#awaitsAdmission) return false;
    const { inFlight } = this;
    const waiting = this.#output.bytes;
    if (!this.#isAuthenticated) return inFlight === 0 && waiting <= UNAUTHENTICATED_OUTPUT_BYTES;
    return (
      inFlight < IN_FLIGHT_MAX &&
      waiting <= OUTPUT_PAUSE_BYTES &&
      !this.#output.isTooLarge &&
      (inFlight === 0 ||
        (inFlight * this.#expectedBytes <= EXPECTED_BYTES_MAX &&
          this.#requestBytes <= REQUESTS_PAUSE_BYTES &&
          !this.session.clients.requests.isTooLarge(this.#requestBytes) &&
          (this.#load === 0 || this.#isAdmitted)))
    );
  }

  #take(args: Command): void {
    const { services } = this.#owner;
    const { session } = this;
    session.clients.commandsProcessed++;
    session.lastActiveMs = this.#takenMs ??= services.runtime.clock.monotonicMs();
    session.clients.rates.look(session.lastActiveMs, session.clients);
    // Do this now, not when the command starts: a later SELECT must not affect it.
    const { queued } = session;
    const { commandBytes } = this.#decoder;
    const resolved = resolveFor(services, session, args, commandBytes);
    const entry = new RunningCommand(this, session.servicesOf(services), args, resolved);
    entry.requestBytes = commandBytes;
    // EXEC has taken over the words that were queued.
    if (queued !== undefined && session.queued === undefined) entry.requestBytes += queued.bytes;
    const { replies } = session;
    // As in Redis, a subscription is always confirmed.
    entry.silent = replies !== 'on' && !resolved.name.endsWith('subscribe');
    if (replies === 'skip') session.replies = 'on';
    this.#entries.push(entry);
    this.#requestBytes += entry.requestBytes;
    this.#unanswered++;
    entry.classify();
    if (entry.mayWrite) this.#recentWrites++;
    entry.load = loadOf(entry);
    this.session.clients.admission.start(entry, this.#load, session.lastActiveMs);
    this.#load += entry.load;
    if (this.#admitted > 0) this.#admitted--;
    if (session.tracker !== undefined || queued !== undefined) entry.onAnswered = trackCommand(entry, queued?.commands);
    if (entry.alone) {
      this.#alone = entry;
      this.#aloneWaits = this.#unanswered > 1;
    }
    if (entry.entries.length > 0) return this.queues.enter(entry);
    const mustWait = entry.alone && this.#aloneWaits;
    this.queues.startHeld();
    if (mustWait) return;
    // The command may show statistics, or hold the event loop.
    this.#measure();
    entry.startedMs = services.runtime.clock.monotonicMs();
    this.#takenMs = undefined;
    this.#startInPlace(entry);
  }

  /**
   * Starts a command before any later one is taken. So its changes to the session apply to its own reply and all later
   * ones.
   */
  #startInPlace(entry: RunningCommand): void {
    const { session } = this;
    const { replies } = session;
    this.#start(entry);
    // HELLO answers in the protocol that it sets. Earlier commands answer in the old protocol.
    entry.protocol = session.protocol;
    if (entry.resolved.name === 'client|reply') entry.silent = session.replies !== 'on';
    // RESET ends an OFF before it answers; a SKIP was about its own reply.
    if (entry.resolved.name === 'reset' && replies === 'off') entry.silent = false;
    if (session.authenticated !== this.#isAuthenticated) this.#authenticationChanged();
  }

  /**
   * The arguments of a command stay in memory until its reply is sent. Behind a slow command, that may be long after it
   * is answered.
   */
  #countInput(bytes: number, neededBytes: number): void {
    this.#input.update(bytes, neededBytes);
    this.session.clients.requests.change(this.#countedBytes, bytes);
    this.#countedBytes = bytes;
  }

  #endLoad(entry: RunningCommand): void {
    this.#load -= entry.load;
    this.session.clients.admission.end(entry, this.#load);
  }

  /**
   * An incomplete command can only be refused: if we stopped reading, its received bytes would stay in memory for ever.
   */
  #refuseIfTooMuch(): void {
    const { requests } = this.session.clients;
    if (!requests.isFull || !requests.isTooLarge(this.#countedBytes) || this.session.closing) return;
    if (this.#paused || !this.#decoder.isWithinCommand) return;
    this.#refuse(TOO_MANY_REQUESTS);
    this.#pump();
  }

  #authenticationChanged(): void {
    this.#isAuthenticated = this.session.authenticated;
    this.#decoder.limits = this.#isAuthenticated ? REQUEST_LIMITS : UNAUTHENTICATED_LIMITS;
    this.#owner.authenticationChanged(this);
  }

  /**
   * True if this client's replies are long or it does not read them. While the node's output is full, its commands on
   * keys wait, because their results could not be kept. Clients that read short replies are still served.
   */
  get #hasLongReplies(): boolean {
    return this.#expectedBytes >= REFUSED_REPLY_BYTES || this.#output.isHeldUp;
  }

  #start(entry: RunningCommand): void {
    if (this.#closed || entry.postponedBytes > 0) return;
    if (entry.hasKeys && this.#owner.output.isFull && this.#hasLongReplies && !this.#postponed.hasTurn(entry)) {
      this.#postponed.postpone(entry, this.#expectedBytes);
      return this.#owner.flushLater(this);
    }
    if (!entry.writes || !isLarge(entry.requestBytes) || entry.place !== undefined) return this.#begin(entry);
    this.session.clients.large.enter(this.session, entry.requestBytes, (place) => {
      entry.place = place;
      entry.startedMs = this.#owner.services.runtime.clock.monotonicMs();
      this.#begin(entry);
    });
  }

  #leave(entry: RunningCommand, place: Place): void {
    entry.place = undefined;
    const nowMs = this.#owner.services.runtime.clock.monotonicMs();
    this.session.clients.large.end(place, nowMs - entry.startedMs, nowMs);
  }

  #begin(entry: RunningCommand): void {
    entry.hasBegun = true;
    if (this.#closed) return;
    if (entry.failure !== undefined) entry.reply(entry.failure);
    else if (this.session.isClientGone) entry.reply(readFailed(CLIENT_GONE));
    else if (this.#isStopping) entry.reply(STOPPING);
    else {
      const { doing } = this.#owner.services.runtime;
      doing?.(entry.resolved.name);
      runPipeline(entry);
      // A pump ends the last of its commands itself, which saves a reading of the clock for each.
      if (!this.#pumping) doing?.('');
    }
  }

  /** Stops taking input, because what follows cannot be used. The error is sent after all earlier replies. */
  #refuse(words: RespValue): void {
    if (isFailure(words)) this.session.clients.countError(words.text);
    this.session.closing = true;
    this.#lastWords = words;
  }

  /** True when something was sent. */
  #send(): boolean {
    this.#measure();
    const hasWords = this.#notice !== undefined || this.#lastWords !== undefined || this.#pushes.length > 0;
    if (this.#output.isBlocked || (this.#entries.first?.value === undefined && !hasWords)) return false;
    const { writer } = this.#owner;
    const { isHeldUp } = this.#output;
    let bytes = 0;
    if (this.#notice !== undefined) this.#writeNotice(this.#notice);
    while (this.#entries.length > 0 && bytes + writer.lengthBytes < OUTPUT_PAUSE_BYTES) {
      const entry = this.#entries.first as RunningCommand;
      if (this.#writePush(entry)) continue;
      if (entry.mayHoldError) entry.value = this.#guarded(entry.value as RespValue, entry);
      entry.mayHoldError = false;
      const { value } = entry;
      if (value === undefined) break;
      if (entry.pieces !== undefined) {
        const piece = isHeldUp ? undefined : entry.pieces.take();
        if (piece === undefined) break;
        bytes += writer.lengthBytes + piece.length;
        this.#output.add(writer.take());
        this.#output.add(piece);
        if (!entry.pieces.isDone) continue;
      } else if (isLongBulk(value) && !entry.silent) bytes += this.#writeUncopied(value);
      else if (!this.#write(entry, value)) break;
      this.#entries.shift();
      this.#repliesSent++;
      this.#output.addAnswered(-entry.weight);
      this.#requestBytes -= entry.requestBytes;
    }
    while (this.inFlight === 0 && bytes + writer.lengthBytes < OUTPUT_PAUSE_BYTES && this.#writePush(undefined));
    if (this.#lastWords !== undefined && this.inFlight === 0) {
      writer.write(this.#guarded(this.#lastWords), this.session.protocol);
      this.#lastWords = undefined;
    }
    bytes += writer.lengthBytes;
    if (bytes === 0) return false;
    this.session.clients.bytesSent += bytes;
    const last = writer.take();
    if (this.#output.send(last)) writer.release(last);
    return true;
  }

  /** Writes the next push, if it is due before the reply to `next`. */
  #writePush(next: RunningCommand | undefined): boolean {
    const push = this.#pushes.first;
    if (push === undefined || push.after > this.#repliesSent || next?.isHalfSent === true) return false;
    this.#pushes.shift();
    const { writer } = this.#owner;
    const { value, protocol } = push;
    const items =
      typeof value === 'object' && value !== null && 'kind' in value && value.kind === 'push' ? value.items : [];
    const last = items.at(-1);
    // All subscribers share the bytes of a long message.
    if (isLongBulk(last)) {
      writer.beginPush(items.length, protocol);
      for (const item of items.slice(0, -1)) writer.write(item, protocol);
      this.session.clients.bytesSent += this.#writeUncopied(last);
    } else writer.write(value, protocol);
    this.#output.addAnswered(-weightOf(value));
    return true;
  }

  /** Returns the bytes that it has moved to the output, which include all that the writer had. */
  #writeUncopied(bulk: Uint8Array): number {
    const { writer } = this.#owner;
    writer.beginBulk(bulk.length);
    const head = writer.take();
    this.#output.add(head);
    this.#output.add(bulk);
    writer.endBulk();
    return head.length + bulk.length;
  }

  /** Decided when the reply is sent, because by then more of the client's pipeline is known. */
  #guarded(reply: RespValue, entry?: RunningCommand): RespValue {
    const otherWrites = this.#recentWrites - (entry?.mayWrite === true ? 1 : 0);
    return guardAgainstResend(reply, {
      libraryName: this.session.libraryName,
      hasKeys: entry?.hasKeys === true,
      isAmongWrites: otherWrites > 0 || (entry !== undefined && (this.#paused || this.#hasUntakenInput)),
    });
  }

  /** Does nothing while a long reply may be half sent. */
  #writeNotice(notice: RespValue): void {
    if (this.#entries.first?.isHalfSent === true) return;
    if (this.session.protocol === 3) this.#owner.writer.write(notice, 3);
    this.#notice = undefined;
  }

  /** Writes as much of a long reply as this turn has time for. True when the whole reply has been written. */
  #write(entry: RunningCommand, value: RespValue): boolean {
    const { writer, services } = this.#owner;
    if (entry.silent) return true;
    if (entry.weight < LONG_REPLY_BYTES || !isArray(value)) {
      writer.write(value, entry.protocol);
      return true;
    }
    if (this.#awaitsTurn) return false;
    entry.rest ??= new LongReply(value, entry.protocol);
    const isEnough = (): boolean => writer.lengthBytes >= OUTPUT_PAUSE_BYTES || services.budget.isSpent;
    if (entry.rest.writeOn(writer, isEnough)) return true;
    this.#awaitTurn();
    return false;
  }

  /** Runs when no more work can be done now: pauses or resumes reading, and closes after the last reply. */
  #settle(): void {
    const { queued, watchedBytes } = this.session;
    const takenBytes = this.#requestBytes + (queued?.bytes ?? 0);
    const neededBytes = takenBytes + this.#decoder.declaredBytes;
    // A client that only watches keys may do so for long, and must not keep others from their turn.
    this.#countInput(
      takenBytes + watchedBytes + this.#decoder.waitingBytes + this.#aheadBytes,
      neededBytes === 0 ? 0 : neededBytes + watchedBytes,
    );
    this.#postponed.resume(this.#entries.first);
    this.#waits = !this.session.closing && (this.#held !== undefined || this.#awaitsTurn || !this.#hasCapacity());
    const pause = this.#input.isWaiting || (this.#waits && !this.#readsAhead);
    this.#wasPaused ||= pause;
    if (this.inFlight === 0 && !this.#hasUntakenInput) this.#recentWrites = 0;
    if (pause !== this.#paused) {
      this.#paused = pause;
      if (pause) this.#socket.pause();
      else this.#socket.resume();
    }
    const isDone = this.session.closing || (this.#inputEnded && !this.#waits);
    if (isDone && this.inFlight === 0 && !this.#output.isBlocked && !this.#outputEnded) {
      this.#outputEnded = true;
      this.#socket.end();
      this.#linger(this.#socket.bufferedBytes, LINGER_LOOKS);
    }
  }

  /**
   * True while the client reads nothing, perhaps because it has not finished sending. Also while it may be blocked: only
   * reading shows that it has left.
   */
  get #readsAhead(): boolean {
    return this.#isAuthenticated && (this.#output.isHeldUp || this.#alone?.mayBlock === true) && !this.#isAheadFull;
  }

  /** One client may use its whole read-ahead buffer, although that is more than the node's share for requests. */
  get #isAheadFull(): boolean {
    return (
      this.#aheadBytes >= READ_AHEAD_BYTES_MAX ||
      (this.#aheadBytes > 0 && this.session.clients.requests.isTooLarge(this.#countedBytes, READ_AHEAD_BYTES_MAX))
    );
  }

  /** Closes the socket if the client does not, once the client has read everything or has stopped reading. */
  #linger(buffered: number, looks: number): void {
    this.#owner.services.runtime.timers.set(LINGER_MS, () => {
      if (this.#closed) return;
      const left = this.#socket.bufferedBytes;
      if (left === 0 || looks === 0) this.#socket.destroy();
      else this.#linger(left, left < buffered ? LINGER_LOOKS : looks - 1);
    });
  }

  /** Call every STALL_LOOK_MS. Disconnects a client that has lost its rights, reads none of a large output, or does not
   * finish a command. */
  look(nowMs: number): void {
    if (this.#closed) return;
    if (hasLostAccess(this.#owner.services, this.session)) return this.#cutOff('client-lost-access', {});
    if (this.#hasTimedOut(nowMs)) return this.destroy();
    this.#input.look(this.#load > 0);
    // What is read ahead waits for the node, not for the client.
    const isAsked = !this.#paused && !this.#waits && !this.#inputEnded && !this.session.closing;
    if (this.#output.isStalled(nowMs, this.#isAheadFull ? 0 : OUTPUT_BYTES_MAX, OUTPUT_STALL_MS)) {
      const sizes = { bytes: this.#output.bytes, limit: OUTPUT_BYTES_MAX, requestBytes: this.#countedBytes };
      this.#cutOff('client-output-overflow', sizes);
    } else if (this.#stall.isOver(isAsked && this.#decoder.isWithinCommand, nowMs)) {
      this.#cutOff('client-request-stalled', {});
    }
  }

  /** As in Redis, a client that waits for a reply or for messages is not idle. */
  #hasTimedOut(nowMs: number): boolean {
    const { clients, subscriber, createdMs } = this.session;
    const { idleSeconds } = clients.settings;
    if (idleSeconds === 0 || this.inFlight > 0 || this.#waits || this.#paused || this.#output.bytes > 0) return false;
    if (subscriber?.isSubscribed || clients.monitors.has(this.session)) return false;
    return nowMs - Math.max(createdMs, this.#receivedMs, this.#answeredMs) > idleSeconds * 1000;
  }

  #cutOff(event: string, fields: Readonly<Record<string, number>>): void {
    this.#owner.services.runtime.log('warn', event, { client: this.session.address, ...fields });
    this.#socket.destroy();
  }
}

function isLongBulk(value: RespValue | undefined): value is Uint8Array {
  return value instanceof Uint8Array && value.length >= LONG_REPLY_BYTES;
}
