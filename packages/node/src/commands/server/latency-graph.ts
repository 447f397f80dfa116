/** LATENCY GRAPH: the events as columns of characters, drawn as redis-server 7.0 draws them. */
import type { LatencyEvent } from '../../stats/slow-log.ts';

const COLUMNS = 80;
const ROWS = 4;
/** The heights within a row, from low to high. A column that exceeds the row is drawn as a bar. */
const STEPS = ['_', 'o', '#'] as const;
const BAR = '|';

export interface GraphOptions {
  readonly event: string;
  readonly events: readonly LatencyEvent[];
  /** Seconds since 1970. */
  readonly nowS: number;
  /** The highest latency since the last reset. */
  readonly worstMs: number;
}

/** `events` must not be empty, and starts with the oldest. */
export function latencyGraph({ event, events, nowS, worstMs }: GraphOptions): string {
  const times = events.map(({ tookMs }) => tookMs);
  const [high, low] = [Math.max(...times), Math.min(...times)];
  const title = `${event} - high ${high} ms, low ${low} ms (all time high ${worstMs} ms)\n${'-'.repeat(COLUMNS)}\n`;
  const parts: string[] = [];
  for (let at = 0; at < events.length; at += COLUMNS) {
    const shown = events.slice(at, at + COLUMNS);
    const labels = shown.map(({ atS }) => ago(nowS - atS));
    const bars = columns(times.slice(at, at + COLUMNS), low, high);
    parts.push([...bars, ' '.repeat(shown.length), ...upright(labels)].join('\n'));
  }
  return `${title}${parts.join('\n\n')}\n`;
}

function columns(times: readonly number[], low: number, high: number): string[] {
  const steps = STEPS.length * ROWS;
  const heights = times.map((ms) => Math.min(Math.trunc(((ms - low) * steps) / (high - low || 1)), steps - 1));
  return Array.from({ length: ROWS }, (_, row) => {
    const floor = (ROWS - row - 1) * STEPS.length;
    return heights.map((height) => (height < floor ? ' ' : (STEPS[height - floor] ?? BAR))).join('');
  });
}

/** Writes each label vertically under its column. */
function upright(labels: readonly string[]): string[] {
  const rows = Math.max(...labels.map((label) => label.length));
  return Array.from({ length: rows }, (_, row) => labels.map((label) => label[row] ?? ' ').join(''));
}

function ago(seconds: number): string {
  if (seconds < 60) return `${Math.max(seconds, 0)}s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)}m`;
  if (seconds < 86_400) return `${Math.floor(seconds / 3600)}h`;
  return `${Math.floor(seconds / 86_400)}d`;
}
