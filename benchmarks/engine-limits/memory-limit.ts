/**
 * Data of four times a memory limit: filled, read, walked and compacted in a process of its own, under a control group where
 * one can be made, with bounds of V8's heap and the option `memoryBytes`. The peak is the kernel's VmHWM.
 */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { Engine } from '@kvd/lsm';
import { withDirectory } from '../shared/places.ts';
import { Draw, directorySize, inBatches, keyOf, mebibytes } from './entries.ts';
import { enterMemoryGroup, makeMemoryGroup, residentMiB } from './memory-group.ts';
import type { ShowResult } from './show.ts';

const LIMIT_MIB = 256;
const DATA_RATIO = 4;
const MEMORY_BYTES = 32 * 2 ** 20;
/** What V8 may take in each of the two threads: by default its young generation alone grows to 48 MiB. */
const HEAP = ['--max-old-space-size=48', '--max-semi-space-size=2'];
const VALUE_BYTES = 1000;
const READS = 100_000;

interface Task {
  readonly directory: string;
  readonly entries: number;
  readonly processesFile: string | undefined;
}

export function showMemoryLimit(): Promise<ShowResult> {
  return withDirectory(async (directory) => {
    const group = makeMemoryGroup(LIMIT_MIB * 2 ** 20);
    try {
      const entries = Math.ceil((LIMIT_MIB * DATA_RATIO * 2 ** 20) / (VALUE_BYTES + 16));
      const task: Task = { directory: `${directory}/db`, entries, processesFile: group?.processesFile };
      const file = fileURLToPath(import.meta.url);
      const flags = ['--conditions=source', ...HEAP, file, JSON.stringify(task)];
      const child = spawnSync(process.execPath, flags, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] });
      if (child.status !== 0) throw new Error(`the process under the limit ended with ${child.status ?? child.signal}`);
      return resultOf(JSON.parse(child.stdout) as Record<string, number>, group !== undefined);
    } finally {
      group?.remove();
    }
  });
}

function resultOf(figures: Record<string, number>, hasGroup: boolean): ShowResult {
  const limit = hasGroup ? `control group of ${LIMIT_MIB} MiB` : 'no control group could be made';
  return {
    name: 'memory-limit',
    what: `${DATA_RATIO}× a limit of ${LIMIT_MIB} MiB (${limit}, ${HEAP.join(' ')}, memoryBytes ${mebibytes(MEMORY_BYTES)} MiB)`,
    wanted: `peak resident memory below ${LIMIT_MIB} MiB`,
    isMet: (figures['peakMiB'] ?? Infinity) < LIMIT_MIB && (figures['dataMiB'] ?? 0) >= LIMIT_MIB * DATA_RATIO,
    figures,
  };
}

async function run({ directory, entries, processesFile }: Task): Promise<Record<string, number>> {
  if (processesFile !== undefined) enterMemoryGroup(processesFile);
  const figures: Record<string, number> = { entries, startMiB: residentMiB().now };
  const timed = async (name: string, operations: number, body: () => Promise<void>) => {
    const start = performance.now();
    await body();
    const seconds = (performance.now() - start) / 1000;
    figures[`${name}PerSecond`] = Math.round(operations / seconds);
    figures[`${name}PeakMiB`] = residentMiB().peak;
    process.stderr.write(`[show] ${name}: ${seconds.toFixed(1)} s, peak ${residentMiB().peak} MiB\n`);
  };
  const engine = await Engine.open(directory, { durability: 'os', memoryBytes: MEMORY_BYTES, codec: 'none' });
  const draw = new Draw();
  const value = draw.bytes(VALUE_BYTES, 1);
  await timed('fill', entries, () =>
    inBatches(engine, entries, (batch) => {
      const number = draw.below(2 ** 31);
      value.writeUInt32LE(number, 0);
      batch.put(keyOf(number), value);
    }),
  );
  await timed('settle', entries, () => engine.settled());
  figures['dataMiB'] = mebibytes(directorySize(directory));
  await timed('read', READS, async () => {
    for (let i = 0; i < READS; i++) {
      engine.getSync(keyOf(draw.below(2 ** 31)));
      if (i % 1000 === 0) await new Promise((resolve) => setImmediate(resolve));
    }
  });
  await timed('scan', entries, async () => {
    let found = 0;
    for await (const _ of engine.iterate()) found++;
    figures['found'] = found;
  });
  await timed('compact', entries, () => engine.compactRange());
  await engine.close();
  figures['peakMiB'] = residentMiB().peak;
  return figures;
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  console.log(JSON.stringify(await run(JSON.parse(process.argv[2] ?? '') as Task)));
