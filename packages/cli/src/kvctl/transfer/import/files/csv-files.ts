/**
 * Reads CSV files as spreadsheets save them. The first row names the columns, and each further row is a key: a string if
 * the only other column is `value`, and otherwise a hash. The rows are rewritten as an NDJSON export, which is imported.
 */
import { CsvError, parse } from 'csv-parse';
import { parse as parseSync } from 'csv-parse/sync';
import { shown } from '../../../../byte-text.ts';
import { decodeText, encodingOf } from '../../../../input-files.ts';
import { checkExport } from './export-files.ts';
import { badInput, type CheckedFile, ImportFile } from './import-file.ts';
import { readJsonPiece } from './json-pieces.ts';

export interface CsvOptions {
  /** @default 'key' */
  readonly keyColumn?: string | undefined;
  readonly keyPrefix?: string | undefined;
  /** @default 0 */
  readonly database?: number;
}

interface Row {
  readonly record: readonly string[];
  readonly info: { readonly lines: number };
}

const DELIMITERS = [',', ';', '\t', '|'];
const DIALECT = {
  record_delimiter: ['\r\n', '\n', '\r'],
  skip_records_with_empty_values: true,
  // Rows may leave out empty cells at their end. A longer row is refused below.
  relax_column_count: true,
};
/** Excel reads the delimiter from such a first line. */
const SEPARATOR_LINE = /^"?sep=(.)"?(?:\r\n|\n|\r)/i;
/** The start of an RDB file, an export or an append-only file. */
const OTHER_FORMAT = /^(?:REDIS\d|VALKEY\d|\{|\*\d|#TS:)/;
const WRITE_CHARACTERS = 64 * 1024;

/** A name with .csv or .tsv decides. Without one, the first line must be text with a delimiter. */
export function isCsv(file: ImportFile): boolean {
  if (/\.[ct]sv(?:\.gz)?$/i.test(file.name) && file.read(0, 0).toString('latin1', 0, 2) !== 'PK') return true;
  const [line = ''] = decodeText(file.read(0, 0))
    .trimStart()
    .split(/[\r\n]/, 1);
  const isText = !/[^\P{Cc}\t]/u.test(line);
  return isText && !OTHER_FORMAT.test(line) && DELIMITERS.some((delimiter) => line.includes(delimiter));
}

/** Closes `file`, and returns its rewritten form. Throws CliError CLI_BAD_INPUT. */
export async function checkCsvFile(file: ImportFile, options: CsvOptions, signal: AbortSignal): Promise<CheckedFile> {
  const { keyColumn = 'key' } = options;
  const start = decodeText(file.read(0, 0));
  const [, named] = SEPARATOR_LINE.exec(start) ?? [];
  const dialect = { ...DIALECT, from_line: named === undefined ? 1 : 2 };
  const headers = (named === undefined ? DELIMITERS : [named]).map((delimiter) => ({
    delimiter,
    names: headerOf(start, { ...dialect, delimiter }),
  }));
  const { delimiter } = headers.find(({ names }) => indexOf(names, keyColumn) >= 0) ?? {};
  if (delimiter === undefined) {
    const [{ names }] = headers.toSorted((a, b) => b.names.length - a.names.length) as [(typeof headers)[number]];
    throw badInput(
      `${file.name} has no column "${keyColumn}": its first row is ${JSON.stringify(names).slice(0, 300)}. The first row must name the columns, and --csv-key names the one with the keys`,
    );
  }
  const stages = [
    file.stream(),
    (chunks: AsyncIterable<Buffer>) => decoded(chunks, file),
    parse({ ...dialect, delimiter, info: true }),
    (rows: AsyncIterable<Row>) => linesOf(rows, file.name, options),
  ];
  const rewritten = await ImportFile.filled(file.name, stages, signal).finally(() => file.close());
  try {
    const checked = await checkExport(rewritten, readJsonPiece, { signal, allowsIncomplete: false }, ({ key }) => {
      throw badInput(
        `${file.name} has several rows for the key "${shown(key)}"; remove all but one, or name a unique column with --csv-key`,
      );
    });
    return { ...checked, isUnmarked: false };
  } catch (error) {
    rewritten.close();
    throw error;
  }
}

async function* decoded(chunks: AsyncIterable<Buffer>, file: ImportFile): AsyncGenerator<string> {
  const decoder = new TextDecoder(encodingOf(file.read(0, 0)), { fatal: true });
  const decode = (chunk?: Buffer): string => {
    try {
      return decoder.decode(chunk, { stream: chunk !== undefined });
    } catch (cause) {
      throw badInput(`${file.name} is not valid ${decoder.encoding.toUpperCase()}; save it as "CSV UTF-8"`, cause);
    }
  };
  for await (const chunk of chunks) yield decode(chunk);
  yield decode();
}

/** Empty if the first row cannot be read in this dialect. */
function headerOf(text: string, dialect: typeof DIALECT & { readonly delimiter: string }): readonly string[] {
  try {
    return parseSync(text, { ...dialect, to: 1 })[0] ?? [];
  } catch (error) {
    if (error instanceof CsvError) return [];
    throw error;
  }
}

function indexOf(names: readonly string[], wanted: string): number {
  return names.findIndex((name) => name.trim().toLowerCase() === wanted.trim().toLowerCase());
}

async function* linesOf(rows: AsyncIterable<Row>, name: string, options: CsvOptions): AsyncGenerator<Buffer> {
  let lineOf: ((cells: readonly string[]) => string) | undefined;
  let [text, count] = ['', 0];
  for await (const { record, info } of rows) {
    try {
      if (lineOf === undefined) lineOf = rowReader(record, options);
      else [text, count] = [text + lineOf(record), count + 1];
    } catch (cause) {
      throw badInput(`${name}, line ${info.lines}: ${(cause as Error).message}; nothing was imported`, cause);
    }
    if (text.length < WRITE_CHARACTERS) continue;
    yield Buffer.from(text);
    text = '';
  }
  if (count === 0) throw badInput(`${name} has no rows below its header`);
  yield Buffer.from(text);
}

/** Returns the function that turns a row into a line of an export. Both throw SyntaxError. */
function rowReader(header: readonly string[], options: CsvOptions): (cells: readonly string[]) => string {
  const { keyColumn = 'key', keyPrefix = '', database = 0 } = options;
  const names = header.map((name) => name.trim());
  const keyAt = indexOf(names, keyColumn);
  const columns = [...names.entries()].filter(([at, name]) => at !== keyAt && name !== '');
  const repeated = names.find((name, at) => name !== '' && names.indexOf(name) !== at);
  if (repeated !== undefined) throw new SyntaxError(`two columns are named "${repeated}"; rename one`);
  if (columns.length === 0) throw new SyntaxError('there is no column beside the keys; add one named "value"');
  const valueAt = columns.length === 1 ? indexOf(names.with(keyAt, ''), 'value') : -1;
  return (cells) => {
    const unnamed = cells.findIndex((cell, at) => cell !== '' && !names[at]);
    if (unnamed >= 0)
      throw new SyntaxError(`column ${unnamed + 1} has a value but no name; name it, or quote a cell with a delimiter`);
    if (!cells[keyAt]) throw new SyntaxError(`the cell "${names[keyAt]}" is empty, so the row has no key`);
    const key = keyPrefix + cells[keyAt];
    if (valueAt >= 0) return `${JSON.stringify({ database, key, type: 'string', value: cells[valueAt] ?? '' })}\n`;
    const elements = columns.map(([at, field]) => ({ field, value: cells[at] ?? '' }));
    return `${JSON.stringify({ database, key, type: 'hash', elements })}\n`;
  };
}
