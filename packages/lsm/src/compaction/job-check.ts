/**
 * Judges what a background job brings back, before it is installed: the worker is not trusted with metadata. A result
 * that fails any check is thrown away and the inputs stay.
 */
import { Buffer } from 'node:buffer';
import { LsmError } from '../errors.ts';
import type { FileSystem } from '../file-system/file-system.ts';
import { tableFileName } from '../file-system/file-names.ts';
import { compareInternalKeys, userKeyOf } from '../encoding/internal-key.ts';
import type { Memtable } from '../memtable/memtable.ts';
import type { OpenTable, OpenTableOf } from '../reads/read-path.ts';
import { countSequences, type KeyBounds, tableBounds } from '../sstable/range-delete-block.ts';
import { compareEnd, type TableMeta } from '../version/version.ts';
import type { WritingJob, JobResult, TableOutput } from './job.ts';
import { factsOf } from './picking/table-facts.ts';

export interface JobCheck {
  readonly fileSystem: FileSystem;
  readonly open: OpenTableOf;
  /** The number of input entries. Undefined for a damaged table: nobody knows how many of its entries can be read. */
  readonly entriesExpected: number | undefined;
  readonly rangeDeletesExpected: number | undefined;
}

export type ExpectedCounts = Pick<JobCheck, 'entriesExpected' | 'rangeDeletesExpected'>;

/** What must come out of the flush of a memtable. */
export function expectedOf(memtable: Memtable): ExpectedCounts {
  return { entriesExpected: memtable.entries, rangeDeletesExpected: memtable.rangeDeletes.length };
}

/**
 * The tables of the result, fit for an edit. Throws LSM_COMPACTION naming what is wrong. To open a table takes a millisecond or two:
 * between two of them others may be served.
 */
export function* checkJobResult(job: WritingJob, result: JobResult, check: JobCheck): Generator<void, TableMeta[]> {
  const entriesOut = result.tables.reduce((sum, table) => sum + table.entries, 0);
  if (check.entriesExpected !== undefined && result.entriesIn !== check.entriesExpected)
    refuse(`${result.entriesIn} entries in, expected ${check.entriesExpected}`);
  if (check.rangeDeletesExpected !== undefined && result.rangeDeletesIn !== check.rangeDeletesExpected)
    refuse(`${result.rangeDeletesIn} range deletes in, expected ${check.rangeDeletesExpected}`);
  if (result.entriesIn !== entriesOut + result.entriesDropped + result.entriesFolded) {
    refuse(
      `${result.entriesIn} entries in, but ${entriesOut} out, ${result.entriesDropped} dropped, ${result.entriesFolded} folded`,
    );
  }
  if (job.type === 'flush' && result.tables.length !== 1) refuse(`a flush made ${result.tables.length} tables`);
  const blobBytes = (result.blobs ?? []).reduce((sum, file) => sum + file.recordBytes, 0);
  if (job.type === 'flush' && blobBytes !== (result.tables[0]?.references?.recordBytes ?? 0))
    refuse(`a flush wrote ${blobBytes} bytes of blob values, and its table refers to others`);
  const tables: TableMeta[] = [];
  for (const [index, output] of result.tables.entries()) {
    if (index > 0) yield;
    tables.push(checkTable(job, output, index, check));
  }
  for (const [index, table] of tables.entries()) {
    const next = tables[index + 1];
    if (next !== undefined && compareEnd(table.largest, userKeyOf(next.smallest)) >= 0) {
      refuse(`tables ${table.number} and ${next.number} overlap`);
    }
  }
  return tables;
}

function checkTable(job: WritingJob, output: TableOutput, index: number, check: JobCheck): TableMeta {
  const given = job.outputs[index];
  if (given?.fileNumber !== output.fileNumber) refuse(`table ${output.fileNumber} is not one of the job's outputs`);
  const size = check.fileSystem.size(`${job.directory}/${tableFileName(output.fileNumber)}`);
  if (size !== output.sizeBytes) refuse(`table ${output.fileNumber} has ${size} bytes, not ${output.sizeBytes}`);
  const table = tableMeta(output);
  checkContents(table, output, check.open);
  return table;
}

/** Opening checks footer, format and salt; the first and last entry are read through their checksums. */
function checkContents(table: TableMeta, output: TableOutput, open: OpenTableOf): void {
  const reader = open(table);
  const fragments = reader.rangeDeletes?.fragments ?? [];
  if (countSequences(fragments) !== output.rangeDeletes) refuse(`table ${table.number} has other range deletes`);
  if (compareInternalKeys(table.smallest, table.largest) > 0) refuse(`table ${table.number} ends before it begins`);
  const bounds = tableBounds(endsOf(reader), fragments);
  if (bounds === undefined) refuse(`table ${table.number} is empty`);
  if (!bounds.smallest.equals(table.smallest)) refuse(`table ${table.number} begins with another key`);
  if (!bounds.largest.equals(table.largest)) refuse(`table ${table.number} ends with another key`);
}

function endsOf(reader: OpenTable): KeyBounds | undefined {
  const iterator = reader.iterator();
  iterator.seekToFirst();
  if (!iterator.valid()) return undefined;
  const smallest = Buffer.from(iterator.key());
  iterator.seekToLast();
  return { smallest, largest: Buffer.from(iterator.key()) };
}

export function tableMeta(output: TableOutput): TableMeta {
  return {
    number: output.fileNumber,
    sizeBytes: output.sizeBytes,
    salt: output.salt,
    smallest: Buffer.from(output.smallest),
    largest: Buffer.from(output.largest),
    smallestSequence: output.smallestSequence,
    largestSequence: output.largestSequence,
    globalSequence: 0,
    entries: output.entries,
    checksum: output.checksum,
    properties: factsOf(output),
  };
}

function refuse(problem: string): never {
  throw new LsmError('LSM_COMPACTION', `background job refused: ${problem}`);
}
