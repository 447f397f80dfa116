/**
 * The timed workloads. `prepare` generates all keys and values before the clock starts. Every read is checked, and a
 * sample of the writes is read back afterwards: a wrong answer is an error, never a figure.
 */
import type { Completion, Pair, Store, StoreOptions } from './engines.ts';
import {
  checkKey,
  idsOf,
  KeySequence,
  scramble,
  seededRandom,
  shuffledIds,
  uniformIds,
  VALUE_BYTES,
  type Values,
  zipfian,
} from '../../shared/entries.ts';

export interface Context {
  readonly store: Store;
  readonly values: Values;
  /** Size of the key space. */
  readonly entries: number;
  /** Steps to prepare, including those of the warm-up. */
  readonly steps: number;
}

export interface Script {
  readonly step: (index: number) => Completion;
  /** Checks the effect of the first `steps` steps. It is not timed. */
  readonly verify?: (steps: number) => void;
}

export interface Workload {
  readonly name: string;
  readonly about: string;
  /** An empty directory, the loaded database itself, or a copy of it. */
  readonly database: 'empty' | 'loaded' | 'copy';
  readonly prepare: (context: Context) => Script;
  readonly valueBytes?: number;
  readonly options?: StoreOptions;
  /** Entries that one step writes or reads; 1 if absent. */
  readonly entriesPerStep?: number;
  /** A fill may write all entries, and an LSM engine gets --fill-seconds for it. */
  readonly isFill?: boolean;
  readonly hasWarmUp?: boolean;
}

export const BATCH_ENTRIES = 1000;
const SEEK_ENTRIES = 10;
const YCSB_SCAN_ENTRIES_MAX = 100;
const VERIFIED_WRITES = 1000;

const FILL = { database: 'empty', prepare: (context: Context) => puts(context, 0) } as const;
const READ = { database: 'loaded', hasWarmUp: true, prepare: gets } as const;

export const WORKLOADS: readonly Workload[] = [
  { ...FILL, name: 'fillrandom', about: 'puts of new keys in random order', isFill: true },
  {
    ...{ ...FILL, name: 'fillbatch', about: 'the same in atomic batches of 1000', isFill: true },
    ...{ entriesPerStep: BATCH_ENTRIES, prepare: batches },
  },
  { name: 'overwrite', about: 'puts of existing keys', database: 'copy', prepare: (context) => puts(context, 1) },
  { name: 'delete', about: 'deletes of existing keys', database: 'copy', prepare: deletes },
  { ...FILL, name: 'fillsync', about: 'durable puts', options: { durableWriters: 1 } },
  { ...FILL, name: 'fillsync-64', about: 'durable puts, 64 in flight', options: { durableWriters: 64 } },
  { ...FILL, name: 'fill-1kb', about: 'puts of 1 KB values', valueBytes: 1000 },
  { ...FILL, name: 'fill-10kb', about: 'puts of 10 KB values', valueBytes: 10_000 },
  { ...READ, name: 'readrandom', about: 'synchronous gets of random keys' },
  {
    ...{ ...READ, name: 'readrandom-8mib', about: 'the same with 8 MiB of block cache and no other (lmdb has none)' },
    options: { blockCacheSizeBytes: 8 * 2 ** 20 },
  },
  { ...READ, name: 'readmissing', about: 'gets of keys between the existing ones', prepare: missingGets },
  {
    ...READ,
    name: 'readseq',
    about: 'entries in key order, 1000 per iterator',
    entriesPerStep: BATCH_ENTRIES,
    prepare: walk,
  },
  { ...READ, name: 'seekrandom', about: 'a new iterator at a random key, and 10 entries', prepare: seeks },
  { ...READ, name: 'read-1kb', about: 'gets of 1 KB values', valueBytes: 1000 },
  { ...READ, name: 'read-10kb', about: 'gets of 10 KB values', valueBytes: 10_000 },
  ycsb('a', '50% reads, 50% updates', { read: 'get', write: 'update', writeShare: 0.5 }),
  ycsb('b', '95% reads, 5% updates', { read: 'get', write: 'update', writeShare: 0.05 }),
  ycsb('c', 'only reads', { read: 'get', write: 'update', writeShare: 0 }),
  ycsb('d', '95% reads of the latest keys, 5% inserts', { read: 'latest', write: 'insert', writeShare: 0.05 }),
  ycsb('e', '95% scans of 1 to 100 entries, 5% inserts', { read: 'scan', write: 'insert', writeShare: 0.05 }),
  ycsb('f', '50% reads, 50% read-modify-writes', { read: 'get', write: 'modify', writeShare: 0.5 }),
];

/** A database of larger values has fewer entries, so that it holds the same number of value bytes. */
export function entriesOf(entries: number, valueBytes: number): number {
  return Math.ceil((entries * VALUE_BYTES) / valueBytes);
}

/** Distinct keys, in another order than that of the load. */
function distinctKeys(count: number, entries: number): { ids: Uint32Array; keys: KeySequence } {
  const ids = shuffledIds(count, Math.max(count, entries), 5);
  return { ids, keys: new KeySequence(ids) };
}

/** Calls `check` for evenly spaced indexes below `count`, from the last one down. */
function sample(count: number, check: (index: number) => void): void {
  for (let i = count - 1; i >= 0; i -= Math.ceil(count / VERIFIED_WRITES)) check(i);
}

function puts({ store, values, entries, steps }: Context, updates: number): Script {
  const { ids, keys } = distinctKeys(steps, entries);
  return {
    step: (i) => store.put(keys.at(i), values.of(ids[i] as number, updates)),
    verify: (done) => sample(done, (i) => values.checkEveryByte(store.getSync(keys.at(i)), ids[i] as number, updates)),
  };
}

export function batches({ store, values, entries, steps }: Context, updates = 0): Required<Script> {
  const { ids, keys } = distinctKeys(steps * BATCH_ENTRIES, entries);
  return {
    step: (step) => {
      const pairs: Pair[] = [];
      for (let i = step * BATCH_ENTRIES; i < (step + 1) * BATCH_ENTRIES; i++)
        pairs.push([keys.at(i), values.of(ids[i] as number, updates)]);
      return store.putAll(pairs);
    },
    verify: (done) =>
      sample(done * BATCH_ENTRIES, (i) => values.checkEveryByte(store.getSync(keys.at(i)), ids[i] as number, updates)),
  };
}

function deletes({ store, entries, steps }: Context): Script {
  const { keys } = distinctKeys(steps, entries);
  return {
    step: (i) => store.delete(keys.at(i)),
    verify: (done) => sample(done, (i) => checkAbsent(store, keys.at(i))),
  };
}

function checkAbsent(store: Store, key: Buffer): void {
  if (store.getSync(key) !== undefined) throw new Error(`key ${key} was found, but should not exist`);
}

function gets({ store, values, entries, steps }: Context): Script {
  const ids = uniformIds(steps, entries);
  const keys = new KeySequence(ids);
  return { step: (i) => values.check(store.getSync(keys.at(i)), ids[i] as number) };
}

function missingGets({ store, entries, steps }: Context): Script {
  const keys = new KeySequence(uniformIds(steps, entries), 'missing');
  return { step: (i) => checkAbsent(store, keys.at(i)) };
}

function walk(context: Context): Script {
  const ranges = Math.floor(context.entries / BATCH_ENTRIES);
  const ids = idsOf(context.steps, (i) => (i % ranges) * BATCH_ENTRIES);
  return scans(context, ids, BATCH_ENTRIES);
}

function seeks(context: Context): Script {
  return scans(context, uniformIds(context.steps, context.entries - SEEK_ENTRIES), SEEK_ENTRIES);
}

function scans(context: Context, ids: Uint32Array, limit: number): Script {
  const keys = new KeySequence(ids);
  const scan = checkedScan(context, () => context.entries);
  return { step: (i) => scan(keys.at(i), ids[i] as number, limit) };
}

/** Returns a scan that checks each entry and their number. Only one may run at a time. */
function checkedScan({ store, values }: Context, countEntries: () => number) {
  let [next, end] = [0, 0];
  const visit = (key: Buffer, value: Buffer): void => {
    checkKey(key, next);
    values.check(value, next++);
  };
  const checkEnd = (): void => {
    if (next !== end) throw new Error(`a scan ended before entry ${next} instead of ${end}`);
  };
  return (start: Buffer, id: number, limit: number): Completion => {
    next = id;
    end = Math.min(id + limit, countEntries());
    const completion = store.scan(start, limit, visit);
    return completion instanceof Promise ? completion.then(checkEnd) : checkEnd();
  };
}

interface Mix {
  readonly read: 'get' | 'latest' | 'scan';
  readonly write: 'update' | 'insert' | 'modify';
  readonly writeShare: number;
}

function ycsb(letter: string, about: string, mix: Mix): Workload {
  const database = mix.writeShare === 0 ? 'loaded' : 'copy';
  return { name: `ycsb-${letter}`, about, database, hasWarmUp: true, prepare: (context) => mixed(context, mix) };
}

/** The entry of each step, and how many entries the step reads. A write has length 0. */
function planMix({ entries, steps }: Context, mix: Mix): { ids: Uint32Array; lengths: Uint8Array } {
  const random = seededRandom(6);
  const rank = zipfian(entries, random);
  const lengths = new Uint8Array(steps);
  let count = entries;
  const ids = idsOf(steps, (i) => {
    if (random() < mix.writeShare) return mix.write === 'insert' ? count++ : scramble(rank(), entries);
    lengths[i] = mix.read === 'scan' ? 1 + Math.floor(random() * YCSB_SCAN_ENTRIES_MAX) : 1;
    return mix.read === 'latest' ? count - 1 - rank() : scramble(rank(), entries);
  });
  return { ids, lengths };
}

function mixed(context: Context, mix: Mix): Script {
  const { store, values, entries, steps } = context;
  const { ids, lengths } = planMix(context, mix);
  const keys = new KeySequence(ids);
  // The number of updates that each step expects. It is counted here so that the timed loop reads memory in order.
  const updates = new Uint8Array(entries + steps);
  const expected = idsOf(steps, (i) => {
    const id = ids[i] as number;
    return lengths[i] === 0 && mix.write !== 'insert' ? (updates[id] as number)++ : (updates[id] as number);
  });
  let count = entries;
  const scan = checkedScan(context, () => count);
  const step = (i: number): Completion => {
    const [key, id, length, before] = [keys.at(i), ids[i] as number, lengths[i] as number, expected[i] as number];
    if (length > 0) return mix.read === 'scan' ? scan(key, id, length) : values.check(store.getSync(key), id, before);
    if (mix.write === 'insert') return store.put(key, values.of(count++));
    if (mix.write === 'modify') values.check(store.getSync(key), id, before);
    return store.put(key, values.of(id, (before + 1) & 0xff));
  };
  return { step };
}
