/** DUMP and RESTORE: a key as a payload in Redis's format. A large collection is read over several turns, as of the first. */
import { Buffer } from 'node:buffer';
import { BAD_DATA, BAD_PAYLOAD, BUSY_KEY, FormatError, Refused, SYNTAX } from '../errors.ts';
import { isDumpPayload, readDumpPayload } from '../rdb/dump-payload.ts';
import { buildDumpPayload, PayloadBuilder } from '../rdb/writing/payload-builder.ts';
import { failure, NOTHING, OK, type RespValue } from '../resp/value.ts';
import type { Collection, Limits, RedisValue, Store } from '../store.ts';
import { begun, inTurns } from '../long-read.ts';
import type { Run } from '../command.ts';
import { int64Of, optionName } from '../arguments/arguments.ts';
import { expiryTime, TIME_UNITS } from '../arguments/expiry-options.ts';

/** For the budget: copying and summing one byte of a payload. */
const WORK_PER_BYTE = 4;

/** A listpack holds several values, so it may be longer than the longest value. This also bounds decompression. */
const PACKED_BYTES_MAX = 16 * 1024 * 1024;
/**
 * The limit on the average size of an element, for the largest number of elements written as one. During the write each is
 * in memory about eight times.
 */
const ELEMENT_BYTES_MAX = 1024;

/** The error if a key of this size may not be held in memory. */
export function refusalOfSize({ changesMax }: Limits, sizeBytes: number): string | undefined {
  const bytesMax = changesMax * ELEMENT_BYTES_MAX;
  if (sizeBytes <= bytesMax) return undefined;
  const most = `${Math.floor(bytesMax / 1024 / 1024)} MB`;
  return `ERR kvd: RENAME, COPY, DUMP and RESTORE take keys of at most ${most} here, in total per transaction; nothing was done`;
}

export const dump: Run = (store, args) => {
  const key = args[1] as Buffer;
  const type = store.typeOf(key);
  if (type === undefined) return null;
  if (type === 'string' || type === 'json') {
    const value = Buffer.from((type === 'json' ? store.documentOf(key) : store.stringOf(key)) ?? NOTHING);
    store.budget.work(WORK_PER_BYTE * value.length);
    return buildDumpPayload(type, [{ name: NOTHING, value }]);
  }
  const collection = store.collection(key, type);
  store.passes(collection.size);
  return inTurns(collection, payloadOf(collection));
};

function* payloadOf(collection: Collection): Generator<undefined, RespValue> {
  const { type, limits } = collection;
  const stored = begun(collection.export());
  try {
    const builder = new PayloadBuilder(type, { hasFieldExpiry: type === 'hash' && (yield* hasExpiry(collection)) });
    let count = 0;
    for (const element of { [Symbol.iterator]: () => stored }) {
      limits.budget.work(WORK_PER_BYTE * (element.name.length + element.value.length));
      builder.add(element);
      const refusal = count++ === 0 ? undefined : refusalOfSize(limits, builder.sizeBytes);
      if (refusal !== undefined) return failure(refusal);
      yield;
    }
    return count === 0 ? null : yield* builder.finish();
  } finally {
    stored.return?.();
  }
}

/** Stops early for a hash that is too large to dump anyway. */
function* hasExpiry(hash: Collection): Generator<undefined, boolean> {
  let sizeBytes = 0;
  for (const { name, value, expiresAtMs } of hash.export()) {
    if (expiresAtMs !== undefined) return true;
    sizeBytes += name.length + value.length;
    if (refusalOfSize(hash.limits, sizeBytes) !== undefined) break;
    yield;
  }
  return false;
}

interface RestoreOptions {
  readonly replaces: boolean;
  readonly isAbsolute: boolean;
}

/** RESTORE key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]. */
export function readRestoreOptions(args: readonly Buffer[]): RestoreOptions {
  let [replaces, isAbsolute] = [false, false];
  for (let i = 4; i < args.length; i++) {
    const option = optionName(args[i]);
    if (option === 'REPLACE') replaces = true;
    else if (option === 'ABSTTL') isAbsolute = true;
    else if ((option === 'IDLETIME' || option === 'FREQ') && args[i + 1] !== undefined) i++;
    else throw new Refused(SYNTAX);
  }
  return { replaces, isAbsolute };
}

export function restoreDeadline(ttl: Buffer, { isAbsolute }: RestoreOptions, fromMs: number): number | undefined {
  const given = int64Of(ttl);
  if (given < 0n) throw new Refused('ERR Invalid TTL value, must be >= 0');
  return given === 0n ? undefined : expiryTime(ttl, isAbsolute ? TIME_UNITS.PXAT : TIME_UNITS.PX, fromMs, 'restore');
}

/** Checks all arguments but the payload, and returns the deadline. Throws Refused. */
export function checkRestore(store: Store, args: readonly Buffer[]): number | undefined {
  const options = readRestoreOptions(args);
  if (!options.replaces && store.typeOf(args[1] as Buffer) !== undefined) throw new Refused(BUSY_KEY);
  return restoreDeadline(args[2] as Buffer, options, store.livesFromMs());
}

export const restore: Run = (store, args) => {
  const [deadlineMs, payload] = [checkRestore(store, args), args[3] as Buffer];
  store.budget.work(payload.length);
  if (!isDumpPayload(payload)) throw new Refused(BAD_PAYLOAD);
  store.restore(args[1] as Buffer, redisValueOf(payload, store.valueBytesMax), deadlineMs);
  return OK;
};

/** Does not compare the checksum. Throws Refused. */
export function redisValueOf(payload: Buffer, valueBytesMax: number): RedisValue {
  try {
    const value = readDumpPayload(payload, Math.max(valueBytesMax, PACKED_BYTES_MAX));
    if (value.type !== 'unsupported') return value;
    throw new Refused(`ERR kvd: the payload holds ${value.what}, which kvd cannot store`);
  } catch (error) {
    throw asRefusal(error);
  }
}

export function asRefusal(error: unknown): unknown {
  return error instanceof FormatError && error.code === 'NODE_BAD_RDB' ? new Refused(BAD_DATA) : error;
}
