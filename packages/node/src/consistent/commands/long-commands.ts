/** Runs one command of a long transaction in steps. A command with many arguments becomes several short ones. */
import { type Command, errorOf, NOTHING, type RespValue, type Rest, type Run, readScore, type Steps } from '@kvd/redis';
import type { CommandSpec } from '../../database/database.ts';
import type { PagedStore } from '../store/paged-store.ts';
import { INDIVISIBLE } from '../store/scope.ts';

export interface Split extends Omit<Steps, 'total'> {
  readonly total: Steps['total'] | 'list';
}

const COUNTED: Split = { from: 1, width: 1, total: 'sum' };
const LOOKED_UP: Split = { from: 2, width: 1, total: 'list' };
const SPLITS: Readonly<Record<string, Split>> = {
  ...{ del: COUNTED, unlink: COUNTED, exists: COUNTED, touch: COUNTED },
  ...{ hmget: LOOKED_UP, zmscore: LOOKED_UP, smismember: LOOKED_UP },
  mget: { from: 1, width: 1, total: 'list' },
  mset: { from: 1, width: 2, total: 'last' },
};
/** So many lookups take as long as one change. */
const LOOKUPS_PER_ITEM = 4;

/** Undefined unless the command is long, and can be split. */
export function splitOf(store: PagedStore, spec: CommandSpec, args: Command): Split | undefined {
  const { longItems } = store.sizes;
  const split = args.length > longItems ? (SPLITS[spec.name] ?? spec.steps?.(args)) : undefined;
  if (split === undefined) return undefined;
  const items = (args.length - split.from) / split.width;
  const isLong = items > longItems * (spec.flags.includes('readonly') ? LOOKUPS_PER_ITEM : 1);
  return isLong && Number.isInteger(items) ? split : undefined;
}

/** The rest of a command that only adds elements, as one change of the key's trees. Undefined for other commands. */
export function inBulk(
  store: PagedStore,
  { name }: CommandSpec,
  args: Command,
  { from, width }: Split,
): Rest<number> | undefined {
  const key = args[1] as Buffer;
  function* items<Item>(itemOf: (first: Buffer, second: Buffer) => Item): Generator<Item> {
    for (let at = from; at < args.length; at += width)
      yield itemOf(args[at] as Buffer, width === 1 ? NOTHING : (args[at + 1] as Buffer));
  }
  if (name === 'hset' || name === 'sadd')
    return store.collection(key, name === 'hset' ? 'hash' : 'set').putAll?.(items((name, value) => ({ name, value })));
  // The options of ZADD come before its items.
  if (name !== 'zadd' || from > 2) return undefined;
  return store.collection(key, 'zset').setScores?.(items((score, member) => ({ score: readScore(score), member })));
}

/** The rest of a command that has done nothing yet. */
export function* inParts(store: PagedStore, run: Run, args: Command, { from, width, total }: Split): Rest<RespValue> {
  const [head, { items }, replies] = [args.slice(0, from), store.sizes, [] as RespValue[]];
  for (let at = from; at < args.length; at += width * items) {
    const reply = run(store, [...head, ...args.slice(at, at + width * items)]) as RespValue;
    replies.push(...(total === 'list' ? (reply as RespValue[]) : [reply]));
    yield items;
  }
  if (total === 'list') return replies;
  return total === 'last' ? (replies.at(-1) as RespValue) : (replies as number[]).reduce((sum, each) => sum + each);
}

/** Does what a command has left in `store.rest`, and returns its final reply. Throws TooMuch. */
export function* finishCommand(store: PagedStore, args: Command, first: RespValue): Generator<undefined, RespValue> {
  const rest = store.rest as Rest<RespValue | undefined>;
  let reply: RespValue | undefined;
  const run: Run = () => {
    for (let items = 0; items < store.sizes.items && reply === undefined;) {
      const next = rest.next();
      if (next.done) reply = next.value === undefined ? first : next.value;
      else items += next.value;
    }
    return null;
  };
  try {
    while (reply === undefined) {
      // A command that fails must have no effect, but its earlier steps cannot be undone.
      if (errorOf(first) !== undefined || store.execute({ run }, args) !== null) throw INDIVISIBLE;
      yield;
    }
    return reply;
  } finally {
    store.rest = undefined;
    store.keys.changes.isCommandOpen = false;
    rest.return(undefined);
  }
}
