/**
 * A table in memory, on its way from one engine to another. All its entries are puts at sequence 0.
 *
 *   the bytes of the table file | their CRC-32, u32 little-endian
 */
import { Buffer } from 'node:buffer';
import { crc32 } from '../encoding/checksum.ts';
import { KIND_PUT, KIND_SEEK, makeInternalKey, SEQUENCE_MAX, userKeyOf } from '../encoding/internal-key.ts';
import { type Engine, partsOf } from '../engine.ts';
import { LsmError } from '../errors.ts';
import type { File, FileSystem } from '../file-system/file-system.ts';
import { codecOfLevel } from '../options.ts';
import { decodeFooter, FOOTER_BYTES, type Footer, indexBlockBytesOf } from '../sstable/format.ts';
import { createReadCounters } from '../sstable/read-counters.ts';
import { INGESTED_SEQUENCE } from '../sstable/table-builder.ts';
import { type TableProperties, TableReader } from '../sstable/table-reader.ts';
import { TableWriter } from '../sstable/table-writer.ts';
import { LEVELS } from '../version/version.ts';

const CHECKSUM_BYTES = 4;
/** Stands for the path in error messages. */
const NAME = 'the received table';

export class TableImageBuilder {
  readonly #writer: TableWriter;
  readonly #pieces: Buffer[] = [];

  /** The table gets the engine's codec, block size and filter. */
  constructor(engine: Engine) {
    const { options, dependencies } = partsOf(engine);
    const { blockSizeBytes, bloomBitsPerKey } = options;
    const salt = [dependencies.random.uint32(), dependencies.random.uint32()] as const;
    const file = appendingTo(this.#pieces);
    const codec = codecOfLevel(options.codec, LEVELS - 1);
    const indexBlockSizeBytes = indexBlockBytesOf(LEVELS - 1);
    this.#writer = new TableWriter(file, { codec, blockSizeBytes, indexBlockSizeBytes, bloomBitsPerKey, salt });
  }

  get sizeBytes(): number {
    return this.#writer.sizeBytesEstimate;
  }

  /** Keys must ascend. Both arguments are copied. */
  put(key: Uint8Array, value: Buffer): void {
    this.#writer.add(makeInternalKey(key, INGESTED_SEQUENCE, KIND_PUT), value);
  }

  /** Returns no bytes if there is no entry. */
  finish(): Buffer {
    if (this.#writer.entries === 0) return Buffer.alloc(0);
    const checksum = Buffer.alloc(CHECKSUM_BYTES);
    checksum.writeUInt32LE(this.#writer.finish().checksum);
    return Buffer.concat([...this.#pieces, checksum]);
  }
}

export class TableImage {
  /** The bytes of the table file. */
  readonly file: Buffer;
  readonly checksum: number;
  readonly salt: Footer['salt'];
  readonly #reader: TableReader;

  /** Keeps the bytes. Throws LSM_CORRUPTION unless they match their checksum. */
  constructor(bytes: Buffer) {
    if (bytes.length < FOOTER_BYTES + CHECKSUM_BYTES) throw corrupted('size', 'is truncated');
    const file = (this.file = bytes.subarray(0, -CHECKSUM_BYTES));
    this.checksum = bytes.readUInt32LE(file.length);
    if (crc32(file) !== this.checksum) throw corrupted('checksum', 'does not match its checksum');
    this.salt = decodeFooter(file.subarray(-FOOTER_BYTES), NAME).salt;
    const opened: Pick<File, 'read' | 'size' | 'close'> = {
      read: (target, position) => file.copy(target, 0, position),
      size: () => file.length,
      close: () => {},
    };
    const fileSystem: Pick<FileSystem, 'open'> = { open: () => opened as File };
    const table = { path: NAME, sizeBytes: file.length, salt: this.salt, counters: createReadCounters() };
    this.#reader = TableReader.openSync({ ...table, fileSystem: fileSystem as FileSystem });
  }

  get properties(): TableProperties {
    return this.#reader.properties;
  }

  /** Copies of the entries whose keys begin with the prefix, in order. */
  *entries(prefix: Buffer = Buffer.alloc(0)): Generator<readonly [key: Buffer, value: Buffer]> {
    const iterator = this.#reader.iterator();
    for (iterator.seek(makeInternalKey(prefix, SEQUENCE_MAX, KIND_SEEK)); iterator.valid(); iterator.next()) {
      const key = userKeyOf(iterator.key());
      if (!prefix.equals(key.subarray(0, prefix.length))) return;
      yield [Buffer.from(key), Buffer.from(iterator.value())];
    }
  }
}

/** A file in memory, for writers that only append and sync. */
export function appendingTo(pieces: Buffer[]): File {
  const file: Pick<File, 'write' | 'syncNow'> = {
    write: (bytes) => void pieces.push(Buffer.from(bytes)),
    syncNow: () => {},
  };
  return file as File;
}

function corrupted(kind: string, what: string): LsmError {
  return new LsmError('LSM_CORRUPTION', `${NAME} ${what}`, { kind });
}
