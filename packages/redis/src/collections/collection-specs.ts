/** What the commands on hashes, sets, sorted sets and lists share: their traits, and the commands that each type has. */

import { checkedKeys, lastCount, optionName } from '../arguments/arguments.ts';
import {
  COUNTED_KEYS,
  type CommandGroup,
  type DataCommand,
  lookupFamily,
  type Run,
  runFamily,
  type Steps,
} from '../command.ts';
import { Refused, SYNTAX } from '../errors.ts';
import { inSlices } from '../long-read.ts';
import { bulksOf, NO_ARRAY, type RespValue } from '../resp/value.ts';
import type { Collections, Element, ElementParts, Hash, Members } from '../store.ts';
import { inCompactOrder, mayBeInteger } from './compact-order.ts';

/** Each argument after the key is one item to add or remove. The reply is the sum over all steps. */
export const oneByOne = (): Steps => ({ from: 2, width: 1, total: 'sum' });

const REPLIES: Record<ElementParts, (element: Element) => readonly RespValue[]> = {
  names: ({ name }) => [name],
  values: ({ value }) => [value],
  both: ({ name, value }) => [name, value],
};

/** The spec builders for one type of collection. */
export function collectionSpecs<Type extends 'hash' | 'set' | 'zset' | 'list'>(type: Type) {
  const group = (type === 'zset' ? 'sorted-set' : type) as CommandGroup;
  const FAST_READ = { group, flags: ['readonly', 'fast'], keyFlags: ['RO', 'access'] } as const;
  const fastReads = runFamily(FAST_READ);
  const reads = runFamily({ ...FAST_READ, flags: ['readonly'] });
  const adds = runFamily({ group, flags: ['write', 'denyoom', 'fast'], keyFlags: ['RW', 'update'] });
  const stores = runFamily({ group, flags: ['write', 'denyoom'], keyFlags: ['OW', 'update'] });
  const removes = runFamily({ group, flags: ['write'], keyFlags: ['RW', 'delete'] });
  const takes = runFamily({ group, flags: ['write', 'fast'], keyFlags: ['RW', 'access', 'delete'] });
  const looksUp = lookupFamily(FAST_READ);

  /** HLEN, SCARD, ZCARD and LLEN. */
  const size = (name: string): DataCommand =>
    fastReads(name, 2, (store, args) => store.collection(args[1] as Buffer, type).size, {
      keyFlags: ['RO'],
    });

  /** HGETALL, HKEYS, HVALS and SMEMBERS. */
  const readAll = (name: string, shape: 'map' | 'array' | 'set', parts: ElementParts) =>
    reads(name, 2, (store, args) => {
      const collection = store.collection(args[1] as Buffer, type) as Hash;
      const strings = store.isLoneRead ? collection.strings(parts) : undefined;
      if (strings !== undefined && !(type === 'set' && strings.every(mayBeInteger))) return bulksOf(shape, strings);
      const items = (): Iterable<Element> =>
        inCompactOrder(collection, collection.members({ omitsValues: parts === 'names', expected: Infinity }));
      return inSlices(collection, { shape, reply: REPLIES[parts], items, count: collection.certainSize });
    });

  /** HDEL, SREM and ZREM. */
  const removeNamed = (name: string): DataCommand => {
    const run: Run = (store, args) => {
      const collection = store.collection(args[1] as Buffer, type) as Members;
      return args.slice(2).filter((element) => collection.remove(element)).length;
    };
    return removes(name, -3, run, { flags: ['write', 'fast'], steps: oneByOne, needsNoValue: true });
  };

  /** LMPOP and ZMPOP: `numkeys key … end [COUNT count]`. `ends` has the pop for each name of an end. */
  const popFirst = (
    name: string,
    ends: Record<string, (from: Collections[Type], count: number) => RespValue>,
  ): DataCommand => {
    const run: Run = (store, args) => {
      const keys = checkedKeys(args);
      const pop = ends[optionName(args[2 + keys.length])];
      if (pop === undefined) throw new Refused(SYNTAX);
      const count = lastCount(args, 3 + keys.length, 'COUNT') ?? 1;
      for (const key of keys) {
        const collection = store.collection(key, type);
        if (collection.size > 0) return [key, pop(collection, count)];
      }
      return NO_ARRAY;
    };
    return takes(name, -4, run, { ...COUNTED_KEYS, flags: ['write', 'movablekeys'], pop: { namesKey: true } });
  };

  return { fastReads, reads, adds, stores, removes, takes, looksUp, size, readAll, removeNamed, popFirst };
}
