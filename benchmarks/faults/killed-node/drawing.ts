/** The plot of a run: requests per second as an area, errors as bars below it, and a line at each event. */
import { type Chart, COLORS, toSvg } from '../../shared/plot.ts';

export interface Moment {
  readonly atS: number;
  /** Requests per second. */
  readonly answered: number;
  /** Requests that have failed since the previous moment. */
  readonly failed: number;
}

/** Something that was done to the cluster. */
export interface ClusterEvent {
  readonly atS: number;
  readonly text: string;
}

const WIDTH = 660;

export function draw(moments: readonly Moment[], events: readonly ClusterEvent[], caption: string): Promise<string> {
  const domain = [0, moments.at(-1)?.atS ?? 1];
  const x = {
    field: 'atS',
    type: 'quantitative',
    title: 'seconds',
    scale: { domain },
    axis: { grid: false, tickCount: 5 },
  } as const;
  const chart: Chart = {
    data: { values: moments },
    resolve: { scale: { x: 'shared' } },
    vconcat: [
      {
        width: WIDTH,
        height: 160,
        encoding: { x: { ...x, axis: null } },
        layer: [
          {
            mark: { type: 'area', color: COLORS.kvd, fillOpacity: 0.2, line: { color: COLORS.kvd } },
            encoding: {
              y: { field: 'answered', type: 'quantitative', title: 'requests per second', axis: { tickCount: 4 } },
            },
          },
          {
            data: { values: events },
            layer: [
              { mark: { type: 'rule', color: COLORS.note, strokeDash: [4, 3] } },
              { mark: { type: 'text', align: 'left', y: -10 }, encoding: { text: { field: 'text' } } },
            ],
          },
        ],
      },
      {
        width: WIDTH,
        height: 40,
        encoding: {
          x,
          y: { field: 'failed', type: 'quantitative', title: 'errors', axis: { tickCount: 1, format: 'd' } },
        },
        layer: [
          { mark: { type: 'bar', color: COLORS.error } },
          {
            transform: [{ filter: 'datum.failed > 0' }],
            mark: { type: 'text', align: 'left', dx: 6, color: COLORS.error },
            encoding: { text: { field: 'failed' } },
          },
        ],
      },
    ],
  };
  return toSvg(chart, caption);
}
