/**
 * Replays logs into memtables. What a log held must be synced again before it is served (the re-persist rule of
 * docs/internals/formats.md), in one of two ways:
 *
 * - It is carried over: the caller copies the batches into its new log, and one memtable with all of them is flushed in
 *   the background. That takes a fraction of the time of a flush.
 * - Each full memtable is flushed at once. This is for logs that are short, or too long for the memory or the disk.
 */
import { type CheckedResult, runChecked } from '../compaction/checked-run.ts';
import { expectedOf } from '../compaction/job-check.ts';
import { JobMaker } from '../compaction/job-maker.ts';
import { LsmError } from '../errors.ts';
import type { FileSystem } from '../file-system/file-system.ts';
import { ArenaPool } from '../memtable/arena-pool.ts';
import { EMPTY_ARENA_BYTES, ENTRY_OVERHEAD_BYTES_MAX, Memtable } from '../memtable/memtable.ts';
import { memtableCapacityBytes, type ResolvedOptions } from '../options.ts';
import { nextTurn } from '../promises.ts';
import type { OpenTableOf } from '../reads/read-path.ts';
import type { Random, Timers } from '../runtime/timers.ts';
import type { TaskRunner } from '../task-runner/task-runner.ts';
import { applyEdit, type EngineState } from '../version/engine-state.ts';
import type { LogHistory } from '../wal/log-history.ts';
import { isBatch, type LogRecord } from '../wal/log-reader.ts';
import { hasRoomToOpen } from '../writes/space-watch.ts';
import { BatchReader, memtableBytesMax } from '../writes/write-batch.ts';

/** After an unclean end the sequence goes on far beyond whatever was issued and lost: it is never issued twice. */
const SEQUENCE_GAP = 2 ** 30;

/** About a millisecond of work. */
const ENTRIES_PER_TURN = 500;

export const CARRIED_BYTES_MIN = 256 * 1024;
const CARRIED_BYTES_MAX = 512 * 1024 * 1024;
const CARRIED_MEMTABLES_MAX = 4;

export interface RecoveryDependencies {
  readonly fileSystem: FileSystem;
  readonly directory: string;
  readonly random: Random;
  readonly tasks: TaskRunner;
  readonly timers: Pick<Timers, 'defer'>;
  readonly options: ResolvedOptions;
  readonly open: OpenTableOf;
  /** No file gets a lower number, because an earlier attempt used those numbers. */
  readonly fileNumberMin?: number;
  /** An earlier attempt found no space. */
  readonly wasDiskFull?: boolean;
}

export class Replay {
  readonly #dependencies: RecoveryDependencies;
  readonly #maker: JobMaker;
  readonly arenas: ArenaPool;
  readonly #reader = new BatchReader();
  /** What was replayed and is in no table, oldest first. */
  readonly memtables: Memtable[] = [];
  /** The batches that the caller must copy into its log. */
  carried: readonly LogRecord[] = [];
  #state: EngineState;
  #memtable: Memtable | undefined;
  #nextFileNumber: number;
  #lastSequence: number;
  #entriesInTurn = 0;
  records = 0;
  entries = 0;

  constructor(dependencies: RecoveryDependencies, state: EngineState) {
    const { directory, options, random } = dependencies;
    this.#dependencies = dependencies;
    this.#state = state;
    this.#nextFileNumber = state.nextFileNumber;
    this.#lastSequence = state.lastSequence;
    this.arenas = new ArenaPool(memtableCapacityBytes(options), options.sealedMemtablesMax + 1);
    this.#maker = new JobMaker({
      directory,
      options,
      random,
      newFileNumber: () => this.#nextFileNumber++,
      currentVersion: () => this.#state.version,
    });
  }

  /** Replays the logs, unless they are to be carried over. `fillCarried` must then be called. */
  async run(history: LogHistory): Promise<void> {
    const batches = orderedBatches(history);
    const last = batches.at(-1);
    if (last !== undefined) this.#lastSequence = Math.max(this.#lastSequence, last.firstSequence + last.count - 1);
    this.records = batches.length;
    this.entries = batches.reduce((sum, { count }) => sum + count, 0);
    const bytes = batches.reduce((sum, batch) => sum + this.#memtableBytesMax(batch), 0);
    if (this.#shouldCarry(batches, bytes)) {
      this.carried = batches;
      this.memtables.push(new Memtable(this.arenas.take(bytes + EMPTY_ARENA_BYTES)));
      return;
    }
    for (const batch of batches) {
      await this.#makeSpace(this.#memtableBytesMax(batch));
      if (this.#replay(this.#memtable as Memtable, batch)) await nextTurn(this.#dependencies.timers);
    }
    await this.#flush();
  }

  /** Fills the memtable of the carried batches. The caller can meanwhile sync their copies. */
  async fillCarried(): Promise<void> {
    const memtable = this.memtables[0] as Memtable;
    memtable.expectKeys(this.entries);
    for (const batch of this.carried) if (this.#replay(memtable, batch)) await nextTurn(this.#dependencies.timers);
  }

  stateAfter(history: LogHistory): EngineState {
    const gap = history.isEmpty || history.cleanShutdown ? 0 : SEQUENCE_GAP;
    return { ...this.#state, nextFileNumber: this.#nextFileNumber, lastSequence: this.#lastSequence + gap };
  }

  /** Only additions take more than their encoded size, and only an engine with a merge operator has logged any. */
  #memtableBytesMax({ payload, count }: LogRecord): number {
    if (this.#state.mergeOperatorName === '') return payload.length + count * ENTRY_OVERHEAD_BYTES_MAX;
    return memtableBytesMax(payload, count);
  }

  /** `arenaBytes` is an upper bound. It is far too high for additions, but unused pages of an arena cost nothing. */
  #shouldCarry(batches: readonly LogRecord[], arenaBytes: number): boolean {
    const { fileSystem, directory, options, wasDiskFull } = this.#dependencies;
    const bytes = batches.reduce((sum, { payload }) => sum + payload.length, 0);
    if (options.readOnly || wasDiskFull || bytes < CARRIED_BYTES_MIN) return false;
    if (bytes > CARRIED_MEMTABLES_MAX * memtableCapacityBytes(options) || arenaBytes > CARRIED_BYTES_MAX) return false;
    const space = fileSystem.space?.(directory);
    return space === undefined || hasRoomToOpen(space, 2 * arenaBytes);
  }

  async #makeSpace(bytes: number): Promise<void> {
    if (this.#memtable !== undefined && this.#memtable.bytesFree < bytes) await this.#flush();
    this.#memtable ??= new Memtable(this.arenas.take(bytes + EMPTY_ARENA_BYTES));
  }

  /** Returns true if the event loop is due for a turn. */
  #replay(memtable: Memtable, { payload, firstSequence, count }: LogRecord): boolean {
    const reader = this.#reader.reset(payload);
    let sequence = firstSequence;
    for (; reader.next(); sequence++) memtable.add(payload, reader.key, reader.value, sequence, reader.kind);
    if (sequence !== firstSequence + count) {
      throw new LsmError('LSM_CORRUPTION', `a batch holds ${sequence - firstSequence} entries, not ${count}`, {
        kind: 'batch',
      });
    }
    this.#entriesInTurn += count;
    if (this.#entriesInTurn < ENTRIES_PER_TURN) return false;
    this.#entriesInTurn = 0;
    return true;
  }

  async #flush(): Promise<void> {
    const memtable = this.#memtable;
    if (memtable === undefined) return;
    this.#memtable = undefined;
    if (this.#dependencies.options.readOnly) {
      this.memtables.push(memtable);
      return;
    }
    const job = this.#maker.flush(memtable, []);
    const { fileSystem, open, tasks, timers } = this.#dependencies;
    const check = { fileSystem, open, timers, ...expectedOf(memtable) };
    const { tables, result } = await new Promise<CheckedResult>((resolve, reject) => {
      runChecked(tasks, job, check, (problem, checked) => {
        if (checked === undefined) reject(problem);
        else resolve(checked);
      });
    });
    const added = tables.map((table) => ({ level: 0, table }));
    this.#state = applyEdit(this.#state, { added, blobsAdded: result.blobs ?? [] });
    this.arenas.give(memtable.arena);
  }
}

/** Throws LSM_CORRUPTION (`wal-order`) unless their sequences ascend. */
function orderedBatches({ logs }: LogHistory): LogRecord[] {
  const batches: LogRecord[] = [];
  let before = 0;
  for (const { file, records } of logs) {
    for (const batch of records.filter(isBatch)) {
      if (batch.firstSequence <= before) {
        const where = { file, offset: batch.offset, kind: 'wal-order' };
        throw new LsmError('LSM_CORRUPTION', `${file}: sequence numbers go back at ${batch.offset}`, where);
      }
      before = batch.firstSequence + batch.count - 1;
      batches.push(batch);
    }
  }
  return batches;
}
