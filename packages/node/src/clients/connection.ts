/**
 * One client. The connection moves commands through its parts, and decides when it ends.
 *
 *   socket ─► input ─► gate ─► scheduler ─► handler
 *                                  │           │ reply
 *   socket ◄─ output ◄─ reply queue, pushes ◄──┘
 *
 * After a protocol error the earlier commands are answered, then the error is sent and the connection ends. When the
 * node stops, every command that was received gets a reply (server.ts).
 */
import { errorOf, failure, isHttp, NO_ARRAY, type RespValue, type RespWriter } from '@kvd/redis';
import type { DatabaseServices } from '../database/database.ts';
import { TOO_MANY_REQUESTS } from '../database/reply-errors.ts';
import { hasLostAccess } from '../database/rights/authorization.ts';
import { NodeError } from '../errors.ts';
import type { Socket } from '../runtime/runtime.ts';
import type { Session } from '../sessions/session.ts';
import { OUTPUT_BYTES_MAX, OUTPUT_STALL_MS, PUSHED_BYTES_MAX } from '../settings/client-limits.ts';
import { CommandGate } from './command-gate.ts';
import { CommandScheduler } from './command-scheduler.ts';
import { ConnectionInput } from './connection-input.ts';
import { ConnectionOutput } from './connection-output.ts';
import { ConnectionTurn } from './connection-turn.ts';
import { ReplyQueue } from './reply-queue.ts';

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
/** At a failover, ioredis ends its side, and reads replies for two more seconds before it uses another connection. */
const FAILOVER_MS = 1900;

const HTTP_REFUSAL = failure('ERR kvd: this port speaks the Redis protocol (RESP), not HTTP; try redis-cli or kvctl');

export interface ConnectionOwner {
  readonly services: DatabaseServices;
  /** Shared by all connections: what is written is taken at once. */
  readonly writer: RespWriter;
  /** Calls `flush` once, later in this turn. */
  flushLater(connection: Connection): void;
  /** The client has authenticated, or is no longer authenticated. */
  authenticationChanged(connection: Connection): void;
  mayFailOver(session: Session): boolean;
  closed(connection: Connection): void;
}

/** Each part gets the connection as its context, through an interface that names what it may use. */
export class Connection {
  /** Set by the owner while the connection is on its list of those to flush. */
  isFlushAwaited = false;
  isPumping = false;
  readonly services: DatabaseServices;
  readonly session: Session;
  readonly input: ConnectionInput;
  readonly output: ConnectionOutput;
  readonly turn: ConnectionTurn;
  readonly replies: ReplyQueue;
  readonly scheduler: CommandScheduler;
  readonly #gate: CommandGate;
  readonly #owner: ConnectionOwner;
  readonly #socket: Socket;
  /** `lingering`: all is sent, and the client has yet to close its side. */
  #phase: 'open' | 'lingering' | 'closed' = 'open';
  #receivedMs = 0;
  /** When a push or a further part of a long reply last left. The scheduler has the time of other replies. */
  #sentMs = 0;

  constructor(owner: ConnectionOwner, socket: Socket, session: Session) {
    const { services } = owner;
    const flush = (): void => this.flush();
    this.#owner = owner;
    this.#socket = socket;
    this.services = services;
    this.session = session;
    this.input = new ConnectionInput(socket, session, services.memory, flush);
    this.output = new ConnectionOutput(socket, session.clients.output, services.memory);
    this.turn = new ConnectionTurn(services.scheduler, session.usage, flush);
    this.replies = new ReplyQueue(this, owner.writer);
    this.scheduler = new CommandScheduler(this);
    this.#gate = new CommandGate(this, flush);
    session.kill = () => this.destroy();
    session.push = (value) => this.#push(value);
    session.mayWait = () => !this.input.hasEnded && !session.closing && this.scheduler.block();
    socket.handle({
      data: (chunk) => this.#received(chunk),
      drained: () => this.#drained(),
      ended: () => this.#ended(),
      closed: () => this.#closed(),
    });
  }

  #received(chunk: Buffer): void {
    const nowMs = (this.#receivedMs = this.services.runtime.clock.monotonicMs());
    this.session.clients.bytesReceived += chunk.length;
    if (this.session.closing) return;
    this.input.add(chunk);
    this.#pump(nowMs);
    if (!this.input.isOverLimit || this.session.closing || this.#phase === 'closed') return;
    this.#endWith(TOO_MANY_REQUESTS);
    this.#pump();
  }

  #drained(): void {
    this.#sentMs = this.services.runtime.clock.monotonicMs();
    this.output.drained();
    this.#pump();
  }

  /** Sends the finished replies in one write, then continues with waiting commands. `nowMs` saves reading the clock. */
  flush(nowMs?: number): void {
    this.scheduler.measure(nowMs);
    if (this.replies.send() && nowMs !== undefined) this.#sentMs = nowMs;
    this.#pump();
  }

  flushLater(): void {
    this.#owner.flushLater(this);
  }

  answered(): void {
    if (this.#phase === 'closed') this.input.close(this.scheduler.load > 0);
    else if (!this.isPumping) this.#owner.flushLater(this);
  }

  sessionChanged(): void {
    if (this.input.updateLimits()) this.#owner.authenticationChanged(this);
  }

  /** Starts commands and sends replies until there is nothing to do or something to wait for. */
  #pump(nowMs?: number): void {
    if (this.isPumping || this.#phase === 'closed') return;
    this.isPumping = true;
    this.scheduler.nowMs = nowMs;
    do if (this.input.hasMore) this.#takeCommands();
    while (this.replies.send());
    this.isPumping = false;
    this.#settle();
  }

  #takeCommands(): void {
    const { scheduler } = this;
    while ((this.#takeOne() || scheduler.queues.startHeld()) && this.input.hasMore);
    scheduler.queues.startHeld();
    scheduler.measure();
    this.services.runtime.doing?.('');
  }

  /** Returns false if the next command is incomplete, or has to wait. */
  #takeOne(): boolean {
    const { input } = this;
    if (this.session.closing || !this.#gate.hasCapacity() || !this.turn.mayWork()) return false;
    try {
      const args = input.next();
      if (args === undefined) return false;
      if (isHttp(args)) this.#endWith(HTTP_REFUSAL);
      else if (this.#gate.admits(args)) this.scheduler.take(args, input.commandBytes);
      else input.putBack(args);
    } catch (error) {
      if (!(error instanceof NodeError) || error.code !== 'NODE_BAD_RESP') throw error;
      this.#endWith(failure(`ERR ${error.message}`));
    }
    return input.held === undefined;
  }

  /** Runs when no more work can be done now: pauses or resumes reading, and closes after the last reply. */
  #settle(): void {
    if (this.#phase === 'closed') return;
    const { input, output, replies, scheduler, session } = this;
    const { hasMore } = input;
    const oldest = replies.commands.first;
    const waits =
      hasMore && !session.closing && (input.held !== undefined || this.turn.isAwaited || !this.#gate.hasCapacity());
    // A client that reads nothing may not have finished sending. And only reading shows that a blocked one has left.
    const readsAhead = waits && session.authenticated && (output.isHeldUp || scheduler.mayBlock);
    input.update(replies.requestBytes, readsAhead ? 'reading-ahead' : waits ? 'paused' : 'reading');
    if (oldest?.stage === 'postponed') scheduler.postponed.resume(oldest);
    if (oldest !== undefined) return;
    if (!hasMore) replies.recentWrites = 0;
    const isDone = session.closing || (input.hasEnded && !waits);
    if (!isDone || output.isBlocked || this.#phase !== 'open') return;
    this.#phase = 'lingering';
    this.#socket.end();
    this.#linger(this.#socket.bufferedBytes, LINGER_LOOKS);
  }

  /** Sends a push, if the client has asked for notices. It replaces one that still waits. */
  notify(notice: RespValue): void {
    if (!this.session.wantsNotices || this.session.protocol !== 3 || this.session.closing) return;
    this.replies.notice = notice;
    this.flushLater();
  }

  #push(value: RespValue): void {
    const { output, session } = this;
    if (session.closing) return;
    const isCrowdingOut = session.clients.output.isFull && output.isTooLarge && output.isHeldUp;
    if (output.bytes > PUSHED_BYTES_MAX || isCrowdingOut) {
      session.closing = true;
      return this.cutOff('client-output-overflow', { bytes: output.bytes, limit: PUSHED_BYTES_MAX });
    }
    this.replies.push(value, this.scheduler.mayBlock);
    this.flushLater();
  }

  /** Stops taking input, because what follows cannot be used. The error is sent after all earlier replies. */
  #endWith(error: RespValue): void {
    this.session.clients.countError(errorOf(error) as string);
    this.session.closing = true;
    this.replies.push(this.replies.guarded(error), false);
  }

  #ended(): void {
    const { session, services } = this;
    this.input.hasEnded = true;
    const quietMs = services.runtime.clock.monotonicMs() - this.#receivedMs;
    // Commands that have not started are refused: the client may have written their keys over another connection since.
    const isUnanswered = this.scheduler.unanswered > 0 || this.#gate.awaitsAdmission;
    const giveUp = (): void => void (session.isClientGone = true);
    if (session.blocked !== undefined) giveUp();
    else if (isUnanswered && quietMs >= GIVEN_UP_MS) {
      if (quietMs < FAILOVER_MS && this.#owner.mayFailOver(session))
        services.runtime.timers.set(FAILOVER_MS - quietMs, giveUp);
      else giveUp();
    }
    session.blocked?.unblock(NO_ARRAY);
    // Hundreds of clients may leave at once.
    if (services.scheduler.isSpent) this.turn.wait();
    else this.#pump();
  }

  /** From now on, answers commands with an error instead of starting them. */
  refuseCommands(): void {
    this.scheduler.mode = 'refusing';
    this.#gate.leaveQueue();
  }

  /**
   * Call it every few milliseconds while the node stops. Once all input has been taken, the connection takes no more,
   * answers its commands, and closes.
   */
  finishIfCaughtUp(): void {
    this.session.blocked?.unblock(NO_ARRAY);
    if (!this.input.hasEnded && this.input.hasCaughtUp()) this.session.closing = true;
    this.flush();
  }

  /** Closes the socket if the client does not, once the client has read everything or has stopped reading. */
  #linger(buffered: number, looks: number): void {
    this.services.runtime.timers.set(LINGER_MS, () => {
      if (this.#phase === 'closed') return;
      const left = this.#socket.bufferedBytes;
      if (left === 0 || looks === 0) this.destroy();
      else this.#linger(left, left < buffered ? LINGER_LOOKS : looks - 1);
    });
  }

  /**
   * Call it every STALL_LOOK_MS. Disconnects a client that has lost its rights, is idle, does not finish a command, or
   * reads nothing while its output is large or its read-ahead buffer is full.
   */
  look(nowMs: number): void {
    const { input, output } = this;
    if (hasLostAccess(this.services, this.session)) return this.cutOff('client-lost-access');
    if (this.#hasTimedOut(nowMs)) return this.destroy();
    input.memory.look(this.scheduler.load > 0);
    if (output.isStalled(nowMs, input.isAheadFull ? 0 : OUTPUT_BYTES_MAX, OUTPUT_STALL_MS)) {
      const sizes = { bytes: output.bytes, limit: OUTPUT_BYTES_MAX, requestBytes: input.memory.heldBytes };
      this.cutOff('client-output-overflow', sizes);
    } else if (input.isStalled(nowMs)) this.cutOff('client-request-stalled');
  }

  /**
   * As in Redis, a client is idle if it has neither sent nor read anything, even if output waits for it. A client that
   * waits for a reply or for messages is not idle.
   */
  #hasTimedOut(nowMs: number): boolean {
    const { clients, subscriber, blocked, createdMs } = this.session;
    const { idleSeconds } = clients.settings;
    if (idleSeconds === 0 || blocked !== undefined) return false;
    const isWaiting = !this.output.isHeldUp && (this.replies.commands.length > 0 || this.input.flow !== 'reading');
    if (isWaiting || subscriber?.isSubscribed || clients.monitors.has(this.session)) return false;
    return nowMs - Math.max(createdMs, this.#receivedMs, this.#sentMs, this.scheduler.answeredMs) > idleSeconds * 1000;
  }

  cutOff(event: string, fields?: Readonly<Record<string, number>>): void {
    this.services.runtime.log('warn', event, { client: this.session.address, ...fields });
    this.destroy();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  #closed(): void {
    const { session } = this;
    this.#phase = 'closed';
    this.#gate.close();
    this.scheduler.close();
    this.replies.close();
    this.output.close();
    this.input.close(this.scheduler.load > 0);
    session.isClientGone = true;
    session.blocked?.unblock(NO_ARRAY);
    session.subscriber?.removeAll();
    session.stopTracking();
    this.#owner.closed(this);
  }
}
