/** A file that an import reads at any position, and what it has found in one. */
import { hash, randomUUID } from 'node:crypto';
import { closeSync, createReadStream, fstatSync, openSync, readSync, unlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { createGunzip } from 'node:zlib';
import type { ByteSource, RdbLibrary, RdbValue } from '@kvd/node/rdb';
import { CliError } from '../../../../errors.ts';
import type { Terminal } from '../../../../terminal.ts';
import { idOf, type KeyName, type Sibling } from '../../key-data.ts';

const READ_BYTES = 64 * 1024;
const GZIP_MAGIC = Buffer.of(0x1f, 0x8b);
/** Keys that need no network, such as expired ones, must not starve timers and signals. */
export const ENTRIES_PER_TURN = 1024;
export const AOF_ADVICE =
  'start redis-server on it and use --from redis://…, or run "redis-cli --rdb dump.rdb" against that server and import the result';

export interface FileKey extends KeyName {
  readonly expiresAtMs: number | undefined;
  readonly value: RdbValue;
  /** All values of a string, the oldest first. If they are set, `value` and `expiresAtMs` do not count. */
  readonly siblings?: readonly Sibling[] | undefined;
}

export interface CheckOptions {
  readonly signal: AbortSignal;
  /** Accepts an export whose start or end is missing. */
  readonly allowsIncomplete: boolean;
}

/** A file that has been read once, and is valid. */
export interface CheckedFile {
  readonly file: ImportFile;
  readonly keyCount: number;
  readonly libraries: readonly RdbLibrary[];
  /** Other data that belongs to no key, in words. */
  readonly extras: readonly string[];
  /** Set for an export without the marks that would show a truncation. */
  readonly isUnmarked?: boolean;
  /** Reads the file again. */
  keys(): Iterable<FileKey>;
}

export interface OpenOptions {
  readonly signal: AbortSignal;
  readonly terminal: Pick<Terminal, 'inputStream'>;
}

/** A stream, or a function that turns the chunks of the previous stage into its own. */
type Stage = Readable | ((chunks: AsyncIterable<never>) => AsyncIterable<unknown>);

export class ImportFile implements ByteSource {
  readonly name: string;
  sizeBytes: number;
  readonly #descriptor: number;
  #isClosed = false;

  private constructor(name: string, descriptor: number) {
    this.name = name;
    this.#descriptor = descriptor;
    this.sizeBytes = fstatSync(descriptor).size;
  }

  /**
   * An import reads its input several times. So standard input (`-`), a pipe and the contents of a gzip file are first
   * copied to a temporary file. Throws CliError CLI_BAD_INPUT.
   */
  static async open(path: string, { signal, terminal }: OpenOptions): Promise<ImportFile> {
    const file =
      path === '-'
        ? await ImportFile.filled('standard input', [terminal.inputStream?.() ?? Readable.from([])], signal)
        : await ImportFile.#atPath(path, signal);
    if (!file.read(0, 0).subarray(0, GZIP_MAGIC.length).equals(GZIP_MAGIC)) return file;
    return ImportFile.filled(file.name, [file.stream(), createGunzip()], signal).finally(() => file.close());
  }

  static async #atPath(path: string, signal: AbortSignal): Promise<ImportFile> {
    const descriptor = attempt(`${path} cannot be read`, () => openSync(path, 'r'));
    const stats = fstatSync(descriptor);
    if (stats.isFile()) return new ImportFile(path, descriptor);
    if (!stats.isDirectory()) return ImportFile.filled(path, [createReadStream(path, { fd: descriptor })], signal);
    closeSync(descriptor);
    throw badInput(
      `${path} is a directory; name an RDB file or an export. If it is Redis's appendonlydir, ${AOF_ADVICE}`,
    );
  }

  /** A temporary file with what comes out of a pipeline of streams. Throws CliError. */
  static async filled(name: string, streams: readonly Stage[], signal: AbortSignal): Promise<ImportFile> {
    const file = ImportFile.temporary(name);
    const store = async (chunks: AsyncIterable<Buffer>): Promise<void> => {
      for await (const chunk of chunks) file.append(chunk);
    };
    try {
      await pipeline(...(streams as [Readable]), store, { signal });
      return file;
    } catch (cause) {
      file.close();
      signal.throwIfAborted();
      if (cause instanceof CliError) throw cause;
      const { code, message } = cause as NodeJS.ErrnoException;
      const problem = code?.startsWith('Z_') ? 'is a truncated or corrupted gzip file' : 'cannot be read';
      throw badInput(`${name} ${problem}: ${message}; nothing was imported`, cause);
    }
  }

  /** An empty file without a path, which disappears however the process ends. */
  static temporary(name: string): ImportFile {
    const path = join(tmpdir(), `kvctl-${randomUUID()}.rdb`);
    const descriptor = attempt(spoolProblem(name), () => openSync(path, 'wx+', 0o600));
    unlinkSync(path);
    return new ImportFile(name, descriptor);
  }

  append(bytes: Buffer): void {
    attempt(spoolProblem(this.name), () => writeFileSync(this.#descriptor, bytes));
    this.sizeBytes += bytes.length;
  }

  read(position: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafe(Math.min(Math.max(length, READ_BYTES), this.sizeBytes - position));
    for (let filled = 0; filled < bytes.length;) {
      const read = () => readSync(this.#descriptor, bytes, filled, bytes.length - filled, position + filled);
      const count = attempt(`${this.name} cannot be read`, read);
      if (count === 0) throw badInput(`${this.name} became shorter while it was read`);
      filled += count;
    }
    return bytes;
  }

  /** The whole file, from its start. */
  stream(): Readable {
    return Readable.from(this.#chunks(), { objectMode: false });
  }

  *#chunks(): Generator<Buffer> {
    for (let position = 0; position < this.sizeBytes; position += READ_BYTES) yield this.read(position, READ_BYTES);
  }

  close(): void {
    if (!this.#isClosed) closeSync(this.#descriptor);
    this.#isClosed = true;
  }
}

/** Eight bytes, where the name in a set would take a hundred. */
export function hashOf(name: KeyName): number {
  return Number.parseInt(hash('sha256', idOf(name)).slice(0, 13), 16);
}

function spoolProblem(name: string): string {
  return `a copy of ${name} cannot be stored in ${tmpdir()} (TMPDIR names another directory)`;
}

function attempt<Result>(problem: string, work: () => Result): Result {
  try {
    return work();
  } catch (cause) {
    throw badInput(`${problem}: ${(cause as Error).message}`, cause);
  }
}

export function badInput(message: string, cause?: unknown): CliError {
  return new CliError('CLI_BAD_INPUT', message, { cause });
}
