/** The results of a run: as data and as Markdown tables. */
import type { Machine } from '../../shared/machine.ts';
import { table } from '../../shared/report.ts';
import { median } from '../../shared/results.ts';
import type { Comparison } from './compare.ts';
import { VALUE_BYTES } from '../../shared/entries.ts';
import { METRICS, RATE_UNIT, type Settings } from './options.ts';

/** One workload at one size. The records are keyed by engine. */
export interface Row {
  readonly entries: number;
  readonly workload: string;
  /** More is better for ops/s, and less is better for every other unit. */
  readonly unit: string;
  readonly medians: Readonly<Record<string, number>>;
  /** kvd's median ÷ the peer's median. */
  readonly ratios: Readonly<Record<string, number>>;
  readonly runs: Readonly<Record<string, readonly number[]>>;
  readonly failed?: readonly string[];
}

export interface Results extends Pick<Settings, 'sizes' | 'runs' | 'seconds' | 'fillSeconds' | 'subjects'> {
  readonly machine: Machine;
  readonly versions: Readonly<Record<string, string>>;
  readonly skipped: readonly string[];
  readonly errors: readonly string[];
  readonly rows: readonly Row[];
}

const significant = (value: number, digits: number): number => Number(value.toPrecision(digits));

export function rowsOf({ series }: Pick<Comparison, 'series'>, { sizes, workloads }: Settings): Row[] {
  const metrics = METRICS.filter(({ name }) => workloads.includes(name));
  return sizes.flatMap((entries) =>
    metrics.map(({ name, job, figure, unit }): Row => {
      const own = series.filter(
        (one) => one.entries === entries && one.job === job && (job !== 'load' || one.valueBytes === VALUE_BYTES),
      );
      const runs: Record<string, number[]> = {};
      const medians: Record<string, number> = {};
      for (const { subject, runs: outcomes } of own) {
        const values = outcomes.map((outcome) => outcome[figure] ?? Number.NaN).filter(Number.isFinite);
        if (values.length === 0) continue;
        runs[subject] = values.map((value) => significant(value, 4));
        medians[subject] = significant(median(values), 4);
      }
      const { kvd, ...peers } = medians;
      const ratios: Record<string, number> = {};
      if (kvd !== undefined)
        for (const [peer, value] of Object.entries(peers)) ratios[peer] = significant(kvd / value, 3);
      const failed = own.filter(({ error }) => error !== undefined).map(({ subject }) => subject);
      return { entries, workload: name, unit, medians, ratios, runs, ...(failed.length > 0 && { failed }) };
    }),
  );
}

/** One line per row. */
export function toJson({ rows, ...head }: Results): string {
  return `${JSON.stringify(head).slice(0, -1)},"rows":[\n${rows.map((row) => JSON.stringify(row)).join(',\n')}\n]}\n`;
}

export function short(value: number): string {
  const rounded = significant(value, 3);
  if (rounded >= 1e6) return `${rounded / 1e6}M`;
  return rounded >= 1e3 ? `${rounded / 1e3}k` : `${Number(rounded.toFixed(2))}`;
}

export const label = ({ workload, unit }: Row): string => (unit === RATE_UNIT ? workload : `${workload} (${unit})`);
const formatRatio = (ratio: number): string => ratio.toFixed(ratio >= 10 ? 0 : 2);

function ratioToBestPeer({ ratios, unit }: Row): string {
  const all = Object.values(ratios);
  return all.length === 0 ? '-' : formatRatio(unit === RATE_UNIT ? Math.min(...all) : Math.max(...all));
}

function cell({ medians, ratios, failed }: Row, subject: string): string {
  const [value, ratio] = [medians[subject], ratios[subject]];
  if (value === undefined) return failed?.includes(subject) ? 'error' : '-';
  return ratio === undefined ? short(value) : `${short(value)} ${`(${formatRatio(ratio)})`.padStart(6)}`;
}

export function tables(results: Results): string {
  const { sizes, subjects, rows, runs } = results;
  const bySize = sizes.map((entries) =>
    table(
      [`${short(entries)} entries`, ...subjects, 'kvd ÷ best peer'],
      rows
        .filter((row) => row.entries === entries)
        .map((row) => [label(row), ...subjects.map((subject) => cell(row, subject)), ratioToBestPeer(row)]),
    ),
  );
  const legend = `Operations per second, medians of ${runs} ${runs === 1 ? 'run' : 'runs'}; kvd ÷ peer in brackets. In a row with a unit, less is better.`;
  return [...bySize, legend, ...scalingTable(results)].join('\n\n');
}

function scalingTable({ sizes, rows }: Results): string[] {
  const [smallest = 0, ...larger] = sizes;
  const bases = rows.filter((row) => row.entries === smallest && row.unit === RATE_UNIT && 'kvd' in row.medians);
  if (larger.length === 0 || bases.length === 0) return [];
  const lines = bases.map(({ workload, medians }) => [
    workload,
    ...larger.map((entries) => {
      const rate = rows.find((row) => row.entries === entries && row.workload === workload)?.medians['kvd'];
      return rate === undefined ? '-' : formatRatio(rate / (medians['kvd'] as number));
    }),
  ]);
  return [table(["kvd's rate", ...larger.map((entries) => `${short(entries)} ÷ ${short(smallest)}`)], lines)];
}
