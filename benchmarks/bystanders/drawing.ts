/** One row for each event, with a dot for each system's p99 on a logarithmic axis. */
import { drawPage, round } from '../shared/svg.ts';
import type { Latency } from './real/latencies.ts';

const [WIDTH, LEFT, TOP, ROW, DECADE] = [760, 130, 50, 22, 150];
const COLORS = ['#0072b2', '#d55e00', '#56b4e9', '#e69f00', '#777'];

export function draw(latencies: readonly Latency[], title: string): string {
  const events = [...new Set(latencies.map(({ event }) => event))];
  const systems = [...new Set(latencies.map(({ system }) => system))];
  const floor = TOP + events.length * ROW;
  const x = (ms: number): number => round(LEFT + DECADE * Math.min(4, Math.log10(Math.max(1, ms))));
  const y = (event: string): number => TOP + events.indexOf(event) * ROW;
  const dot = (cx: number, cy: number, system: string): string =>
    `<circle cx="${cx}" cy="${cy}" r="5" fill="${COLORS[systems.indexOf(system)]}" fill-opacity="0.85"/>`;
  return drawPage({ width: WIDTH, height: floor + 36, left: 10, title }, [
    ...systems.map(
      (system, i) => `${dot(LEFT + 120 * i, 18, system)}<text x="${LEFT + 120 * i + 10}" y="22">${system}</text>`,
    ),
    ...[1, 10, 100, 1000, 10_000].map(
      (ms) =>
        `<path d="M${x(ms)} ${TOP - 12}V${floor - 10}" stroke="#ccc"/><text x="${x(ms)}" y="${floor + 6}" text-anchor="middle">${ms} ms</text>`,
    ),
    ...events.map(
      (event) =>
        `<path d="M${LEFT} ${y(event)}h${4 * DECADE}" stroke="#eee"/><text x="${LEFT - 12}" y="${y(event) + 4}" text-anchor="end">${event}</text>`,
    ),
    ...latencies.map(({ system, event, p99Ms }) => dot(x(p99Ms), y(event), system)),
  ]);
}
