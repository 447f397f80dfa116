/**
 * One blocking command at its entry node. It never waits at a coordinator: each attempt is an ordinary request, so a
 * change of coordinator loses nothing, and a client that has gone makes no further attempt.
 *
 *   first attempts, slot by slot ─► nothing ─► wait ─► woken (messaging/waiting-clients.ts) ─► attempt ─► reply
 *                                               ▲─────────────────── nothing ─────────────────────┘
 *
 * Invariants: at most one attempt is under way, and the command ends only between attempts. So the command removes
 * elements at most once, and a timeout never hides a removed element.
 */
import { clusterOf } from './cluster-access.ts';
import { entryOf } from './key-requests.ts';
import { errorOf, firstsOf, NO_ARRAY, type RespValue } from '@kvd/redis';
import type { Attempt, Wait } from '../../database/command-traits.ts';
import { type Call, derivedCall } from '../../database/database.ts';
import { bytesOfReply, isNothing } from '../../database/encoded-replies.ts';
import { attemptOf, END_WAIT, WAIT_ENDED } from '../../database/executor/internal-commands.ts';
import { whyNotPermitted } from '../../database/rights/authorization.ts';
import type { Waiter } from '../../messaging/waiting-clients.ts';
import { TIMER_MS_MAX } from '../../runtime/next-step.ts';
import type { TimerHandle, Timers } from '../../runtime/runtime.ts';
import { type Blocked, Session } from '../../sessions/session.ts';
import type { WriteFailure } from '../requests/request.ts';
import { type CommandsThere, type OnReplies, runOneThere, runThere } from './at-coordinator.ts';
import { writeFailed } from './failures.ts';
import { consistencyOf } from './key-requests.ts';
import type { AttemptLog } from './steps/named-steps.ts';

/** The delay after an attempt that certainly did nothing because nodes are unreachable or busy. */
const RETRY_MS = 100;
/** An attempt is named by a number: the index of the key that has woken the client, or one of these. */
const CHOICE = { endWait: -1, first: (index: number): number => -2 - index } as const;

export class BlockedCommand implements Waiter, Blocked {
  readonly database: number;
  readonly keys: readonly Buffer[];
  readonly queue: string | undefined;
  readonly #call: Call;
  readonly #wait: Wait;
  readonly #timers: Timers;
  /** Set if the command has a request id and keys of several slots. */
  readonly #log: AttemptLog | undefined;
  #firstAttemptsMade = 0;
  /** The indexes of the keys that were written since their last attempt began. */
  readonly #woken = new Set<number>();
  #isWaiting = false;
  #isRunning = false;
  /** The reply with which the command ends, unless the running attempt finds something. */
  #ending: RespValue | undefined;
  #timeout: TimerHandle | undefined;
  #retry: TimerHandle | undefined;
  /** The timers that trigger another attempt, by the index of the key. */
  readonly #wakeTimers = new Map<number, TimerHandle>();
  /** Set while consecutive attempts fail: the latest error, and the time of the first failure. */
  #failing: { readonly error: RespValue; readonly sinceMs: number } | undefined;

  constructor(call: Call, wait: Wait, log?: AttemptLog) {
    this.#call = call;
    this.#wait = wait;
    this.#timers = call.services.runtime.clientTimers ?? call.services.runtime.timers;
    this.#log = log;
    this.database = call.services.database;
    this.keys = wait.keys.filter(firstsOf());
    this.queue = wait.queue;
  }

  start(): void {
    if (this.#wait.timeoutMs > 0) this.#timeOutAfter(this.#wait.timeoutMs);
    this.#goOn();
  }

  wake(index: number): void {
    this.#woken.add(index);
    if (this.#retry === undefined) this.#goOn();
  }

  unblock(reply: RespValue): void {
    this.#ending ??= reply;
    this.#goOn();
  }

  #timeOutAfter(ms: number): void {
    this.#timeout = this.#timers.set(Math.min(ms, TIMER_MS_MAX), () => {
      if (ms > TIMER_MS_MAX) this.#timeOutAfter(ms - TIMER_MS_MAX);
      else this.unblock(this.#failing?.error ?? NO_ARRAY);
    });
  }

  #wakeAfter(index: number, ms: number | undefined): void {
    const timers = this.#timers;
    const earlier = this.#wakeTimers.get(index);
    if (earlier !== undefined) timers.clear(earlier);
    if (ms === undefined) return void this.#wakeTimers.delete(index);
    const timer = timers.set(Math.min(ms, TIMER_MS_MAX), () => this.wake(index));
    this.#wakeTimers.set(index, timer);
  }

  #goOn(): void {
    if (this.#isRunning) return;
    if (this.#firstAttemptsMade < this.#wait.first.length) return this.#run(CHOICE.first(this.#firstAttemptsMade++));
    const { request, session } = this.#call;
    if (this.#ending === NO_ARRAY && request !== undefined && !session.isClientGone) return this.#run(CHOICE.endWait);
    if (this.#ending !== undefined) return this.#end(this.#ending);
    if (!this.#isWaiting) return this.#beginWaiting();
    const index = [...this.#woken].reduce((least, each) => Math.min(least, each), Infinity);
    if (this.#woken.delete(index)) this.#run(index);
  }

  #beginWaiting(): void {
    const { session, services } = this.#call;
    if (!session.mayWait()) return this.#end(NO_ARRAY);
    session.blocked = this;
    this.#isWaiting = true;
    clusterOf(services).waitingClients.enter(this);
    // Retry all keys once. No node reports a key that was deleted after the command's first attempt but before the
    // client was registered as waiting.
    if (this.#wait.endsWithKey) for (const index of this.keys.keys()) this.wake(index);
  }

  #attemptOf(choice: number): Attempt {
    if (choice === CHOICE.endWait) return { args: [END_WAIT, this.keys[0] as Buffer], keys: this.keys.slice(0, 1) };
    return choice < 0
      ? (this.#wait.first[CHOICE.first(0) - choice] as Attempt)
      : this.#wait.again(this.keys[choice] as Buffer);
  }

  /** Makes one attempt to run the command. */
  #run(choice: number): void {
    const [own, index] = [this.#attemptOf(choice), choice < 0 ? undefined : choice];
    const { services, session } = this.#call;
    const denial = whyNotPermitted(services, session, this.#call.args);
    if (denial !== undefined) return this.#end(denial);
    const { isReadOnly } = this.#wait;
    let earlyReply: Uint8Array | undefined;
    const consistency = consistencyOf(this.#call, own.keys[0]);
    // Ask the coordinator to report a popped element before the write is confirmed, so that a failure cannot lose the
    // element. A pop that is an exact decision needs no such report, because it removes nothing until it is committed.
    const isFinal = isReadOnly || 'refusal' in consistency || entryOf(services).isExact(consistency);
    const early = isFinal
      ? undefined
      : clusterOf(services).waitingClients.listenForReply((reply) => (earlyReply = reply));
    const finished = (next: () => void): void => {
      early?.stop();
      this.#isRunning = false;
      next();
    };
    const recover = (failure: WriteFailure): boolean => {
      finished(() => this.#failed(failure, index, earlyReply));
      return true;
    };
    const requestOf = (chosen: number): CommandsThere => {
      const { args, keys, beside } = chosen === choice ? own : this.#attemptOf(chosen);
      const options = { isFirst: chosen < 0, reportTo: early?.name };
      const commands = [chosen === CHOICE.endWait ? args : attemptOf(args, options)];
      if (beside !== undefined) commands.push(beside.args);
      return { commands, keys, isReadOnly, recover };
    };
    const call = derivedCall(this.#call, { reply: (refusal) => finished(() => this.#end(refusal)) });
    const answered: OnReplies = (replies) => {
      const [reply, besideReply] = replies as readonly [RespValue, RespValue];
      this.#failing = undefined;
      if (!isNothing(reply)) return finished(() => this.#found(reply));
      const againInMs = own.beside?.took(besideReply);
      if (index !== undefined) this.#wakeAfter(index, againInMs);
      finished(() => this.#goOn());
    };
    this.#isRunning = true;
    if (this.#log === undefined) runThere(call, requestOf(choice), answered);
    else this.#log.run(call, choice, requestOf, answered);
  }

  #failed(failure: WriteFailure, index: number | undefined, earlyReply: Uint8Array | undefined): void {
    const { services, session } = this.#call;
    const { clock } = services.runtime;
    const consistency = consistencyOf(this.#call, this.keys[0]);
    if ('refusal' in consistency) return this.#end(consistency.refusal);
    // If the coordinator removed an element but could not confirm the write, reply with the element. Another client
    // may get the element too, but an error could lose it. The exception is a conflict with another coordinator, whose
    // client has probably received the element.
    const isUnconfirmed = failure.status === 'indeterminate' && failure.cause !== 'conflict';
    if (isUnconfirmed && earlyReply !== undefined && consistency.mode === 'sloppy')
      return this.#found({ kind: 'encoded', bytes: earlyReply });
    const error = writeFailed(failure, services);
    const sinceMs = this.#failing?.sinceMs ?? clock.monotonicMs();
    const isPassing = failure.status === 'failed' && failure.reason !== 'rejected' && failure.reason !== 'limit';
    const hasTime = clock.monotonicMs() - sinceMs < consistency.timeoutMs && !session.isClientGone;
    if (index === undefined || !isPassing || !hasTime) return this.#end(error);
    if (this.#ending !== undefined) return this.#end(this.#ending);
    this.#failing = { error, sinceMs };
    this.#woken.add(index);
    this.#retry = this.#timers.set(RETRY_MS, () => {
      this.#retry = undefined;
      this.#goOn();
    });
  }

  #found(reply: RespValue): void {
    if (errorOf(reply) === WAIT_ENDED) return this.#end(NO_ARRAY);
    // The element of a request with an id is not put back, because the client's retry gets it.
    const isLost = this.#call.session.isClientGone && this.#call.request === undefined;
    const undo = isLost && errorOf(reply) === undefined && this.#wait.undo;
    if (!undo) return this.#end(reply);
    const args = undo(bytesOfReply(reply));
    const { services, session } = this.#call;
    const ended = (result: RespValue): void => {
      const error = errorOf(result);
      if (error !== undefined) services.runtime.log('warn', 'element-not-returned', { client: session.address, error });
      this.#end(NO_ARRAY);
    };
    // Use a new session, because the session of a disconnected client starts no more writes.
    const own = Object.assign(new Session({ id: session.id, clients: session.clients }), {
      overrides: session.overrides,
    });
    const call = derivedCall(this.#call, { session: own });
    this.#isRunning = true;
    runOneThere(call, { commands: [args], keys: [args[1] as Buffer], isReadOnly: false }, ended);
  }

  #end(reply: RespValue): void {
    const { services, session } = this.#call;
    for (const timer of [this.#timeout, this.#retry, ...this.#wakeTimers.values()])
      if (timer !== undefined) this.#timers.clear(timer);
    // Pretend that an attempt is running, so that no new attempt starts after the command has ended.
    this.#isRunning = true;
    if (this.#isWaiting) {
      session.blocked = undefined;
      clusterOf(services).waitingClients.leave(this);
    }
    this.#call.reply(reply);
  }
}
