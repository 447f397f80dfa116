/**
 * Starts the commands of a connection, and takes their answers.
 *
 * Commands on one slot take effect in request order (slot-queues.ts), and writes to different slots by their ranks
 * (rank-order.ts). A barrier takes effect after all earlier commands and before all later ones.
 * Large writes and long replies wait for memory (large-requests.ts, postponed-commands.ts).
 */

import { type Command, errorOf, isInPieces, type RespValue, weightOf } from '@kvd/redis';
import { kindOf } from '../database/database.ts';
import * as errors from '../database/reply-errors.ts';
import { run } from '../database/run-command.ts';
import { KIB_SHIFT } from '../resources/client-usage.ts';
import { Fifo } from '../runtime/fifo.ts';
import { isLarge, type Place } from '../sessions/large-requests.ts';
import { REFUSED_REPLY_BYTES } from '../settings/client-limits.ts';
import { PostponedCommands } from './postponed-commands.ts';
import { resolveFor } from './command-intake.ts';
import { RankOrder } from './rank-order.ts';
import type { ReplyContext, ReplyQueue } from './reply-queue.ts';
import { type CommandOwner, measure, RunningCommand } from './running-command.ts';
import { SlotQueues } from './slot-queues.ts';
import { trackCommand } from './tracked-commands.ts';

export interface SchedulerContext extends ReplyContext {
  readonly replies: ReplyQueue;
  readonly isPumping: boolean;
  answered(): void;
  /** A command may have logged the client in or out. */
  sessionChanged(): void;
}

export class CommandScheduler implements CommandOwner {
  readonly session: CommandOwner['session'];
  readonly queues: SlotQueues<RunningCommand>;
  readonly postponed: PostponedCommands;
  /** `refusing`: the node stops, and commands that have not started get an error. */
  mode: 'serving' | 'refusing' | 'closed' = 'serving';
  /** No later command may be taken until this one is answered. */
  barrier: { readonly command: RunningCommand; isDue: boolean } | undefined;
  unanswered = 0;
  /** The load of the unanswered commands, as reported to admission. */
  load = 0;
  /** A reply is expected to be as large as earlier ones. A new connection starts with a high estimate. */
  expectedBytes = 2 * 1024 * 1024;
  /** The commands on keys that are taken together share this reading of the clock. */
  nowMs: number | undefined;
  answeredMs = 0;
  readonly #context: SchedulerContext;
  readonly #ranks: RankOrder;
  /** Answered commands whose statistics are not recorded yet. They too share one reading. */
  readonly #unmeasured = new Fifo<RunningCommand>();

  constructor(context: SchedulerContext) {
    const start = this.#start.bind(this);
    this.#context = context;
    this.session = context.session;
    this.queues = new SlotQueues(start);
    this.#ranks = new RankOrder(this.queues);
    this.postponed = new PostponedCommands(context, start);
  }

  /** True while the last command may wait for another client. */
  get mayBlock(): boolean {
    return this.barrier?.command.order === 'blocking';
  }

  take(args: Command, bytes: number): void {
    const { services, session, replies } = this.#context;
    const { clients, queued, watchedBytes } = session;
    const nowMs = (session.lastActiveMs = this.nowMs ??= this.#readClock());
    session.usage.total += 1 + (bytes >>> KIB_SHIFT);
    clients.rates.look(nowMs, clients);
    // Do this now, not when the command starts: a later SELECT must not affect it.
    const resolved = resolveFor(services, session, args, bytes);
    // EXEC has taken over the arguments that were queued, and the watched keys.
    const endsTransaction = queued !== undefined && session.queued === undefined;
    const requestBytes = bytes + (endsTransaction ? queued.bytes + watchedBytes : 0);
    const command = new RunningCommand(this, session.servicesOf(services), args, resolved, requestBytes);
    replies.add(command);
    clients.admission.start(command, this.load, nowMs);
    this.load += command.load;
    this.unanswered++;
    if (session.tracker !== undefined || queued !== undefined)
      command.onAnswered = trackCommand(command, queued?.commands);
    if (command.rank !== undefined) this.#ranks.enter(command, command.rank);
    if (command.order === 'slot') return this.queues.enter(command);
    const isDue = command.order === 'none' || this.unanswered === 1;
    if (command.order !== 'none') this.barrier = { command, isDue };
    this.queues.startHeld();
    if (!isDue) return;
    // The command may show statistics, or hold the event loop.
    command.startedMs = this.#readClock();
    this.measure(command.startedMs);
    this.nowMs = undefined;
    this.#startInPlace(command);
  }

  /** No later command has been taken, so changes to the session apply to this command's reply and all later ones. */
  #startInPlace(command: RunningCommand): void {
    const { session } = this;
    const { replies } = session;
    this.#start(command);
    // HELLO answers in the protocol that it sets. Earlier commands answer in the old protocol.
    command.protocol = session.protocol;
    if (command.resolved.name === 'client|reply') command.silent = session.replies !== 'on';
    // RESET ends an OFF before it answers; a SKIP was about its own reply.
    if (command.resolved.name === 'reset' && replies === 'off') command.silent = false;
    this.#context.sessionChanged();
  }

  #start(command: RunningCommand): void {
    if (this.mode === 'closed' || command.stage === 'postponed') return;
    if (this.postponed.delays(command, this.expectedBytes)) return this.#context.flushLater();
    if (command.kind === 'write' && isLarge(command.requestBytes) && !command.place) this.#awaitPlace(command);
    else this.#run(command);
  }

  #awaitPlace(command: RunningCommand): void {
    this.session.clients.large.enter(this.session, command.requestBytes, (place) => {
      command.place = place;
      command.startedMs = this.#readClock();
      this.#run(command);
    });
  }

  #run(command: RunningCommand): void {
    command.stage = 'running';
    if (command.failure !== undefined) return command.reply(command.failure);
    if (this.session.isClientGone) return command.reply(errors.CLIENT_HAS_GONE);
    if (this.mode !== 'serving') return command.reply(errors.STOPPING);
    const { doing } = this.#context.services.runtime;
    doing?.(command.resolved.name, this.#context.isPumping ? this.nowMs : undefined);
    if (!kindOf(command.services).runPipeline(command)) run(command.resolved, command);
    // A pump ends the last of its commands itself, which saves a reading of the clock for each.
    if (!this.#context.isPumping) doing?.('');
  }

  /** The barrier is about to wait for another client, which puts no load on the node. Returns false if it must not. */
  block(): boolean {
    if (this.barrier === undefined || this.mode !== 'serving') return false;
    this.#endLoad(this.barrier.command);
    this.barrier.command.startedMs = Infinity;
    return true;
  }

  /** A second answer is dropped. If the client has gone, the answer is only counted. */
  answered(command: RunningCommand, value: RespValue): void {
    const { replies } = this.#context;
    if (command.place !== undefined) this.#leavePlace(command, command.place);
    if (command.value !== undefined) return;
    const weight = weightOf(value);
    const mayWait = this.mode === 'serving' || this.postponed.hasTurn(command);
    if (mayWait && this.postponed.refuses(command, weight, command === replies.commands.first)) {
      if (isInPieces(value)) value.rest.drop();
      this.expectedBytes = Math.max(weight, this.expectedBytes);
      return this.#context.flushLater();
    }
    this.expectedBytes = Math.max(weight, Math.floor(this.expectedBytes * 0.75));
    const isRefused = weight >= REFUSED_REPLY_BYTES && command.kind === 'other' && this.session.clients.output.isFull;
    if (isInPieces(value)) {
      if (isRefused || command.silent || this.mode === 'closed') value.rest.drop();
      else replies.expectPieces(command, value);
    }
    if (isRefused) this.#finish(command, errors.TOO_MANY_REPLIES, weightOf(errors.TOO_MANY_REPLIES));
    else this.#finish(command, value, weight);
    this.#context.answered();
  }

  #finish(command: RunningCommand, value: RespValue, weight: number): void {
    const error = errorOf(value);
    if (error !== undefined) this.session.clients.countError(error);
    command.value = value;
    command.weight = weight;
    command.hasFailed = error !== undefined;
    this.unanswered--;
    this.#endLoad(command);
    this.#unmeasured.push(command);
    if (this.mode === 'closed' || command.kind === 'other') this.measure();
    if (this.mode === 'closed') return;
    this.#context.output.addAnswered(weight);
    command.onAnswered?.();
    if (command.rank !== undefined) this.#ranks.leave(command.rank);
    if (command.order === 'slot') this.queues.leave(command);
    const { barrier } = this;
    if (barrier?.command === command) this.barrier = undefined;
    else if (barrier?.isDue === false && this.unanswered === 1) {
      // Start it only once. The last earlier command may start within another answer, so two answers can get here.
      barrier.isDue = true;
      this.#startInPlace(barrier.command);
    }
  }

  /** Records the statistics of the commands that have been answered. */
  measure(nowMs?: number): void {
    if (this.#unmeasured.length === 0) return;
    const answeredMs = (this.answeredMs = nowMs ?? this.#readClock());
    const { services, input } = this.#context;
    const first = this.#unmeasured.shift() as RunningCommand;
    const tookMs = measure(first, answeredMs);
    while (this.#unmeasured.length > 0) measure(this.#unmeasured.shift() as RunningCommand, answeredMs);
    const endsBurst = this.unanswered === 0 && !input.hasMore;
    this.session.usage.answered(services.scheduler, first.resolved.spec, tookMs, answeredMs, endsBurst);
  }

  /** Answers the started commands with an error instead of waiting for them. The mode must be `refusing`. */
  abandon(): void {
    for (const { value, stage, mayWrite, reply } of this.#context.replies.commands.toArray()) {
      if (value !== undefined || stage === 'waiting') continue;
      reply(mayWrite && stage !== 'postponed' ? errors.STOPPED_UNANSWERED : errors.STOPPING);
    }
  }

  close(): void {
    this.mode = 'closed';
    // A started command keeps running and counts until it is answered. Otherwise clients that give up and reconnect
    // could exceed the bound each time.
    for (const command of this.#context.replies.commands.toArray())
      if (command.stage === 'waiting' || command.stage === 'postponed') this.#endLoad(command);
    this.session.clients.large.forget(this.session);
    this.postponed.release();
    this.measure();
  }

  #leavePlace(command: RunningCommand, place: Place): void {
    const nowMs = this.#readClock();
    command.place = undefined;
    this.session.clients.large.end(place, nowMs - command.startedMs, nowMs);
  }

  #endLoad(command: RunningCommand): void {
    this.load -= command.load;
    this.session.clients.admission.end(command, this.load);
  }

  #readClock(): number {
    return this.#context.services.runtime.clock.monotonicMs();
  }
}
