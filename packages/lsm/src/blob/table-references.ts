/**
 * What a table says about the blob values that it refers to. Its reference block lists their ids, so garbage collection
 * finds the live values without reading any entry.
 */
import { Buffer } from 'node:buffer';
import type { ReferringTable } from '../compaction/job.ts';
import { readVarint, VARINT_BYTES_MAX, writeVarint } from '../encoding/encoding.ts';
import { tableFileName } from '../file-system/file-names.ts';
import { PROPERTY_BLOB_BYTES, PROPERTY_REFERENCES, type PropertyBag } from '../sstable/properties.ts';
import { createReadCounters } from '../sstable/read-counters.ts';
import { TableFile } from '../sstable/table-file.ts';
import { decodeReference, type TableReferences } from './blob-format.ts';
import type { Directory } from './blob-file.ts';

export class ReferenceBlockBuilder {
  readonly totals = { recordBytes: 0, firstId: Number.MAX_SAFE_INTEGER, lastId: 0 };
  readonly #ids: number[] = [];
  /** For each data block with references: its offset, and the size of their records. */
  readonly #blocks: number[] = [];

  get isEmpty(): boolean {
    return this.#ids.length === 0;
  }

  add(reference: Buffer, blockOffset = 0): void {
    const { id, recordBytes } = decodeReference(reference);
    const { totals } = this;
    this.#ids.push(id);
    totals.recordBytes += recordBytes;
    totals.firstId = Math.min(totals.firstId, id);
    totals.lastId = Math.max(totals.lastId, id);
    if (this.#blocks.at(-2) === blockOffset) this.#blocks.push((this.#blocks.pop() as number) + recordBytes);
    else this.#blocks.push(blockOffset, recordBytes);
  }

  /** The ids in ascending order, each as its distance from the one before. */
  finish(): Buffer {
    const ids = Float64Array.from(this.#ids).sort();
    for (let i = ids.length - 1; i > 0; i--) ids[i] = (ids[i] as number) - (ids[i - 1] as number);
    return encodeNumbers(ids);
  }

  /** The property `kvd.blob-bytes`. */
  bytesByBlock(): Buffer {
    return encodeNumbers(this.#blocks);
  }
}

export function encodeReferences({ recordBytes, firstId, lastId, offset, length }: TableReferences): Buffer {
  return encodeNumbers([recordBytes, firstId, lastId, offset, length]);
}

/** Undefined for a table without references. */
export function referencesIn(properties: PropertyBag): TableReferences | undefined {
  const bytes = properties.get(PROPERTY_REFERENCES);
  if (bytes === undefined) return undefined;
  const [recordBytes = 0, firstId = 0, lastId = 0, offset = 0, length = 0] = decodeNumbers(bytes);
  return { recordBytes, firstId, lastId, offset, length };
}

/** The size of the records that the tables refer to. */
export function blobBytesOf(tables: readonly { readonly properties: PropertyBag }[]): number {
  return tables.reduce((sum, { properties }) => {
    const bytes = properties.get(PROPERTY_REFERENCES);
    return bytes === undefined ? sum : sum + readVarint(bytes, { at: 0 });
  }, 0);
}

/** The same for a table's data blocks before the offset, and for the block at it. */
export function blobBytesAt(properties: PropertyBag, offset: number): Record<'before' | 'within', number> {
  const blocks = decodeNumbers(properties.get(PROPERTY_BLOB_BYTES) as Buffer);
  let [before, i] = [0, 0];
  for (; i < blocks.length && (blocks[i] as number) < offset; i += 2) before += blocks[i + 1] as number;
  return { before, within: blocks[i] === offset ? (blocks[i + 1] as number) : 0 };
}

/** Throws LSM_CORRUPTION, LSM_IO. */
export function readReferenceBlock({ fileSystem, directory }: Directory, table: ReferringTable): Buffer {
  const path = `${directory}/${tableFileName(table.fileNumber)}`;
  const file = new TableFile({ ...table, fileSystem, path, counters: createReadCounters() });
  try {
    return file.readBlock(table.references);
  } finally {
    file.close();
  }
}

/** In ascending order. Throws as `readReferenceBlock`. */
export function readReferencedIds(directory: Directory, table: ReferringTable): readonly number[] {
  let id = 0;
  return decodeNumbers(readReferenceBlock(directory, table)).map((distance) => (id += distance));
}

function encodeNumbers(numbers: readonly number[] | Float64Array): Buffer {
  const bytes = Buffer.allocUnsafeSlow(numbers.length * VARINT_BYTES_MAX);
  let at = 0;
  for (const number of numbers) at = writeVarint(bytes, at, number);
  return bytes.subarray(0, at);
}

function decodeNumbers(bytes: Buffer): number[] {
  const numbers: number[] = [];
  for (const cursor = { at: 0 }; cursor.at < bytes.length;) numbers.push(readVarint(bytes, cursor));
  return numbers;
}
