/**
 * Reads finished tables again, from the disk, and says what is in them: what a job claims of its outputs is believed only
 * if this, another job with nothing in common but the files, finds the same.
 */
import { Buffer } from 'node:buffer';
import { auditBlobFile } from '../blob/blob-check.ts';
import { readReferenceBlock, ReferenceBlockBuilder, referencesIn } from '../blob/table-references.ts';
import { copyBytes } from '../encoding/copy-bytes.ts';
import { LsmError } from '../errors.ts';
import { tableFileName } from '../file-system/file-names.ts';
import type { FileSystem } from '../file-system/file-system.ts';
import { KIND_BLOB_REFERENCE, KIND_DELETE, kindAt, sequenceAt, TRAILER_BYTES } from '../encoding/internal-key.ts';
import { compareKeys } from '../encoding/key-order.ts';
import { createReadCounters } from '../sstable/read-counters.ts';
import { countSequences, tableBounds } from '../sstable/range-delete-block.ts';
import { checksumInSlices } from '../sstable/table-check.ts';
import { TableReader } from '../sstable/table-reader.ts';
import type { CheckJob, JobResult, TableInput, TableOutput } from './job.ts';

/** Throws LSM_CORRUPTION, LSM_IO when a table cannot be read to its end, in order. */
export function* auditTables(job: CheckJob, fileSystem: FileSystem): Generator<number, Partial<JobResult>> {
  for (const file of job.blobs ?? []) yield* auditBlobFile({ fileSystem, directory: job.directory }, file);
  const tables: TableOutput[] = [];
  for (const table of job.tables) tables.push(yield* audit(job.directory, table, fileSystem));
  const entriesIn = tables.reduce((sum, { entries }) => sum + entries, 0);
  const bytesRead = tables.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  return { tables, entriesIn, bytesRead };
}

function* audit(directory: string, table: TableInput, fileSystem: FileSystem): Generator<number, TableOutput> {
  const { fileNumber, sizeBytes, salt } = table;
  const path = `${directory}/${tableFileName(fileNumber)}`;
  const checksum = yield* checksumInSlices({ fileSystem, path, sizeBytes, salt });
  const counters = createReadCounters();
  const reader = TableReader.openSync({ fileSystem, path, sizeBytes, salt, counters, readsAhead: true });
  try {
    const fragments = reader.rangeDeletes?.fragments ?? [];
    const tally = yield* tallyEntries(reader, path);
    for (const { sequences } of fragments) for (const sequence of sequences) tally.see(sequence);
    const bounds = tableBounds(tally.ends, fragments);
    if (bounds === undefined) throw damaged(path, 'is empty');
    const { entries, deletes, smallestSequence, largestSequence } = tally;
    const rangeDeletes = countSequences(fragments);
    const counts = { entries, deletes, rangeDeletes, dataBytes: tally.dataBytes, smallestSequence, largestSequence };
    const output = { fileNumber, salt, sizeBytes, checksum, ...bounds, ...counts };
    if (tally.references.isEmpty) return output;
    const references = referencesIn(reader.properties.bag);
    const block = references && readReferenceBlock({ fileSystem, directory }, { ...table, references });
    if (!references || !block?.equals(tally.references.finish())) throw damaged(path, 'has a wrong reference block');
    return { ...output, references: { ...references, ...tally.references.totals } };
  } finally {
    reader.close();
  }
}

const ENTRIES_PER_SLICE = 1024;

class Tally {
  readonly references = new ReferenceBlockBuilder();
  entries = 0;
  deletes = 0;
  /** The bytes of the entries, without range deletes. */
  dataBytes = 0;
  smallestSequence = Number.MAX_SAFE_INTEGER;
  largestSequence = 0;
  ends: { smallest: Buffer; largest: Buffer } | undefined;

  add(key: Buffer, value: Buffer): void {
    this.entries++;
    this.dataBytes += key.length - TRAILER_BYTES + value.length;
    const kind = kindAt(key, key.length);
    if (kind === KIND_DELETE) this.deletes++;
    else if (kind === KIND_BLOB_REFERENCE) this.references.add(value);
    this.see(sequenceAt(key, key.length));
  }

  see(sequence: number): void {
    if (sequence < this.smallestSequence) this.smallestSequence = sequence;
    if (sequence > this.largestSequence) this.largestSequence = sequence;
  }
}

function* tallyEntries(reader: TableReader, path: string): Generator<number, Tally> {
  const tally = new Tally();
  const iterator = reader.iterator({ fillCache: false });
  let last = Buffer.allocUnsafe(0);
  let smallest: Buffer | undefined;
  for (iterator.seekToFirst(); iterator.valid(); iterator.next()) {
    const key = iterator.key();
    if (smallest === undefined) smallest = Buffer.from(key);
    else if (compareKeys(last, key) >= 0) throw damaged(path, 'has entries out of order');
    if (last.length !== key.length) last = Buffer.allocUnsafe(key.length);
    copyBytes(key, 0, last, 0, key.length);
    tally.add(key, iterator.value());
    if (tally.entries % ENTRIES_PER_SLICE === 0) yield 0;
  }
  if (smallest !== undefined) tally.ends = { smallest, largest: last };
  return tally;
}

function damaged(file: string, what: string): LsmError {
  return new LsmError('LSM_COMPACTION', `${file} ${what}`, { file, kind: 'audit' });
}
