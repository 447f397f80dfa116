/**
 * Names of the files in an engine's directory. A number is issued once, ever, for all kinds of file alike, so
 * a name never comes back with another meaning (docs/internals/formats.md "Conventions").
 */
import { LOCK_FILE_NAME } from './directory-lock.ts';

/** No other program is expected to use this prefix, so it proves that a file is the engine's. */
const UNFINISHED = 'kvd-unfinished-';

export const CURRENT_FILE = 'CURRENT';
export const CURRENT_TEMPORARY_FILE: string = unfinishedName('CURRENT.tmp');
/** Unreferenced tables and blob files found at open are moved here, and removed at the open after. */
export const TRASH_DIRECTORY = 'trash';

/** The next CURRENT, and the next LOCK of some process. */
const TEMPORARY = /^(CURRENT|LOCK\.\d+)\.tmp$/;

const NAMES = {
  table: tableFileName,
  blob: blobFileName,
  log: logFileName,
  manifest: manifestFileName,
  marker: markerFileName,
};

export type FileName =
  | { readonly type: keyof typeof NAMES | 'unfinished'; readonly number: number }
  | { readonly type: 'current' | 'temporary' | 'unknown' };

export function tableFileName(number: number): string {
  return `${pad(number)}.sst`;
}

export function blobFileName(number: number): string {
  return `${pad(number)}.blob`;
}

export function logFileName(number: number): string {
  return `${pad(number)}.log`;
}

export function manifestFileName(number: number): string {
  return `MANIFEST-${pad(number)}`;
}

/** An empty file. It says that the MANIFEST has durably issued the number. */
export function markerFileName(number: number): string {
  return `INGESTED-${pad(number)}`;
}

/** The name of a file while it is being written. */
export function unfinishedName(name: string): string {
  return `${UNFINISHED}${name}`;
}

/** What a name stands for. Names that the engine does not make are `unknown`, and are left alone. */
export function parseFileName(name: string): FileName {
  if (name === CURRENT_FILE) return { type: 'current' };
  if (name.startsWith(UNFINISHED)) return parseUnfinished(name.slice(UNFINISHED.length));
  const manifest = /^MANIFEST-(\d{6,16})$/.exec(name);
  if (manifest !== null) return numbered('manifest', manifest[1] as string, name);
  const marker = /^INGESTED-(\d{6,16})$/.exec(name);
  if (marker !== null) return numbered('marker', marker[1] as string, name);
  const numberedFile = /^(\d{6,16})\.(sst|blob|log)$/.exec(name);
  if (numberedFile === null) return { type: 'unknown' };
  return numbered(
    numberedFile[2] === 'sst' ? 'table' : (numberedFile[2] as 'blob' | 'log'),
    numberedFile[1] as string,
    name,
  );
}

/** Whether an engine makes files of this name. Code that removes an engine's files must leave all others alone. */
export function isEngineFile(name: string): boolean {
  return name === LOCK_FILE_NAME || parseFileName(name).type !== 'unknown';
}

/** The number in a path or a name. Undefined if it names no file of that type. */
export function numberOfFile(type: 'table' | 'blob', path: string | undefined): number | undefined {
  const name = parseFileName(path?.slice(path.lastIndexOf('/') + 1) ?? '');
  return name.type === type ? name.number : undefined;
}

function parseUnfinished(name: string): FileName {
  if (TEMPORARY.test(name)) return { type: 'temporary' };
  const file = parseFileName(name);
  return 'number' in file ? { type: 'unfinished', number: file.number } : { type: 'unknown' };
}

function numbered(type: keyof typeof NAMES, digits: string, name: string): FileName {
  const number = Number(digits);
  return NAMES[type](number) === name ? { type, number } : { type: 'unknown' };
}

function pad(number: number): string {
  return String(number).padStart(6, '0');
}

/** The numbers of the files of that type among the names, ascending from `least`. */
export function fileNumbers(names: readonly string[], type: keyof typeof NAMES, least = 0): number[] {
  const numbers = names.map(parseFileName).flatMap((file) => (file.type === type ? [file.number] : []));
  return numbers.filter((number) => number >= least).sort((a, b) => a - b);
}
