/** MEMORY: reports the memory usage of a key and of this node. Numbers that a node does not have are left out. */
import { mapOf, OK, ONE_KEY, READS_KEY, type RespValue, type Run, verbatim } from '@kvd/redis';
import type { Call, CommandSpec } from '../../database/database.ts';
import { usageOf } from '../../database/executor/memory-usage.ts';
import { allocatedBytes, type MemoryParts, memoryParts } from '../../stats/memory-parts.ts';
import type { Granted } from '../grants.ts';
import { container, family } from '../spec-builders.ts';
import { keysHere } from './info.ts';

type Services = Granted<'status'>;

const usage: Run = (store, args) => usageOf(store, args, (key, type) => store.collection(key, type).export());

function partsOf(services: Services): MemoryParts {
  return memoryParts(services.runtime.processUsage?.(), services.stats().engine);
}

function stats(call: Call<Services>): void {
  const { services } = call;
  const parts = partsOf(services);
  const resident = services.runtime.processUsage?.().residentBytes;

  const entries: (readonly [string, RespValue])[] = [
    ['total.allocated', allocatedBytes(parts)],
    ['heap', parts.heap],
    ['engine.memtables', parts.memtables],
    ['engine.block-cache', parts.blockCache],
    ['buffers', parts.buffers],
    ['threads', parts.threads],
    ['program', parts.program],
    ['keys.count', keysHere(services)],
    ...(resident === undefined ? [] : [['resident', resident] as const]),
    ['limit', services.config.maxMemoryBytes],
  ];
  call.reply(mapOf(entries));
}

function diagnosis(services: Services): string {
  const parts = partsOf(services);
  const resident = allocatedBytes(parts) + parts.program;
  const limit = services.config.maxMemoryBytes;
  const usage = `The process uses ${megabytes(resident)} MB, and --max-memory-bytes is ${megabytes(limit)} MB.`;
  if (resident <= limit)
    return `${usage} There is nothing to report.
`;
  return `${usage} MEMORY STATS shows what uses it, and CLIENT LIST shows clients with large buffers.
`;
}

function megabytes(bytes: number): string {
  return (bytes / (1024 * 1024)).toFixed(1);
}

const ofNode = family({ flags: [], group: 'server' });

export const MEMORY_COMMAND: CommandSpec<Services> = container('memory', [
  ofNode('doctor', 2, (call) => call.reply(verbatim(diagnosis(call.services)))),
  ofNode('malloc-stats', 2, (call) => call.reply('kvd has no allocator statistics')),
  ofNode('purge', 2, (call) => call.reply(OK)),
  ofNode('stats', 2, stats),
  { name: 'usage', arity: -3, ...ONE_KEY, ...READS_KEY, group: 'server', run: usage },
]);
