/** Reads a blob file record by record, with its whole index in memory. A position counts the records from 0. */
import { Buffer } from 'node:buffer';
import { blobFileName } from '../file-system/file-names.ts';
import { borrowBytes } from '../file-system/immutable-file.ts';
import { createReadCounters } from '../sstable/read-counters.ts';
import { BlobFile, type Directory } from './blob-file.ts';
import { type BlobMeta, INDEX_ENTRY_BYTES } from './blob-format.ts';
import type { BlobRecord } from './blob-writer.ts';

export class BlobScanner extends BlobFile {
  readonly #index: Buffer;

  /** It holds no descriptor before the first record is read. Throws LSM_CORRUPTION, LSM_INCOMPATIBLE_FORMAT, LSM_IO. */
  constructor({ fileSystem, directory }: Directory, meta: BlobMeta, readsAhead = false) {
    const path = `${directory}/${blobFileName(meta.number)}`;
    super(meta, { fileSystem, path, sizeBytes: meta.sizeBytes, counters: createReadCounters(), readsAhead });
    try {
      const summary = this.readSummary();
      const pages: Buffer[] = [];
      for (let entry = 0; entry < summary.length; entry += INDEX_ENTRY_BYTES) pages.push(this.readPage(summary, entry));
      this.#index = Buffer.concat(pages);
    } finally {
      this.close();
    }
  }

  idAt(position: number): number {
    return this.meta.firstId + this.#index.readUInt32LE(position * INDEX_ENTRY_BYTES);
  }

  offsetAt(position: number): number {
    const { values, recordBytes } = this.meta;
    return position === values ? recordBytes : this.#index.readUInt32LE(position * INDEX_ENTRY_BYTES + 4);
  }

  sizeAt(position: number): number {
    return this.offsetAt(position + 1) - this.offsetAt(position);
  }

  /** Throws LSM_CORRUPTION if the file does not have the id. */
  positionOf(id: number): number {
    return this.entryOf(this.#index, id) / INDEX_ENTRY_BYTES;
  }

  /** The record is valid until the next read of any file. Throws LSM_CORRUPTION, LSM_IO. */
  borrowRecord(position: number): BlobRecord {
    return this.readRecord(this.idAt(position), this.offsetAt(position), borrowBytes(this.sizeAt(position)));
  }
}
