/**
 * What an entry of a node's engine stands for, in words: for tools that show a data directory.
 * docs/internals/formats.md "Keys".
 */
import { Buffer } from 'node:buffer';
import {
  addressOfStorageKey,
  deadlineMsOf,
  decodeAddress,
  decodeRecord,
  FAMILY,
  formatDot,
  LOCAL_SLOT,
  NO_KEYSPACE,
  parseHintKey,
  wallMsOf,
} from '@kvd/replication';
import { recordOfHint } from '../../always-writable/replica/hint-store.ts';
import { PLACE_BYTES } from '../../always-writable/replica/records/known-address.ts';

export interface DescribedValue {
  /** `member:tenure@counter`. */
  readonly dot: string;
  /** When it was written, by the writer's hybrid clock; milliseconds since 1970. */
  readonly writtenMs: number;
  readonly tombstone: boolean;
  /** What one node added to a counter. */
  readonly delta: boolean;
  /** The last deadline; undefined when there is none. */
  readonly expiresMs: number | undefined;
  readonly lengthBytes: number;
  /** Undefined: a tombstone, or stripped after expiry. */
  readonly bytes: Buffer | undefined;
}

export interface DescribedEntry {
  readonly family: keyof typeof FAMILY | 'unknown';
  /** Undefined for what belongs to the node itself. */
  readonly slot: number | undefined;
  /** Undefined for what belongs to no database. */
  readonly database: number | undefined;
  readonly generation: number | undefined;
  /** The client's key, or the name of a slot's or of the node's own entry. */
  readonly key: Buffer;
  readonly subkey: Buffer | undefined;
  /** For a hint: the node that it is kept for. */
  readonly target: string | undefined;
  /** The values of a record, or of a hint that contains a record. */
  readonly values: readonly DescribedValue[] | undefined;
}

/**
 * Returns undefined if the key is not a node's key. Throws REPLICATION_BAD_RECORD or REPLICATION_BAD_ADDRESS for a
 * corrupt entry.
 */
export function describeEntry(key: Buffer, value: Buffer): DescribedEntry | undefined {
  if (key.length <= PLACE_BYTES) return undefined;
  const number = key[PLACE_BYTES] as number;
  const family = (Object.keys(FAMILY) as (keyof typeof FAMILY)[]).find((name) => FAMILY[name] === number);
  if (family === 'records' || family === 'incoming') {
    return { family, ...placed(addressOfStorageKey(key, FAMILY[family])), target: undefined, values: valuesOf(value) };
  }
  if (family === 'hints') return describeHint(key, value);
  const [slot, database, generation] = [key.readUInt16BE(0), key.readUInt16BE(2), key.readUInt32BE(4)];
  const isOfDatabase = slot !== LOCAL_SLOT && database !== NO_KEYSPACE;
  return {
    family: family ?? 'unknown',
    slot: slot === LOCAL_SLOT ? undefined : slot,
    database: isOfDatabase ? database : undefined,
    generation: isOfDatabase ? generation : undefined,
    key: key.subarray(PLACE_BYTES + 1),
    subkey: undefined,
    target: undefined,
    values: undefined,
  };
}

function describeHint(key: Buffer, value: Buffer): DescribedEntry {
  const { address, target } = parseHintKey(key);
  const record = recordOfHint(value);
  return { family: 'hints', ...placed(address), target, values: record.length === 0 ? undefined : valuesOf(record) };
}

function placed(address: Buffer): Pick<DescribedEntry, 'slot' | 'database' | 'generation' | 'key' | 'subkey'> {
  const { slot, keyspace, generation, key, subkey } = decodeAddress(address);
  return { slot, database: keyspace, generation, key: Buffer.from(key), subkey: Buffer.from(subkey) };
}

function valuesOf(bytes: Buffer): readonly DescribedValue[] {
  return decodeRecord(bytes).values.map((value) => ({
    dot: formatDot(value.dot),
    writtenMs: wallMsOf(value.hybridTime),
    tombstone: value.tombstone,
    delta: value.delta,
    expiresMs: deadlineMsOf(value),
    lengthBytes: value.lengthBytes,
    bytes: value.bytes === undefined ? undefined : Buffer.from(value.bytes),
  }));
}
