/** The counts of a run, as text and compared with the recorded ones. */
import { table } from '../shared/report.ts';

export const KINDS = ['default', 'consistent'] as const;
export const COMMANDS = ['SET', 'GET', 'INCR', 'HSET', 'SADD', 'LPUSH', 'RPOP', 'LRANGE', 'BullMQ'] as const;
export const RISE_PERCENT_MAX = 3;
/** The heap bytes of a consistent database differ by this much between runs of one commit. */
export const UNSTEADY_PERCENT_MAX = 10;
const MEASURES = ['calls', 'heapBytes'] as const;
const UNITS = { calls: 'calls', heapBytes: 'heap bytes' };

export type Kind = (typeof KINDS)[number];
export type Command = (typeof COMMANDS)[number];

/** A function, and its calls or heap bytes per request. */
export interface Site {
  readonly file: string;
  readonly name: string;
  readonly amount: number;
}

/** The work of one request or job, summed over the nodes. */
export interface Work {
  readonly kind: Kind;
  readonly command: Command;
  readonly calls: number;
  readonly heapBytes: number;
  readonly sites?: Readonly<Record<(typeof MEASURES)[number], readonly Site[]>>;
}

export function sumOf(sites: readonly Site[]): number {
  return sites.reduce((sum, { amount }) => sum + amount, 0);
}

export function workTable(work: readonly Work[]): string {
  const kinds = [...new Set(work.map(({ kind }) => kind))];
  const rows = Array.from(
    Map.groupBy(work, ({ command }) => command),
    ([command, each]) => [command, ...each.flatMap((counts) => MEASURES.map((measure) => `${counts[measure]}`))],
  );
  return table(['request', ...kinds.flatMap((kind) => MEASURES.map((measure) => `${kind}: ${UNITS[measure]}`))], rows);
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
    return MEASURES.flatMap((measure) => {
      const percent = (100 * (now[measure] - before[measure])) / before[measure];
      const isUnsteady = now.kind === 'consistent' && measure === 'heapBytes';
      if (percent <= (isUnsteady ? UNSTEADY_PERCENT_MAX : RISE_PERCENT_MAX)) return [];
      return `${name}: ${now[measure]} ${UNITS[measure]}, ${percent.toFixed(1)} % above the recorded ${before[measure]}`;
    });
  });
}
