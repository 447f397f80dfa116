/**
 * From a batch to the log and the memtable, in one synchronous step: when `commit` returns, every read sees the batch.
 * The answer comes when the batch is as durable as asked (wal/log-queue.ts), or later while compaction is behind
 * (write-stall.ts).
 *
 * A full memtable is sealed together with its log. A batch above a quarter of a memtable gets both for itself. An empty
 * memtable is never sealed, for its flush would make no table: when a batch does not fit into it, it gets a larger arena
 * and keeps its log.
 */
import { LsmError } from '../errors.ts';
import type { Done } from '../file-system/file-system.ts';
import { ioError, isOutOfFiles } from '../file-system/io-error.ts';
import type { Health } from '../health.ts';
import { EMPTY_ARENA_BYTES, ENTRY_OVERHEAD_BYTES_MAX, type Memtable } from '../memtable/memtable.ts';
import type { Durability, ResolvedOptions } from '../options.ts';
import type { SnapshotList } from '../reads/snapshot.ts';
import type { LoggedMemtable, Tree } from '../reads/tree.ts';
import type { DeadSpans } from '../iterator/dead-spans.ts';
import type { Logs } from '../wal/log-queue.ts';
import type { RowCache } from '../cache/row-cache.ts';
import type { SpaceWatch } from './space-watch.ts';
import { filterHash } from '../encoding/bloom-filter.ts';
import { KIND_DELETE, KIND_PUT, KIND_RANGE_DELETE } from '../encoding/internal-key.ts';
import { BatchReader, operandBytesMax, type WriteBatch } from './write-batch.ts';

export interface WritePathDependencies {
  readonly tree: Tree;
  readonly snapshots: Pick<SnapshotList, 'sequences'>;
  readonly logs: Logs;
  readonly health: Health;
  readonly options: ResolvedOptions;
  readonly rows?: RowCache | undefined;
  readonly deadSpans: DeadSpans;
  readonly space?: SpaceWatch | undefined;
  /** Called when a memtable was sealed. */
  readonly onSealed: () => void;
}

export class WritePath {
  /** The number of next memtables that are sealed when they are a third full. */
  shortMemtables = 0;
  readonly #dependencies: WritePathDependencies;
  readonly #reader = new BatchReader();
  /** A quarter of a memtable. With less than that free, the next log is made ready. */
  readonly #largeBytes: number;
  #frozen = false;
  readonly #readers: () => readonly number[];

  constructor(dependencies: WritePathDependencies) {
    this.#dependencies = dependencies;
    this.#largeBytes = dependencies.options.memtableSizeBytes / 4;
    const { tree, snapshots } = dependencies;
    this.#readers = () => [...tree.viewed(), ...snapshots.sequences()].sort((a, b) => a - b);
  }

  /** False when the most memtables allowed already wait for their flush. */
  get hasRoom(): boolean {
    return this.blocker === undefined;
  }

  /** The memtable that must be flushed before a write made now has room. `undefined` when there is room. */
  get blocker(): LoggedMemtable | undefined {
    // No more flushes will come, so a writer must not wait.
    if (this.#dependencies.health.refusal !== undefined) return undefined;
    return this.#dependencies.tree.sealed[this.#dependencies.options.sealedMemtablesMax - 1];
  }

  isFlushed(memtable: LoggedMemtable): boolean {
    return !this.#dependencies.tree.sealed.includes(memtable);
  }

  /**
   * `done` is called once: with an error when the batch was refused (LSM_BUSY, LSM_CLOSED: certainly nothing happened)
   * or its durability is unknown (LSM_DURABILITY_LOST). The batch may be changed when `commit` returns. `overdraft`:
   * this many memtables more than `sealedMemtablesMax` may wait for their flush before it is refused.
   */
  commit(batch: WriteBatch, durability: Durability, done: Done, overdraft = 0): void {
    const { refusal } = this.#dependencies.health;
    const problem = refusal ?? (batch.count === 0 ? undefined : this.#apply(batch, overdraft));
    if (problem !== undefined) done(problem);
    else this.#dependencies.logs.wait(durability, done);
  }

  /** Refuses batches with LSM_BUSY until `thaw`. */
  freeze(): void {
    this.#frozen = true;
  }

  thaw(): void {
    this.#frozen = false;
  }

  /** Seals the active memtable, if it holds anything. */
  seal(): LsmError | undefined {
    if (this.#dependencies.tree.active.isEmpty) return undefined;
    return this.#rotate(0);
  }

  #apply(batch: WriteBatch, overdraft: number): LsmError | undefined {
    if (this.#frozen) return new LsmError('LSM_BUSY', 'tables are being ingested; try again later');
    const noRoom = this.#dependencies.space?.refusal(batch);
    if (noRoom !== undefined) return noRoom;
    const bytes = batch.byteLength + batch.count * ENTRY_OVERHEAD_BYTES_MAX;
    const isLarge = bytes > this.#largeBytes;
    const refusal = this.#makeRoom(bytes + operandBytesMax(batch), isLarge, batch.isEssential ? Infinity : overdraft);
    if (refusal !== undefined) return refusal;
    const { tree, logs } = this.#dependencies;
    const first = tree.lastSequence + 1;
    const payload = batch.payload();
    try {
      logs.append(payload, first, batch.count);
    } catch (error) {
      return this.#fail(error);
    }
    this.#insert(payload, first);
    tree.advance(batch.count);
    if (this.#bytesLeftIn(tree.active) < this.#largeBytes) logs.prepare(() => tree.versions.newFileNumber());
    if (!isLarge || !this.hasRoom) return undefined;
    const problem = this.#rotate(0);
    // The batch is in: where there is no file for the next log yet, the next write makes it.
    return problem === this.#dependencies.health.failure ? problem : undefined;
  }

  #makeRoom(bytes: number, isLarge: boolean, overdraft: number): LsmError | undefined {
    const { tree, options } = this.#dependencies;
    const { active } = tree;
    const fits = bytes <= active.bytesFree;
    const { isEmpty } = active;
    const endsEarly =
      isLarge || bytes > this.#bytesLeftIn(active) || (this.shortMemtables > 0 && this.#isShortOneFull());
    if (fits && (isEmpty || !endsEarly)) return undefined;
    if (isEmpty) return this.#guard(() => tree.enlargeEmpty(bytes + EMPTY_ARENA_BYTES));
    // Large batches seal memtables that are partly empty. Their unused space does not count against the bound.
    const unusedBytes = tree.sealed.reduce((sum, { memtable }) => sum + Math.max(0, this.#bytesLeftIn(memtable)), 0);
    const waiting = tree.sealed.length - Math.trunc(unusedBytes / options.memtableSizeBytes);
    if (waiting >= options.sealedMemtablesMax + overdraft)
      return new LsmError('LSM_BUSY', 'too many memtables wait for their flush; try again later');
    return this.#rotate(bytes + EMPTY_ARENA_BYTES);
  }

  /** The memtable's free bytes, less the space for blob values that none has used yet. */
  #bytesLeftIn(memtable: Memtable): number {
    const { memtableBlobBytes, blobValueBytesMin } = this.#dependencies.options;
    if (memtableBlobBytes === 0) return memtable.bytesFree;
    const blobBytes = memtable.valueBytesFrom(blobValueBytesMin || Infinity);
    return memtable.bytesFree - Math.max(0, memtableBlobBytes - blobBytes);
  }

  /** While a flush is under way, a memtable gets its whole size. */
  #isShortOneFull(): boolean {
    const { tree, options } = this.#dependencies;
    return tree.sealed.length === 0 && 3 * tree.active.bytesUsed >= options.memtableSizeBytes;
  }

  /** Where the process may open no more files, nothing happens, and later writes are taken. */
  #rotate(bytesMin: number): LsmError | undefined {
    const { tree, logs } = this.#dependencies;
    const logNumber = logs.preparedNumber ?? tree.versions.newFileNumber();
    try {
      logs.create(logNumber);
    } catch (error) {
      return isOutOfFiles(error) ? ioError(error, 'create', error.path) : this.#fail(error);
    }
    return this.#guard(() => {
      logs.rotate(logNumber);
      tree.rotate(logNumber, bytesMin);
      if (this.shortMemtables > 0) this.shortMemtables--;
      this.#dependencies.onSealed();
    });
  }

  #insert(payload: Buffer, firstSequence: number): void {
    const memtable = this.#dependencies.tree.active;
    const reader = this.#reader.reset(payload);
    const { rows, deadSpans } = this.#dependencies;
    const hasRows = rows !== undefined && rows.sizeBytes > 0;
    for (let sequence = firstSequence; reader.next(); sequence++) {
      if (hasRows) updateRow(rows, reader);
      if (reader.kind !== KIND_DELETE && reader.kind !== KIND_RANGE_DELETE)
        deadSpans.revive(payload, reader.key.start, reader.key.length);
      memtable.add(payload, reader.key, reader.value, sequence, reader.kind, this.#readers);
    }
  }

  /** Whatever the log throws, the engine has failed: what is in the file is unknown. */
  #guard(work: () => void): LsmError | undefined {
    try {
      work();
      return undefined;
    } catch (error) {
      return this.#fail(error);
    }
  }

  #fail(cause: unknown): LsmError {
    return this.#dependencies.health.fail(cause, 'the log could not be written');
  }
}

function updateRow(rows: RowCache, { kind, source, key, value }: BatchReader): void {
  if (kind === KIND_RANGE_DELETE) rows.clear();
  else rows.update(filterHash(source, key.length, key.start), source, key, kind === KIND_PUT ? value : undefined);
}
