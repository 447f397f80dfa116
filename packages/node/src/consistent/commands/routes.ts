/** Says for each command what it does in a consistent database. Most run unchanged, on the leader's paged store. */
import { checkedPattern, type DataCommand, Glob, LongRead, OK, readScanOptions, restore, type Run } from '@kvd/redis';
import { removeAllExpired } from '../store/expiry.ts';
import type { PagedStore } from '../store/paged-store.ts';
import { shardsOf } from '../../cluster/keyspaces/database-layout.ts';
import { type CommandSpec, type Handler, takesKeys } from '../../database/command-spec.ts';
import { checkFlushOptions } from '../../commands/keys/flush.ts';
import { usageOf } from '../../commands/server/memory.ts';
import { cursorOf, ON_ALL_SHARDS, SCAN_COUNT_MAX } from './all-shards.ts';
import { block } from './blocking.ts';
import { notInConsistent, runAtLeader, transactionOf } from './requests.ts';

const KEYS_PER_DRAW = 16;

const scan: Run<PagedStore> = (store, args) => {
  const cursor = cursorOf(args[1]);
  const { count, match, type } = readScanOptions(args, 'keys');
  const [next, keys] = store.scan(cursor, Math.min(count, SCAN_COUNT_MAX), match);
  return [String(next), type === undefined ? keys : keys.filter((key) => store.typeOf(key) === type)];
};

const randomKey: Run<PagedStore> = (store) => {
  // The count may include keys that have expired in other shards.
  for (let [cursor, laps] = [store.drawCursor(), 0]; laps < 2 && store.keyCount > 0; laps += Number(cursor === 0)) {
    const [next, keys] = store.scan(cursor, KEYS_PER_DRAW);
    if (keys.length > 0) return keys[store.draw(keys.length)] as Buffer;
    cursor = next;
  }
  return null;
};

const listKeys: Run<PagedStore> = (store, args) => {
  const match = new Glob(checkedPattern(args[1] as Buffer));
  if (!store.takesPieces || !store.isLoneRead) return store.scan(0, Infinity, match)[1];
  removeAllExpired(store);
  return new LongRead({ shape: 'array', items: () => store.matching(match) });
};

const countKeys: Run<PagedStore> = (store) => {
  removeAllExpired(store);
  return store.keyCount;
};

const flushDatabase: Run<PagedStore> = (store, args) => {
  checkFlushOptions(args);
  store.flush();
  return OK;
};

/** The commands whose `run` is missing, or needs replicated records. */
const OWN_RUNS: Readonly<Record<string, Run<PagedStore>>> = {
  scan,
  keys: listKeys,
  dbsize: countKeys,
  randomkey: randomKey,
  flushdb: flushDatabase,
  restore,
  'memory|usage': (store, args) => usageOf(store, args, (key, type) => store.collection(key, type).export()),
};

export function withConsistentRoute(spec: CommandSpec, parent = ''): CommandSpec {
  const { name, subcommands, group, behind, mayBlock, waitOf } = spec;
  if (subcommands !== undefined)
    return { ...spec, subcommands: subcommands.map((each) => withConsistentRoute(each, `${name}|`)) };
  if (group === 'kvd' && takesKeys(spec) && behind === undefined)
    return { ...spec, consistentHandler: (call) => call.reply(notInConsistent(name.toUpperCase())) };
  const run = OWN_RUNS[parent + name] ?? spec.run;
  if (run === undefined && !(group === 'scripting' && takesKeys(spec))) return spec;
  const onAllShards = ON_ALL_SHARDS[parent + name];
  const consistentHandler: Handler = (call) => {
    if (waitOf !== undefined && mayBlock?.(call.args)) block(call, waitOf(call));
    else if (onAllShards !== undefined && shardsOf(call.services.generation()) > 1) onAllShards(call);
    else runAtLeader(transactionOf(call, spec));
  };
  const { operation, read } = spec;
  const variant = spec.variant && { variant: withConsistentRoute(spec.variant) };
  return { ...spec, ...variant, consistentHandler, paged: run && ({ run, operation, read } as DataCommand) };
}
