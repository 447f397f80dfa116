/**
 * Lets one request or job wait for a slow disk off the main thread, when it cannot name its keys in advance. It does its
 * synchronous work within `run`, and waits with `whenLoaded` before the next run.
 *
 *   work that can start again:  run ─► ColdRead ─► whenLoaded: loads what was missing ─► run again …
 *   work that goes on in steps: run ─► whenLoaded: loads what surrounds the blocks it used ─► run the next step …
 *
 * It does nothing while the disk is quick.
 */
import { type Engine, partsOf } from '../engine.ts';
import type { Version } from '../version/version.ts';
import { type Extent, type ReadObserver, type TableOnDisk, WINDOW_BYTES } from './page-loader.ts';

const KIB = 1024;
/** What is loaded on each side of a missing block, by the earlier misses in its table. One read misses up to twice. */
const REACH_BYTES = [0, 0, 128 * KIB, 512 * KIB, 2048 * KIB];
const LOOK_AHEAD_BYTES = { min: 128 * KIB, max: 1024 * KIB };
/** A scan may take its values from hundreds of blob files in turn. They share this much. */
const ALL_LOOK_AHEAD_BYTES = 16 * 1024 * KIB;
const LONG_WALK_WINDOWS = 2;
/** Beyond either limit, the work is no longer interrupted. It then ends, however often its data is evicted. */
const INTERRUPTIONS_MAX = 64;
const WASTED_MS_MAX = 200;

/** Ends work that would have waited for the disk. It says nothing about the data. */
export class ColdRead extends Error {}

/** One instance, since a stack trace costs more than a read. */
const COLD_READ = new ColdRead('the read would wait for the disk');

interface TableUse {
  readonly table: TableOnDisk;
  /** The windows whose surroundings have yet to be loaded. */
  readonly windows: Set<number>;
  lastWindow: number;
  windowsSoFar: number;
  misses: number;
}

export class DiskWait implements ReadObserver {
  readonly #engine: Engine;
  #uses: Map<number, TableUse> | undefined;
  #lastBlobUse: TableUse | undefined;
  #mayInterrupt: (() => boolean) | undefined;
  /** What has interrupted the last run. */
  #missing: Extent | undefined;
  #interruptions = 0;
  #wastedMs = 0;

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /**
   * While `mayInterrupt` returns true, a read that may wait for the disk throws ColdRead. This call then throws it too,
   * even if the work has caught it. A cursor that has thrown must be closed.
   */
  run<Result>(work: () => Result, mayInterrupt?: () => boolean): Result {
    const { loader, latency } = partsOf(this.#engine);
    const outer = loader.observer;
    const startedMs = latency.isSlow ? latency.nowMs() : undefined;
    this.#missing = undefined;
    this.#mayInterrupt = mayInterrupt;
    loader.observer = this;
    try {
      const result = work();
      if (this.#missing === undefined) return result;
    } catch (error) {
      if (this.#missing === undefined) throw error;
    } finally {
      loader.observer = outer;
      this.#mayInterrupt = undefined;
    }
    this.#interruptions++;
    if (startedMs !== undefined) this.#wastedMs += latency.nowMs() - startedMs;
    throw COLD_READ;
  }

  /** Calls `done` once the next run is unlikely to wait for the disk. That may be within this call. */
  whenLoaded(done: () => void): void {
    const extents = this.#missing === undefined ? this.#ahead() : [this.#missing];
    this.#forgetWindows();
    partsOf(this.#engine).loader.load(extents, done);
  }

  /** True if the next step can run without a call of `whenLoaded`. */
  isReady(): boolean {
    if (this.#missing !== undefined || this.#ahead().length > 0) return false;
    this.#forgetWindows();
    return true;
  }

  used(table: TableOnDisk, offset: number): void {
    if (!this.#engine.isDiskSlow) return;
    const use = this.#useOf(table);
    const window = Math.floor(offset / WINDOW_BYTES);
    if (window !== use.lastWindow && !use.windows.has(window)) use.windowsSoFar++;
    use.lastWindow = window;
    use.windows.add(window);
  }

  reading(table: TableOnDisk, offset: number, length: number): void {
    if (!this.#engine.isDiskSlow || this.#interruptions >= INTERRUPTIONS_MAX || this.#wastedMs > WASTED_MS_MAX) return;
    const extent = { table, from: offset, until: offset + length };
    if (this.#mayInterrupt?.() !== true || partsOf(this.#engine).loader.isLoaded(extent)) return;
    const misses = this.#useOf(table).misses++;
    this.#missing = widened(extent, REACH_BYTES[Math.min(misses, REACH_BYTES.length - 1)] as number);
    throw COLD_READ;
  }

  #useOf(table: TableOnDisk): TableUse {
    this.#uses ??= new Map();
    let use = this.#uses.get(table.number);
    if (use === undefined) {
      // A long walk goes from one blob file to the next, and should not start small in each.
      const { windowsSoFar = 0, misses = 0 } = (table.isBlobFile && this.#lastBlobUse) || {};
      const isLong = windowsSoFar > LONG_WALK_WINDOWS;
      use = {
        table,
        windows: new Set(),
        lastWindow: -1,
        windowsSoFar: isLong ? windowsSoFar : 0,
        misses: isLong ? misses : 0,
      };
      this.#uses.set(table.number, use);
    }
    if (table.isBlobFile) this.#lastBlobUse = use;
    return use;
  }

  #forgetWindows(): void {
    for (const { windows } of this.#uses?.values() ?? []) windows.clear();
  }

  /** The more of a table was used, the further it looks. It loads twice as far, so that each step need not wait. */
  #ahead(): readonly Extent[] {
    const { loader, tree } = partsOf(this.#engine);
    const extents: Extent[] = [];
    const uses = [...(this.#uses?.values() ?? [])].filter(({ windows }) => windows.size > 0);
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
        for (const extent of wanted) if (!loader.isLoaded(extent)) extents.push(widened(extent, bytes));
      }
    }
    return extents;
  }
}

function widened({ table, from, until }: Extent, bytes: number): Extent {
  return { table, from: from - bytes, until: until + bytes };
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
