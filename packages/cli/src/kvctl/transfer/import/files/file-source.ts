/** RDB files, exports and CSV files as an import's source. All are checked completely before the first key is offered. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type CsvOptions, checkCsvFile, isCsv } from './csv-files.ts';
import { checkExport, exportFormatOf } from './export-files.ts';
import {
  badInput,
  type CheckedFile,
  type CheckOptions,
  ENTRIES_PER_TURN,
  type FileKey,
  hashOf,
  ImportFile,
  type OpenOptions,
} from './import-file.ts';
import {
  hasExpired,
  hasSiblings,
  heldBytesOf,
  idOf,
  type KeyName,
  keyWithSiblings,
  withoutSiblings,
} from '../../key-data.ts';
import { distinctLibraries } from '../../libraries.ts';
import { checkRdbFile } from './rdb-files.ts';
import { type Source, type SourceKey, type SurveyedKey, sourceKeyOf, type Visit } from '../../source.ts';
import { TaskWindow } from '../../task-window.ts';

export interface FileOptions extends CheckOptions, OpenOptions {
  readonly dropsSiblings: boolean;
  readonly csv: CsvOptions | undefined;
}

export class FileSource implements Source {
  readonly keyCount: number;
  readonly libraries: Source['libraries'];
  readonly extras: readonly string[];
  readonly expiryErrorMs = 0;
  readonly #files: readonly CheckedFile[];
  readonly #dropsSiblings: boolean;
  /** The hashes of all keys, sorted. */
  #hashes: Float64Array | undefined;

  constructor(files: readonly CheckedFile[], dropsSiblings = false) {
    this.#dropsSiblings = dropsSiblings;
    this.#files = files;
    this.keyCount = files.reduce((sum, { keyCount }) => sum + keyCount, 0);
    const distinct = distinctLibraries(files.flatMap(({ libraries }) => libraries));
    this.libraries = distinct.libraries;
    this.extras = [...new Set([...files.flatMap(({ extras }) => extras), ...distinct.extras])];
  }

  /** Throws CliError CLI_BAD_INPUT. */
  static async open(paths: readonly string[], options: FileOptions): Promise<FileSource> {
    const files: ImportFile[] = [];
    const checked: CheckedFile[] = [];
    try {
      for (const path of paths) files.push(await ImportFile.open(path, options));
      if (options.csv !== undefined && !files.some(isCsv))
        throw badInput('--csv-key, --csv-prefix and --csv-database need a CSV file, and no input is one');
      for (const file of files) checked.push(await checkFile(file, options));
      return new FileSource(checked, options.dropsSiblings);
    } catch (error) {
      for (const file of [...files, ...checked.map((each) => each.file)]) file.close();
      throw error;
    }
  }

  /** The names of the exports that cannot show whether they are complete. */
  get unmarked(): readonly string[] {
    return this.#files.filter(({ isUnmarked }) => isUnmarked).map(({ file }) => file.name);
  }

  get isCluster(): boolean {
    return this.#files.length > 1;
  }

  async survey(visit: (key: SurveyedKey) => void): Promise<void> {
    let count = 0;
    for (const entry of this.#keys()) {
      const { database, key, value, siblings } = entry;
      if (++count % ENTRIES_PER_TURN === 0) await nextTurn();
      const found = siblings && this.#sourceKeyOf(entry);
      const foreign = value.type === 'unsupported' ? value.what : undefined;
      const isConflict = found !== undefined && 'type' in found && hasSiblings(found) && !hasExpired(found);
      visit({ database, key, foreign, hasSiblings: isConflict });
    }
  }

  async forEach(visit: Visit, only?: readonly KeyName[]): Promise<void> {
    const wanted = only && new Set(only.map(idOf));
    const window = new TaskWindow();
    let count = 0;
    for (const entry of this.#keys()) {
      if (++count % ENTRIES_PER_TURN === 0) await nextTurn();
      if (wanted?.has(idOf(entry)) === false) continue;
      const found = this.#sourceKeyOf(entry);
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
    for (const { file } of this.#files) file.close();
  }

  #sourceKeyOf(entry: FileKey): SourceKey {
    if (entry.siblings === undefined) return sourceKeyOf(entry, entry.value, entry.expiresAtMs);
    const data = keyWithSiblings(entry, entry.siblings);
    return this.#dropsSiblings ? withoutSiblings(data) : data;
  }

  *#keys(): Generator<FileKey> {
    for (const file of this.#files) yield* file.keys();
  }
}

function checkFile(file: ImportFile, options: FileOptions): Promise<CheckedFile> {
  if (file.sizeBytes === 0)
    throw badInput(`${file.name} is empty: the export found no keys, or the command that wrote it has failed`);
  if (isCsv(file)) return checkCsvFile(file, options.csv ?? {}, options.signal);
  const format = exportFormatOf(file);
  return format === undefined ? checkRdbFile(file, options.signal) : checkExport(file, format, options);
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
