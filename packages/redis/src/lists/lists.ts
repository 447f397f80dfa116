/** Lists: LPUSH and its family. */
import { NO_SUCH_KEY, refuse, Refused, SYNTAX, wrongArity } from '../errors.ts';
import { INT64_MAX, INT64_MIN, readInt64 } from '../resp/decimal.ts';
import { NO_ARRAY, OK, type RespValue, bulksOf } from '../resp/value.ts';
import { inSlices } from '../long-read.ts';
import type { DataCommand, Run, Steps } from '../command.ts';
import type { List, Side, Store } from '../store.ts';
import { countOf, integerOf, optionName } from '../arguments/arguments.ts';
import { collectionSpecs } from '../collections/collection-specs.ts';
import { ranksIn } from '../collections/ranks.ts';

function listAt(store: Store, key: Buffer | undefined): List {
  return store.collection(key as Buffer, 'list');
}

/** An integer whose sign gives a direction, so it must have a negation. */
function directedOf(argument: Buffer | undefined): number {
  if (readInt64(argument as Buffer) === INT64_MIN)
    throw new Refused(`ERR value is out of range, value must between ${-INT64_MAX} and ${INT64_MAX}`);
  return integerOf(argument);
}

function pushes(side: Side, isForExisting: boolean): Run {
  return (store, args) => {
    const list = listAt(store, args[1]);
    if (isForExisting && list.size === 0) return 0;
    list.watch();
    list.push(side, args.slice(2));
    return list.size;
  };
}

function pops(side: Side): Run {
  return (store, args) => {
    const [name, key, argument] = args;
    if (args.length > 3) refuse(wrongArity(String(name).toLowerCase()));
    const count = argument === undefined ? undefined : countOf(argument);
    const list = listAt(store, key);
    if (count === undefined) return list.pop(side, 1)[0] ?? null;
    return list.size === 0 ? NO_ARRAY : list.pop(side, count);
  };
}

const lrange: Run = (store, args) => {
  const [from, to] = [integerOf(args[2]), integerOf(args[3])];
  const list = listAt(store, args[1]);
  const { first, count } = ranksIn(list, from, to);
  const strings = store.isLoneRead ? list.strings('values') : undefined;
  if (strings !== undefined) return bulksOf('array', strings.slice(first, first + count));
  const known = list.certainSize === undefined ? undefined : count;
  const items = () => list.values(first, count);
  return inSlices(list, { shape: 'array', items, count: known, visited: count });
};

/** Undefined if the index is out of range. */
function rankAt(list: List, index: number): number | undefined {
  const rank = index < 0 ? list.exactSize + index : index;
  return rank < 0 || rank >= list.size ? undefined : rank;
}

const lindex: Run = (store, args) => {
  const list = listAt(store, args[1]);
  const rank = list.size === 0 ? undefined : rankAt(list, integerOf(args[2]));
  const [value] = rank === undefined ? [] : list.values(rank, 1);
  return value ?? null;
};

const lset: Run = (store, args) => {
  const list = listAt(store, args[1]);
  if (list.size === 0) throw new Refused(NO_SUCH_KEY);
  const rank = rankAt(list, integerOf(args[2]));
  if (rank === undefined || !list.set(rank, args[3] as Buffer)) throw new Refused('ERR index out of range');
  return OK;
};

const linsert: Run = (store, args) => {
  const [, key, where, pivot, value] = args as readonly [Buffer, Buffer, Buffer, Buffer, Buffer];
  const side = optionName(where);
  if (side !== 'BEFORE' && side !== 'AFTER') throw new Refused(SYNTAX);
  const list = listAt(store, key);
  if (list.size === 0) return 0;
  return list.insert(value, side === 'BEFORE' ? 'left' : 'right', pivot) ? list.size : -1;
};

const lrem: Run = (store, args) => {
  const count = directedOf(args[2]);
  return listAt(store, args[1]).removeEqual(args[3] as Buffer, Math.abs(count) || Infinity, count < 0);
};

const ltrim: Run = (store, args) => {
  const [from, to] = [integerOf(args[2]), integerOf(args[3])];
  const list = listAt(store, args[1]);
  const { first, count } = ranksIn(list, from, to);
  if (count > 0) list.trim(first, count);
  else if (list.size > 0) store.delete(args[1] as Buffer);
  return OK;
};

/** LPOS key element [RANK rank] [COUNT count] [MAXLEN length]. */
const lpos: Run = (store, args) => {
  let [rank, maxLength] = [1, 0];
  let count: number | undefined;
  for (let i = 3; i < args.length; i += 2) {
    const option = optionName(args[i]);
    if (args[i + 1] === undefined || !['RANK', 'COUNT', 'MAXLEN'].includes(option)) throw new Refused(SYNTAX);
    const value = option === 'RANK' ? directedOf(args[i + 1]) : Number(readInt64(args[i + 1] as Buffer) ?? -1);
    if (option === 'RANK') {
      if (value === 0) throw new Refused(ZERO_RANK);
      rank = value;
    } else if (value < 0) throw new Refused(`ERR ${option} can't be negative`);
    else if (option === 'COUNT') count = value;
    else maxLength = value;
  }
  const list = listAt(store, args[1]);
  const size = rank < 0 ? list.exactSize : list.size;
  const most = count === undefined ? 1 : count === 0 ? Infinity : count;
  const items = function* (): Generator<number | null | undefined> {
    let [passed, matches, found] = [0, 0, 0];
    for (const { value } of list.all(rank < 0)) {
      if (maxLength > 0 && passed === maxLength) break;
      const index = rank < 0 ? size - 1 - passed : passed;
      passed++;
      const isFound = (args[2] as Buffer).equals(value) && ++matches >= Math.abs(rank);
      yield isFound ? index : undefined;
      if (isFound && ++found === most) return;
    }
    if (count === undefined) yield null;
  };
  const reply = (index: number | null): readonly RespValue[] => [index];
  return inSlices(list, { items, reply, ...(count === undefined ? { shape: 'one', count: 1 } : { shape: 'array' }) });
};

const ZERO_RANK =
  "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list";

function sideOf(argument: Buffer | undefined): Side {
  const name = optionName(argument);
  if (name === 'LEFT') return 'left';
  if (name === 'RIGHT') return 'right';
  throw new Refused(SYNTAX);
}

function move(store: Store, args: readonly Buffer[], from: Side, to: Side): RespValue {
  const source = listAt(store, args[1]);
  if (source.size === 0) return null;
  const isSame = (args[1] as Buffer).equals(args[2] as Buffer);
  const target = isSame ? source : listAt(store, args[2]);
  const [value] = source.pop(from, 1) as [Buffer];
  target.push(to, [value]);
  return value;
}

const lmove: Run = (store, args) => move(store, args, sideOf(args[3]), sideOf(args[4]));
const rpoplpush: Run = (store, args) => move(store, args, 'right', 'left');

const { adds, popFirst, reads, removes, size, stores, takes } = collectionSpecs('list');
/** The reply is the length of the list after the last step. */
const PUSHES = { keyFlags: ['RW', 'insert'], steps: (): Steps => ({ from: 2, width: 1, total: 'last' }) } as const;
const MOVES = { lastKey: 2, flags: ['write', 'denyoom'] } as const;

export const LIST_COMMANDS: readonly DataCommand[] = [
  adds('lpush', -3, pushes('left', false), PUSHES),
  adds('rpush', -3, pushes('right', false), PUSHES),
  adds('lpushx', -3, pushes('left', true), PUSHES),
  adds('rpushx', -3, pushes('right', true), PUSHES),
  takes('lpop', -2, pops('left'), { pop: {} }),
  takes('rpop', -2, pops('right'), { pop: {} }),
  size('llen'),
  reads('lrange', 4, lrange),
  reads('lindex', 3, lindex),
  reads('lpos', -3, lpos),
  stores('lset', 4, lset, { keyFlags: ['RW', 'update'] }),
  stores('linsert', 5, linsert, { keyFlags: ['RW', 'insert'] }),
  removes('lrem', 4, lrem),
  removes('ltrim', 4, ltrim),
  takes('lmove', 5, lmove, MOVES),
  takes('rpoplpush', 3, rpoplpush, MOVES),
  popFirst('lmpop', { LEFT: (list, n) => list.pop('left', n), RIGHT: (list, n) => list.pop('right', n) }),
];
