/**
 * Decides when and where the garbage of blob files is collected. A value is garbage once no table refers to it.
 *
 *   mark: find the live values ─► remove files that have none ─► sweep: rewrite the files with most garbage
 *
 * Marks never become wrong, only too cautious: a job can drop references, and makes new ones only to its own files.
 * Snapshots need no care here, because compactions keep their entries. Cursors hold their version with its blob files.
 */
import type { JobResult, Marks } from '../compaction/job.ts';
import type { JobMaker } from '../compaction/job-maker.ts';
import type { Quarantine } from '../compaction/quarantine.ts';
import type { Rewrites } from '../compaction/picking/rewrites.ts';
import type { TableWork } from '../compaction/picking/work-picker.ts';
import { LsmError } from '../errors.ts';
import type { Version } from '../version/version.ts';
import type { VersionEdit } from '../version/version-edit.ts';
import type { SpaceWatch } from '../writes/space-watch.ts';
import type { BlobMeta } from './blob-format.ts';

export interface Goal {
  /** A file is rewritten if more than this share of it is garbage. */
  readonly fileShare: number;
  /** The collection ends once the garbage is at most this share of all files. */
  readonly totalShare: number;
  /** Corrupt files to rewrite, because no table refers to their lost values any more. */
  readonly mended?: readonly number[];
}

/** A collection starts above this share of garbage. */
export const GARBAGE_SHARE_MAX = 0.2;
const USUAL: Goal = { fileShare: GARBAGE_SHARE_MAX, totalShare: 0.15 };
const SHORT_OF_SPACE: Goal = { fileShare: 1 / 16, totalShare: 0 };
/** Garbage that a collection had to leave starts no other one before this share has been added. */
const NEW_GARBAGE_SHARE = 1 / 32;
/** Marking takes up to nine bytes of memory for each value, so a large store is marked in parts. */
const MARKED_VALUES_MAX = 2_000_000;
/** This many neighbours are joined if each is below that fraction of a full file. */
const SMALL_FILES = { count: 8, share: 1 / 16 };

export interface CollectorDependencies {
  readonly maker: JobMaker;
  readonly quarantine: Quarantine;
  readonly rewrites: Rewrites;
  readonly space: SpaceWatch;
}

export class BlobCollector {
  readonly #deps: CollectorDependencies;
  #collection: Collection | undefined;
  #goal = USUAL;
  #leftBytes = 0;
  /** The tables whose reference blocks the last collection could not read. */
  #blockers: readonly number[] = [];

  constructor(dependencies: CollectorDependencies) {
    this.#deps = dependencies;
  }

  /** A collection for somebody who waits for it. */
  begin(version: Version, goal: Goal): Collection {
    return new Collection(this.#deps, version, goal);
  }

  /** Garbage that had to be left may be collectable now. */
  forget(): void {
    this.#leftBytes = 0;
    this.#blockers = [];
  }

  /** The next step, the same until it is done. */
  pick(version: Version): TableWork | undefined {
    if (version.blobs.length === 0) return undefined;
    const goal = this.#deps.space.isScarce ? SHORT_OF_SPACE : USUAL;
    if (goal !== this.#goal) [this.#goal, this.#collection, this.#leftBytes] = [goal, undefined, 0];
    while (this.#collection !== undefined || this.#isDue(version)) {
      this.#collection ??= this.begin(version, goal);
      const work = this.#collection.pick(version);
      if (work !== undefined) return work;
      this.#leftBytes = Math.max(0, this.#collection.leftBytes);
      this.#blockers = this.#collection.unreadableTables;
      this.#collection = undefined;
    }
    return goal === USUAL ? this.#joinSmallFiles(version) : undefined;
  }

  #isDue(version: Version): boolean {
    const { recordBytes, garbageBytes } = version.blobSpace;
    if (this.#blockers.some((number) => !version.tables().some((table) => table.number === number))) this.forget();
    this.#leftBytes = Math.min(this.#leftBytes, garbageBytes);
    const newBytes = garbageBytes - this.#leftBytes;
    if (this.#goal === SHORT_OF_SPACE) return newBytes > 0;
    return garbageBytes > recordBytes * GARBAGE_SHARE_MAX && newBytes > recordBytes * NEW_GARBAGE_SHARE;
  }

  #joinSmallFiles({ blobs }: Version): TableWork | undefined {
    const { maker, quarantine } = this.#deps;
    const smallBytes = maker.blobFileSizeBytes * SMALL_FILES.share;
    let run: BlobMeta[] = [];
    for (const file of blobs) {
      if (file.recordBytes >= smallBytes || quarantine.blobs.has(file.number) || !maker.mayJoin([...run, file]))
        run = [];
      else if (run.push(file) === SMALL_FILES.count) return sweepOf(maker, run.map(allLive));
    }
    return undefined;
  }
}

/** One pass over the blob files that exist at its start. */
export class Collection {
  /** The garbage at the start, less what has been collected. */
  leftBytes: number;
  readonly unreadableTables: number[] = [];
  readonly #deps: CollectorDependencies;
  readonly #goal: Goal;
  readonly #mended: Set<number>;
  readonly #endId: number;
  #nextId = 0;
  /** By file number. */
  #marks = new Map<number, Marks>();

  constructor(dependencies: CollectorDependencies, version: Version, goal: Goal) {
    this.#deps = dependencies;
    this.#goal = goal;
    this.#mended = new Set(goal.mended);
    this.#endId = version.nextBlobId;
    this.leftBytes = version.blobSpace.garbageBytes;
  }

  /** The next step, the same until it is done. Undefined at the end. */
  pick(version: Version): TableWork | undefined {
    const files = version.blobs.map((file) => this.#marks.get(file.number) ?? allLive(file));
    const dead = files.filter(({ liveBytes }) => liveBytes === 0);
    if (dead.length > 0) return { type: 'edit', edit: removalOf(dead), installed: () => this.#collected(dead) };
    const { recordBytes, garbageBytes } = version.blobSpace;
    if (garbageBytes <= recordBytes * this.#goal.totalShare) return undefined;
    return this.#sweep(files) ?? this.#mark(version);
  }

  #mark(version: Version): TableWork | undefined {
    const files: BlobMeta[] = [];
    let values = 0;
    for (const file of version.blobs) {
      if (file.lastId < this.#nextId || file.firstId >= this.#endId || values >= MARKED_VALUES_MAX) continue;
      files.push(file);
      values += file.values;
    }
    if (files.length === 0) return undefined;
    const finish = ({ marks = [], unreadableTables = [] }: JobResult): undefined => {
      this.#marks = new Map(marks.map((each) => [each.file.number, each]));
      this.#nextId = (files.at(-1) as BlobMeta).lastId + 1;
      this.unreadableTables.push(...unreadableTables);
      // A rewrite gives the table a new reference block, and frees what the old one has kept alive.
      for (const number of unreadableTables) this.#deps.rewrites.add(number);
    };
    return { type: 'collect', start: () => this.#deps.maker.mark(version, files), finish };
  }

  /** Takes the file with the largest share of garbage, and its neighbours if they are small or nearly as bad. */
  #sweep(files: readonly Marks[]): TableWork | undefined {
    const { maker, quarantine, space } = this.#deps;
    const freeBytes = space.spaceForSweepBytes();
    const worthOf = ({ file, liveBytes }: Marks): number => {
      if (liveBytes > freeBytes) return -1;
      if (!quarantine.blobs.has(file.number)) return 1 - liveBytes / file.recordBytes;
      return this.#mended.has(file.number) && liveBytes < file.recordBytes ? Infinity : -1;
    };
    const best = files.reduce((a, b) => (worthOf(b) > worthOf(a) ? b : a));
    if (worthOf(best) <= this.#goal.fileShare) return undefined;
    const bytesMax = Math.min(maker.blobFileSizeBytes, freeBytes);
    let bytes = best.liveBytes;
    const takes = (other: Marks | undefined): boolean => {
      if (other === undefined || worthOf(other) < 0 || bytes + other.liveBytes > bytesMax) return false;
      if (worthOf(other) < 0.8 * worthOf(best) && other.liveBytes > bytesMax * SMALL_FILES.share) return false;
      bytes += other.liveBytes;
      return true;
    };
    let from = files.indexOf(best);
    let until = from + 1;
    while (takes(files[from - 1])) from--;
    while (takes(files[until])) until++;
    const joined = files.slice(from, until);
    const inputs = maker.mayJoin(joined.map(({ file }) => file)) ? joined : [best];
    const work = sweepOf(maker, inputs);
    const start = (): ReturnType<typeof work.start> => {
      // A corrupt file gets one attempt: more of it may have been lost meanwhile.
      for (const { file } of inputs) this.#mended.delete(file.number);
      return work.start();
    };
    return { ...work, start, installed: () => this.#collected(inputs) };
  }

  #collected(files: readonly Marks[]): void {
    for (const { file, liveBytes } of files) this.leftBytes -= file.recordBytes - liveBytes;
  }
}

function allLive(file: BlobMeta): Marks {
  return { file, live: undefined, liveBytes: file.recordBytes };
}

function removalOf(files: readonly Marks[]): VersionEdit {
  return { blobsRemoved: files.map(({ file }) => file.number) };
}

function sweepOf(maker: JobMaker, inputs: readonly Marks[]): TableWork & { readonly type: 'collect' } {
  const finish = ({ blobs = [] }: JobResult): VersionEdit => {
    const [found, expected] = [blobs[0]?.recordBytes, inputs.reduce((sum, { liveBytes }) => sum + liveBytes, 0)];
    if (found === expected) return { ...removalOf(inputs), blobsAdded: blobs };
    throw new LsmError('LSM_COMPACTION', `background job refused: it copied ${found} of ${expected} live bytes`);
  };
  return { type: 'collect', start: () => maker.sweep(inputs), finish };
}
