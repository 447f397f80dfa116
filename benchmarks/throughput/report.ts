/** The results of a run, as Markdown tables and as a picture. */
import { hardwareLine, type Machine } from '../shared/machine.ts';
import { table } from '../shared/report.ts';
import { drawPage, round } from '../shared/svg.ts';
import { type Figures, VALUE_BYTES } from '../shared/load.ts';

/** The workloads that have latencies, a picture, and a place in the README. */
export const HEADLINES = ['SET', 'GET'];

/** Medians of the rounds. A ratio is the median of each round's ratio, so that drift affects both sides alike. */
export interface Throughput extends Figures {
  readonly system: string;
  readonly workload: string;
  /** The kvd cluster that this system is compared with, and kvd's throughput divided by this system's. */
  readonly kvd?: { readonly system: string; readonly ratio: number };
}

export interface Cost {
  readonly name: string;
  /** CPU time per request, summed over the nodes. */
  readonly microseconds: number;
  readonly relativeTo: string;
  readonly ratio: number;
}

export interface Results {
  readonly machine: Machine;
  readonly clients: number;
  readonly keys: number;
  readonly rounds: number;
  readonly versions: Readonly<Record<string, string>>;
  readonly skipped: readonly string[];
  readonly throughput: readonly Throughput[];
  readonly costs: readonly Cost[];
}

const count = (value: number): string => Number(value.toPrecision(3)).toLocaleString('en-US').replaceAll(',', ' ');

/** A column for each system. A cell is empty if there is no such figure. */
function comparison(throughput: readonly Throughput[]): string {
  const systems = [...new Set(throughput.map(({ system }) => system))];
  const workloads = [...new Set(throughput.map(({ workload }) => workload))];
  const cells = (workload: string, figure: keyof Figures): string[] =>
    systems.map((system) => {
      const value = throughput.find((each) => each.system === system && each.workload === workload)?.[figure];
      if (value === undefined || Number.isNaN(value)) return '';
      return figure === 'perSecond' ? count(value) : value.toFixed(1);
    });
  const rates = workloads.map((name) => [`${name}, per second`, ...cells(name, 'perSecond')]);
  const latencies = HEADLINES.filter((name) => workloads.includes(name)).flatMap((name) => [
    [`${name}, p50 ms`, ...cells(name, 'p50Ms')],
    [`${name}, p99 ms`, ...cells(name, 'p99Ms')],
  ]);
  return table(['workload', ...systems], [...rates, ...latencies]);
}

export function tables({ throughput, costs }: Results): string {
  const times = costs.map(({ name, microseconds, relativeTo, ratio }) => [
    ...[name, count(microseconds)],
    name === relativeTo ? '' : `${ratio.toFixed(2)} × ${relativeTo}`,
  ]);
  return times.length === 0 ? comparison(throughput) : table(['command', 'CPU µs', 'relative'], times);
}

const [WIDTH, LEFT, PANEL, BAR, TOP, ROW, GAP] = [760, 130, 315, 235, 34, 24, 12];

/** Two panels of bars. Each kvd cluster stands above the systems that it is compared with. */
export function draw({ throughput, machine, clients }: Results): string {
  const parts: string[] = [];
  let y = TOP;
  for (const [panel, workload] of HEADLINES.entries()) {
    const rows = throughput.filter((row) => row.workload === workload);
    const most = Math.max(...rows.map(({ perSecond }) => perSecond));
    const x = LEFT + panel * PANEL;
    parts.push(`<text x="${x}" y="20" font-weight="bold">${workload} per second</text>`);
    y = TOP;
    for (const [i, { system, perSecond, kvd }] of rows.entries()) {
      if (kvd === undefined && rows[i - 1]?.kvd !== undefined) y += GAP;
      const width = round((perSecond / most) * BAR);
      if (panel === 0) parts.push(`<text x="${LEFT - 8}" y="${y + 13}" text-anchor="end">${system}</text>`);
      parts.push(
        `<rect x="${x}" y="${y}" width="${width}" height="18" fill="${kvd === undefined ? '#2e86c1' : '#aab2b8'}"/>`,
        `<text x="${x + width + 5}" y="${y + 13}">${count(perSecond)}</text>`,
      );
      y += ROW;
    }
  }
  const title = `${clients} clients, ${VALUE_BYTES}-byte values, writes synced on a majority. ${hardwareLine(machine)}`;
  return drawPage({ width: WIDTH, height: y + 26, left: 20, title }, parts);
}
