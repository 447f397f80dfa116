/**
 * Goal: options change what an engine costs, never what it answers. Method: one list of operations, drawn from the seed, is done
 * to a sorted map and to engines under each set of options: all answers must be equal. One set runs its jobs in a worker thread
 * on a real disk; the others run in memory.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { type CompactionFilter, registerCompactionFilter } from '../../../src/compaction/compaction-filter.ts';
import { Engine } from '../../../src/engine.ts';
import type { EngineOptions } from '../../../src/options.ts';
import { SimulatedProcess } from '../process.ts';
import type { UnitResult } from '../run/campaign.ts';
import { EngineStore, type Host } from './engine-store.ts';
import { MapStore } from './map-store.ts';
import { type Operation, OperationSource } from './operations.ts';

/** Of one seed. */
export const OPERATIONS = 6000;
/** A real disk takes its time: one seed in so many, and a part of the list. */
const WORKER_EVERY = 4;
const WORKER_SHARE = 0.25;

const KEEPS_ALL: CompactionFilter = { name: 'keeps all', keeps: () => true };
registerCompactionFilter(KEEPS_ALL);

const TINY: EngineOptions = {
  memtableSizeBytes: 4096,
  level0CompactionTables: 2,
  level0TablesMax: 6,
  level1SizeBytes: 2048,
  levelSizeRatio: 2,
  tableSizeBytes: 1024,
  blockSizeBytes: 256,
};

const OPTION_SETS: Readonly<Record<string, EngineOptions>> = {
  'as they are': {},
  tiny: TINY,
  'tiny, blocks of 64 bytes': { ...TINY, blockSizeBytes: 64 },
  'tiny, no block cache, one open table': { ...TINY, blockCacheSizeBytes: 0, openTablesMax: 1 },
  'tiny, no filters': { ...TINY, bloomBitsPerKey: 0 },
  'tiny, codec none': { ...TINY, codec: 'none' },
  'tiny, codec zstd': { ...TINY, codec: 'zstd' },
  'tiny, a codec for each level': { ...TINY, codec: ['none', 'snappy', 'zstd'] },
  'tiny, one sealed memtable': { ...TINY, sealedMemtablesMax: 1, level0CompactionTables: 1, level0TablesMax: 3 },
  'tiny, row cache': { ...TINY, rowCacheSizeBytes: 20_000 },
  'tiny, a budget of memory, a filter that drops nothing': {
    ...TINY,
    memoryBytes: 8_388_608,
    compactionFilterName: KEEPS_ALL.name,
  },
  'tiny, nearly all values in blob files': { ...TINY, blobValueBytesMin: 4 },
  'tiny, blob files, one open file, a filter': {
    ...TINY,
    blobValueBytesMin: 60,
    openTablesMax: 1,
    compactionFilterName: KEEPS_ALL.name,
  },
  middling: {
    blobValueBytesMin: 150,
    ...TINY,
    memtableSizeBytes: 32_768,
    tableSizeBytes: 16_384,
    level1SizeBytes: 32_768,
    blockSizeBytes: 1024,
  },
};

export async function exploreOptions(seed: number, count: number): Promise<UnitResult> {
  const operations = new OperationSource(seed).list(count);
  const map = new MapStore();
  const wanted = operations.map((operation) => map.do(operation));
  const counts = { seeds: 1, operations: 0, byOptions: {} as Record<string, number> };
  const violations: string[] = [];
  const compare = async (name: string, list: readonly Operation[], host: Host): Promise<void> => {
    counts.operations += list.length;
    counts.byOptions[name] = list.length;
    const problem = await firstDifference(host, seed, list, wanted);
    if (problem !== undefined) violations.push(`seed ${seed}, ${name}: ${problem}`);
  };
  for (const [name, options] of Object.entries(OPTION_SETS)) {
    await compare(name, operations, simulatedHost(seed, options));
  }
  if (seed % WORKER_EVERY === 0) {
    const directory = mkdtempSync(join(tmpdir(), 'kvd-metamorphic-'));
    try {
      await compare('tiny, a worker on a real disk', operations.slice(0, count * WORKER_SHARE), realHost(directory));
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  }
  return { counts, violations };
}

async function firstDifference(
  host: Host,
  seed: number,
  operations: readonly Operation[],
  wanted: readonly number[],
): Promise<string | undefined> {
  let at = 0;
  try {
    const store = await EngineStore.open(host, seed);
    for (const operation of operations) {
      if ((await store.do(operation)) !== wanted[at]) {
        return `operation ${at}, ${JSON.stringify(operation).slice(0, 200)}, is answered otherwise than by a map`;
      }
      at++;
    }
    await store.close();
    return undefined;
  } catch (error) {
    return `operation ${at} (${operations[at]?.type ?? 'close'}): ${(error as Error).stack}`;
  }
}

function simulatedHost(seed: number, options: EngineOptions): Host {
  const process = new SimulatedProcess(seed);
  return {
    open: () => process.open({ ...options, mergeOperatorName: 'uint32-add' }),
    drive: (work) => process.drive(work),
    turn: () => void process.timers.turn(),
  };
}

function realHost(directory: string): Host {
  return {
    open: () => Engine.open(directory, { ...TINY, writeDelayMaxMs: 0, mergeOperatorName: 'uint32-add' }),
    drive: (work) => work,
    turn: () => setImmediate(),
  };
}
