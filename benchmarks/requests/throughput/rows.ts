/** The systems and workloads of the comparison: the columns and rows of its table. */
import { Redis } from 'ioredis';
import { bullmqRate } from '../../../test/integration/applications/bullmq-rate.ts';
import { type Figures, HOST, type Load, respLoad, VALUE_BYTES } from '../../shared/load.ts';
import {
  ETCD,
  kvd,
  kvrocks,
  type Measure,
  type Place,
  prefilled,
  REDIS,
  respMeasure,
  type System,
  VALKEY,
} from '../../shared/systems.ts';

const VALUE = 'x'.repeat(VALUE_BYTES);
/** A row on collections has one for this many keys of a row on strings. */
const KEYS_PER_COLLECTION = 100;

function consistentKvd(): System {
  const cluster = kvd(3, ['--consistent-databases', '0']);
  return {
    ...cluster,
    name: 'kvd, 3, consistent',
    async prepare(place, load) {
      await cluster.prepare(place, load);
      return async (...args) => respMeasure((await rolesOf(place)).leader)(...args);
    },
  };
}

/** By their names for `--systems`. */
export const SYSTEMS = {
  kvd: kvd(3),
  consistent: consistentKvd(),
  valkey: VALKEY,
  etcd: ETCD,
  single: kvd(1),
  kvrocks: kvrocks(),
  redis: REDIS,
} as const;

/** The kvd cluster that each peer is compared with. */
export const COUNTERPARTS: ReadonlyMap<System, System> = new Map([
  [SYSTEMS.valkey, SYSTEMS.kvd],
  [SYSTEMS.etcd, SYSTEMS.kvd],
  [SYSTEMS.kvrocks, SYSTEMS.single],
  [SYSTEMS.redis, SYSTEMS.single],
]);

/** A server that is already running. */
export function external(name: string, port: number): System {
  return { name, port, missing: () => undefined, serve: () => [], prepare: (_, load) => prefilled(port, load) };
}

export interface Running extends Place {
  readonly system: System;
  readonly measure: Measure;
}

export interface Row {
  readonly name: string;
  /** Scales the number of requests in the warm-up. Later rows find much of their code compiled. */
  readonly warmUpShare: number;
  runsOn(system: System): boolean;
  measure(on: Running, load: Load): Promise<Figures>;
}

function strings(name: string, operation: 'write' | 'read'): Row[] {
  return [
    { name, warmUpShare: 1, runsOn: () => true, measure: (on, load) => on.measure(operation, load) },
    {
      name: `${name} at a follower`,
      warmUpShare: 1 / 3,
      runsOn: (system) => system === SYSTEMS.consistent,
      measure: async (on, load) => respLoad('redis-benchmark', (await rolesOf(on)).follower, load, ['-t', name]),
    },
  ];
}

/** `listLength`: the elements that each of the command's lists must have before a run. */
function collection(command: readonly [string, string, ...string[]], listLength?: (load: Load) => number): Row {
  const [name, prefix, ...rest] = command;
  return {
    name,
    warmUpShare: 1 / 6,
    runsOn: (system) => system !== ETCD,
    async measure(on, all) {
      const load = { ...all, keys: Math.ceil(all.keys / KEYS_PER_COLLECTION) };
      if (listLength !== undefined) await fillLists(on.port, prefix, load.keys, listLength(load));
      return on.measure(name === 'LRANGE' ? 'read' : 'write', load, [name, `${prefix}:__rand_int__`, ...rest]);
    },
  };
}

export const ROWS: readonly Row[] = [
  ...strings('SET', 'write'),
  ...strings('GET', 'read'),
  collection(['HSET', 'hash', 'field:__rand_int__', VALUE]),
  // With two random numbers nearly every member is new, so a faster system does not get more requests that change nothing.
  collection(['SADD', 'set', '__rand_int__:__rand_int__']),
  collection(['LPUSH', 'list', VALUE]),
  // The pops do not spread evenly, and none should find its list empty.
  collection(['RPOP', 'list'], ({ requests, keys }) => Math.ceil((1.5 * requests) / keys) + 10),
  collection(['LRANGE', 'range', '0', '99'], () => 100),
  {
    name: 'BullMQ',
    warmUpShare: 1 / 40,
    // Kvrocks reports Redis 4, which BullMQ refuses.
    runsOn: (system) => system !== ETCD && system !== SYSTEMS.kvrocks,
    async measure(on, { requests }) {
      const port = on.system === SYSTEMS.consistent ? (await rolesOf(on)).leader : on.port;
      // The hash tag keeps the queue in one slot of an always-writable database.
      const perSecond = await bullmqRate(port, `{jobs}-${Date.now()}`, requests);
      return { perSecond, p50Ms: Number.NaN, p99Ms: Number.NaN };
    },
  },
];

function withClient<Result>(port: number, use: (client: Redis) => Promise<Result>): Promise<Result> {
  const client = new Redis(port, HOST, { enableReadyCheck: false, protocol: 2 });
  return use(client).finally(() => client.disconnect());
}

function fillLists(port: number, prefix: string, count: number, length: number): Promise<unknown> {
  // redis-benchmark pads its random numbers to 12 digits.
  const keys = Array.from({ length: count }, (_, i) => `${prefix}:${String(i).padStart(12, '0')}`);
  return withClient(port, (client) =>
    Promise.all(
      keys.map(async (key) => {
        const missing = length - (await client.llen(key));
        if (missing > 0) await client.lpush(key, ...Array(missing).fill(VALUE));
      }),
    ),
  );
}

/** The ports of a consistent database's leader and of one follower. The leader may change between two runs. */
function rolesOf({ port }: Place): Promise<{ leader: number; follower: number }> {
  return withClient(port, async (client) => {
    // A read waits until there is a leader.
    await client.get('key');
    const number = Number(/"leader":"node-(\d)"/.exec(String(await client.call('KVD.STATS')))?.[1]);
    if (Number.isNaN(number)) throw new Error('the consistent database has no leader');
    return { leader: port + number - 1, follower: port + (number % 3) };
  });
}
