/** Writes values other than streams, element by element and without compression. rdb-values.ts reads these layouts. */
import type { RdbBuilder } from './rdb-builder.ts';
import { type RdbElement, TYPE, type ValueType } from '../rdb-format.ts';
import { writeDocument } from '../rdb-json.ts';

/** Redis and Valkey each have a layout of their own for a hash whose fields expire. */
export type PlainType = Exclude<ValueType, 'stream'> | 'expiringHash' | 'expiringHashOfValkey' | 'binaryJson';

export interface PlainLayout {
  readonly code: number;
  /** Writes what comes before the elements. */
  readonly begin?: (out: RdbBuilder, count: number) => void;
  readonly add: (out: RdbBuilder, element: RdbElement) => void;
}

const begin: NonNullable<PlainLayout['begin']> = (out, count) => out.length(count);

export const PLAIN_LAYOUTS: Readonly<Record<PlainType, PlainLayout>> = {
  string: { code: TYPE.string, add: (out, { value }) => out.string(value) },
  json: { code: TYPE.module, add: (out, { value }) => writeDocument(out, value, 'text') },
  binaryJson: { code: TYPE.module, add: (out, { value }) => writeDocument(out, value, 'cbor') },
  list: { code: TYPE.list, begin, add: (out, { value }) => out.string(value) },
  set: { code: TYPE.set, begin, add: (out, { name }) => out.string(name) },
  zset: { code: TYPE.zset, begin, add: (out, { name, score = 0 }) => out.string(name).double(score) },
  hash: { code: TYPE.hash, begin, add: (out, { name, value }) => out.string(name).string(value) },
  expiringHash: {
    code: TYPE.hashWithExpiry,
    // Expiry times are stored relative to this time less 1, so with 1 they are stored as they are.
    begin: (out, count) => out.int64(1).length(count),
    add: (out, { name, value, expiresAtMs = 0 }) => out.length(expiresAtMs).string(name).string(value),
  },
  expiringHashOfValkey: {
    code: TYPE.hashWithExpiryEarly,
    begin,
    add: (out, { name, value, expiresAtMs = -1 }) => out.string(name).string(value).int64(expiresAtMs),
  },
};
