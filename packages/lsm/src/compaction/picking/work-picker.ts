/**
 * What to do next about the tables: give up hidden ones, bring a level back within its bound, or rewrite what is spoilt
 * or keeps deleted data alive. That there is nothing to do is remembered as long as version and snapshots stay the same.
 */
import type { IdRange } from '../../blob/blob-format.ts';
import type { Done } from '../../file-system/file-system.ts';
import type { OpenTableOf } from '../../reads/read-path.ts';
import type { SnapshotList } from '../../reads/snapshot.ts';
import type { EngineState } from '../../version/engine-state.ts';
import type { VersionEdit } from '../../version/version-edit.ts';
import type { TableMeta, Version } from '../../version/version.ts';
import { type GarbageContext, HiddenTables, pickRewrite, type TablePlace } from './garbage-picker.ts';
import type { JobResult, LostRange, MarkJob, SweepJob } from '../job.ts';
import type { IngestionSeries } from './ingestion-series.ts';
import { pickOverwrites } from './overwrite-picker.ts';
import { type CompactionPlan, fitted, pickFitting, type PickerOptions } from './picker.ts';
import type { Quarantine } from '../quarantine.ts';
import type { Rewrites } from './rewrites.ts';
import type { SpaceWatch } from '../../writes/space-watch.ts';
import type { LsmError } from '../../errors.ts';

/** Calls back once it has recorded the ranges. After an error, the damaged table stays. */
export type OnLost = (ranges: readonly LostRange[], done: Done) => void;

export type TableWork =
  | { readonly type: 'excise'; readonly tables: readonly TablePlace[] }
  | { readonly type: 'compact'; readonly plan: CompactionPlan; readonly installed?: () => void }
  /** A damaged table is written anew without what cannot be read. `lost` is told before it takes the old one's place. */
  | {
      readonly type: 'mend';
      readonly level: number;
      readonly table: TableMeta;
      readonly lost: OnLost;
      readonly lostValues: readonly IdRange[];
    }
  /** A step of the garbage collection of blob files. `finish` may refuse the result by throwing. */
  | {
      readonly type: 'collect';
      readonly start: () => MarkJob | SweepJob;
      readonly finish: (result: JobResult) => VersionEdit | undefined;
      readonly installed?: () => void;
    }
  /** A change of the MANIFEST alone: no table is written. */
  | { readonly type: 'edit'; readonly edit: VersionEdit; readonly installed: () => void }
  /** There are too many tables to check in one turn. Ask again in the next turn. */
  | { readonly type: 'look' };

export interface WorkPickerDependencies {
  readonly snapshots: SnapshotList;
  readonly options: PickerOptions;
  readonly open: OpenTableOf;
  readonly quarantine: Quarantine;
  readonly rewrites: Rewrites;
  /** What the outputs of a compaction may take. */
  readonly bytesMax: () => number;
  readonly space: Pick<SpaceWatch, 'freeBytes' | 'isLow' | 'isScarce'>;
  readonly collector: Pick<ManualTask, 'pick'>;
  readonly ingestions: Pick<IngestionSeries, 'isRunning'>;
}

export class WorkPicker {
  readonly #dependencies: WorkPickerDependencies;
  readonly #hidden = new HiddenTables();
  #idleVersion: Version | undefined;
  #idleSnapshot: number | undefined;
  #wasLow = false;
  #wasScarce = false;
  /** Compactions and garbage collection take turns, so that neither starves the other. */
  #isCollectorsTurn = false;

  constructor(dependencies: WorkPickerDependencies) {
    this.#dependencies = dependencies;
  }

  /** Forgets that there was nothing to do, because something other than the version and snapshots has changed. */
  forget(): void {
    this.#idleVersion = undefined;
  }

  started({ type }: TableWork): void {
    if (type === 'compact' || type === 'collect') this.#isCollectorsTurn = type === 'compact';
  }

  pick(state: EngineState): TableWork | undefined {
    const { version } = state;
    const { snapshots, options, quarantine, rewrites, bytesMax, collector, ingestions } = this.#dependencies;
    const { freeBytes, isLow, isScarce } = this.#dependencies.space;
    const isAsBefore =
      this.#idleSnapshot === snapshots.oldest && this.#wasLow === isLow && this.#wasScarce === isScarce;
    if (this.#idleVersion === version && isAsBefore) return undefined;
    const edit = quarantine.unrecorded(version);
    if (edit !== undefined) return { type: 'edit', edit, installed: () => {} };
    const context: GarbageContext = {
      version,
      options,
      quarantine,
      isLow,
      snapshots: snapshots.sequences(),
      rangeDeletesOf: (table) => this.#rangeDeletesOf(table),
    };
    const tables = this.#hidden.pick(context);
    if (tables === undefined) return { type: 'look' };
    if (tables.length > 0) return { type: 'excise', tables };
    const collection = collector.pick(version);
    if (collection !== undefined && (this.#isCollectorsTurn || isLow)) return collection;
    const mayReclaim = isLow || isScarce || !ingestions.isRunning;
    const plan =
      pickFitting(state, { ...options, freeBytes }, quarantine, bytesMax()) ??
      rewrites.pick(version, options, quarantine) ??
      (mayReclaim ? (pickRewrite(context) ?? this.#pickOverwrites(state)) : undefined);
    if (plan !== undefined) return { type: 'compact', plan };
    if (collection !== undefined) return collection;
    this.#wasScarce = isScarce;
    this.#idleVersion = version;
    this.#idleSnapshot = snapshots.oldest;
    this.#wasLow = isLow;
    return undefined;
  }

  #pickOverwrites(state: EngineState): CompactionPlan | undefined {
    const { options, quarantine, bytesMax, space } = this.#dependencies;
    const plan = quarantine.tables.size > 0 ? undefined : pickOverwrites(state, options, space.isScarce);
    return plan && fitted(state.version, plan, options, quarantine, bytesMax());
  }

  /** A table that cannot be opened hides nothing: the compaction that reads it will say what is wrong. */
  #rangeDeletesOf(table: TableMeta) {
    try {
      return this.#dependencies.open(table).rangeDeletes;
    } catch {
      return undefined;
    }
  }
}

export interface ManualTask {
  /** The next step, the same until it is installed; `undefined` when all is done. */
  pick(version: Version): TableWork | undefined;
  readonly done: Done;
  /** Its steps are edits that add tables without blob references. They wait for no flush or garbage collection. */
  readonly isIngestion?: boolean;
}

/** Work on tables that somebody asked for and waits for: done in order of arrival, between flushes. */
export class ManualWork {
  #tasks: ManualTask[] = [];

  get isEmpty(): boolean {
    return this.#tasks.length === 0;
  }

  add(task: ManualTask): void {
    this.#tasks.push(task);
  }

  /** The next step of the first task that has one; those that have none are done. It stops at a task that may not run. */
  pick(version: Version, mayRun: (task: ManualTask) => boolean): TableWork | undefined {
    for (let task = this.#tasks[0]; task !== undefined && mayRun(task); task = this.#tasks[0]) {
      const work = task.pick(version);
      if (work !== undefined) return work;
      this.#tasks.shift();
      task.done();
    }
    return undefined;
  }

  failAll(error: LsmError): void {
    const tasks = this.#tasks;
    this.#tasks = [];
    for (const { done } of tasks) done(error);
  }
}
