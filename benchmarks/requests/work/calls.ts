/** Counts the JavaScript calls of the nodes in this process, with V8's coverage counters. */
import type { Session } from 'node:inspector/promises';
import type { Site } from './report.ts';

/** The simulated world, and the parts of Node.js that only it uses. */
const HARNESS =
  /\/(benchmarks\/requests\/work|test\/simulation\/world|lsm\/src\/testing)\/|^node:.*(timers|inspector|async_|task_queues)/;

/** This turns the optimizer off. */
export async function startCounting(inspector: Session): Promise<void> {
  await inspector.post('Profiler.enable');
  await inspector.post('Profiler.startPreciseCoverage', { callCount: true });
}

/** The calls of each function during `run`, divided by the number of its operations. */
export async function callSites(inspector: Session, run: () => Promise<void>, operations: number): Promise<Site[]> {
  await inspector.post('Profiler.takePreciseCoverage');
  await run();
  const { result } = await inspector.post('Profiler.takePreciseCoverage');
  return result
    .filter(({ url }) => !HARNESS.test(url))
    .flatMap(({ url, functions }) =>
      functions.map(({ functionName, ranges }) => siteOf(url, functionName, (ranges[0]?.count ?? 0) / operations)),
    );
}

export function siteOf(url: string, name: string, amount: number): Site {
  const file = url.replace(/.*\/(packages|node_modules|benchmarks)\//, '');
  return { file: file || '(no file)', name: name || '(anonymous)', amount };
}
