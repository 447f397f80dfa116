/**
 * SCAN and RANDOMKEY in a database with several shards. They promise no point-in-time view, so outside a transaction
 * they visit one shard after another, without locks.
 */

import { readScanOptions } from '@kvd/redis';
import { slotOf } from '@kvd/ring';
import { shardOfSlot } from '@kvd/ring/internal';
import { onlySlotOf, layoutOf } from '../../cluster/databases/database-layout.ts';
import type { Call, Handler } from '../../database/database.ts';
import { bulkStrings, encoded, isNothing } from '../../database/encoded-replies.ts';
import { ask } from '../../database/run-command.ts';
import { CURSORS_PER_SHARD } from '../store/paged-store.ts';
import { cursorOf, SCAN_COUNT_MAX } from './all-keys.ts';
import { askShard } from './requests.ts';

function shardCount({ services }: Call): number {
  return layoutOf(services.generation()).shards;
}

/**
 * Runs SCAN across shards. When a shard has no more keys, it continues in the next shard, until the page has enough
 * keys.
 */
const scan: Handler = (call) => {
  const first = cursorOf(call.args[1]);
  const wanted = Math.min(readScanOptions(call.args, 'keys').count, SCAN_COUNT_MAX);
  let found: readonly Buffer[] = [];
  const from = (shard: number, cursor: number): void => {
    if (shard >= shardCount(call)) return call.reply(['0', found]);
    if (found.length >= wanted) return call.reply([`${shard * CURSORS_PER_SHARD}`, found]);
    askShard(call, shard, call.args.with(1, Buffer.from(`${cursor}`)), (page) => {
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
    askShard(call, (first + tried) % shards, call.args, (key) =>
      isNothing(encoded(key)) && tried + 1 < shards ? from(tried + 1) : call.reply(encoded(key)),
    );
  from(0);
};

export const ON_ALL_SHARDS: Readonly<Record<string, Handler>> = { randomkey, scan };

export function keysOfSlot(
  call: Call,
  { slot, most }: Record<'slot' | 'most', number>,
  done: (keys: readonly Buffer[]) => void,
): void {
  const [{ services }, keys] = [call, [] as Buffer[]];
  if (shardCount(call) === 1) {
    if (slot !== onlySlotOf(services.database, services.generation())) return done([]);
    return ask(call, ['KEYS', '*'], (all) => done(bulkStrings(all).slice(0, most)));
  }
  // A shard does not order its keys by slot, so the scan may have to read every key name in the shard.
  const from = (cursor: string): void =>
    askShard(call, shardOfSlot(slot, shardCount(call)), ['SCAN', cursor, 'COUNT', '250'], (page) => {
      const [next, ...names] = bulkStrings(page);
      // Copy the name, so that it does not keep the whole page in memory.
      for (const name of names) if (slotOf(name) === slot) keys.push(Buffer.from(name));
      if (Number(next) === 0 || keys.length >= most) done(keys.slice(0, most));
      else from(String(next));
    });
  from('0');
}
