/** Live charts with a line for each member. Their history begins when the page opens. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import type { Reply } from '../api.ts';
import { colour, count, milliseconds, size } from '../format.ts';
import { Card } from '../parts.tsx';

const SAMPLES_MAX = 150;
const HEIGHT = 120;

type Cluster = Reply<'cluster'>;

interface Metric {
  readonly title: string;
  of(member: Cluster['members'][number]): number | undefined;
  format(value: number | undefined): string;
  total(...values: number[]): number;
}

const sum = (...values: number[]) => values.reduce((total, value) => total + value, 0);
const METRICS: readonly Metric[] = [
  {
    title: 'Requests/s',
    of: ({ reads, writes = 0 }) => (reads === undefined ? undefined : reads + writes),
    format: count,
    total: sum,
  },
  { title: 'Highest p99', of: ({ p99Ms }) => p99Ms, format: milliseconds, total: Math.max },
  { title: 'Data on disk', of: ({ diskBytes }) => diskBytes, format: size, total: sum },
  { title: 'Hinted slots', of: ({ hintSlots }) => hintSlots, format: count, total: sum },
  { title: 'Repairs/s', of: ({ repairs }) => repairs, format: count, total: sum },
];

export function Charts({ cluster }: { cluster: Cluster }) {
  const [history, setHistory] = useState<readonly Cluster[]>([]);
  useLayoutEffect(() => setHistory((earlier) => [...earlier, cluster].slice(-SAMPLES_MAX)), [cluster]);
  const ids = cluster.members.map(({ id }) => id);
  return (
    <div class="charts">
      {METRICS.map((metric) => {
        const values = cluster.members.flatMap((member) => metric.of(member) ?? []);
        const total = metric.format(values.length === 0 ? undefined : metric.total(...values));
        return (
          <Card title={metric.title} aside={<span class="figure">{total}</span>}>
            <Chart key={ids.join()} {...{ metric, ids, history }} />
          </Card>
        );
      })}
    </div>
  );
}

function Chart({ metric, ids, history }: { metric: Metric; ids: readonly string[]; history: readonly Cluster[] }) {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  useLayoutEffect(() => {
    const element = box.current as HTMLDivElement;
    const axis = { stroke: () => getComputedStyle(element).color, font: '11px system-ui', ticks: { show: false } };
    const chart = new uPlot(
      {
        width: element.clientWidth,
        height: HEIGHT,
        legend: { show: false },
        cursor: { show: false },
        padding: [8, 12, 0, 0],
        scales: {
          x: { time: false, range: (_, min) => [Math.min(min, -10), 0] },
          y: { range: (_, _min, max) => [0, max * 1.1 || 2] },
        },
        axes: [
          {
            ...axis,
            size: 22,
            grid: { show: false },
            values: (_, ticks) => ticks.map((tick) => (tick === 0 ? 'now' : `${tick} s`)),
          },
          { ...axis, size: 54, grid: { stroke: '#8883', width: 1 }, values: (_, ticks) => ticks.map(metric.format) },
        ],
        series: [{}, ...ids.map((_, i) => ({ stroke: colour(i), width: 2, points: { size: 4 } }))],
      },
      [[], ...ids.map(() => [])],
      element,
    );
    plot.current = chart;
    const observer = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, []);
  useLayoutEffect(() => {
    const nowMs = history.at(-1)?.timeMs ?? 0;
    const lines = ids.map((id) =>
      history.map(({ members }) => members.filter((member) => member.id === id).map(metric.of)[0] ?? null),
    );
    plot.current?.setData([history.map(({ timeMs }) => (timeMs - nowMs) / 1000), ...lines]);
  }, [history]);
  return <div ref={box} class="muted" role="img" aria-label={`${metric.title} by member over time`} />;
}
