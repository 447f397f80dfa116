/** Explores seeds in processes of their own, so that what one does to its memory is seen of none other. */
import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { UnitResult } from './campaign.ts';

export interface Unit {
  readonly campaign: string;
  readonly seed: number;
  readonly deep: boolean;
}

export interface PoolOptions {
  readonly workers: number;
  /** The next seed, undefined when there is none. */
  readonly next: () => Unit | undefined;
  readonly onResult: (unit: Unit, result: UnitResult) => void;
}

/** Fulfilled when all that `next` gave is explored. A process that dies has violated something. */
export async function explorePool({ workers, next, onResult }: PoolOptions): Promise<void> {
  await Promise.all(Array.from({ length: workers }, () => runWorker(next, onResult)));
}

async function runWorker(next: PoolOptions['next'], onResult: PoolOptions['onResult']): Promise<void> {
  let worker: ChildProcess | undefined;
  for (let unit = next(); unit !== undefined; unit = next()) {
    if (worker === undefined || worker.exitCode !== null || worker.signalCode !== null) worker = start();
    onResult(unit, await explore(worker, unit));
  }
  if (worker?.connected) worker.disconnect();
}

function start(): ChildProcess {
  return fork(fileURLToPath(new URL('./worker.ts', import.meta.url)), { execArgv: ['--conditions=source'] });
}

function explore(worker: ChildProcess, unit: Unit): Promise<UnitResult> {
  return new Promise((resolve) => {
    const onDeath = (code: number | null, signal: string | null): void => {
      resolve({ counts: {}, violations: [`seed ${unit.seed}: the process ended with ${signal ?? `code ${code}`}`] });
    };
    worker.once('exit', onDeath);
    worker.once('message', (result) => {
      worker.off('exit', onDeath);
      resolve(result as UnitResult);
    });
    worker.send(unit);
  });
}
