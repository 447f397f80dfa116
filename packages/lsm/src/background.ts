/**
 * When to flush and when to compact: one job of each at a time, memtables in the order in which they were sealed. A flush waits for no compaction: the
 * task runner does it in between. A result is checked before it is installed, and inputs go only when the edit is on disk.
 *
 *   poke ─► pick ─► run in the task runner ─► check ─► MANIFEST ─► install ─► poke
 *                          └── refused or failed: drop the outputs, back off, try again
 */
import { BlobCollector, type Collection, type Goal } from './blob/collector.ts';
import { DoubtedTables } from './checks/doubted-tables.ts';
import { rangesOf } from './checks/table-corruption.ts';
import { runChecked } from './compaction/checked-run.ts';
import { type Job, type JobResult, outputsOf, type WritingJob } from './compaction/job.ts';
import { type ExpectedCounts, expectedOf } from './compaction/job-check.ts';
import { JobMaker } from './compaction/job-maker.ts';
import type { TablePlace } from './compaction/picking/garbage-picker.ts';
import { IngestionSeries } from './compaction/picking/ingestion-series.ts';
import {
  type CompactionPlan,
  compactionDebtBytes,
  compactionEdit,
  compactionEvent,
} from './compaction/picking/picker.ts';
import type { Rewrites } from './compaction/picking/rewrites.ts';
import { rangeDeletesOfTable } from './compaction/picking/table-facts.ts';
import { type ManualTask, ManualWork, type TableWork, WorkPicker } from './compaction/picking/work-picker.ts';
import { Quarantine } from './compaction/quarantine.ts';
import { engineClosed, LsmError } from './errors.ts';
import type { EngineEvent } from './event-hub.ts';
import { messageOf } from './file-system/file-error.ts';
import type { FileRemover } from './file-system/file-remover.ts';
import { removeOutput } from './recovery/clean-up.ts';
import type { Done } from './file-system/file-system.ts';
import { isNoSpace } from './file-system/io-error.ts';
import type { Health } from './health.ts';
import { called } from './promises.ts';
import type { OpenTableOf } from './reads/read-path.ts';
import type { SnapshotList } from './reads/snapshot.ts';
import type { LoggedMemtable, Tree } from './reads/tree.ts';
import type { Random, TimerHandle } from './runtime/timers.ts';
import type { TaskRunner } from './task-runner/task-runner.ts';
import { inputBytes } from './task-runner/watched-runner.ts';
import type { TableMeta, Version } from './version/version.ts';
import type { VersionEdit } from './version/version-edit.ts';
import type { Logs } from './wal/log-queue.ts';
import type { SpaceWatch, SpaceWatchDependencies } from './writes/space-watch.ts';
import { compactionBacklog, LEVEL0_OVERDRAFT, type WriteStall, writeDelayMs } from './writes/write-stall.ts';

const RETRY_DELAY_MS = 100;
const RETRY_DELAY_MAX_MS = 30_000;
const ROOM_LOOK_MS = 1000;
/**
 * How long a running compaction may take to finish at close. Without this wait, a program that opens, writes and closes
 * again and again would never complete one.
 */
const COMPACTION_ENDS_MS = 1000;
/** How often a job that fails may be given twice the outputs: each is a file number, a salt, and a file to look for afterwards. */
const GENEROSITY_DOUBLINGS_MAX = 5;
/** Failures in a row after which the engine is degraded. It keeps trying, and reports the state when asked. */
const STRIKES = 3;

export interface BackgroundDependencies
  extends Pick<SpaceWatchDependencies, 'fileSystem' | 'directory' | 'timers' | 'options' | 'events' | 'log'> {
  readonly random: Random;
  readonly tasks: TaskRunner;
  readonly tree: Tree;
  readonly logs: Logs;
  readonly health: Health;
  readonly stall: WriteStall;
  readonly snapshots: SnapshotList;
  readonly open: OpenTableOf;
  /** Forget an open table, if there is one: its file goes. */
  readonly evict: (tableNumber: number) => void;
  readonly remover: FileRemover;
  /** Tables that are to be written anew. */
  readonly rewrites: Rewrites;
  readonly space: SpaceWatch;
  /** Called when a sealed memtable has been dropped. */
  readonly onRoom: () => void;
  /** Called each time that work has failed again, from the third time in a row on. */
  readonly onDegraded: (error: LsmError) => void;
}

/** How far each kind of work is behind: 0 if not at all, and 1 or more if a writer waits for it or soon will. */
export interface Backlog {
  readonly flush: number;
  readonly compaction: number;
  /** Whether a caller waits for work that it has asked for, such as a flush or an ingestion. */
  readonly isAwaited: boolean;
}

/**
 * At most one job of each kind runs at a time. Anything but a flush that changes the tables counts as compaction.
 * A garbage collection of blob files takes turns with compactions, but an ingestion may pass it.
 */
type Work = 'flush' | 'compact' | 'collect';
/** Compactions and garbage collections back off together. */
type Retried = Exclude<Work, 'collect'>;

function workOf({ type }: Job): Work {
  if (type === 'mark' || type === 'sweep') return 'collect';
  return type === 'flush' ? 'flush' : 'compact';
}

function retriedAs(work: Work): Retried {
  return work === 'flush' ? 'flush' : 'compact';
}

class Failures {
  /** Failures in a row. */
  strikes = 0;
  /** Runs until the work is tried again. */
  retry: TimerHandle | undefined;
}

export class Background {
  readonly #dependencies: BackgroundDependencies;
  readonly #running = new Set<Work>();
  readonly #maker: JobMaker;
  readonly #collector: BlobCollector;
  readonly #picker: WorkPicker;
  readonly #manual = new ManualWork();
  readonly #ingestions: IngestionSeries;
  readonly damaged = new Quarantine();
  readonly #doubted: DoubtedTables;
  readonly counters = {
    flushes: 0,
    compactions: 0,
    moves: 0,
    excisedTables: 0,
    failures: 0,
    bytesRead: 0,
    bytesWritten: 0,
    lastThreadId: 0,
  };
  #stopped = false;
  #compactionBacklog = 0;
  /** A compaction found too little room on the disk, and no flush has been written since. */
  #isShortOfRoom = false;
  /** No compaction starts. */
  #isPaused = false;
  readonly #pausers: (() => void)[] = [];
  readonly #failures: Readonly<Record<Retried, Failures>> = { flush: new Failures(), compact: new Failures() };
  #degraded: LsmError | undefined;
  #waiting: { readonly isMet: () => boolean; readonly done: Done }[] = [];

  constructor(dependencies: BackgroundDependencies) {
    this.#dependencies = dependencies;
    const { directory, options, random, tree, snapshots, open, rewrites, space } = dependencies;
    const newFileNumber = () => tree.versions.newFileNumber();
    const currentVersion = (): Version => tree.versions.current;
    this.#maker = new JobMaker({ directory, options, random, space, newFileNumber, currentVersion });
    this.#collector = new BlobCollector({ maker: this.#maker, quarantine: this.damaged, rewrites, space });
    this.#ingestions = new IngestionSeries(dependencies.timers, () => this.#pokeLater());
    this.#picker = new WorkPicker({
      ...{ snapshots, options, open, rewrites, space, quarantine: this.damaged, collector: this.#collector },
      bytesMax: () => this.compactionBytesMax(),
      ingestions: this.#ingestions,
    });
    this.damaged.recall(tree.versions.current);
    const found = (error: LsmError) => void this.quarantine(error);
    this.#doubted = new DoubtedTables({ ...dependencies, versions: tree.versions, found });
    rewrites.onAdded(() => this.#pokeLater());
  }

  /** LSM_COMPACTION while background jobs keep failing, LSM_NO_SPACE where it is for want of room. */
  get degraded(): LsmError | undefined {
    return this.#degraded;
  }

  get backlog(): Backlog {
    const { tree, options, space } = this.#dependencies;
    const isAwaited = this.#waiting.length > 0 || !this.#manual.isEmpty;
    if (space.isLow) return { flush: 1, compaction: 1, isAwaited };
    const flush = Math.max(0, tree.sealed.length - 1 + tree.active.bytesUsed / options.memtableSizeBytes);
    return { flush, compaction: this.#compactionBacklog, isAwaited };
  }

  /** Does work that somebody asked for. */
  ask(task: ManualTask): void {
    if (this.#stopped) {
      task.done(engineClosed());
      return;
    }
    if (task.isIngestion) this.#ingestions.noteTable();
    this.#manual.add(task);
    this.poke();
  }

  /** Collects the garbage of blob files now. */
  async collect(goal: Goal): Promise<void> {
    if (this.#dependencies.tree.versions.current.blobs.length === 0) return;
    let collection: Collection | undefined;
    const pick: ManualTask['pick'] = (version) => (collection ??= this.#collector.begin(version, goal)).pick(version);
    await called((done) => this.ask({ pick, done }));
  }

  /**
   * Lets no compaction start until `resumeCompactions`, and is fulfilled when none runs. Flushes go on. One caller at a time: between two of them a
   * compaction that is due begins.
   */
  async pauseCompactions(): Promise<void> {
    while (this.#isPaused) await new Promise<void>((resolve) => this.#pausers.push(resolve));
    this.#isPaused = true;
    await called((done) => this.#wait(() => !this.#isCompacting, done));
  }

  resumeCompactions(): void {
    this.#isPaused = false;
    this.poke();
    this.#pausers.shift()?.();
  }

  /** While compactions are paused: installs what `make` answers, as soon as no memtable waits for its flush. */
  install(make: (version: Version) => VersionEdit, installed: () => void, done: Done): void {
    const { tree, health } = this.#dependencies;
    const isFlushed = () => tree.sealed.length === 0 && this.#isIdle;
    this.#wait(isFlushed, (error) => {
      const problem = error ?? health.refusal;
      if (problem !== undefined) return done(problem);
      let outcome: { readonly error: Error | undefined } | undefined;
      this.#running.add('compact');
      const isIn = (): void => {
        outcome = { error: undefined };
        installed();
      };
      this.#install('compact', make(tree.versions.current), isIn, (error) => void (outcome = { error }));
      this.#wait(
        () => outcome !== undefined,
        (error) => done(error ?? outcome?.error),
      );
    });
  }

  /**
   * Keeps compactions away from the table that the error names, if the error is damage. True if the damage was not
   * known. A table that the file system failed to read is checked again later.
   */
  quarantine(error: unknown): boolean {
    this.#doubted.add(error);
    if (!this.damaged.add(error)) return false;
    this.#pokeLater();
    const { events, log, directory } = this.#dependencies;
    events.emit({ type: 'corruption', error: error as LsmError });
    log?.(`${directory} has a corrupt table: ${(error as LsmError).message}`, 'error', error);
    return true;
  }

  /** The whole table could be read, so compactions may use it again, whatever was wrong before. */
  foundWhole(tableNumber: number): void {
    if (!this.damaged.lift(tableNumber)) return;
    this.#collector.forget();
    this.#pokeLater();
  }

  /** A read found new work. The job starts later, not inside the read's call. */
  #pokeLater(): void {
    this.#picker.forget();
    this.#dependencies.timers.defer(() => this.poke());
  }

  /** Looks for work. Called whenever there may be some. */
  poke(): void {
    this.#updateStall();
    if (this.#stopped) return;
    // A flush waits for no compaction that is to be tried again.
    const isRetrying = this.#failures.compact.retry !== undefined;
    if (isRetrying && (this.#isFlushRetrying || this.#dependencies.tree.sealed.length === 0)) return;
    if (this.#dependencies.health.refusal === undefined) {
      if (!this.#isFlushRetrying) this.#startFlush();
      if (!isRetrying) this.#startCompaction();
    }
    this.#answerWaiting();
  }

  /** Calls `done` when all memtables that are sealed now are in tables. */
  whenFlushed(done: Done): void {
    const { tree } = this.#dependencies;
    const newest = tree.sealed[0];
    this.#wait(() => newest === undefined || !tree.sealed.includes(newest), done);
  }

  /** Calls `done` when there is nothing left to flush or compact. */
  whenSettled(done: Done): void {
    const { tree } = this.#dependencies;
    const { flush, compact } = this.#failures;
    const isSettled = () => this.#isIdle && (flush.retry ?? compact.retry) === undefined && tree.sealed.length === 0;
    this.#wait(() => isSettled() && this.#pick() === undefined, done);
  }

  /**
   * Starts nothing more, and gives up a compaction that is not soon done; `done` when what runs has ended and its result is installed or thrown away.
   */
  stop(done: Done): void {
    this.#stopped = true;
    this.#doubted.stop();
    this.#ingestions.stop();
    this.#forgetRetries('flush', 'compact');
    const { tasks, directory, timers } = this.#dependencies;
    const patience = timers.setTimer(COMPACTION_ENDS_MS, () => tasks.cancel?.(directory));
    this.#wait(
      () => this.#isIdle,
      (error) => {
        timers.clearTimer(patience);
        done(error);
      },
    );
  }

  #forgetRetries(...works: readonly Retried[]): void {
    for (const failures of works.map((work) => this.#failures[work])) {
      if (failures.retry !== undefined) this.#dependencies.timers.clearTimer(failures.retry);
      failures.retry = undefined;
    }
  }

  get #isFlushRetrying(): boolean {
    return this.#failures.flush.retry !== undefined;
  }

  get #isCompacting(): boolean {
    return this.#running.has('compact') || this.#running.has('collect');
  }

  get #isIdle(): boolean {
    return this.#running.size === 0;
  }

  #wait(isMet: () => boolean, done: Done): void {
    this.#waiting.push({ isMet, done });
    this.poke();
    this.#answerWaiting();
  }

  #answerWaiting(): void {
    const error = this.#dependencies.health.failure ?? this.#degraded;
    if (this.#isIdle && (error !== undefined || this.#stopped)) this.#manual.failAll(error ?? engineClosed());
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const waiter of waiting) {
      if (waiter.isMet()) waiter.done();
      else if (error !== undefined && this.#isIdle) waiter.done(error);
      else if (this.#stopped && this.#isIdle) waiter.done(engineClosed());
      else this.#waiting.push(waiter);
    }
  }

  /** While a compaction runs, flushes go on until level 0 is several times full. Then writers must wait for it. */
  #startFlush(): void {
    const { tree, options } = this.#dependencies;
    const sealed = tree.sealed.at(-1);
    if (sealed === undefined || this.#running.has('flush')) return;
    if (this.#isCompacting && this.#level0Tables >= options.level0TablesMax * LEVEL0_OVERDRAFT) return;
    this.#running.add('flush');
    this.#flush(sealed);
  }

  #startCompaction(): void {
    const next = this.#running.has('compact') || this.#isPaused ? undefined : this.#pick();
    if (next === undefined) return;
    // While a flush waits for a retry, no other table is written. Hidden tables may still be removed: on a full disk
    // that may be the only way to get room.
    const writes = next.type === 'compact' || next.type === 'mend';
    if (this.#isFlushRetrying && (writes || !this.#dependencies.space.hasRoomForEdit())) return;
    this.#running.add(next.type === 'collect' ? 'collect' : 'compact');
    this.#picker.started(next);
    if (next.type === 'look') this.#lookOn('compact');
    else if (next.type === 'collect') this.#collect(next);
    else if (next.type === 'excise') this.#excise(next.tables);
    else if (next.type === 'edit') this.#install('compact', next.edit, next.installed);
    else if (next.type === 'mend') this.#mend(next);
    // A table that is moved is not read, and a compaction filter would never see what has expired since. But a move needs no room.
    else if (next.plan.isMove && (this.#dependencies.options.compactionFilterName === '' || this.#isShortOfRoom))
      this.#move(next.plan, next.installed);
    else this.#compact(next.plan, next.installed);
  }

  #lookOn(work: Work): void {
    this.#dependencies.timers.defer(() => {
      this.#running.delete(work);
      this.poke();
      this.#answerWaiting();
    });
  }

  /**
   * What the inputs of a compaction should stay within. Each failure lowers it. On a nearly full disk any size is tried
   * after a flush, because its deletes may leave little to write.
   */
  compactionBytesMax(): number {
    if (this.#dependencies.space.isLow && !this.#isShortOfRoom) return Number.POSITIVE_INFINITY;
    return this.#dependencies.space.roomForCompactionBytes() / Math.max(1, this.#failures.compact.strikes);
  }

  /** Manual work other than an ingestion waits for the flushes that are due, because it may concern their tables. */
  #pick(): TableWork | undefined {
    const { versions, sealed } = this.#dependencies.tree;
    const isCollecting = this.#running.has('collect');
    const mayRun = ({ isIngestion = false }: ManualTask): boolean =>
      isIngestion || (sealed.length === 0 && !isCollecting);
    return (
      this.#manual.pick(versions.current, mayRun) ?? (isCollecting ? undefined : this.#picker.pick(versions.state))
    );
  }

  #flush({ memtable }: LoggedMemtable): void {
    const { tree, logs, snapshots } = this.#dependencies;
    const job = this.#maker.flush(memtable, snapshots.sequences());
    this.#run(job, expectedOf(memtable), (tables, { blobs = [], bytesWritten }) => {
      const edit: VersionEdit = {
        added: tables.map((table) => ({ level: 0, table })),
        blobsAdded: blobs,
        lastSequence: Math.max(...tables.map((table) => table.largestSequence)),
        logs: logs.liveLogs(tree.logNumberAfterOldest),
      };
      this.#install('flush', edit, () => {
        this.counters.flushes++;
        tree.dropOldest();
        this.#emit({ type: 'flush', tables: tables.length, bytesWritten });
        logs.removeBelow(tree.sealed.at(-1)?.logNumber ?? tree.activeLogNumber);
        this.#dependencies.space.waitForFlush(0);
        this.#dependencies.onRoom();
      });
    });
  }

  #compact(plan: CompactionPlan, done: () => void = () => {}): void {
    const { snapshots } = this.#dependencies;
    const inputs = plan.runs.flat();
    const expected = {
      entriesExpected: inputs.reduce((sum, table) => sum + table.entries, 0),
      rangeDeletesExpected: inputs.reduce((sum, table) => sum + rangeDeletesOfTable(table), 0),
    };
    const job = this.#maker.compact(
      plan,
      snapshots.sequences(),
      2 ** Math.min(this.#failures.compact.strikes, GENEROSITY_DOUBLINGS_MAX),
    );
    this.#run(job, expected, (tables, { blobs = [] }) =>
      this.#install('compact', { ...compactionEdit(plan, tables), blobsAdded: blobs }, () => {
        this.counters.compactions++;
        this.#emit(compactionEvent(plan, tables));
        done();
      }),
    );
  }

  /**
   * Rewrites the table in its level. Losses are recorded before the old table goes, so they are not taken for deletes.
   */
  #mend({ level, table, lost, lostValues }: TableWork & { readonly type: 'mend' }): void {
    const { snapshots } = this.#dependencies;
    const places = { level, outputLevel: level, upper: [table], lower: [], runs: [[table]] };
    const plan = { ...places, bottommost: false, isMove: false, cutKeys: [], blockers: [] };
    const job = { ...this.#maker.compact(plan, snapshots.sequences(), 1, true), lostValues };
    this.#run(job, { entriesExpected: undefined, rangeDeletesExpected: undefined }, (tables, { losses = [] }) =>
      lost(rangesOf(losses, table), (error) => {
        if (error !== undefined && error !== null) return this.#giveUp(job, error);
        this.#install('compact', compactionEdit(plan, tables), () => this.#emit(compactionEvent(plan, tables)));
      }),
    );
  }

  #collect({ start, finish, installed = () => {} }: TableWork & { readonly type: 'collect' }): void {
    const job = start();
    this.#dependencies.tasks.run(job, (error, result) => {
      if (result === undefined) return this.#giveUp(job, error);
      let edit: VersionEdit | undefined;
      try {
        edit = finish(result);
      } catch (problem) {
        return this.#giveUp(job, problem);
      }
      this.#count(result);
      if (edit !== undefined) return this.#install('collect', edit, installed);
      this.#succeeded('collect');
      this.#lookOn('collect');
    });
  }

  #move(plan: CompactionPlan, done: () => void = () => {}): void {
    this.#install('compact', compactionEdit(plan, plan.upper), () => {
      this.counters.moves++;
      this.#emit({ type: 'move', level: plan.level, outputLevel: plan.outputLevel });
      done();
    });
  }

  /** Removes tables of which no reader can see anything. */
  #excise(tables: readonly TablePlace[]): void {
    this.#install('compact', { removed: tables }, () => {
      this.counters.excisedTables += tables.length;
      this.#emit({ type: 'excision', tables: tables.length });
    });
  }

  #run(job: WritingJob, expected: ExpectedCounts, install: (tables: TableMeta[], result: JobResult) => void): void {
    const { tasks, fileSystem, open, timers, tree } = this.#dependencies;
    // The inputs stay, whatever is installed meanwhile, until the worker has done with them.
    const version = job.type === 'compact' ? tree.versions.current : undefined;
    if (version !== undefined) tree.versions.retain(version);
    runChecked(tasks, job, { fileSystem, open, timers, ...expected }, (problem, checked) => {
      if (version !== undefined) tree.versions.release(version);
      if (checked === undefined) {
        this.#giveUp(job, problem);
        return;
      }
      this.#count(checked.result);
      install(checked.tables, checked.result);
    });
  }

  #count({ bytesRead, bytesWritten, threadId }: JobResult): void {
    this.counters.bytesRead += bytesRead;
    this.counters.bytesWritten += bytesWritten;
    this.counters.lastThreadId = threadId;
  }

  #emit(event: EngineEvent): void {
    this.#dependencies.events.emit(event);
  }

  /** `failed` is called if the edit could not be made and nothing else is wrong. Only an ingestion can end that way. */
  #install(work: Work, edit: VersionEdit, installed: () => void, failed: (error: Error) => void = () => {}): void {
    this.#dependencies.tree.versions.apply(edit, (error) => {
      this.#running.delete(work);
      if (error !== undefined && error !== null) {
        if (this.#dependencies.tree.versions.isInDoubt)
          this.#dependencies.health.fail(error, 'the MANIFEST could not be written');
        else failed(error);
      } else {
        this.#succeeded(work);
        this.damaged.keepOnly(this.#dependencies.tree.versions.current);
        installed();
      }
      this.poke();
      this.#answerWaiting();
    });
  }

  /** Where a flush could be written a compaction is worth a try, but not the other way round. */
  #succeeded(work: Work): void {
    const works: readonly Retried[] = work === 'flush' ? ['flush', 'compact'] : ['compact'];
    this.#forgetRetries(...works);
    for (const each of works) this.#failures[each].strikes = 0;
    // With the deletes of a flush a large compaction may write little.
    if (work === 'flush') this.#isShortOfRoom = false;
    if (this.#failures.flush.strikes < STRIKES) this.#degraded = undefined;
  }

  #giveUp(job: Job, problem: unknown): void {
    for (const [number, name] of outputsOf(job))
      removeOutput(this.#dependencies, name, () => this.#dependencies.evict(number));
    this.#running.delete(workOf(job));
    if (this.#stopped) return this.#answerWaiting();
    this.counters.failures++;
    this.#emit({ type: 'error', error: problem instanceof Error ? problem : new Error(String(problem)) });
    if (this.quarantine(problem)) {
      // The damaged table is left out from now on, so there is nothing to wait for.
      this.#answerWaiting();
      return;
    }
    this.#tryAgain(job, problem);
  }

  /**
   * Room may come back at any time, so it is looked for each second. A flush runs only when there is enough; a compaction is tried, with fewer tables.
   */
  #tryAgain(job: Job, problem: unknown): void {
    const { space, timers } = this.#dependencies;
    const retried = retriedAs(workOf(job));
    const failures = this.#failures[retried];
    failures.strikes++;
    if (isNoSpace(problem) && job.type === 'compact') this.#isShortOfRoom = true;
    if (failures.strikes >= STRIKES) {
      this.#degrade(failures.strikes, problem);
      // A flush needs less room than a compaction. Deletes wait for a flush, and must not be refused because a
      // compaction found no room.
      if (job.type === 'flush' || !isNoSpace(problem)) this.#dependencies.onDegraded(this.#degraded as LsmError);
    }
    if (!this.#stopped) {
      this.#forgetRetries(retried);
      const isFullFlush = isNoSpace(problem) && job.type === 'flush';
      if (isFullFlush) space.waitForFlush(inputBytes(job));
      const mostMs = isFullFlush ? ROOM_LOOK_MS : RETRY_DELAY_MAX_MS;
      const delayMs = Math.min(mostMs, RETRY_DELAY_MS * 2 ** (failures.strikes - 1));
      failures.retry = timers.setTimer(delayMs, () => {
        failures.retry = undefined;
        if (isFullFlush && !space.hasRoomForFlush(inputBytes(job))) this.#tryAgain(job, problem);
        else this.poke();
      });
      // A flush may have waited for the compaction.
      this.poke();
    }
    this.#answerWaiting();
  }

  /** Reported once, not with each retry. The first job that succeeds ends the degraded state. */
  #degrade(strikes: number, cause: unknown): void {
    const why = messageOf(cause);
    const message = `background work failed ${strikes} times in a row: ${why}`;
    const isNew = this.#degraded === undefined;
    this.#degraded = new LsmError(isNoSpace(cause) ? 'LSM_NO_SPACE' : 'LSM_COMPACTION', message, { cause });
    if (isNew) this.#dependencies.log?.(`${this.#dependencies.directory} is degraded: ${message}`, 'error', cause);
  }

  /** Tables of one ingestion do not overlap, and stand beside each other: they count as one. */
  get #level0Tables(): number {
    const tables = this.damaged.pressing(this.#dependencies.tree.versions.current, 0);
    return tables.filter(
      ({ globalSequence }, i) => globalSequence === 0 || globalSequence !== tables[i - 1]?.globalSequence,
    ).length;
  }

  #updateStall(): void {
    const { tree, stall, options, space } = this.#dependencies;
    const version = tree.versions.current;
    const pressure = {
      level0Tables: this.#level0Tables,
      sealedMemtables: tree.sealed.length,
      debtBytes: compactionDebtBytes(version, options, this.damaged),
    };
    this.#compactionBacklog = compactionBacklog(options, pressure);
    const before = stall.delayMs;
    // A nearly full disk takes only deletes, and the compactions need those to get ahead.
    stall.delayMs = this.#stopped || space.isLow ? 0 : writeDelayMs(options, pressure);
    const { delayMs } = stall;
    if (before > 0 === delayMs > 0) return;
    // Deferred: a listener may write, and must not do so inside the write that caused the stall.
    this.#dependencies.timers.defer(() => {
      this.#emit({ type: 'stall', delayMs });
      if (stall.delayMs === 0) stall.release();
    });
  }
}
