/** `kvd db stat DIR`: what a directory holds, without opening an engine or changing anything. */
import { inspect, type Inspection } from '@kvd/node/engine';
import { formatTable } from '../../output.ts';
import { escapeBytes } from './bytes.ts';
import { formatSize } from '../../size.ts';
import { type DatabaseContext, findDatabase, guarded } from './database.ts';

const KEY_LETTERS_MAX = 40;

export async function runStat({ directory, print, flags }: DatabaseContext): Promise<number> {
  const path = findDatabase(directory);
  const found = await guarded(path, () => inspect(path));
  const withTables = flags['tables'] === true;
  print(jsonOf(path, found, withTables), () => [...summary(path, found), ...(withTables ? tables(found) : [])]);
  return 0;
}

type Summed = 'sizeBytes' | 'entries' | 'deletes' | 'rangeDeletes';
type LevelSummary = Readonly<Record<'level' | 'tables' | Summed, number>>;

function levelsOf({ tables }: Inspection): readonly LevelSummary[] {
  const levels = [...new Set(tables.map(({ level }) => level))].sort((a, b) => a - b);
  return levels.map((level) => {
    const own = tables.filter((table) => table.level === level);
    const sum = (name: Summed) => own.reduce((total, table) => total + table[name], 0);
    return {
      ...{ level, tables: own.length, sizeBytes: sum('sizeBytes'), entries: sum('entries') },
      ...{ deletes: sum('deletes'), rangeDeletes: sum('rangeDeletes') },
    };
  });
}

function jsonOf(directory: string, found: Inspection, withTables: boolean): unknown {
  const { tables, ...rest } = found;
  const shown = tables.map(({ smallest, largest, ...table }) => ({
    ...table,
    smallest: escapeBytes(smallest),
    largest: escapeBytes(largest),
  }));
  return { directory, ...rest, levels: levelsOf(found), ...(withTables && { tables: shown }) };
}

function summary(path: string, found: Inspection): readonly string[] {
  const { manifest, mergeOperatorName, lastSequence, tables, logs, otherFiles } = found;
  const total = (name: 'sizeBytes' | 'entries') => tables.reduce((sum, table) => sum + table[name], 0);
  const logEntries = logs.reduce((sum, { entries }) => sum + entries, 0);
  const wasClosed = logs.length > 0 && logs.at(-1)?.ending === 'clean';
  return [
    ...formatTable([
      ['directory', path],
      ['manifest', `${manifest.file}, ${manifest.edits} edits, ${formatSize(manifest.sizeBytes)}`],
      ['merge operator', mergeOperatorName === '' ? 'none' : mergeOperatorName],
      ['last sequence', String(lastSequence)],
      ['closed', wasClosed ? 'yes' : 'no: it was killed, or copied while it ran'],
      ['tables', `${tables.length}, ${formatSize(total('sizeBytes'))}, ${total('entries')} entries`],
      ['blob files', blobSummary(found)],
      ['logs', `${logs.length}, with ${logEntries} unflushed ${logEntries === 1 ? 'entry' : 'entries'}`],
      ['other files', otherFiles.length === 0 ? 'none' : otherFiles.join(' ')],
    ]),
    ...(tables.length === 0 ? [] : ['', ...levelLines(found)]),
  ];
}

function blobSummary({ blobs, blobGarbageBytes }: Inspection): string {
  if (blobs.length === 0) return 'none';
  const total = (name: 'sizeBytes' | 'values'): number => blobs.reduce((sum, file) => sum + file[name], 0);
  return `${blobs.length}, ${formatSize(total('sizeBytes'))}, ${total('values')} values, ${formatSize(blobGarbageBytes)} of garbage`;
}

function levelLines(found: Inspection): readonly string[] {
  const rows = levelsOf(found).map(({ level, tables, sizeBytes, entries, deletes, rangeDeletes }) => [
    ...[String(level), String(tables), formatSize(sizeBytes)],
    ...[String(entries), String(deletes), String(rangeDeletes)],
  ]);
  return formatTable([['LEVEL', 'TABLES', 'SIZE', 'ENTRIES', 'DELETES', 'RANGE DELETES'], ...rows]);
}

function tables({ tables: all }: Inspection): readonly string[] {
  const rows = all.map(({ level, file, sizeBytes, entries, smallest, largest }) => [
    ...[String(level), file, formatSize(sizeBytes), String(entries)],
    ...[shortened(smallest), shortened(largest)],
  ]);
  return ['', ...formatTable([['LEVEL', 'TABLE', 'SIZE', 'ENTRIES', 'FIRST KEY', 'LAST KEY'], ...rows])];
}

function shortened(key: Buffer): string {
  const text = escapeBytes(key);
  return text.length <= KEY_LETTERS_MAX ? text : `${text.slice(0, KEY_LETTERS_MAX - 1)}…`;
}
