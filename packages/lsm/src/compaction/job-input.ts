/**
 * Opens the input of a flush or compaction job: a sealed memtable, or sorted runs of tables. The input provides the
 * sorted entries and the range deletes.
 */
import { Buffer } from 'node:buffer';
import { decodeReference } from '../blob/blob-format.ts';
import { openTablesOf, TableCache } from '../cache/table-cache.ts';
import { LsmError } from '../errors.ts';
import { tableFileName } from '../file-system/file-names.ts';
import type { FileSystem } from '../file-system/file-system.ts';
import { isLostForGood, unlessLost } from '../file-system/io-error.ts';
import { openTableShares } from '../file-system/open-files.ts';
import type { InternalIterator } from '../iterator/iterator.ts';
import { MergingIterator } from '../iterator/merging-iterator.ts';
import { memtableIterator } from '../memtable/memtable-iterator.ts';
import { type RangeDelete, rangeDeletesOf } from '../range-delete/fragment.ts';
import { createReadCounters } from '../sstable/read-counters.ts';
import { TableReader } from '../sstable/table-reader.ts';
import { TolerantIterator, WithoutLostValues } from '../salvage/tolerant-iterator.ts';
import type { CompactJob, FlushJob, Loss, TableInput, WritingJob } from './job.ts';

/** The memory for the indexes of blob files. */
const BLOB_INDEX_BYTES = 8 * 1024 * 1024;

export interface JobInput {
  readonly iterator: InternalIterator;
  /** Work that must finish before `iterator` is used. Each iteration does one short slice of the work. */
  readonly preparation?: Iterable<number>;
  /** The number of entries according to the tables' properties. Undefined for a memtable or a corrupt table. */
  readonly entries: number | undefined;
  readonly rangeDeletes: readonly RangeDelete[];
  /** Collects the unreadable parts as they are met. If absent, an unreadable part is an error. */
  readonly losses?: readonly Loss[];
  /** Reads the value that a blob reference points to. Returns undefined if the value is lost. */
  readonly readBlob?: (reference: Buffer) => Buffer | undefined;
  bytesRead(): number;
  close(): void;
}

/** Opens the job's input. Throws LSM_CORRUPTION, LSM_IO or LSM_INCOMPATIBLE_FORMAT if a table cannot be opened. */
export function openInput(job: WritingJob, fileSystem: FileSystem): JobInput {
  if (job.type === 'flush') return openMemtable(job);
  return job.mends ? openCorrupt(job, fileSystem) : openTables(job, fileSystem);
}

function openMemtable(job: FlushJob): JobInput {
  const iterator = memtableIterator(job.arena);
  return {
    iterator,
    preparation: iterator.sortInSlices(),
    entries: undefined,
    rangeDeletes: job.rangeDeletes.map(({ start, end, sequence }) => ({
      start: asBuffer(start),
      end: asBuffer(end),
      sequence,
    })),
    bytesRead: () => 0,
    close: () => undefined,
  };
}

/**
 * Opens the input tables of a compaction. Each table is a separate source of the merging iterator, with the runs in the
 * job's order. A table that the merge has not reached yet waits in the iterator's heap and costs no comparisons.
 */
function openTables(job: CompactJob, fileSystem: FileSystem): JobInput {
  const counters = createReadCounters();
  const readers: TableReader[] = [];
  const openMax = openTableShares(fileSystem).compaction;
  const blobs = new TableCache(
    { fileSystem, directory: job.directory, counters },
    openTablesOf(openMax / 2, BLOB_INDEX_BYTES),
  );
  const close = () => {
    blobs.close();
    for (const reader of readers) reader.close();
  };
  // The positions in `readers` of the readers whose file is open, oldest first. A reader that was closed reopens its
  // file at its next read.
  const open: number[] = [];
  const opened = (index: number): void => {
    if (open.push(index) > openMax) readers[open.shift() as number]?.close();
  };
  try {
    for (const [index, { fileNumber, sizeBytes, salt, globalSequence }] of job.runs.flat().entries()) {
      const path = `${job.directory}/${tableFileName(fileNumber)}`;
      const table = { fileSystem, path, sizeBytes, salt, globalSequence, counters, readsAhead: true };
      readers.push(TableReader.openSync({ ...table, onOpen: () => opened(index) }));
    }
  } catch (error) {
    close();
    throw error;
  }
  return {
    iterator: new MergingIterator(readers.map((reader) => reader.iterator({ fillCache: false }))),
    entries: readers.reduce((sum, reader) => sum + reader.properties.entries, 0),
    rangeDeletes: readers.flatMap(({ rangeDeletes }) => rangeDeletesOf(rangeDeletes?.fragments ?? [])),
    readBlob: (reference) => unlessLost(() => blobs.readBlob(job.blobs ?? [], decodeReference(reference))),
    bytesRead: () => counters.bytesRead,
    close,
  };
}

/** Opens one corrupt table. If its index cannot be read, the entire table is lost. */
function openCorrupt(job: CompactJob, fileSystem: FileSystem): JobInput {
  const { fileNumber, sizeBytes, salt } = job.runs.flat()[0] as TableInput;
  const counters = createReadCounters();
  const path = `${job.directory}/${tableFileName(fileNumber)}`;
  const losses: Loss[] = [];
  const rest = { entries: undefined, losses, bytesRead: () => counters.bytesRead };
  let reader: TableReader;
  try {
    reader = TableReader.openSync({ fileSystem, path, sizeBytes, salt, counters, readsAhead: true });
  } catch (error) {
    if (!(error instanceof LsmError && isLostForGood(error))) throw error;
    losses.push({ after: undefined, upTo: undefined });
    return { iterator: new MergingIterator([]), rangeDeletes: [], ...rest, close: () => undefined };
  }
  return {
    iterator: new WithoutLostValues(
      new TolerantIterator(reader, path, ({ after, upTo }) => void losses.push({ after, upTo })),
      job.lostValues ?? [],
      (key) => void losses.push({ after: key, upTo: key }),
    ),
    rangeDeletes: rangeDeletesOf(reader.rangeDeletes?.fragments ?? []),
    ...rest,
    close: () => reader.close(),
  };
}

/** Wraps the bytes in a Buffer without copying. A Buffer sent from another thread arrives as a plain Uint8Array. */
function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
