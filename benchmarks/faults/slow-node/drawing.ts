/** The plot of the timelines: one panel for each system, with p99 over time on the same logarithmic scale. */
import { type Chart, COLORS, toSvg } from '../../shared/plot.ts';
import { percentileMs, type Sample } from './load.ts';
import { TIMELINE } from './timeline.ts';

export interface Panel {
  readonly heading: string;
  readonly color: string;
  readonly samples: readonly Sample[];
}

/** The writes that were due within one window. */
interface Point {
  readonly atS: number;
  readonly p99Ms: number;
  readonly errors: number;
}

export const WINDOW_MS = 250;
/** Latencies outside the scale are drawn at its edge. */
const LATENCY_SCALE = { type: 'log', domain: [1, 10_000] as number[], clamp: true } as const;

export function draw(panels: readonly Panel[], caption: string): Promise<string> {
  const x = {
    field: 'atS',
    type: 'quantitative',
    title: 'seconds',
    scale: { domain: [0, TIMELINE.endMs / 1000] as number[] },
    axis: { grid: false, tickCount: 6 },
  } as const;
  const y = {
    field: 'p99Ms',
    type: 'quantitative',
    title: 'p99, milliseconds',
    scale: LATENCY_SCALE,
    axis: { values: [1, 10, 100, 1000, 10_000] as number[] },
  } as const;
  const pause = { atS: TIMELINE.pauseFromMs / 1000, untilS: TIMELINE.pauseUntilMs / 1000 };
  const chart: Chart = {
    hconcat: panels.map(({ heading, color, samples }) => {
      const values = pointsOf(samples);
      return {
        title: { text: heading, color, subtitle: summaryOf(values), frame: 'group' },
        width: 300,
        height: 200,
        data: { values },
        encoding: { x },
        layer: [
          {
            data: { values: [pause] },
            layer: [
              { mark: { type: 'rect', color: COLORS.note, opacity: 0.15 }, encoding: { x2: { field: 'untilS' } } },
              { mark: { type: 'text', text: 'paused', align: 'left', dx: 4, y: 10, color: COLORS.note } },
            ],
          },
          { mark: { type: 'line', color }, encoding: { y } },
          {
            transform: [{ filter: 'datum.errors > 0' }],
            mark: { type: 'circle', color: COLORS.error, opacity: 1 },
            encoding: { y },
          },
        ],
      };
    }),
  };
  return toSvg(chart, caption);
}

function pointsOf(samples: readonly Sample[]): readonly Point[] {
  return [...Map.groupBy(samples, ({ dueMs }) => Math.floor(dueMs / WINDOW_MS))].map(([i, own]) => ({
    atS: ((i + 0.5) * WINDOW_MS) / 1000,
    p99Ms: percentileMs(own, 0.99),
    errors: own.filter(({ error }) => error !== undefined).length,
  }));
}

function summaryOf(points: readonly Point[]): string {
  const worstMs = Math.round(Math.max(...points.map(({ p99Ms }) => p99Ms))).toLocaleString('en-US');
  const errors = points.reduce((sum, point) => sum + point.errors, 0);
  return `highest p99 ${worstMs} ms, ${errors === 0 ? 'no write failed' : `${errors} failed (red dots)`}`;
}
