/**
 * Runs one request that spans shards, using strict two-phase locking and two-phase commit.
 *
 *   lock and fetch ─► run ─► prepare ─► decide ─► answer the client, notify the participants
 *         ▲──── misses ─┘
 *
 * Fetched records may be stale or uncommitted, so no reply is sent before every shard has confirmed its locks. An
 * attempt that has lost a lock restarts from the beginning. This shard's own writes, the decision and the receipt are
 * one log entry.
 *
 * An attempt has one time (attempt-time.ts), and all that it has seen must be valid then: its records, its counts and
 * scans, and its watched keys.
 */
import type { Command } from '@kvd/redis';
import { fields } from '@kvd/replication/internal';
import { shardOfKey } from '../../cluster/databases/database-layout.ts';
import { keysNamed } from '../../database/executor/internal-commands.ts';
import type { Job } from '../../database/executor/long-work.ts';
import { TRACE, type TransactionTrace } from '../../database/node-stats.ts';
import { SMALL_REQUEST_BYTES } from '../../resources/memory-account.ts';
import { memoryPlan } from '../../resources/memory-plan.ts';
import { some } from '../../resources/packed-list.ts';
import { MemoryInUse } from '../../resources/request-budget.ts';
import { KEY_BYTES_MAX } from '../../settings/config.ts';
import { noSpace } from '../commands/leader-commands.ts';
import type { ChangeList } from '../history/change-list.ts';
import { clockOf } from '../history/log-messages.ts';
import type { Task } from '../leader/sessions.ts';
import { pacedBy } from '../pages/page-effects.ts';
import { bytesOfAll, CHANGED, ONE_BY_ONE, type Result, type TransactionsRequest } from '../protocol.ts';
import { Attempt } from './attempt.ts';
import { AttemptTime } from './attempt-time.ts';
import type { Decisions } from './decisions.ts';
import { type Draft, runDraft } from './draft.ts';
import { joinLists, patternOfKeys } from './key-list.ts';
import { usesValues } from './needs.ts';
import { Overlay } from './overlay.ts';
import type { Participant } from './participant.ts';
import { refusal, type Shard } from './shard.ts';
import { type AttemptId, GRANT, locksWholeShard, type Step, wholeRetryMs } from './steps.ts';
import { encodeWrites, type Writes, writesByShard } from './writes.ts';

/**
 * The limit on a pipeline's runs in one pass (attempt-time.ts). A pipeline runs again whenever it needs data that has
 * not been fetched from other shards. At the limit, the coordinator gives up with ONE_BY_ONE, because a pipeline that
 * needs many pages runs faster at the shards that store them.
 */
const PIPELINE_RUNS_MAX = 12;
/**
 * The delay before a transaction is retried because its shards have different change log settings. The settings differ
 * while an update spreads, and a transaction that only some shards log would leave a gap in the change log.
 */
const SETTINGS_RETRY_MS = 20;
const ADVICE = 'send it in smaller parts, or give its keys one hash tag; nothing was done';

export interface Coordination extends Shard {
  readonly participant: Participant;
  readonly decisions: Decisions;
  /** The running coordinators, by the serial number of their attempt. */
  readonly running: Map<number, Coordinator>;
  readonly newId: () => AttemptId;
}

export class Coordinator {
  readonly #home: Coordination;
  readonly #task: Task;
  readonly #request: TransactionsRequest;
  readonly #priority: number;
  readonly #trace: TransactionTrace = { shards: [], attempts: 0, rounds: 0, waitedMs: 0 };
  #attempt: Attempt;
  #isShared: boolean;
  #wantsWholeShards = false;
  #takesGuesses = true;
  /** The pattern of a KEYS command. It is set while each shard lists its own matching keys (key-list.ts). */
  #pattern: Buffer | undefined;

  constructor(home: Coordination, task: Task, request: TransactionsRequest, priority: number) {
    this.#home = home;
    this.#task = task;
    this.#request = request;
    this.#priority = priority;
    this.#isShared = request.kind === 'read' && this.#watched.length === 0;
    const [first, second] = request.transactions;
    if (this.#isShared && first?.takesPieces && second === undefined)
      this.#pattern = patternOfKeys(first.commands.at(0) as Command);
    this.#attempt = this.#newAttempt();
  }

  start(): void {
    const { overlay } = this.#attempt;
    const { commandTable } = this.#home.context;
    const needsValues = this.#request.transactions.some(({ commands }) =>
      some(commands, (each) => usesValues(commandTable, each)),
    );
    const onKey = pacedBy(this.#home.context.keepAlive);
    const need = (key: Buffer): void => {
      if (key.length <= KEY_BYTES_MAX) overlay.needKey(key, needsValues ? 'key' : 'head');
      onKey();
    };
    for (const { key } of this.#watched) overlay.needWatched(key);
    for (const { commands } of this.#request.transactions)
      for (const command of commands) keysNamed(commandTable, command).forEach(need);
    if (this.#pattern !== undefined)
      for (let shard = 0; shard < overlay.shards; shard++) overlay.ask(shard, `count ${shard}`, { kind: 'count' });
    this.#advance();
  }

  tick(): void {
    if (this.#task.state !== 'queued') this.#abort();
    else this.#waitsForLeader(this.#attempt.awaitedShards);
  }

  /**
   * The keys that the request watches. Only the first transaction is checked, because a transaction that watches keys
   * is alone in its request.
   */
  get #watched(): TransactionsRequest['transactions'][number]['watched'] {
    return this.#request.transactions[0]?.watched ?? [];
  }

  /** The limit on the combined memory of the fetched data and the running commands. */
  get #memoryBytes(): number {
    return this.#task.memory === undefined ? SMALL_REQUEST_BYTES : this.#home.runner.options.memoryBytes;
  }

  /** The limit on the pages that the transaction reads, and on its changes. Both are copied into messages. */
  get #movedBytesMax(): number {
    return memoryPlan(this.#home.context.config).acrossShardsBytes;
  }

  #newAttempt(): Attempt {
    const { context, runner, steps, running, newId } = this.#home;
    const overlay = new Overlay(context.shards, {
      bytesMax: runner.options.memoryBytes,
      pageBytesMax: this.#movedBytesMax,
      takesGuesses: (shard) => this.#takesGuesses && !this.#isAbsent(shard),
    });
    const time = new AttemptTime({ nowMs: runner.nowMs, monotonicMs: context.runtime.clock.monotonicMs() });
    const attempt = new Attempt(newId(), overlay, time, steps);
    attempt.historyVersion = runner.history.state.settings.version;
    running.set(attempt.id.serial, this);
    this.#trace.attempts++;
    return attempt;
  }

  #advance(): void {
    const { overlay, time } = this.#attempt;
    const { nowMs } = time;
    if (nowMs >= overlay.watchedUntilMs) return this.#atItsTime(() => this.#watchedKeyExpired());
    overlay.advanceTo(nowMs);
    if (!overlay.needs.isEmpty) return this.#fetch();
    if (this.#pattern !== undefined) return this.#list();
    if (++time.runs > PIPELINE_RUNS_MAX && this.#request.transactions.length > 1) return this.#giveUp(ONE_BY_ONE);
    if (this.#task.memory !== undefined) this.#home.context.runtime.relieveMemory?.();
    this.#home.large.start(this.#run());
  }

  /**
   * Ends a transaction whose watched key has expired, with the result CHANGED. The shards adopt the attempt's time
   * before the client gets its reply. Without that, a shard whose clock is behind could still show the expired key.
   */
  #watchedKeyExpired(): void {
    const { id, time, shards } = this.#attempt;
    const step: Step = { kind: 'prepare', id, nowMs: time.nowMs, addsData: false, writes: undefined };
    this.#round(new Map(Array.from(shards, (shard) => [shard, step])), () => this.#giveUp(CHANGED));
  }

  *#run(): Job {
    const { id, overlay, time, draws } = this.#attempt;
    const memoryBytes = this.#task.memory && Math.max(this.#memoryBytes / 2, this.#memoryBytes - overlay.certainBytes);
    const options = { overlay, nowMs: time.nowMs, draws, memoryBytes };
    const draft = yield* runDraft(this.#home, this.#request, options);
    if (!this.#home.running.has(id.serial)) return;
    if (draft.error instanceof MemoryInUse) this.#outgrown();
    else if (!overlay.plan()) this.#refuse('read', this.#movedBytesMax);
    else if (overlay.hasMissed) this.#fetch();
    else if (time.isBehind && draft.error === undefined) this.#beginPass();
    else this.#atItsTime(() => this.#prepare(draft));
  }

  /**
   * Lists the matching keys of all shards. If the matches of one shard far exceed its share of the memory, the command
   * runs as a normal transaction instead.
   */
  #list(): void {
    const { id, time, shards } = this.#attempt;
    const [pattern, bytesMax] = [
      this.#pattern as Buffer,
      Math.floor(Math.min(this.#memoryBytes, this.#movedBytesMax) / shards.size),
    ];
    const step: Step = { kind: 'list', id, nowMs: time.nowMs, pattern, bytesMax };
    this.#round(new Map(Array.from(shards, (shard) => [shard, step])), (results) => {
      const reply = joinLists(results);
      if (this.#task.state !== 'queued') return this.#abort();
      if (reply !== undefined) return this.#answerList(reply);
      if (this.#task.memory === undefined) return this.#outgrown();
      this.#pattern = undefined;
      this.#restart();
    });
  }

  #answerList(reply: Buffer): void {
    const [{ runner, hold }, task] = [this.#home, this.#task];
    hold(task, [runner.conclude(task, runner.executionOf(task, [], this.#request.protocol), [reply]), this.#end()]);
  }

  /** Ends an attempt that has succeeded, and returns its trace. */
  #end(): Result {
    this.#home.running.delete(this.#attempt.id.serial);
    this.#home.context.totals.transactions++;
    this.#trace.shards = [...this.#attempt.shards];
    return { status: 'trace', replies: [fields.encode(TRACE, this.#trace)] };
  }

  #beginPass(): void {
    this.#attempt.time.beginPass(this.#home.context.runtime.clock.monotonicMs());
    this.#after(0, () => this.#advance());
  }

  /**
   * Delays `work` until the clock reaches the attempt's timestamp. The shards adopt that timestamp, so a timestamp
   * ahead of their clocks would make other keys expire early.
   */
  #atItsTime(work: () => void): void {
    const aheadMs = this.#attempt.time.aheadMs(this.#home.runner.nowMs);
    if (aheadMs > 0) this.#after(aheadMs, work);
    else work();
  }

  #after(delayMs: number, work: () => void): void {
    const [{ steps, running }, { id }] = [this.#home, this.#attempt];
    steps.after(delayMs, () => running.has(id.serial) && work());
  }

  #fetch(): void {
    const { id, overlay, time, shards } = this.#attempt;
    const [{ needs }, { nowMs }, isSmall] = [overlay, time, this.#task.memory === undefined];
    const spareBytes = this.#memoryBytes - (isSmall ? overlay.bytes : overlay.certainBytes);
    if (spareBytes < (isSmall ? needs.expectedBytes : 0)) return this.#outgrown();
    if (this.#waitsForLeader(needs.byShard.keys())) return;
    const [priority, isShared, steps] = [this.#priority, this.#isShared, new Map<number, Step>()];
    const watchedIn = Map.groupBy(shards.size === 0 ? this.#watched : [], ({ key }) => shardOfKey(key, overlay.shards));
    for (const [shard, reads, bytesMax] of needs.divide(spareBytes)) {
      const [isFirst, watched] = [!shards.has(shard), watchedIn.get(shard) ?? []];
      steps.set(shard, { kind: 'lock', id, priority, isShared, isFirst, nowMs, watched, reads, bytesMax });
      this.#wantsWholeShards ||= locksWholeShard({ reads });
    }
    this.#round(
      steps,
      (results) => this.#fetched(results),
      (result) => this.#fetchFailed(result),
    );
  }

  /**
   * Handles a failed fetch. If the attempt has also fetched keys that it only guessed it would need, it restarts
   * without guesses. The error may come from such a key, and must not fail the request.
   */
  #fetchFailed(result: Result): void {
    if (result.status !== 'aborted' || !this.#takesGuesses || !this.#attempt.overlay.needs.hasGuesses)
      return this.#failed(result);
    this.#takesGuesses = false;
    this.#restart();
  }

  #fetched(results: ReadonlyMap<number, Result>): void {
    const attempt = this.#attempt;
    let [hasProgress, longestMs] = [false, 0];
    for (const [shard, { replies, grant }] of results) {
      const { nowMs, waitedMs, hasWatchedChanged, found } = grant ?? fields.decode(GRANT, replies.at(0) as Buffer);
      if (hasWatchedChanged) return this.#giveUp(CHANGED);
      const { version, stamp } = clockOf(replies);
      if (version !== attempt.historyVersion) return this.#restart(SETTINGS_RETRY_MS);
      attempt.grantedStamp = Math.max(attempt.grantedStamp, stamp);
      attempt.time.noteGrant(nowMs);
      if (attempt.overlay.add(shard, found)) hasProgress = true;
      this.#home.context.keepAlive();
      longestMs = Math.max(longestMs, waitedMs);
    }
    this.#trace.waitedMs += longestMs;
    if (hasProgress) this.#advance();
    else this.#outgrown();
  }

  #prepare(draft: Draft): void {
    const [{ context, runner }, { id, shards }, { keys, budget, nowMs }] = [this.#home, this.#attempt, draft.store];
    const common = { nowMs, name: this.#task.name, flushTag: keys.isCleared ? id.serial : undefined };
    const writes = draft.error === undefined ? writesByShard(keys, context.shards, common) : new Map<number, Writes>();
    if (this.#isShared && writes.size > 0) {
      // A read-only request has found expired data and must remove it, so restart with exclusive locks.
      this.#isShared = false;
      return this.#restart();
    }
    const replyBytes = draft.finished.reduce((sum, { replies }) => sum + bytesOfAll(replies), 0);
    if (writes.size > 0 && budget.keptDataBytes - replyBytes > this.#movedBytesMax)
      return this.#refuse('change', this.#movedBytesMax);
    const addsData = draft.finished.some(({ execution }) => execution.addsData);
    if (addsData && !runner.hasSpaceFor(budget.keptBytes))
      return this.#failed(refusal(noSpace(this.#home.context.runtime)));
    const steps = new Map<number, Step>();
    const isLogged = writes.size > 0 && (draft.store.log?.changes.length ?? 0) > 0;
    const stamp = isLogged
      ? (this.#attempt.stamp = runner.history.reserve(this.#attempt.grantedStamp, nowMs))
      : undefined;
    for (const shard of shards) {
      if (shard === context.shard) continue;
      const own = writes.get(shard);
      const step: Step = { kind: 'prepare', id, nowMs, addsData, writes: own && encodeWrites(own) };
      steps.set(shard, stamp === undefined ? step : { kind: 'stamped', stamp, step });
      context.keepAlive();
    }
    this.#round(steps, () => this.#decide(draft, writes));
  }

  #decide({ store, finished, error }: Draft, writes: ReadonlyMap<number, Writes>): void {
    const { context, runner, participant, decisions, hold } = this.#home;
    const [task, { id, shards }] = [this.#task, this.#attempt];
    if (task.state !== 'queued') return this.#abort();
    if (shards.has(context.shard) && !participant.locks.holders.has(id.serial)) return this.#restart();
    if (runner.history.state.settings.version !== this.#attempt.historyVersion) return this.#restart();
    runner.adoptTime(store.nowMs);
    if (error !== undefined) return this.#failed(runner.aborted(error));
    if (writes.has(context.shard)) participant.apply(id, writes.get(context.shard) as Writes);
    participant.end(id, 'commit');
    store.keep();
    runner.noteExpired(store.keys);
    const { stamp } = this.#attempt;
    if (stamp !== undefined) runner.history.add((store.log as ChangeList).changes, store.nowMs, stamp);
    if (store.progress !== undefined) runner.history.setProgress(store.progress);
    task.hasEffects = (writes.size > 0 || store.progress !== undefined) && task.kind === 'write';
    const results = finished.map(({ execution, replies }) => runner.conclude(task, execution, replies));
    results.push(this.#end());
    const decision = { id, prepared: [...writes.keys()].filter((shard) => shard !== context.shard) };
    if (decision.prepared.length > 0) decisions.add(decision);
    hold(task, results, () => decisions.announce(decision));
  }

  #round(
    steps: ReadonlyMap<number, Step>,
    done: (results: ReadonlyMap<number, Result>) => void,
    failed = (result: Result): void => this.#failed(result),
  ): void {
    this.#trace.rounds++;
    this.#attempt.round(steps, failed, done);
  }

  #isAbsent(shard: number): boolean {
    return shard !== this.#home.context.shard && !this.#home.steps.isServing(shard);
  }

  /**
   * If one of the other shards has no serving leader, releases the locks, waits for that shard and returns true.
   * Waiting without locks keeps the outage of one shard from spreading.
   */
  #waitsForLeader(shards: Iterable<number>): boolean {
    const absent = [...shards].find((shard) => this.#isAbsent(shard));
    if (absent === undefined) return false;
    const { id, overlay } = this.#attempt;
    this.#attempt.abort();
    if (this.#attempt.stamp !== undefined) this.#home.runner.history.release(this.#attempt.stamp);
    if (!overlay.needs.certainShards.has(absent)) this.#restart();
    else this.#home.steps.send(absent, { kind: 'abort', id }, (result) => this.#failed(result));
    return true;
  }

  /**
   * Handles an attempt that needs more memory. The attempt releases its locks before it waits, because the transaction
   * that holds the memory may need them.
   */
  #outgrown(): void {
    const { reserve, tryReserve, steps } = this.#home;
    if (this.#task.state !== 'queued') return this.#abort();
    if (this.#task.memory !== undefined) return this.#refuse('read', this.#memoryBytes);
    // Continue with the locks held if memory is free now. A KEYS request must restart instead, because it has already
    // released its locks.
    if (this.#pattern === undefined && tryReserve(this.#task)) return this.#advance();
    this.#abort();
    reserve(this.#task, () => steps.later(() => this.#restart()));
  }

  #refuse(verb: 'read' | 'change', bytesMax: number): void {
    const most = `${Math.floor(bytesMax / 2 ** 20)} MB`;
    this.#failed(refusal(`ERR kvd: a transaction across shards can ${verb} at most ${most} here; ${ADVICE}`));
  }

  /**
   * Restarts the attempt unless the result is an error. A pipeline gets ONE_BY_ONE instead of the error, so that the
   * error of one command does not fail the others.
   */
  #failed(result: Result): void {
    if (result.status !== 'aborted') this.#restart();
    else this.#giveUp(this.#request.transactions.length > 1 ? ONE_BY_ONE : result);
  }

  #restart(delayMs = 0): void {
    this.#abort();
    if (this.#task.state !== 'queued') return;
    this.#home.context.totals.retries++;
    this.#attempt = this.#newAttempt();
    if (this.#wantsWholeShards) this.#after(wholeRetryMs(this.#trace.attempts), () => this.start());
    else if (delayMs > 0) this.#after(delayMs, () => this.start());
    else this.start();
  }

  #giveUp(result: Result): void {
    this.#abort();
    if (this.#task.state === 'queued') this.#home.hold(this.#task, [result]);
  }

  #abort(): void {
    this.#attempt.abort();
    if (this.#attempt.stamp !== undefined) this.#home.runner.history.release(this.#attempt.stamp);
    this.#home.running.delete(this.#attempt.id.serial);
  }
}
