/** Writes a table outside of any engine, to be ingested by one: the way to load much data at once. */
import { Buffer } from 'node:buffer';
import { type Data, keyBytesOf, valueBytesOf } from '../arguments.ts';
import { LsmError } from '../errors.ts';
import type { File, FileSystem } from '../file-system/file-system.ts';
import { NodeFileSystem } from '../file-system/node-file-system.ts';
import { KIND_DELETE, KIND_PUT, makeInternalKey } from '../encoding/internal-key.ts';
import { typed } from '../file-system/io-error.ts';
import { NodeRandom } from '../runtime/node-random.ts';
import { checkCallOptions, type CodecName, resolveOptions } from '../options.ts';
import { TableWriter } from './table-writer.ts';
import type { Random } from '../runtime/timers.ts';

export interface TableBuilderOptions {
  /** @default 'snappy' */
  readonly codec?: CodecName;
  /** @default 4096 */
  readonly blockSizeBytes?: number;
  /** @default 10 */
  readonly bloomBitsPerKey?: number;
}

export interface TableBuilderDependencies {
  readonly fileSystem: FileSystem;
  readonly random: Random;
}

const NO_VALUE = Buffer.alloc(0);

/** The sequence of all entries: the engine that takes the table in gives them theirs. */
export const INGESTED_SEQUENCE = 0;

export class TableBuilder {
  readonly path: string;
  readonly #file: File;
  readonly #fileSystem: FileSystem;
  readonly #writer: TableWriter;
  #lastKey: Buffer | undefined;
  /** The file is closed: it is whole, or has been removed. */
  #isOver = false;

  /** Creates the file, which must not exist. Throws LSM_OPTIONS, LSM_IO, LSM_NO_SPACE. */
  constructor(path: string, options: TableBuilderOptions = {}, dependencies: Partial<TableBuilderDependencies> = {}) {
    checkCallOptions('table', options);
    const { blockSizeBytes, bloomBitsPerKey } = resolveOptions(options);
    const { codec = 'snappy' } = options;
    const random = dependencies.random ?? new NodeRandom();
    this.path = path;
    this.#fileSystem = dependencies.fileSystem ?? new NodeFileSystem();
    this.#file = this.#guard('create', () => this.#fileSystem.open(path, 'create'));
    const salt = [random.uint32(), random.uint32()] as const;
    this.#writer = new TableWriter(this.#file, { codec, blockSizeBytes, bloomBitsPerKey, salt });
  }

  get entries(): number {
    return this.#writer.entries;
  }

  /** Size of the file so far, roughly. */
  get sizeBytes(): number {
    return this.#writer.sizeBytesEstimate;
  }

  /** Keys must come in ascending order, each once; both are copied. RangeError if not, LSM_CLOSED behind `finish`. */
  put(key: Data, value: Data): this {
    return this.#add(keyBytesOf(key), valueBytesOf(value), KIND_PUT);
  }

  /** Ingesting the table deletes the key. */
  delete(key: Data): this {
    return this.#add(keyBytesOf(key), NO_VALUE, KIND_DELETE);
  }

  /** Writes the rest and syncs the file. Throws RangeError without entries, LSM_IO, LSM_NO_SPACE. */
  finish(): void {
    this.#assertOpen();
    if (this.#writer.entries === 0) throw new RangeError('a table needs at least one entry');
    this.#guard('write', () => {
      this.#writer.finish();
      this.#file.close();
    });
    this.#isOver = true;
  }

  /** Gives up: closes and removes the file. A table that is finished stays. */
  abandon(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#guard('remove', () => {
      this.#file.close();
      this.#fileSystem.unlink(this.path);
    });
  }

  #add(key: Buffer, value: Buffer, kind: number): this {
    this.#assertOpen();
    if (this.#lastKey !== undefined && Buffer.compare(this.#lastKey, key) >= 0)
      throw new RangeError('keys of a table must come in ascending order, each once');
    this.#guard('write', () => this.#writer.add(makeInternalKey(key, INGESTED_SEQUENCE, kind), value));
    this.#lastKey = Buffer.from(key);
    return this;
  }

  #assertOpen(): void {
    if (this.#isOver) throw new LsmError('LSM_CLOSED', `${this.path} is finished: it takes no more entries`);
  }

  #guard<T>(action: string, work: () => T): T {
    try {
      return work();
    } catch (error) {
      throw typed(error, action, this.path);
    }
  }
}
