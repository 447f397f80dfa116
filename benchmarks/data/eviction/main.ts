/**
 * `npm run bench -- eviction`: a Zipf load over ten times the size limit. docs/manual/performance.md has the method.
 */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Redis } from 'ioredis';
import { zipfian } from '../../shared/entries.ts';
import { describeMachine, machineLine } from '../../shared/machine.ts';
import { MeasuredCluster } from '../../shared/measured-cluster/cluster.ts';
import { removeDataAtExit, withDirectory } from '../../shared/places.ts';
import { serve } from '../../shared/processes.ts';
import { table } from '../../shared/report.ts';
import { median } from '../../shared/results.ts';
import { freePort, whenReady } from '../../shared/server-subjects.ts';
import { readThrough, type Round } from './cache-client.ts';
import { exitOnHelp } from '../../shared/help.ts';

exitOnHelp(`npm run bench -- eviction [flags]
  --megabytes N  the size limit (default 100)
  --bytes N      the size of a value (default 4000)
  --rounds N     measurements; the median counts (default 5)
  --layout NAME  the layout of the database (default spread)
  --cpu-prof     write CPU profiles of kvd to benchmarks/.profiles`);

const CLIENTS = 48;
const DATABASE = 2;
const { values: flags } = parseArgs({
  options: {
    megabytes: { type: 'string', default: '100' },
    bytes: { type: 'string', default: '4000' },
    rounds: { type: 'string', default: '5' },
    layout: { type: 'string', default: 'spread' },
    'cpu-prof': { type: 'boolean', default: false },
  },
});
const [limitBytes, valueBytes, rounds] = [Number(flags.megabytes) * 1e6, Number(flags.bytes), Number(flags.rounds)];
if (![limitBytes, valueBytes, rounds].every((number) => Number.isInteger(number) && number > 0))
  throw new Error('--megabytes, --bytes and --rounds take positive integers');
const fitting = Math.floor(limitBytes / valueBytes);
const draw = zipfian(10 * fitting, Math.random);
/** The first fills the cache with its coldest keys, and the second warms it up. */
const loads = [
  Uint32Array.from({ length: fitting }, (_, i) => 9 * fitting + i),
  ...[4, ...new Array<number>(rounds).fill(2)].map((times) => Uint32Array.from({ length: times * fitting }, draw)),
];

const numberIn = async (client: Redis, field: string): Promise<number> =>
  Number(new RegExp(`^${field}:(\\d+)`, 'm').exec(await client.info('memory'))?.[1]);

function diskBytes(directory: string): number {
  const sizeOf = (name: string): number => statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0;
  return readdirSync(directory, { recursive: true, encoding: 'utf8' }).reduce((sum, name) => sum + sizeOf(name), 0);
}

function hitPercent(all: readonly Round[]): string {
  const shares = all.slice(-rounds).map(({ misses }) => misses.reduce((sum, miss) => sum + miss, 0) / misses.length);
  return (100 - (100 * shares.reduce((sum, share) => sum + share)) / rounds).toFixed(1);
}

function withKvd<Result>(use: (clients: readonly Redis[], directory: string) => Promise<Result>): Promise<Result> {
  return withDirectory(async (directory) => {
    const cluster = new MeasuredCluster({ directory, port: await freePort(3), isProfiled: flags['cpu-prof'] });
    await cluster.start();
    const clients = Array.from({ length: CLIENTS }, (_, i) => cluster.client(i % 3));
    try {
      await clients[0]?.call('KVD.DATABASE', 'SET', DATABASE, flags.layout);
      await Promise.all(clients.map((client) => client.select(DATABASE)));
      return await use(clients, directory);
    } finally {
      for (const client of clients) client.disconnect();
      await cluster.stop();
    }
  });
}

/** Redis measures idle times in seconds, so it gets the requests at kvd's rate. */
async function measureRedis(keys: number, perSecond: number): Promise<readonly string[]> {
  const port = await freePort(1);
  const server = serve('redis-server', ['--port', String(port), '--bind', '127.0.0.1', '--save', '']);
  await whenReady(server, [port]);
  const client = new Redis({ port, host: '127.0.0.1' });
  try {
    const clients = new Array<Redis>(4).fill(client);
    await readThrough(clients, (loads[0] as Uint32Array).subarray(0, keys), valueBytes);
    await client.call(
      'CONFIG',
      'SET',
      'maxmemory',
      await numberIn(client, 'used_memory'),
      'maxmemory-policy',
      'allkeys-lru',
    );
    const all: Round[] = [];
    for (const load of loads.slice(1)) all.push(await readThrough(clients, load, valueBytes, { perSecond }));
    return [hitPercent(all), String(await client.dbsize())];
  } finally {
    client.disconnect();
    await server.stop();
  }
}

async function measure(limited: readonly Redis[], unlimited: readonly Redis[], directory: string): Promise<string> {
  const admin = limited[0] as Redis;
  await admin.call('KVD.DATABASE', 'LIMIT', DATABASE, 'MAXBYTES', limitBytes, 'POLICY', 'allkeys-lru');
  const peak = { data: 0, disk: 0 };
  let looks = 0;
  const timer = setInterval(async () => {
    const node = looks++ % 3;
    peak.disk = Math.max(peak.disk, diskBytes(join(directory, `node-${node + 1}`)));
    peak.data = Math.max(await numberIn(limited[node] as Redis, 'used_memory_dataset'), peak.data);
  }, 100).unref();
  const [all, ratios]: [Round[], number[]] = [[], []];
  for (const load of loads) {
    const round = await readThrough(limited, load, valueBytes);
    ratios.push(round.perSecond / (await readThrough(unlimited, load, valueBytes, { writes: round.misses })).perSecond);
    console.error(`round ${all.push(round)} of ${loads.length}: ratio ${ratios.at(-1)?.toFixed(2)}`);
  }
  clearInterval(timer);
  const [keys, perSecond] = [await admin.dbsize(), median(all.slice(-rounds).map((round) => round.perSecond))];
  const [redisHits = '', redisKeys = ''] = await measureRedis(keys, perSecond);
  return table(
    [flags.layout, 'kvd', 'Redis'],
    [
      ['keys', String(keys), redisKeys],
      ['hits, %', hitPercent(all), redisHits],
      ['largest size ÷ limit', (peak.data / limitBytes).toFixed(2), ''],
      ["a node's largest directory ÷ limit", (peak.disk / limitBytes).toFixed(2), ''],
      ['reads a second', perSecond.toFixed(0), ''],
      ['that ÷ the same requests without a limit', median(ratios.slice(-rounds)).toFixed(2), ''],
    ],
  );
}

removeDataAtExit();
console.log(`${machineLine(describeMachine())}\n`);
console.log(await withKvd((limited, directory) => withKvd((unlimited) => measure(limited, unlimited, directory))));
