/** The results of a run, as Markdown tables and as a picture. */
import { hardwareLine, type Machine } from '../../shared/machine.ts';
import { table } from '../../shared/report.ts';
import { type Chart, COLORS, toSvg } from '../../shared/plot.ts';
import { type Figures, VALUE_BYTES } from '../../shared/load.ts';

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

/** One panel of bars for each headline. Each kvd cluster stands above the systems that it is compared with. */
export function draw({ throughput, machine, clients }: Results): Promise<string> {
  const panelOf = (workload: string): string => `${workload} per second`;
  const values = throughput
    .filter(({ workload }) => HEADLINES.includes(workload))
    .map(({ system, workload, perSecond, kvd }) => ({
      system,
      perSecond,
      panel: panelOf(workload),
      label: count(perSecond),
      color: kvd === undefined ? COLORS.kvd : COLORS.peer,
    }));
  const chart: Chart = {
    data: { values },
    facet: { column: { field: 'panel', title: null, sort: HEADLINES.map(panelOf), header: { labelAnchor: 'start' } } },
    resolve: { scale: { x: 'independent' } },
    spec: {
      width: 240,
      height: { step: 24 },
      encoding: {
        x: { field: 'perSecond', type: 'quantitative', axis: null },
        y: { field: 'system', sort: null, title: null, axis: { ticks: false, domain: false, labelPadding: 8 } },
      },
      layer: [
        { mark: 'bar', encoding: { color: { field: 'color', scale: null } } },
        { mark: { type: 'text', align: 'left', dx: 5 }, encoding: { text: { field: 'label' } } },
      ],
    },
  };
  const method = `${clients} clients, ${VALUE_BYTES}-byte values, writes synced on a majority.`;
  return toSvg(chart, `${method} ${hardwareLine(machine)}`);
}
