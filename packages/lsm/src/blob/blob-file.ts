/** The checked reads of a blob file's parts. Each throws LSM_CORRUPTION or LSM_IO. */
import { Buffer } from 'node:buffer';
import { crc32 } from '../encoding/checksum.ts';
import type { FileSystem } from '../file-system/file-system.ts';
import { ImmutableFile, type ImmutableFileDependencies } from '../file-system/immutable-file.ts';
import type { BlockHandle } from '../sstable/format.ts';
import * as format from './blob-format.ts';
import type { BlobRecord } from './blob-writer.ts';

export interface Directory {
  readonly fileSystem: FileSystem;
  readonly directory: string;
}

export abstract class BlobFile extends ImmutableFile {
  readonly meta: format.BlobMeta;

  constructor(meta: format.BlobMeta, dependencies: ImmutableFileDependencies) {
    super(dependencies);
    this.meta = meta;
  }

  /** It checks the file's size and footer too. */
  protected readSummary(): Buffer {
    const offset = format.summaryOffsetOf(this.meta);
    const tail = Buffer.allocUnsafeSlow(this.meta.sizeBytes - offset);
    this.checkSize();
    this.read(tail, offset);
    format.checkTail(tail, this.meta.checksum, this.path);
    return tail.subarray(0, -format.BLOB_FOOTER_BYTES);
  }

  /** Where the index page is that has this offset in the summary. */
  protected pageAt(entry: number): BlockHandle {
    const offset = this.meta.recordBytes + (entry / format.INDEX_ENTRY_BYTES) * format.INDEX_PAGE_BYTES;
    return { offset, length: Math.min(format.INDEX_PAGE_BYTES, format.summaryOffsetOf(this.meta) - offset) };
  }

  protected readPage(summary: Buffer, entry: number): Buffer {
    const { offset, length } = this.pageAt(entry);
    const page = Buffer.allocUnsafe(length);
    this.read(page, offset);
    if (crc32(page) === summary.readUInt32LE(entry + 4)) return page;
    throw this.corrupted('block', 'has an index page with a wrong checksum', offset);
  }

  /** The offset of the id's entry in the index, or in a page of it. */
  protected entryOf(index: Buffer, id: number): number {
    const entry = format.entryWith(index, id - this.meta.firstId);
    if (index.readUInt32LE(entry) === id - this.meta.firstId) return entry;
    throw this.corrupted('blob', `has no value ${id}`, this.meta.recordBytes);
  }

  /** `target` has the size of the record. */
  protected readRecord(id: number, offset: number, target: Buffer): BlobRecord {
    this.read(target, offset);
    return this.checkedRecord(id, offset, target);
  }

  protected checkedRecord(id: number, offset: number, bytes: Buffer): BlobRecord {
    const stored = bytes.subarray(0, bytes.length - format.RECORD_TRAILER_BYTES);
    const codec = bytes[stored.length] as number;
    const expected = bytes.readUInt32LE(stored.length + 1);
    const checksum = format.recordChecksum(id, codec, stored);
    if (checksum === expected) return { id, stored, codec, checksum };
    throw this.corrupted('blob', `has a value with checksum ${checksum}, expected ${expected}`, offset);
  }
}
