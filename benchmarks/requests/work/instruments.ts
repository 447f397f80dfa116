/** Measures what the nodes in this process do while a function runs. Import it before they start. */
import type { HeapProfiler } from 'node:inspector';
import { Session } from 'node:inspector/promises';
import { GCProfiler, getHeapStatistics } from 'node:v8';
import { Engine } from '@kvd/lsm';
import { callSites, siteOf } from './calls.ts';
import { type IoCounts, type Site, sumOf } from './report.ts';

const engines: Engine[] = [];
const { open } = Engine;
Engine.open = async (...args) => {
  const engine = await open.apply(Engine, args);
  engines.push(engine);
  return engine;
};

export const inspector = new Session();
inspector.connect();

/** Measures `run`, which performs this many operations. */
export type Instrument<Result> = (run: () => Promise<void>, operations: number) => Promise<Result>;

export const nothing: Instrument<void> = (run) => run();

/**
 * The allocated bytes are the growth of the heap plus what the collector has freed meanwhile. V8's own
 * `total_allocated_bytes` is too coarse: it adds up to 256 KiB to a sample, and the amount differs between runs.
 */
export const heapBytes: Instrument<number> = async (run, operations) => {
  const profiler = new GCProfiler();
  profiler.start();
  const before = getHeapStatistics().used_heap_size;
  await run();
  let bytes = getHeapStatistics().used_heap_size - before;
  for (const { beforeGC, afterGC } of profiler.stop().statistics)
    bytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize;
  return bytes / operations;
};

export const allocationSites: Instrument<Site[]> = async (run, operations) => {
  const collected = { includeObjectsCollectedByMajorGC: true, includeObjectsCollectedByMinorGC: true };
  await inspector.post('HeapProfiler.startSampling', { samplingInterval: 512, ...collected });
  await run();
  const { profile } = await inspector.post('HeapProfiler.stopSampling');
  // What V8's built-in functions and Node's library allocate counts towards their caller.
  const sitesOf = (
    { callFrame, selfSize, children }: HeapProfiler.SamplingHeapProfileNode,
    caller = callFrame,
  ): Site[] => {
    const frame = callFrame.url.startsWith('file:') ? callFrame : caller;
    const name = `${frame.functionName || '(anonymous)'}:${frame.lineNumber + 1}`;
    return [siteOf(frame.url, name, selfSize / operations), ...children.flatMap((child) => sitesOf(child, frame))];
  };
  const groups = Map.groupBy(sitesOf(profile.head), ({ file, name }) => `${file} ${name}`);
  return Array.from(groups.values(), (sites) => ({ ...(sites[0] as Site), amount: sumOf(sites) }));
};

export const callsAndIo: Instrument<{ calls: Site[]; io: IoCounts }> = async (run, operations) => {
  const logged = (count: 'syncs' | 'bytesWritten'): number =>
    engines.reduce((sum, engine) => sum + engine.stats().log[count], 0) / operations;
  const [syncs, bytes] = [logged('syncs'), logged('bytesWritten')];
  const calls = await callSites(inspector, run, operations);
  const rounded = (count: number): number => Number(count.toFixed(2));
  const callsOf = (module: string, wanted: string): number =>
    rounded(sumOf(calls.filter(({ file, name }) => name === wanted && file.endsWith(module))));
  const io = {
    engineReads: callsOf('/read-path.ts', 'get'),
    cursors: callsOf('/read-path.ts', 'walk'),
    messages: callsOf('/message-codec.ts', 'decodeMessage'),
    syncs: rounded(logged('syncs') - syncs),
    loggedBytes: Math.round(logged('bytesWritten') - bytes),
  };
  return { calls, io };
};
