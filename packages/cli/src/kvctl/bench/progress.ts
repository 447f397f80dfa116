/**
 * The progress bar of a benchmark, on stderr and only in a terminal. This is the only file that imports cli-progress.
 */
import { SingleBar } from 'cli-progress';

export interface Progress {
  update(done: number, perSecond: number): void;
  stop(): void;
}

export const NO_PROGRESS: Progress = { update: () => {}, stop: () => {} };

/** The library's own Ctrl-C handling would leave the load running. */
const SETTINGS = { clearOnComplete: true, hideCursor: true, gracefulExit: false } as const;

/** Draws until stopped, and then leaves no trace. */
export function startProgress(total: number, unit: string): Progress {
  const format = `{bar} {percentage} % | {value} of {total} ${unit} | {rate}/s`;
  const bar = new SingleBar({ format, ...SETTINGS, stream: process.stderr });
  bar.start(total, 0, { rate: 0 });
  return {
    update: (done, perSecond) => bar.update(Math.min(done, total), { rate: Math.round(perSecond) }),
    stop: () => bar.stop(),
  };
}
