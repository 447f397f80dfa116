/** The large work beside which the other clients are measured. The same events run on real and on simulated nodes. */
import { createCipheriv } from 'node:crypto';
import { Client, type Command, type Dial } from './client.ts';

/** The kind of database 0, and the number of nodes. */
export const SYSTEMS = ['default-1', 'consistent-1', 'default-3', 'sharded-3'] as const;

export interface Site {
  /** 0 for a server that is not kvd. */
  readonly nodes: number;
  dial(node: number): Dial;
  wait(durationMs: number): Promise<void>;
  /** Starts the node with an empty disk. One beyond the first members asks to join. */
  start(node: number): Promise<void>;
  stop(node: number): Promise<void>;
}

export interface Stage {
  readonly site: Site;
  readonly heavy: Client;
  /** The number of keys that are loaded. The other sizes follow from it. */
  readonly keys: number;
  readonly largeValues: number;
}

export interface LongWork {
  readonly name: string;
  /** It needs so many nodes of kvd. */
  readonly nodes?: number;
  /** The event whose data it uses. */
  readonly after?: string;
  run(stage: Stage): Promise<unknown>;
}

const AT_ONCE = 1000;
const POLL_MS = 200;
const POLLS_MAX = 9000;
const LIFETIME_MS = 4000;
const PIECE_BYTES = 2 ** 20;
/** The same in every run, and hard to compress. */
const NOISE = createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16))
  .update(Buffer.alloc(3e6))
  .toString('base64');

export const EVENTS: readonly LongWork[] = [
  { name: 'load', run: load },
  { name: 'keys', after: 'load', run: listKeys },
  { name: 'backup', nodes: 1, after: 'load', run: backUp },
  { name: 'rebuild', nodes: 3, after: 'load', run: rebuild },
  { name: 'join', nodes: 3, after: 'load', run: join },
  { name: 'leave', nodes: 3, after: 'join', run: leave },
  { name: 'unlink', after: 'load', run: (stage) => inBatches(stage, 1, (all) => [['UNLINK', ...all.map(bulkKey)]]) },
  { name: 'expire', run: expire },
  { name: 'fill-set', run: fillSet },
  { name: 'read-set', after: 'fill-set', run: readSet },
  { name: 'trim-set', after: 'fill-set', run: trimSet },
  { name: 'large-values', run: writeLargeValues },
  { name: 'other-default', nodes: 1, run: (stage) => inDatabase(stage, 1) },
  { name: 'other-consistent', nodes: 1, run: (stage) => inDatabase(stage, 2) },
  { name: 'lower-limit', nodes: 1, after: 'fill-cache', run: lowerLimit },
];

/** Runs the named events in order. `measure` gets each of them, but not those that only prepare their data. */
export async function runEvents(
  stage: Stage,
  names: readonly string[],
  measure: (name: string, work: () => Promise<unknown>) => Promise<void>,
): Promise<void> {
  const all = [...EVENTS, { name: 'fill-cache', run: fillCache }];
  const done = new Set<string>();
  const run = async ({ name, after, run: work }: LongWork): Promise<void> => {
    if (after !== undefined && !done.has(after)) await run(all.find((each) => each.name === after) as LongWork);
    done.add(name);
    await (names.includes(name) ? measure(name, () => work(stage)) : work(stage));
  };
  for (const event of EVENTS)
    if (names.includes(event.name) && (event.nodes ?? 0) <= stage.site.nodes) await run(event);
}

/** Starts the first members, and gives database 0 its kind. */
export async function setUp(site: Site, system: string, keys: number): Promise<Stage> {
  await Promise.all(numbers(0, Math.max(1, site.nodes)).map((node) => site.start(node)));
  const stage = { site, keys, largeValues: keys / 500, heavy: new Client(site.dial(0)) };
  if (site.nodes === 0) return stage;
  await untilSettled(site, site.nodes);
  if (!system.startsWith('default')) await makeConsistent(stage, 0, system.startsWith('sharded') ? 16 : 1);
  return stage;
}

async function makeConsistent({ heavy, site }: Stage, database: number, shards: number): Promise<void> {
  await heavy.send([['KVD.DATABASE', 'SET', database, 'CONSISTENT', 'SHARDS', shards]]);
  await untilSettled(site, site.nodes);
}

function numbers(from: number, to: number): number[] {
  return Array.from({ length: to - from }, (_, i) => from + i);
}

function bulkKey(number: number): string {
  return `bulk:${number}`;
}

function text(number: number, length: number): string {
  const start = (number * 104_729) % 2e6;
  return NOISE.slice(start, start + length);
}

/** Goes through `factor` times the stage's keys, with one pipeline for each thousand. */
async function inBatches(
  { heavy, keys }: Stage,
  factor: number,
  pipelineOf: (all: number[]) => Command[],
): Promise<void> {
  const count = Math.ceil(factor * keys);
  for (let from = 0; from < count; from += AT_ONCE)
    await heavy.send(pipelineOf(numbers(from, Math.min(count, from + AT_ONCE))));
}

function load(stage: Stage): Promise<void> {
  return inBatches(stage, 1, (all) => all.map((i) => ['SET', bulkKey(i), text(i, 1000)]));
}

async function listKeys({ heavy }: Stage): Promise<void> {
  for (let i = 0; i < 3; i++) await heavy.send([['KEYS', '*7777']]);
}

async function expire(stage: Stage): Promise<void> {
  await inBatches(stage, 1 / 2, (all) => all.map((i) => ['SET', `brief:${i}`, 'x', 'PX', LIFETIME_MS]));
  await stage.site.wait(LIFETIME_MS);
}

function fillSet(stage: Stage): Promise<void> {
  return inBatches(stage, 3, (all) => [['ZADD', 'large', ...all.flatMap((i) => [(i * Math.SQRT2) % 1, `m${i}`])]]);
}

async function readSet({ heavy }: Stage): Promise<void> {
  for (let i = 0; i < 3; i++) await heavy.send([['ZRANGE', 'large', 0, -1, 'WITHSCORES']]);
}

async function trimSet({ heavy }: Stage): Promise<void> {
  await heavy.send([['ZREMRANGEBYSCORE', 'large', 0, 0.33]]);
  await heavy.send([['UNLINK', 'large']]);
}

async function writeLargeValues({ heavy, largeValues }: Stage): Promise<void> {
  for (let i = 0; i < largeValues; i++) await heavy.send([['SET', `page:${i % 20}`, text(i, 1e6)]]);
}

/** Database 1 is always writable, and database 2 consistent. */
async function inDatabase(stage: Stage, database: 1 | 2): Promise<void> {
  if (database === 2) await makeConsistent(stage, database, 1);
  await stage.heavy.send([['SELECT', database]]);
  for (const work of [load, listKeys, fillSet, readSet, trimSet]) await work({ ...stage, keys: stage.keys / 2 });
  await stage.heavy.send([['SELECT', 0]]);
}

async function fillCache(stage: Stage): Promise<void> {
  await stage.heavy.send([
    ['FLUSHDB'],
    ['KVD.DATABASE', 'LIMIT', 0, 'MAXBYTES', 1e4 * stage.keys, 'POLICY', 'allkeys-lru'],
  ]);
  await load(stage);
}

async function lowerLimit({ heavy, site, keys }: Stage): Promise<void> {
  await heavy.send([['KVD.DATABASE', 'LIMIT', 0, 'MAXBYTES', 400 * keys]]);
  await until(site, 'the eviction', async () => (await heavy.ask<number>('DBSIZE')) < 0.45 * keys + 201);
}

interface Checkpoint {
  readonly number: number;
  readonly files: readonly { readonly name: string; readonly sizeBytes: number }[];
  readonly shardCounts: Readonly<Record<string, number>>;
}

/** Reads the first member's checkpoints with the commands of `kvctl backup`. */
async function backUp({ heavy }: Stage): Promise<void> {
  const own = await heavy.ask<Checkpoint>('KVD.BACKUP', 'BEGIN');
  const checkpoints = [own];
  for (const [database, shards] of Object.entries(own.shardCounts))
    checkpoints.push(await heavy.ask('KVD.BACKUP', 'DATABASE', database, ...numbers(0, shards)));
  for (const { number, files } of checkpoints)
    for (const { name, sizeBytes } of files) {
      await heavy.send([['KVD.BACKUP', 'SUM', number, name]]);
      for (let at = 0; at < sizeBytes; at += PIECE_BYTES) await heavy.send([['KVD.BACKUP', 'READ', number, name, at]]);
    }
  await heavy.send([['KVD.BACKUP', 'END']]);
}

async function rebuild({ site }: Stage): Promise<void> {
  await site.stop(site.nodes - 1);
  await site.start(site.nodes - 1);
  await untilSettled(site, site.nodes);
}

async function join(stage: Stage): Promise<void> {
  await Promise.all([stage.site.start(stage.site.nodes), changeRing(stage, 'JOIN')]);
}

async function leave(stage: Stage): Promise<void> {
  await changeRing(stage, 'LEAVE');
  await stage.site.stop(stage.site.nodes);
}

export async function changeRing({ heavy, site }: Stage, change: 'JOIN' | 'LEAVE'): Promise<void> {
  await until(site, change, () => heavy.ask('KVD.CLUSTER', change, `n${site.nodes}`).then(Boolean, () => false));
  await heavy.ask('KVD.CLUSTER', 'COMMIT');
  await until(site, change, async () => {
    const state = await heavy.ask<{ change?: object; movingShards?: number }>('KVD.CLUSTER', 'STATUS');
    return !state.change && !state.movingShards;
  });
}

export async function untilSettled(site: Site, nodes: number): Promise<void> {
  for (const node of numbers(0, nodes)) {
    const client = new Client(site.dial(node));
    await until(site, `the start of n${node}`, async () => {
      const stats = await client.ask<{ health: string; consistent: readonly { isSettled: boolean }[] }>('KVD.STATS');
      return stats.health === 'OK' && stats.consistent.every(({ isSettled }) => isSettled);
    });
  }
}

async function until(site: Site, what: string, isDone: () => Promise<boolean>): Promise<void> {
  for (let polls = 0; polls < POLLS_MAX; polls++) {
    await site.wait(POLL_MS);
    if (await isDone()) return;
  }
  throw new Error(`${what} did not end`);
}
