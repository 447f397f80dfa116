/** What a leader adds in a database with several shards: it coordinates transactions, takes part in them, and waits for them. */
import { Buffer } from 'node:buffer';
import { spells } from '@kvd/redis';
import { IN_SHARD } from '../../database/executor/internal-commands.ts';
import { randomId } from '../context.ts';
import type { Task } from '../leader/sessions.ts';
import type { Binary } from '../pages/binary.ts';
import type { Result, Transaction, TransactionsRequest } from '../protocol.ts';
import { type Coordination, Coordinator } from './coordinator.ts';
import { Decisions } from './decisions.ts';
import { type Blocker, Locked } from './locks.ts';
import { Participant } from './participant.ts';
import { DONE, type LeaderParts, type OwnStep, refusal, Steps } from './shard.ts';
import type { Fate, Step } from './steps.ts';

/** Priorities are times, with this many values for each millisecond. The last eight bits are the shard. */
const PRIORITIES_PER_MS = 2048;

export class AcrossShards {
  readonly #home: Coordination;
  /** Keys of blocked clients that have to be tried again. */
  readonly #unserved = new Set<Binary>();
  #lastPriority = 0;
  #isTickDue = false;

  /** Throws what the engine does. */
  constructor(parts: LeaderParts) {
    const { context, term, runner } = parts;
    const shard = { ...parts, steps: new Steps(context, (step, done) => this.#call(step, done)) };
    const [decisions, participant] = [new Decisions(shard), new Participant(shard)];
    let serial = randomId(context.runtime);
    const newId: Coordination['newId'] = () => ({ shard: context.shard, term, serial: ++serial });
    this.#home = { ...shard, participant, decisions, running: new Map(), newId };
    runner.options.guard = participant.locks;
  }

  /** Whether requests may be waiting for other shards. */
  get isBusy(): boolean {
    return this.#home.running.size + this.#home.participant.locks.holders.size > 0 || this.isWholeWanted;
  }

  get isIdle(): boolean {
    return !this.isBusy && !this.hasWork && this.#home.decisions.serials.size + this.#unserved.size === 0;
  }

  get isWholeWanted(): boolean {
    return this.#home.participant.isWholeWanted;
  }

  get hasWork(): boolean {
    return this.#home.steps.ready.length > 0;
  }

  /** The errors for the keys of prepared transactions whose fate is unknown. */
  get doubts(): readonly string[] {
    return [...this.#home.participant.locks.holders.values()].flatMap(({ doubt }) => doubt ?? []);
  }

  /** Does the next piece of work. */
  work(): void {
    this.#home.steps.ready.shift()?.();
  }

  tick(): void {
    if (this.isIdle || this.#isTickDue) return;
    const { steps, participant, running, decisions, runner } = this.#home;
    this.#isTickDue = true;
    steps.later(() => {
      this.#isTickDue = false;
      participant.tick();
      decisions.dropApplied();
      for (const coordinator of running.values()) coordinator.tick();
      for (const key of this.#unserved) runner.waiters.wake(key);
      this.#unserved.clear();
    });
  }

  stop(): void {
    this.#home.steps.stop();
    this.#home.participant.stop();
  }

  run(task: Task, step: Step): void {
    const { context, runner, participant, decisions, running, hold, answer } = this.#home;
    if (step.kind === 'stamped') {
      if (step.step.kind === 'prepare') runner.history.adopt(step.stamp);
      else if (participant.locks.holders.has(step.step.id.serial)) runner.history.noteCut(step.stamp);
      return this.run(task, step.step);
    }
    if (step.kind === 'lock') {
      const isLocal = task.session.node === context.self;
      return participant.lock({ isLocal, answer: (result) => task.state === 'queued' && answer(task, result) }, step);
    }
    if (step.kind === 'list') return participant.list(task, step);
    if (step.kind === 'cut') return participant.cut(task, step);
    if (step.kind === 'prepare') return hold(task, [participant.prepare(step)]);
    if (step.kind === 'inquire') {
      const { serial } = step.id;
      const fate: Fate = decisions.serials.has(serial) ? 'commit' : running.has(serial) ? 'running' : 'abort';
      return hold(task, [{ status: 'ok', replies: [Buffer.from(fate)] }]);
    }
    participant.end(step.id, step.kind);
    if (step.kind === 'commit') hold(task, [DONE]);
    else answer(task, DONE);
  }

  #call(step: OwnStep, done: (result: Result) => void): void {
    const { participant } = this.#home;
    if (step.kind === 'lock') return participant.lock({ isLocal: true, answer: done }, step);
    participant.end(step.id, 'abort');
    done(DONE);
  }

  coordinate(task: Task, request: TransactionsRequest): void {
    const { context, runner } = this.#home;
    this.#lastPriority = Math.max(this.#lastPriority + 256, runner.nowMs * PRIORITIES_PER_MS + context.shard);
    new Coordinator(this.#home, task, request, this.#lastPriority).start();
  }

  /** A scan waits for the transactions that were prepared before it: clients may know of their new keys. Throws Locked. */
  admit(task: Task, { transactions }: TransactionsRequest): void {
    const first = transactions[0]?.commands.at(0);
    if (first === undefined || !spells(first[0] as Buffer, IN_SHARD)) return;
    const { locks } = this.#home.participant;
    const holder = locks.preparedAmong((task.preparesBefore ??= locks.prepares));
    if (holder !== undefined) throw new Locked(holder);
  }

  /** `request` is given if it may be coordinated. After many waits it then takes locks too, so that it cannot starve. */
  wait(task: Task, holder: Blocker, request: TransactionsRequest | undefined, again: () => void): void {
    if (holder.doubt !== undefined) this.#home.hold(task, [refusal(holder.doubt)]);
    else if (request !== undefined && task.preparesBefore === undefined && task.countLockWait())
      this.coordinate(task, { ...request, transactions: [request.transactions[0] as Transaction] });
    else holder.waiting.unshift(() => task.state === 'queued' && again());
  }

  /** Whether a blocked client waits in other shards too. */
  waitsElsewhere({ wait }: Task): boolean {
    return wait?.attempts.some(({ key }) => !this.owns(key)) === true;
  }

  owns(key: Buffer): boolean {
    return this.#home.participant.locks.owns(key);
  }

  /** Tries the key's blocked clients again once the holder has gone, or else at the next tick. */
  wakeLater(key: Binary, holder?: Blocker): void {
    if (holder === undefined || holder.doubt !== undefined) this.#unserved.add(key);
    else holder.waiting.unshift(() => this.#home.runner.waiters.wake(key));
  }
}
