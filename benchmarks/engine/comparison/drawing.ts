/** The plot of a run at its smallest size: a grid of bars, with one column for each engine. */
import { KEY_BYTES, VALUE_BYTES } from '../../shared/entries.ts';
import { hardwareLine } from '../../shared/machine.ts';
import { type Chart, COLORS, toSvg } from '../../shared/plot.ts';
import { RATE_UNIT } from './options.ts';
import { label, type Results, type Row, short } from './report.ts';

interface Bar {
  readonly workload: string;
  readonly subject: string;
  /** The figure divided by the largest one in its row. */
  readonly length: number;
  readonly text: string;
  readonly color: string;
  readonly isBest: boolean;
}

export function draw({ rows, sizes, subjects, machine }: Results): Promise<string> {
  const values = rows
    .filter(({ entries }) => entries === sizes[0])
    .flatMap((row) => subjects.map((subject) => barOf(row, subject)));
  const text = {
    type: 'text',
    align: 'left',
    dx: 4,
    fontWeight: { expr: "datum.isBest ? 'bold' : 'normal'" },
  } as const;
  const chart: Chart = {
    data: { values },
    facet: { column: { field: 'subject', title: null, sort: [...subjects], header: { labelAnchor: 'start' } } },
    spec: {
      width: 110,
      height: { step: 19 },
      encoding: {
        x: { field: 'length', type: 'quantitative', axis: null, scale: { domain: [0, 1] } },
        y: { field: 'workload', sort: null, title: null, axis: { ticks: false, domain: false, labelPadding: 8 } },
      },
      layer: [
        { mark: 'bar', encoding: { color: { field: 'color', scale: null } } },
        { mark: text, encoding: { text: { field: 'text' } } },
      ],
    },
  };
  const legend =
    'Operations per second; in a row with a unit, less is better. Each row has its own scale, and its best figure is bold.';
  const data = `${short(sizes[0] ?? 0)} entries, ${KEY_BYTES}-byte keys, ${VALUE_BYTES}-byte values.`;
  return toSvg(chart, `${legend} ${data} ${hardwareLine(machine)}`);
}

function barOf(row: Row, subject: string): Bar {
  const [value, all] = [row.medians[subject], Object.values(row.medians)];
  const most = Math.max(0, ...all);
  const absent = row.failed?.includes(subject) ? 'error' : '-';
  return {
    workload: label(row),
    subject,
    length: (value ?? 0) / (most || 1),
    text: value === undefined ? absent : short(value),
    color: subject === 'kvd' ? COLORS.kvd : COLORS.peer,
    isBest: value === (row.unit === RATE_UNIT ? most : Math.min(...all)),
  };
}
