/** The counts of a run, as text and compared with the recorded ones. */
import { table } from '../../shared/report.ts';
import { EVERYDAY } from './everyday.ts';

export const KINDS = ['default', 'consistent'] as const;
export const COMMANDS = [
  ...(['SET', 'GET', 'INCR', 'HSET', 'SADD', 'LPUSH', 'RPOP', 'LRANGE', 'BullMQ'] as const),
  ...(Object.keys(EVERYDAY) as (keyof typeof EVERYDAY)[]),
] as const;
/** The rows of outage-meter.ts. */
export const OUTAGE_ROWS = ['SET, all up', 'SET, one down', 'catch-up'] as const;
export const RISE_PERCENT_MAX = 3;
const MEASURES = ['calls', 'heapBytes'] as const;
const IO_MEASURES = ['engineReads', 'cursors', 'messages', 'syncs', 'loggedBytes'] as const;
const UNITS = {
  calls: 'calls',
  heapBytes: 'heap bytes',
  engineReads: 'engine reads',
  cursors: 'cursors',
  messages: 'messages',
  syncs: 'syncs',
  loggedBytes: 'logged bytes',
};
/** A periodic job may add this much to a request's share of a rare operation. */
const RISE_MIN = 0.1;

export type IoCounts = Readonly<Record<(typeof IO_MEASURES)[number], number>>;

export type Kind = (typeof KINDS)[number];
export type Command = (typeof COMMANDS)[number];

/** A function, and its calls or heap bytes per request. */
export interface Site {
  readonly file: string;
  readonly name: string;
  readonly amount: number;
}

/** The work of one request or job, summed over the nodes. */
export interface Work extends IoCounts {
  readonly kind: Kind;
  readonly command: Command | (typeof OUTAGE_ROWS)[number];
  readonly calls: number;
  readonly heapBytes: number;
  readonly sites?: Readonly<Record<(typeof MEASURES)[number], readonly Site[]>>;
}

export function sumOf(sites: readonly Site[]): number {
  return sites.reduce((sum, { amount }) => sum + amount, 0);
}

export function workTable(work: readonly Work[]): string {
  const measures = [...MEASURES, ...IO_MEASURES];
  const tableOf = ([kind, rows]: readonly [Kind, readonly Work[]]): string =>
    table(
      [`${kind} database`, ...measures.map((measure) => UNITS[measure])],
      rows.map((row) => [row.command, ...measures.map((measure) => `${row[measure]}`)]),
    );
  return Array.from(
    Map.groupBy(work, ({ kind }) => kind),
    tableOf,
  ).join('\n\n');
}

/** The `count` largest sites of each measure, by file. A file's total includes the functions that are not listed. */
export function topSites(work: Work, count: number): string {
  const line = (amount: number, text: string): string => `${amount.toFixed(1).padStart(10)}  ${text}`;
  return MEASURES.flatMap((measure) => {
    const sites = (work.sites?.[measure] ?? []).toSorted((a, b) => b.amount - a.amount);
    const totalOf = (file: string): number => sumOf(sites.filter((site) => site.file === file));
    const lines = [...Map.groupBy(sites.slice(0, count), ({ file }) => file)]
      .sort(([a], [b]) => totalOf(b) - totalOf(a))
      .flatMap(([file, top]) => [
        line(totalOf(file), file),
        ...top.map(({ amount, name }) => `    ${line(amount, name)}`),
      ]);
    return [`${work.command}, ${work.kind}: ${work[measure]} ${UNITS[measure]}`, ...lines, ''];
  }).join('\n');
}

/** One line for each count that has risen too much, or has no record. */
export function regressions(work: readonly Work[], recorded: readonly Work[]): string[] {
  return work.flatMap((now) => {
    const name = `${now.command}, ${now.kind}`;
    const before = recorded.find(({ kind, command }) => kind === now.kind && command === now.command);
    if (before === undefined) return [`${name}: nothing is recorded`];
    return [...MEASURES, ...IO_MEASURES].flatMap((measure) => {
      if (now[measure] - before[measure] <= RISE_MIN) return [];
      const percent = (100 * (now[measure] - before[measure])) / before[measure];
      if (percent <= RISE_PERCENT_MAX) return [];
      return `${name}: ${now[measure]} ${UNITS[measure]}, ${percent.toFixed(1)} % above the recorded ${before[measure]}`;
    });
  });
}
