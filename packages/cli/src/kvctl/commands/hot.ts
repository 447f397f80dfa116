/** `kvctl hot`: the keys, slots and shards that clients ask for most, over all nodes that answer. */
import { Buffer } from 'node:buffer';
import type { HotShard } from '@kvd/node/internal';
import { shown } from '../../byte-text.ts';
import type { Flags } from '../../command-line.ts';
import { formatTable, jsonBytesAs } from '../../output.ts';
import { type Connection, connect, type ConnectionTarget, isForbidden } from '../connection.ts';
import { type CommandContext, numberFlag, print } from '../context.ts';
import { parseJson } from '../replies.ts';

/** How many entries each node is asked for. A key that is frequent in the cluster is frequent at some node. */
const ASKED = 100;
/** A shard is hot if it gets this many times the mean of the others, and enough requests for the sample to show it. */
const HOT_SHARD = { factor: 3, perSecond: 10 };

export interface Hot {
  readonly keys: readonly { readonly key: Buffer; readonly database: number; readonly perSecond: number }[];
  readonly slots: readonly { readonly slot: number; readonly perSecond: number }[];
  readonly shards: readonly HotShard[];
}

/** The reply to KVD.HOT. */
interface ReportedHot {
  readonly keys: readonly { key: string; keyBase64?: string; database: number; perSecond: number }[];
  readonly slots: Hot['slots'];
  readonly shards?: Hot['shards'];
}

/** `only`: the database whose keys are shown. */
export async function runHot(context: CommandContext, flags: Flags, only?: number): Promise<void> {
  const count = numberFlag(flags, 'count', 10, ASKED);
  const members = await context.connection.kvd.members();
  const answers = await Promise.all(
    members.filter(({ reachable }) => reachable).map(({ host, port }) => ask({ ...context.target, host, port })),
  );
  const found = answers.filter((answer) => answer !== undefined);
  const { keys: all, slots, shards } = totalHot(found);
  const hot = hotShards(shards.filter(({ database }) => database === (only ?? database))).slice(0, count);
  const keys = all.filter(({ database }) => database === (only ?? database));
  const rate = (perSecond: number): string => perSecond.toFixed(perSecond < 10 ? 1 : 0);
  const keyTable = formatTable([
    ['KEY', 'DATABASE', 'REQUESTS/S'],
    ...keys.slice(0, count).map(({ key, database, perSecond }) => [shown(key), String(database), rate(perSecond)]),
  ]);
  const slotTable = formatTable([
    ['SLOT', 'REQUESTS/S'],
    ...slots.slice(0, count).map(({ slot, perSecond }) => [String(slot), rate(perSecond)]),
  ]);
  const shardLines = hot.map(
    ({ database, shard, perSecond, percent }) =>
      `shard ${shard} of database ${database} is hot: ${rate(perSecond)} requests/s, ${percent} % of the database's. One core serves it; spread its keys over more hash tags`,
  );
  const silent = members.length - found.length;
  const note = silent === 0 ? [] : [`${silent} of ${members.length} nodes did not answer`];
  const value = {
    keys: keys.slice(0, count).map(({ key, ...rest }) => ({ ...jsonBytesAs('key', key), ...rest })),
    slots: slots.slice(0, count),
    ...(shards.length > 0 && { hotShards: hot }),
  };
  print(
    context,
    value,
    keys.length === 0 ? ['no keys were requested', ...note] : [...keyTable, '', ...slotTable, ...shardLines, ...note],
  );
}

export function hotShards(all: readonly HotShard[]): readonly (HotShard & { readonly percent: number })[] {
  return all.flatMap((each) => {
    const { database, shards, perSecond } = each;
    const total = all.reduce((sum, other) => sum + (other.database === database ? other.perSecond : 0), 0);
    const least = Math.max(HOT_SHARD.perSecond, (HOT_SHARD.factor * (total - perSecond)) / (shards - 1));
    return perSecond < least ? [] : { ...each, percent: Math.round((100 * perSecond) / total) };
  });
}

export async function hotOf(connection: Connection): Promise<Hot> {
  const { keys, slots, shards = [] } = parseJson(await connection.command('KVD.HOT', String(ASKED))) as ReportedHot;
  const exact = keys.map(({ key, keyBase64, ...rest }) => ({
    key: keyBase64 === undefined ? Buffer.from(key) : Buffer.from(keyBase64, 'base64'),
    ...rest,
  }));
  return { keys: exact, slots, shards };
}

/** The sum over several nodes, the most requested first. */
export function totalHot(found: readonly Hot[]): Hot {
  const keys = found.flatMap((hot) => hot.keys);
  const slots = found.flatMap((hot) => hot.slots);
  return {
    keys: summed(keys, ({ database, key }) => `${database} ${key.toString('latin1')}`),
    slots: summed(slots, ({ slot }) => slot),
    shards: summed(
      found.flatMap((hot) => hot.shards),
      ({ database, shard }) => `${database} ${shard}`,
    ),
  };
}

async function ask(target: ConnectionTarget): Promise<Hot | undefined> {
  try {
    using connection = await connect(target);
    return await hotOf(connection);
  } catch (error) {
    if (isForbidden(error)) throw error;
    return undefined;
  }
}

function summed<T extends { readonly perSecond: number }>(all: readonly T[], idOf: (each: T) => unknown): T[] {
  return [...Map.groupBy(all, idOf).values()]
    .map((same) => ({ ...(same[0] as T), perSecond: same.reduce((sum, each) => sum + each.perSecond, 0) }))
    .sort((a, b) => b.perSecond - a.perSecond);
}
