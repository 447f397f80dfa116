/** Hashes: HSET and its family. */
import { Buffer } from 'node:buffer';
import { NOT_A_FLOAT, refuse, Refused, wrongArity } from '../errors.ts';
import { INT64_MAX, INT64_MIN, readInt64 } from '../resp/decimal.ts';
import { OK } from '../resp/value.ts';
import type { ElementReader, Hash, Store } from '../store.ts';
import type { DataCommand, Lookup, Run } from '../command.ts';
import { randomElements } from '../collections/random-members.ts';
import { scanElements } from '../collections/element-scan.ts';
import { int64Of, isFloat } from '../arguments/arguments.ts';
import { collectionSpecs } from '../collections/collection-specs.ts';

function hashOf(store: Store, args: readonly Buffer[]): Hash {
  return store.collection(args[1] as Buffer, 'hash');
}

/** Every second argument from the third on: the fields of HSET. */
function fieldsOfPairs(args: readonly Buffer[]): readonly Buffer[] {
  return args.filter((_, i) => i >= 2 && i % 2 === 0);
}

const hset: Run = (store, args) => {
  if (args.length % 2 === 1) refuse(wrongArity(String(args[0]).toLowerCase()));
  const hash = hashOf(store, args);
  let added = 0;
  for (let i = 2; i < args.length; i += 2) added += Number(hash.put(args[i] as Buffer, args[i + 1] as Buffer));
  return added;
};

const hmset: Run = (store, args) => {
  hset(store, args);
  return OK;
};

const hsetnx: Run = (store, args) => {
  const hash = hashOf(store, args);
  if (hash.has(args[2] as Buffer)) return 0;
  hash.put(args[2] as Buffer, args[3] as Buffer);
  return 1;
};

const fieldsOf = (reader: ElementReader, args: readonly Buffer[]): Pick<Hash, 'get' | 'lengthOf'> =>
  reader.collection(args[1] as Buffer, 'hash');

const hget: Lookup = (reader, args) => fieldsOf(reader, args).get(args[2] as Buffer) ?? null;

const hmget: Lookup = (reader, args) => {
  const hash = fieldsOf(reader, args);
  return args.slice(2).map((field) => hash.get(field) ?? null);
};

function lengthOfField(reader: ElementReader, args: readonly Buffer[]): number | undefined {
  const [hash, field] = [fieldsOf(reader, args), args[2] as Buffer];
  return hash.lengthOf === undefined ? hash.get(field)?.length : hash.lengthOf(field);
}

const hexists: Lookup = (reader, args) => Number(lengthOfField(reader, args) !== undefined);
const hstrlen: Lookup = (reader, args) => lengthOfField(reader, args) ?? 0;

const hincrby: Run = (store, args) => {
  const delta = int64Of(args[3]);
  const hash = hashOf(store, args);
  const before = hash.get(args[2] as Buffer);
  const current = before === undefined ? 0n : readInt64(before);
  if (current === undefined) throw new Refused('ERR hash value is not an integer');
  const sum = current + delta;
  if (sum > INT64_MAX || sum < INT64_MIN) throw new Refused('ERR increment or decrement would overflow');
  hash.increment(args[2] as Buffer, delta);
  return sum;
};

const hincrbyfloat: Run = (store, args) => {
  const delta = (args[3] as Buffer).toString('latin1');
  if (!isFloat(delta)) throw new Refused(NOT_A_FLOAT);
  if (/inf/i.test(delta)) throw new Refused('ERR value is NaN or Infinity');
  const hash = hashOf(store, args);
  const before = hash.get(args[2] as Buffer);
  if (before !== undefined && !isFloat(Buffer.from(before).toString('latin1')))
    throw new Refused('ERR hash value is not a float');
  return hash.increment(args[2] as Buffer, delta).value ?? null;
};

const hscan: Run = (store, args) => scanElements(hashOf(store, args), args, (value) => value);

const { adds, looksUp, readAll, reads, removeNamed, size } = collectionSpecs('hash');
const one = (args: readonly Buffer[]): readonly Buffer[] => args.slice(2, 3);
const INCREMENTS = { keyFlags: ['RW', 'access', 'update'], elementsOf: one } as const;

export const HASH_COMMANDS: readonly DataCommand[] = [
  adds('hset', -4, hset, {
    needsNoValue: true,
    elementsOf: fieldsOfPairs,
    steps: () => ({ from: 2, width: 2, total: 'sum' }),
  }),
  adds('hmset', -4, hmset, {
    needsNoValue: true,
    elementsOf: fieldsOfPairs,
    steps: () => ({ from: 2, width: 2, total: 'last' }),
  }),
  adds('hsetnx', 4, hsetnx, { keyFlags: ['RW', 'insert'], elementsOf: one, needsNoValue: true }),
  adds('hincrby', 4, hincrby, INCREMENTS),
  adds('hincrbyfloat', 4, hincrbyfloat, INCREMENTS),
  size('hlen'),
  removeNamed('hdel'),
  readAll('hgetall', 'map', 'both'),
  readAll('hkeys', 'array', 'names'),
  readAll('hvals', 'array', 'values'),
  reads('hrandfield', -2, randomElements('hash')),
  reads('hscan', -3, hscan),
  looksUp('hget', 3, hget),
  looksUp('hmget', -3, hmget),
  looksUp('hexists', 3, hexists, { keyFlags: ['RO'], needsNoValue: true }),
  looksUp('hstrlen', 3, hstrlen, { keyFlags: ['RO'], needsNoValue: true }),
];
