/** MEMORY: what a key takes, and what this node holds. Numbers that a node does not have are left out. */
import type { Collections, Element, RespValue, Run, Store } from '@kvd/redis';
import {
  inSlices,
  integerOf,
  mapOf,
  OK,
  ONE_KEY,
  optionName,
  READS_KEY,
  Refused,
  SYNTAX,
  verbatim,
  stringView,
} from '@kvd/redis';
import type { NodeServices } from '../../database/cluster-services.ts';
import { allocatedBytes, type MemoryParts, memoryParts } from '../../stats/memory-parts.ts';
import type { ReplicatedStore } from '../../always-writable/replica/store/replicated-store.ts';
import type { Call, CommandSpec } from '../../database/command-spec.ts';
import { atCoordinator } from '../../always-writable/commands/at-coordinator.ts';
import { container, family } from '../spec-builders.ts';
import { keysHere } from './info.ts';

/** Approximate bytes of a record beyond its key and value: header, context of one writer, and the engine's entry. */
const RECORD_OVERHEAD_BYTES = 64;

/** How many elements of a collection are sampled by default. */
const SAMPLES = 5;

/** The elements of a collection as they are stored. */
type ElementsOf = (key: Buffer, type: keyof Collections) => Iterable<Element>;

/** `MEMORY USAGE key [SAMPLES n]`: samples n elements of a collection, or all if n is 0. */
export function usageOf(store: Store, args: readonly Buffer[], elementsOf: ElementsOf): ReturnType<Run> {
  let samples = SAMPLES;
  for (let i = 3; i < args.length; i += 2) {
    if (optionName(args[i]) !== 'SAMPLES' || args[i + 1] === undefined) throw new Refused(SYNTAX);
    samples = integerOf(args[i + 1]) || Infinity;
    if (samples < 0) throw new Refused(SYNTAX);
  }
  return bytesOf(store, args[2] as Buffer, samples, elementsOf);
}

const usage: Run<ReplicatedStore> = (store, args) =>
  usageOf(store, args, (key, type) => store.collection(key, type).elements());

/** The result is an estimate. */
function bytesOf(transaction: Store, key: Buffer, samples: number, elementsOf: ElementsOf): ReturnType<Run> {
  const type = transaction.typeOf(key);
  if (type === undefined) return null;
  const ofKeyItself = key.length + RECORD_OVERHEAD_BYTES;
  if (type === 'string') return ofKeyItself + stringView(transaction, key).length;
  if (type === 'json') return ofKeyItself + (transaction.documentOf(key)?.length ?? 0);
  const collection = transaction.collection(key, type);
  const { size } = collection;
  const items = function* (): Generator<number | undefined> {
    let [looked, bytes] = [0, 0];
    for (const { name, value } of elementsOf(key, type)) {
      bytes += key.length + name.length + value.length + RECORD_OVERHEAD_BYTES;
      if (++looked >= samples) break;
      yield undefined;
    }
    yield ofKeyItself + Math.round((bytes / Math.max(1, looked)) * size);
  };
  return inSlices(collection, { shape: 'one', count: 1, items, reply: (total) => [total] });
}

function partsOf(services: NodeServices): MemoryParts {
  return memoryParts(services.runtime.processUsage?.(), services.stats().engine);
}

function stats(call: Call): void {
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

function diagnosis(services: NodeServices): string {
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

export const MEMORY_COMMAND: CommandSpec = container('memory', [
  ofNode('doctor', 2, (call) => call.reply(verbatim(diagnosis(call.services)))),
  ofNode('malloc-stats', 2, (call) => call.reply('Stats not supported for the current allocator')),
  ofNode('purge', 2, (call) => call.reply(OK)),
  ofNode('stats', 2, stats),
  atCoordinator({ name: 'usage', arity: -3, ...ONE_KEY, ...READS_KEY, group: 'server', run: usage }),
]);
