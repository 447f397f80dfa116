/** Hashes: HSET and its family. Each field is a record of its own: a hash of a million fields costs no more than a small one. */
import { Buffer } from 'node:buffer';
import { INT64_MAX, INT64_MIN, readInt64 } from '../../resp/decimal.ts';
import { OK, type RespValue } from '../../resp/value.ts';
import { inSlices } from '../../shard/long-read.ts';
import type { Collection, Element } from '../../shard/collection.ts';
import { Refused } from '../../shard/transaction-limits.ts';
import type { ElementReader, Lookup, Run, Transaction } from '../../shard/transaction.ts';
import { atCoordinator } from '../execution/at-coordinator.ts';
import { lookUpAtEntry } from '../execution/at-entry.ts';
import { allAfterKey, type CommandSpec } from '../command-spec.ts';
import { drawnFrom, tellDrawn } from './random-members.ts';
import { optionName } from '../common/expiry-options.ts';
import type { Steps } from '../execution/in-steps.ts';
import { scanElements } from './element-scan.ts';
import { NOT_AN_INTEGER, SYNTAX } from '../common/refusals.ts';

function hashOf(transaction: Transaction, args: readonly Buffer[]): Collection {
  return transaction.collection(args[1] as Buffer, 'hash');
}

/** Every second word from the third on: the fields of HSET. */
function fieldsOfPairs(args: readonly Buffer[]): readonly Buffer[] {
  return args.filter((_, i) => i >= 2 && i % 2 === 0);
}

const hset: Run = (transaction, args) => {
  if (args.length % 2 === 1)
    throw new Refused(`ERR wrong number of arguments for '${String(args[0]).toLowerCase()}' command`);
  const hash = hashOf(transaction, args);
  let added = 0;
  for (let i = 2; i < args.length; i += 2) added += Number(hash.put(args[i] as Buffer, args[i + 1] as Buffer));
  return added;
};

const hmset: Run = (transaction, args) => {
  hset(transaction, args);
  return OK;
};

const hsetnx: Run = (transaction, args) => {
  const hash = hashOf(transaction, args);
  if (hash.has(args[2] as Buffer)) return 0;
  hash.put(args[2] as Buffer, args[3] as Buffer);
  return 1;
};

const fieldsOf = (reader: ElementReader, args: readonly Buffer[]): Pick<Collection, 'get'> =>
  reader.collection(args[1] as Buffer, 'hash');

const hget: Lookup = (reader, args) => fieldsOf(reader, args).get(args[2] as Buffer)?.bytes ?? null;

const hmget: Lookup = (reader, args) => {
  const hash = fieldsOf(reader, args);
  return args.slice(2).map((field) => hash.get(field)?.bytes ?? null);
};

const hexists: Lookup = (reader, args) => Number(fieldsOf(reader, args).get(args[2] as Buffer) !== undefined);
const hstrlen: Lookup = (reader, args) => fieldsOf(reader, args).get(args[2] as Buffer)?.bytes.length ?? 0;
const hlen: Run = (transaction, args) => hashOf(transaction, args).size;

const hdel: Run = (transaction, args) => {
  const hash = hashOf(transaction, args);
  return args.slice(2).filter((field) => hash.remove(field)).length;
};

function told(shape: 'map' | 'array', tell: (element: Element) => readonly RespValue[]): Run {
  return (transaction, args) => {
    const hash = hashOf(transaction, args);
    return inSlices(hash, { shape, tell, items: () => hash.elements(), count: hash.certainSize });
  };
}

const hgetall = told('map', ({ name, value }) => [name, value.bytes]);
const hkeys = told('array', ({ name }) => [name]);
const hvals = told('array', ({ value }) => [value.bytes]);

const hincrby: Run = (transaction, args) => {
  const delta = readInt64(args[3] as Buffer);
  if (delta === undefined) throw new Refused(NOT_AN_INTEGER);
  const hash = hashOf(transaction, args);
  const before = hash.get(args[2] as Buffer);
  const current = before === undefined ? 0n : readInt64(before.bytes);
  if (current === undefined) throw new Refused('ERR hash value is not an integer');
  const sum = current + delta;
  if (sum > INT64_MAX || sum < INT64_MIN) throw new Refused('ERR increment or decrement would overflow');
  hash.change(args[2] as Buffer, { type: 'add', delta });
  return sum;
};

const hincrbyfloat: Run = (transaction, args) => {
  const delta = (args[3] as Buffer).toString('latin1');
  if (!isFloat(delta)) throw new Refused('ERR value is not a valid float');
  if (/inf/i.test(delta)) throw new Refused('ERR value is NaN or Infinity');
  const hash = hashOf(transaction, args);
  const before = hash.get(args[2] as Buffer);
  if (before !== undefined && !isFloat(Buffer.from(before.bytes).toString('latin1')))
    throw new Refused('ERR hash value is not a float');
  return hash.change(args[2] as Buffer, { type: 'add-float', delta }).value ?? null;
};

/** Accepts floats as Redis does, except hexadecimal ones. */
export function isFloat(text: string, lengthMax = 256): boolean {
  return text.length <= lengthMax && /^[+-]?(?:(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|inf(?:inity)?)$/i.test(text);
}

const hrandfield: Run = (transaction, args) => {
  const withValues = args.length === 4;
  if (args.length > 4 || (withValues && optionName(args[3] as Buffer) !== 'WITHVALUES')) throw new Refused(SYNTAX);
  const hash = hashOf(transaction, args);
  if (args.length === 2) return [...drawnFrom(transaction, hash, 1)][0]?.name ?? null;
  const count = countToDraw(args[2] as Buffer, withValues);
  return withValues
    ? tellDrawn(transaction, hash, count, { shape: 'pairs', tell: ({ name, value }) => [name, value.bytes] })
    : tellDrawn(transaction, hash, count, { shape: 'array', tell: ({ name }) => [name] });
};

/** Pairs are arrays of their own in RESP3, and follow each other in RESP2. */
export function pairsOf(pairs: readonly (readonly [RespValue, RespValue])[]): RespValue {
  return { kind: 'pairs', pairs };
}

export function countToDraw(word: Buffer, withValues = false): number {
  const count = readInt64(word);
  if (count === undefined) throw new Refused(NOT_AN_INTEGER);
  const most = withValues ? 2n ** 62n : 2n ** 63n - 1n;
  if (count < -most || count > most) throw new Refused('ERR value is out of range');
  return Number(count);
}

const hscan: Run = (transaction, args) => scanElements(hashOf(transaction, args), args, ({ value }) => value.bytes);

const inPairs =
  (tells: Steps['tells']): (() => Steps) =>
  () => ({ from: 2, width: 2, tells });

/** Each word after the key is one item to add or remove. The reply is the sum over all steps. */
export const oneByOne = (): Steps => ({ from: 2, width: 1, tells: 'sum' });

const HASH = { firstKey: 1, lastKey: 1, keyStep: 1, group: 'hash' } as const;
const READS = { ...HASH, flags: ['readonly', 'fast'], keyFlags: ['RO', 'access'] } as const;
const READS_ALL = { ...HASH, flags: ['readonly'], keyFlags: ['RO', 'access'] } as const;
const WRITES = { ...HASH, flags: ['write', 'denyoom', 'fast'] } as const;
const one = (args: readonly Buffer[]): readonly Buffer[] => args.slice(2, 3);
const LOOKS_UP = { ...READS, elementsOf: allAfterKey } as const;
const SETS = { ...WRITES, arity: -4, keyFlags: ['RW', 'update'], elementsOf: fieldsOfPairs } as const;
const ADDS = { ...WRITES, arity: 4, keyFlags: ['RW', 'access', 'update'], elementsOf: one } as const;

export const HASH_COMMANDS: readonly CommandSpec[] = [
  { name: 'hset', ...SETS, steps: inPairs('sum'), run: hset } as const,
  { name: 'hmset', ...SETS, steps: inPairs('last'), run: hmset } as const,
  { name: 'hsetnx', arity: 4, ...WRITES, keyFlags: ['RW', 'insert'], elementsOf: one, run: hsetnx } as const,
  { name: 'hlen', arity: 2, ...READS, keyFlags: ['RO'], run: hlen } as const,
  {
    name: 'hdel',
    arity: -3,
    ...HASH,
    flags: ['write', 'fast'],
    keyFlags: ['RW', 'delete'],
    steps: oneByOne,
    run: hdel,
  } as const,
  { name: 'hgetall', arity: 2, ...READS_ALL, run: hgetall } as const,
  { name: 'hkeys', arity: 2, ...READS_ALL, run: hkeys } as const,
  { name: 'hvals', arity: 2, ...READS_ALL, run: hvals } as const,
  { name: 'hincrby', ...ADDS, run: hincrby } as const,
  { name: 'hincrbyfloat', ...ADDS, run: hincrbyfloat } as const,
  { name: 'hrandfield', arity: -2, ...READS_ALL, run: hrandfield } as const,
  { name: 'hscan', arity: -3, ...READS_ALL, run: hscan } as const,
]
  .map(atCoordinator)
  .concat(
    [
      { name: 'hget', arity: 3, ...LOOKS_UP, run: hget } as const,
      { name: 'hmget', arity: -3, ...LOOKS_UP, run: hmget } as const,
      { name: 'hexists', arity: 3, ...LOOKS_UP, keyFlags: ['RO'], run: hexists } as const,
      { name: 'hstrlen', arity: 3, ...LOOKS_UP, keyFlags: ['RO'], run: hstrlen } as const,
    ].map(lookUpAtEntry),
  );
