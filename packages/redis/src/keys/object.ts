/** OBJECT: reports how Redis would store a value, and how the key has been used. */
import { COMPACT_ELEMENTS_MAX } from '../collections/compact-order.ts';
import { notAvailable } from '../errors.ts';
import { readInt64 } from '../resp/decimal.ts';
import { failure, type RespValue } from '../resp/value.ts';
import { type DataCommand, type Run, runFamily, withSubcommands } from '../command.ts';
import type { Members, Store } from '../store.ts';
import { sliceWithin, stringView } from '../strings/parts.ts';

/** Redis embeds a string of up to this many bytes in its object header. */
const EMBEDDED_BYTES_MAX = 44;
const NO_POLICY = {
  IDLETIME:
    'access times are kept only in a database with a size limit or an eviction policy; see kvctl database --help',
  FREQ: 'An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust.',
} as const;

/** A longer name or value ends the compact encoding. */
const COMPACT_BYTES_MAX = 64;

/** For a subcommand that is followed by its key. The reply is null if the key does not exist. */
function ofKey(reply: (store: Store, key: Buffer, args: readonly Buffer[]) => ReturnType<Run>): Run {
  return (store, args) => {
    const key = args[2] as Buffer;
    return store.typeOf(key) === undefined ? null : reply(store, key, args);
  };
}

/** As Redis 7.0 would keep it. */
function encodingOf(store: Store, key: Buffer): RespValue {
  const type = store.typeOf(key) ?? 'string';
  if (type === 'string') return encodingOfString(sliceWithin(stringView(store, key), 0, EMBEDDED_BYTES_MAX + 1));
  if (type === 'json') return 'raw';
  if (type === 'list') return 'quicklist';
  if (type === 'stream') return 'stream';
  const collection = store.collection(key, type);
  if (type === 'set') return isOfIntegers(collection) ? 'intset' : 'hashtable';
  if (isCompact(collection, COMPACT_ELEMENTS_MAX[type])) return 'listpack';
  return type === 'hash' ? 'hashtable' : 'skiplist';
}

function isOfIntegers(set: Members): boolean {
  if (set.size > COMPACT_ELEMENTS_MAX.set) return false;
  for (const { name } of set.members()) if (readInt64(name) === undefined) return false;
  return true;
}

function isCompact(collection: Members, elementsMax: number): boolean {
  if (collection.size > elementsMax) return false;
  for (const { name, value } of collection.members()) {
    if (name.length > COMPACT_BYTES_MAX || (typeof value !== 'number' && value.length > COMPACT_BYTES_MAX))
      return false;
  }
  return true;
}

function encodingOfString(value: Uint8Array): string {
  if (readInt64(value) !== undefined) return 'int';
  return value.length <= EMBEDDED_BYTES_MAX ? 'embstr' : 'raw';
}

/** The traits of a subcommand that reads the key after its name. */
export const READS_KEY = { flags: ['readonly'], firstKey: 2, lastKey: 2, keyFlags: ['RO'] } as const;

const freq = ofKey(({ cache }, key) => cache?.usageOf(key).frequency ?? failure(`ERR ${NO_POLICY.FREQ}`));
const idleTime = ofKey(({ cache }, key) => {
  if (cache === undefined) return notAvailable('OBJECT IDLETIME', NO_POLICY.IDLETIME);
  const { idleMs } = cache.usageOf(key);
  return idleMs === undefined
    ? failure('ERR An LFU maxmemory policy is selected, idle time not tracked.')
    : Math.floor(idleMs / 1000);
});
const refCount = ofKey(() => 1);
const reads = runFamily({ ...READS_KEY, group: 'generic' });

export const OBJECT_COMMAND: DataCommand = withSubcommands('object', [
  reads('encoding', 3, ofKey(encodingOf)),
  reads('freq', 3, freq),
  reads('idletime', 3, idleTime),
  reads('refcount', 3, refCount),
]);
