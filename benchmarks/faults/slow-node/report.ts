/** The figures of each phase, and the verdict: no request fails, and no p99 is far above that of the healthy cluster. */
import { table } from '../../shared/report.ts';
import { type Command, percentileMs, type Sample } from './load.ts';
import type { Phase } from './phases.ts';

/** A command's p99 may be this many times its healthy p99, or LIMIT_MIN_MS if that is more. */
const LIMIT_FACTOR = 5;
const LIMIT_MIN_MS = 50;
export const CRITERION = `no errors, and each p99 within ${LIMIT_FACTOR} times the healthy one or ${LIMIT_MIN_MS} ms`;

export interface Figures {
  readonly command: Command;
  readonly requests: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
  readonly errors: number;
}

export interface PhaseResult {
  readonly name: string;
  readonly title: string;
  readonly commands: readonly Figures[];
  /** How often each error occurred, by command and text. */
  readonly errors: Readonly<Record<string, number>>;
  /** What the nodes logged during the phase. */
  readonly log: readonly string[];
}

export function summarize({ name, title }: Phase, samples: readonly Sample[], log: readonly string[]): PhaseResult {
  const commands = [...Map.groupBy(samples, ({ command }) => command)].map(([command, own]): Figures => {
    const at = (share: number): number => Number(percentileMs(own, share).toFixed(1));
    const errors = own.filter(({ error }) => error !== undefined).length;
    return { command, requests: own.length, p50Ms: at(0.5), p99Ms: at(0.99), maxMs: at(1), errors };
  });
  return { name, title, commands, errors: countErrors(samples), log };
}

export function countErrors(samples: readonly Sample[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const { command, error } of samples) {
    if (error === undefined) continue;
    const text = `${command}: ${error.replace(/\d+ ms/, 'N ms')}`;
    counts[text] = (counts[text] ?? 0) + 1;
  }
  return counts;
}

/** Why the phase fails; empty if it passes. */
export function violations({ title, commands, errors }: PhaseResult, healthy: PhaseResult): string[] {
  const late = commands.flatMap(({ command, p99Ms }, i) => {
    const limitMs = Math.max(LIMIT_MIN_MS, LIMIT_FACTOR * (healthy.commands[i] as Figures).p99Ms);
    return p99Ms > limitMs ? [`${command} p99 is ${p99Ms} ms, the limit is ${limitMs.toFixed(1)} ms`] : [];
  });
  const failed = Object.entries(errors).map(([text, count]) => `${count} × ${text}`);
  return [...late, ...failed].map((text) => `${title}: ${text}`);
}

export function resultTable(results: readonly PhaseResult[]): string {
  const names = results[0]?.commands.map(({ command }) => command) ?? [];
  const rows = results.map(({ title, commands }) => [
    title,
    ...commands.map(({ p99Ms, errors }) => `${p99Ms.toFixed(1)}${errors > 0 ? ` (${errors} failed)` : ''}`),
    Math.max(...commands.map(({ maxMs }) => maxMs)).toFixed(0),
    `${commands.reduce((sum, { errors }) => sum + errors, 0)}`,
  ]);
  return table(['third node; p99 in ms', ...names, 'slowest', 'errors'], rows);
}
