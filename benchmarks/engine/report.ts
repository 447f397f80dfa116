/** The results of a run: as data, as a Markdown table and as a picture. */
import { hardwareLine, type Machine } from '../shared/machine.ts';
import { table } from '../shared/report.ts';
import { median } from '../shared/results.ts';
import { drawPage, round } from '../shared/svg.ts';
import type { Comparison } from './compare.ts';
import { KEY_BYTES, VALUE_BYTES } from './entries.ts';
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

function short(value: number): string {
  const rounded = significant(value, 3);
  if (rounded >= 1e6) return `${rounded / 1e6}M`;
  return rounded >= 1e3 ? `${rounded / 1e3}k` : `${Number(rounded.toFixed(2))}`;
}

const label = ({ workload, unit }: Row): string => (unit === RATE_UNIT ? workload : `${workload} (${unit})`);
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

const [LEFT, COLUMN, BAR, TOP, ROW] = [170, 122, 70, 26, 19];

/** A grid of bars with one column per engine. Each row has its own scale, and its best figure is bold. */
export function draw({ rows, sizes, subjects, machine }: Results): string {
  const parts = subjects.map((name, i) => `<text x="${LEFT + i * COLUMN}" y="20" font-weight="bold">${name}</text>`);
  const width = Math.max(600, LEFT + subjects.length * COLUMN);
  let y = TOP;
  for (const isRate of [true, false]) {
    const group = rows.filter((row) => row.entries === sizes[0] && (row.unit === RATE_UNIT) === isRate);
    if (group.length === 0) continue;
    const heading = isRate ? 'Operations per second: longer is better' : 'Costs: shorter is better';
    parts.push(
      `<path d="M12 ${y + 2}H${width - 12}" stroke="#ddd"/><text x="12" y="${y + 18}" fill="#777">${heading}</text>`,
    );
    y += ROW + 8;
    for (const row of group) {
      parts.push(...drawRow(row, subjects, y));
      y += ROW;
    }
  }
  const title = `${short(sizes[0] ?? 0)} entries, ${KEY_BYTES}-byte keys, ${VALUE_BYTES}-byte values. Each row has its own scale; the best figure is bold. ${hardwareLine(machine)}`;
  return drawPage({ width, height: y + 26, left: 12, title }, parts);
}

function drawRow(row: Row, subjects: readonly string[], y: number): string[] {
  const all = Object.values(row.medians);
  const most = Math.max(...all);
  const best = row.unit === RATE_UNIT ? most : Math.min(...all);
  const bars = subjects.map((subject, i) => {
    const [x, value] = [LEFT + i * COLUMN, row.medians[subject]];
    if (value === undefined) return `<text x="${x}" y="${y + 11}" fill="#888">${cell(row, subject)}</text>`;
    const width = Math.max(1, round((value / (most || 1)) * BAR));
    const bar = `<rect x="${x}" y="${y}" width="${width}" height="14" fill="${subject === 'kvd' ? '#2e86c1' : '#aab2b8'}"/>`;
    return `${bar}<text x="${round(x + width + 4)}" y="${y + 11}"${value === best ? ' font-weight="bold"' : ''}>${short(value)}</text>`;
  });
  return [`<text x="${LEFT - 10}" y="${y + 11}" text-anchor="end">${label(row)}</text>`, ...bars];
}
