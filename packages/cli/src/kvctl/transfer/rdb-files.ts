/** RDB files as the source of an import. A file is checked completely before its first key is offered. */
import { hash, randomUUID } from 'node:crypto';
import { closeSync, fstatSync, openSync, readSync, unlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type ByteSource, checkRdb, NodeError, type RdbSummary, readRdb } from '@kvd/node/rdb';
import { CliError } from '../../errors.ts';
import { heldBytesOf, idOf, type KeyName, STRING_BYTES_MAX } from './key-data.ts';
import { distinctLibraries } from './libraries.ts';
import { type Source, type SurveyedKey, sourceKeyOf, type Visit } from './source.ts';
import { TaskWindow } from './task-window.ts';

const READ_BYTES = 64 * 1024;
/** Keys that need no network, such as expired ones, must not starve timers and signals. */
const ENTRIES_PER_TURN = 1024;
/** A command, a timestamp, or a line of the manifest. */
const AOF_START = /^(?:\*\d+\r\n|#TS:|file \S+ seq )/;
const AOF_ADVICE =
  'start redis-server on it and use --from redis://…, or run "redis-cli --rdb dump.rdb" against that server and import the result';

export class RdbFile implements ByteSource {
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
  static open(path: string): RdbFile {
    const descriptor = attempt(`${path} cannot be read`, () => openSync(path, 'r'));
    const stats = fstatSync(descriptor);
    if (stats.isFile()) return new RdbFile(path, descriptor);
    closeSync(descriptor);
    if (!stats.isDirectory())
      throw badInput(`${path} is not a regular file; it is read twice, so save it to one first`);
    throw badInput(`${path} is a directory; name an RDB file. If it is Redis's appendonlydir, ${AOF_ADVICE}`);
  }

  /** An empty file without a path, which disappears however the process ends. */
  static temporary(name: string): RdbFile {
    const path = join(tmpdir(), `kvctl-${randomUUID()}.rdb`);
    const descriptor = attempt(spoolProblem(), () => openSync(path, 'wx+', 0o600));
    unlinkSync(path);
    return new RdbFile(name, descriptor);
  }

  append(bytes: Buffer): void {
    attempt(spoolProblem(), () => writeFileSync(this.#descriptor, bytes));
    this.sizeBytes += bytes.length;
  }

  read(position: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafe(Math.min(Math.max(length, READ_BYTES), this.sizeBytes - position));
    for (let filled = 0; filled < bytes.length; ) {
      const read = () => readSync(this.#descriptor, bytes, filled, bytes.length - filled, position + filled);
      const count = attempt(`${this.name} cannot be read`, read);
      if (count === 0) throw badInput(`${this.name} became shorter while it was read`);
      filled += count;
    }
    return bytes;
  }

  /** Throws CliError CLI_BAD_INPUT. */
  async check(signal: AbortSignal): Promise<RdbSummary> {
    const aofError = badInput(
      `${this.name} is part of an append-only file (AOF), which kvctl does not read; ${AOF_ADVICE}`,
    );
    if (AOF_START.test(this.read(0, 0).toString('latin1', 0, 300))) throw aofError;
    const steps = checkRdb(this, STRING_BYTES_MAX);
    try {
      for (let step = steps.next(); ; step = steps.next()) {
        if (step.done && step.value.isAofBase) throw aofError;
        if (step.done) return step.value;
        await nextTurn();
        signal.throwIfAborted();
      }
    } catch (cause) {
      if (!(cause instanceof NodeError)) throw cause;
      throw badInput(
        `${this.name} is not a valid RDB file: ${cause.message}; nothing was imported. If Redis can load it, import from that server with --from`,
        cause,
      );
    }
  }

  /** The database that the replication stream is in after this snapshot. A primary begins with SELECT anyway. */
  streamDatabase(): number {
    try {
      for (const entry of readRdb(this, STRING_BYTES_MAX)) {
        if (entry.kind !== 'aux') break;
        if (entry.name === 'repl-stream-db') return Math.max(0, Number(entry.value));
      }
    } catch (error) {
      // `check` reports it.
      if (!(error instanceof NodeError)) throw error;
    }
    return 0;
  }

  close(): void {
    if (!this.#isClosed) closeSync(this.#descriptor);
    this.#isClosed = true;
  }
}

export class RdbSource implements Source {
  readonly keyCount: number;
  readonly libraries: Source['libraries'];
  readonly extras: readonly string[];
  readonly expiryErrorMs = 0;
  readonly #files: readonly RdbFile[];
  /** A sorted hash of each key: eight bytes, where a set of the names would take a hundred. */
  #hashes: Float64Array | undefined;

  /** The files must have passed their check. */
  constructor(files: readonly RdbFile[], summaries: readonly RdbSummary[]) {
    this.#files = files;
    this.keyCount = summaries.reduce((sum, { keys }) => sum + keys, 0);
    const distinct = distinctLibraries(summaries.flatMap(({ libraries }) => [...(libraries?.values() ?? [])]));
    const others = summaries.flatMap(({ extras, libraries }) => extras.filter((extra) => !libraries?.has(extra)));
    this.libraries = distinct.libraries;
    this.extras = [...new Set([...others, ...distinct.extras])];
  }

  /** Throws CliError CLI_BAD_INPUT. */
  static async open(paths: readonly string[], signal: AbortSignal): Promise<RdbSource> {
    const files: RdbFile[] = [];
    const summaries: RdbSummary[] = [];
    try {
      for (const path of paths) files.push(RdbFile.open(path));
      for (const file of files) summaries.push(await file.check(signal));
      return new RdbSource(files, summaries);
    } catch (error) {
      for (const file of files) file.close();
      throw error;
    }
  }

  get isCluster(): boolean {
    return this.#files.length > 1;
  }

  async survey(visit: (key: SurveyedKey) => void): Promise<void> {
    let count = 0;
    for (const { database, key, value } of this.#keys()) {
      if (++count % ENTRIES_PER_TURN === 0) await nextTurn();
      visit({ database, key, foreign: value.type === 'unsupported' ? value.what : undefined });
    }
  }

  async forEach(visit: Visit, only?: readonly KeyName[]): Promise<void> {
    const wanted = only && new Set(only.map(idOf));
    const window = new TaskWindow();
    let count = 0;
    for (const entry of this.#keys()) {
      if (++count % ENTRIES_PER_TURN === 0) await nextTurn();
      if (wanted?.has(idOf(entry)) === false) continue;
      const found = sourceKeyOf(entry, entry.value, entry.expiresAtMs);
      await window.add(() => visit(found), 'reason' in found ? 0 : heldBytesOf(found));
    }
    await window.drain();
  }

  async lacking(names: readonly KeyName[]): Promise<readonly KeyName[]> {
    if (this.#hashes === undefined) {
      this.#hashes = new Float64Array(this.keyCount);
      let count = 0;
      for (const entry of this.#keys()) this.#hashes[count++] = hashOf(entry);
      this.#hashes.sort();
    }
    const hashes = this.#hashes;
    return names.filter((name) => !includesSorted(hashes, hashOf(name)));
  }

  close(): void {
    for (const file of this.#files) file.close();
  }

  *#keys() {
    for (const file of this.#files) {
      for (const entry of readRdb(file, STRING_BYTES_MAX)) if (entry.kind === 'key') yield entry;
    }
  }
}

function hashOf(name: KeyName): number {
  return Number.parseInt(hash('sha256', idOf(name)).slice(0, 13), 16);
}

function includesSorted(values: Float64Array, value: number): boolean {
  let [low, high] = [0, values.length];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if ((values[middle] as number) < value) low = middle + 1;
    else high = middle;
  }
  return values[low] === value;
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

function badInput(message: string, cause?: unknown): CliError {
  return new CliError('CLI_BAD_INPUT', message, { cause });
}
