/** SCAN and RANDOMKEY promise no single moment. Outside a transaction they visit one shard after another, without locks. */
import { readScanOptions, Refused } from '@kvd/redis';
import { CURSORS_PER_SHARD } from '../store/paged-store.ts';
import { shardsOf } from '../../cluster/keyspaces/database-layout.ts';
import type { Call, Handler } from '../../database/command-spec.ts';
import { bulkStrings, isNothing } from '../../database/encoded-replies.ts';
import { askShard, encoded } from './requests.ts';

export const SCAN_COUNT_MAX = 10_000;

/** Throws Refused. */
export function cursorOf(argument: Buffer | undefined): number {
  const cursor = String(argument);
  if (!/^\d{1,20}$/.test(cursor) || BigInt(cursor) >= 2n ** 64n) throw new Refused('ERR invalid cursor');
  return Number(cursor);
}

function shardCount({ services }: Call): number {
  return shardsOf(services.generation());
}

/** A page goes on into the next shards while they are small. */
const scan: Handler = (call) => {
  const first = cursorOf(call.args[1]);
  const wanted = Math.min(readScanOptions(call.args, 'keys').count, SCAN_COUNT_MAX);
  let found: readonly Buffer[] = [];
  const from = (shard: number, cursor: number): void => {
    if (shard >= shardCount(call)) return call.reply(['0', found]);
    if (found.length >= wanted) return call.reply([`${shard * CURSORS_PER_SHARD}`, found]);
    askShard(call, { shard, args: call.args.with(1, Buffer.from(`${cursor}`)) }, (page) => {
      const [next, ...names] = bulkStrings(page);
      found = found.concat(names);
      if (Number(next) === 0) from(shard + 1, 0);
      else call.reply([`${shard * CURSORS_PER_SHARD + Number(next)}`, found]);
    });
  };
  from(Math.floor(first / CURSORS_PER_SHARD), first % CURSORS_PER_SHARD);
};

const randomkey: Handler = (call) => {
  const [shards, first] = [shardCount(call), call.services.runtime.random.uint32()];
  const from = (tried: number): void =>
    askShard(call, { shard: (first + tried) % shards, args: call.args }, (key) =>
      isNothing(encoded(key)) && tried + 1 < shards ? from(tried + 1) : call.reply(encoded(key)),
    );
  from(0);
};

export const ON_ALL_SHARDS: Readonly<Record<string, Handler>> = { randomkey, scan };
