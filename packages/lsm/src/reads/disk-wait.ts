/**
 * Lets one request or job wait for the disk while the event loop goes on, when it cannot name its keys in advance. It
 * does its synchronous work within `run`, and waits with `whenLoaded` before the next run.
 *
 *   work that can start again:  run ─► ColdRead ─► whenLoaded: loads what was missing ─► run again …
 *   work that goes on in steps: run ─► whenLoaded: loads what surrounds the blocks it used ─► run the next step …
 *
 * It loads nothing until the work has met a page that is not cached.
 */
import { type Engine, partsOf } from '../engine.ts';
import type { Version } from '../version/version.ts';
import { COLD_READ } from './cold-read.ts';
import type { Extent, ReadObserver, TableOnDisk } from './page-loader.ts';

const KIB = 1024;
/** The unit in which the use of a table, and the loads ahead of it, are remembered. */
const WINDOW_BYTES = 64 * KIB;
/** Older windows may have left the page cache again. */
const REMEMBERED_WINDOWS = 256;
/** What is loaded on each side of a missing block, by the earlier misses in its table. One read misses up to twice. */
const REACH_BYTES = [0, 0, 128 * KIB, 512 * KIB, 2048 * KIB];
const LOOK_AHEAD_BYTES = { min: 128 * KIB, max: 1024 * KIB };
/** A scan may take its values from hundreds of blob files in turn. They share this much. */
const ALL_LOOK_AHEAD_BYTES = 16 * 1024 * KIB;
const LONG_WALK_WINDOWS = 2;
/** Beyond either limit, the work is no longer interrupted. It then ends, however often its data is evicted. */
const INTERRUPTIONS_MAX = 64;
const WASTED_MS_MAX = 200;

interface TableUse {
  readonly table: TableOnDisk;
  /** The windows whose surroundings have yet to be loaded. */
  readonly windows: Set<number>;
  /** The windows that were loaded ahead lately. */
  readonly loaded: Set<number>;
  lastWindow: number;
  windowsSoFar: number;
  misses: number;
}

interface ColdState {
  readonly uses: Map<number, TableUse>;
  lastBlobUse?: TableUse;
  /** What has interrupted the last run. */
  missing?: Extent | undefined;
  prefetch?: ((done: () => void) => void) | undefined;
  interruptions: number;
  wastedMs: number;
}

export class DiskWait implements ReadObserver {
  readonly #engine: Engine;
  /** Undefined until the work has met a page that is not cached. Most work never does. */
  #cold: ColdState | undefined;
  #mayInterrupt: (() => boolean) | undefined;

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /**
   * Unless `mayInterrupt` returns false, a read that would wait for the disk throws ColdRead. This call then throws it too,
   * even if the work has caught it. A cursor that has thrown must be closed.
   */
  run<Result>(work: () => Result, mayInterrupt: () => boolean = always): Result {
    const { loader, dependencies } = partsOf(this.#engine);
    const outer = loader.observer;
    const startedMs = this.#cold && dependencies.timers.monotonicMs();
    if (this.#cold !== undefined) this.#cold.missing = undefined;
    this.#mayInterrupt = mayInterrupt;
    loader.observer = this;
    try {
      const result = work();
      if (this.#cold?.missing === undefined) return result;
    } catch (error) {
      if (this.#cold?.missing === undefined) throw error;
    } finally {
      loader.observer = outer;
      this.#mayInterrupt = undefined;
    }
    this.#cold.interruptions++;
    if (startedMs !== undefined) this.#cold.wastedMs += dependencies.timers.monotonicMs() - startedMs;
    throw COLD_READ;
  }

  /** Like `run`, for work that cannot start again. */
  step<Result>(work: () => Result): Result {
    return this.run(work, never);
  }

  /**
   * After the first interruption, `whenLoaded` calls `prefetch` in place of its own load. It should load all that the
   * work is known to read, so that those reads overlap.
   */
  prefetchFirst(prefetch: (done: () => void) => void): void {
    if (this.#cold?.interruptions === 1 && this.#cold.missing !== undefined) this.#cold.prefetch = prefetch;
  }

  /** Calls `done` once the next run is unlikely to wait for the disk. That may be within this call. */
  whenLoaded(done: () => void): void {
    const cold = this.#cold;
    if (cold === undefined) return done();
    const { prefetch, missing } = cold;
    cold.prefetch = undefined;
    if (prefetch !== undefined) return prefetch(done);
    const extents = missing === undefined ? this.#ahead() : [missing];
    this.#forgetWindows();
    for (const extent of extents) if (extent.startedBy === undefined) this.#remember(extent);
    partsOf(this.#engine).loader.load(extents, (isReadable) => {
      // Only a read on the main thread can report the problem.
      if (!isReadable && missing !== undefined) cold.interruptions = INTERRUPTIONS_MAX;
      done();
    });
  }

  /** True if the next step can run without a call of `whenLoaded`. */
  isReady(): boolean {
    if (this.#cold === undefined) return true;
    if (this.#cold.missing !== undefined || this.#ahead().length > 0) return false;
    this.#forgetWindows();
    return true;
  }

  used(table: TableOnDisk, offset: number): void {
    if (this.#cold === undefined) return;
    const use = this.#useOf(table);
    const window = Math.floor(offset / WINDOW_BYTES);
    if (window !== use.lastWindow && !use.windows.has(window)) use.windowsSoFar++;
    use.lastWindow = window;
    use.windows.add(window);
  }

  missed(extent: Extent): boolean {
    const cold: ColdState = (this.#cold ??= { uses: new Map(), interruptions: 0, wastedMs: 0 });
    // The work has caught the interruption. Its result will be dropped.
    if (cold.missing !== undefined) return true;
    this.used(extent.table, extent.from);
    if (cold.interruptions >= INTERRUPTIONS_MAX || cold.wastedMs > WASTED_MS_MAX || !this.#mayInterrupt?.())
      return false;
    const reach = REACH_BYTES[Math.min(this.#useOf(extent.table).misses++, REACH_BYTES.length - 1)] as number;
    cold.missing = reach === 0 ? extent : widened(extent, reach);
    return true;
  }

  #remember(extent: Extent): void {
    const { loaded } = this.#useOf(extent.table, false);
    if (loaded.size > REMEMBERED_WINDOWS) loaded.clear();
    for (const window of windowsOf(extent)) loaded.add(window);
  }

  #isLoaded(extent: Extent): boolean {
    const loaded = this.#cold?.uses.get(extent.table.number)?.loaded;
    return windowsOf(extent).every((window) => loaded?.has(window));
  }

  #useOf(table: TableOnDisk, isRead = true): TableUse {
    const cold = this.#cold as ColdState;
    let use = cold.uses.get(table.number);
    if (use === undefined) {
      // A long walk goes from one blob file to the next, and should not start small in each.
      const { windowsSoFar = 0, misses = 0 } = (table.isBlobFile && cold.lastBlobUse) || {};
      const isLong = windowsSoFar > LONG_WALK_WINDOWS;
      use = {
        table,
        windows: new Set(),
        loaded: new Set(),
        lastWindow: -1,
        windowsSoFar: isLong ? windowsSoFar : 0,
        misses: isLong ? misses : 0,
      };
      cold.uses.set(table.number, use);
    }
    if (table.isBlobFile && isRead) cold.lastBlobUse = use;
    return use;
  }

  #forgetWindows(): void {
    for (const { windows } of this.#cold?.uses.values() ?? []) windows.clear();
  }

  /** The more of a table was used, the further it looks. It loads twice as far, so that each step need not wait. */
  #ahead(): readonly Extent[] {
    const { tree } = partsOf(this.#engine);
    const extents: Extent[] = [];
    const uses = [...(this.#cold?.uses.values() ?? [])].filter(({ windows }) => windows.size > 0);
    for (const { table, windows, windowsSoFar } of uses) {
      const share = table.isBlobFile ? ALL_LOOK_AHEAD_BYTES / uses.length : Infinity;
      const bytes = Math.min(
        share,
        LOOK_AHEAD_BYTES.max,
        Math.max(LOOK_AHEAD_BYTES.min, 2 * windowsSoFar * WINDOW_BYTES),
      );
      for (const window of windows) {
        const used = { table, from: window * WINDOW_BYTES, until: (window + 1) * WINDOW_BYTES };
        const wanted = [widened(used, bytes), ...inNeighbours(tree.versions.current, widened(used, bytes), bytes)];
        for (const extent of wanted) if (!this.#isLoaded(extent)) extents.push(widened(extent, bytes));
      }
    }
    return joined(extents);
  }
}

function always(): boolean {
  return true;
}

function never(): boolean {
  return false;
}

/** The result consists of whole windows. */
function widened({ table, from, until }: Extent, bytes: number): Extent {
  const [first, end] = [Math.floor((from - bytes) / WINDOW_BYTES), Math.ceil((until + bytes) / WINDOW_BYTES)];
  return { table, from: first * WINDOW_BYTES, until: end * WINDOW_BYTES };
}

function windowsOf({ table, from, until }: Extent): readonly number[] {
  const first = Math.floor(Math.max(0, from) / WINDOW_BYTES);
  const end = Math.ceil(Math.min(table.sizeBytes, until) / WINDOW_BYTES);
  return Array.from({ length: end - first }, (_, i) => first + i);
}

/** Joins extents that overlap, so that no byte is loaded twice. */
function joined(extents: Extent[]): readonly Extent[] {
  const result: Extent[] = [];
  for (const extent of extents.sort((a, b) => a.table.number - b.table.number || a.from - b.from)) {
    const last = result.at(-1);
    if (last?.table.number !== extent.table.number || last.until < extent.from) result.push(extent);
    else result[result.length - 1] = { ...last, until: Math.max(last.until, extent.until) };
  }
  return result;
}

/** Where a walk goes on beyond the ends of the table. It reads a table's metadata first, which is at the end of the file. */
function inNeighbours(version: Version, { table, from, until }: Extent, bytes: number): readonly Extent[] {
  if (from >= 0 && until <= table.sizeBytes) return [];
  const { isBlobFile = false } = table;
  for (const tables of isBlobFile ? [version.blobs] : version.levels.slice(1)) {
    const at = tables.findIndex(({ number }) => number === table.number);
    if (at < 0) continue;
    const [before, after] = [
      from < 0 ? tables[at - 1] : undefined,
      until > table.sizeBytes ? tables[at + 1] : undefined,
    ].map((each) => each && { number: each.number, sizeBytes: each.sizeBytes, isBlobFile });
    const tails = [before, after].flatMap((each) =>
      each === undefined ? [] : { table: each, from: each.sizeBytes - bytes, until: each.sizeBytes },
    );
    return after === undefined ? tails : [...tails, { table: after, from: 0, until: bytes }];
  }
  return [];
}
