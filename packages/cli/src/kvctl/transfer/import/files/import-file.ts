/** A file that an import reads at any position, and what it has found in one. */
import { hash, randomUUID } from 'node:crypto';
import { closeSync, fstatSync, openSync, readSync, unlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ByteSource, RdbLibrary, RdbValue } from '@kvd/node/rdb';
import { CliError } from '../../../../errors.ts';
import { idOf, type KeyName } from '../../key-data.ts';

const READ_BYTES = 64 * 1024;
/** Keys that need no network, such as expired ones, must not starve timers and signals. */
export const ENTRIES_PER_TURN = 1024;
export const AOF_ADVICE =
  'start redis-server on it and use --from redis://…, or run "redis-cli --rdb dump.rdb" against that server and import the result';

export interface FileKey extends KeyName {
  readonly expiresAtMs: number | undefined;
  readonly value: RdbValue;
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

  /** Throws CliError CLI_BAD_INPUT. */
  static open(path: string): ImportFile {
    const descriptor = attempt(`${path} cannot be read`, () => openSync(path, 'r'));
    const stats = fstatSync(descriptor);
    if (stats.isFile()) return new ImportFile(path, descriptor);
    closeSync(descriptor);
    if (!stats.isDirectory())
      throw badInput(`${path} is not a regular file; it is read twice, so save it to one first`);
    throw badInput(
      `${path} is a directory; name an RDB file or an export. If it is Redis's appendonlydir, ${AOF_ADVICE}`,
    );
  }

  /** An empty file without a path, which disappears however the process ends. */
  static temporary(name: string): ImportFile {
    const path = join(tmpdir(), `kvctl-${randomUUID()}.rdb`);
    const descriptor = attempt(spoolProblem(), () => openSync(path, 'wx+', 0o600));
    unlinkSync(path);
    return new ImportFile(name, descriptor);
  }

  append(bytes: Buffer): void {
    attempt(spoolProblem(), () => writeFileSync(this.#descriptor, bytes));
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

  close(): void {
    if (!this.#isClosed) closeSync(this.#descriptor);
    this.#isClosed = true;
  }
}

/** Eight bytes, where the name in a set would take a hundred. */
export function hashOf(name: KeyName): number {
  return Number.parseInt(hash('sha256', idOf(name)).slice(0, 13), 16);
}

function spoolProblem(): string {
  return `the source's snapshot cannot be stored in ${tmpdir()} (TMPDIR names another directory)`;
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
