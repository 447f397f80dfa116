/** A range of user keys. */
import { Buffer } from 'node:buffer';
import { boundBytesOf, bytesOf, type Data } from '../arguments.ts';

export interface KeyRange {
  readonly gte: Buffer;
  readonly lt: Buffer;
}

/** The options that select keys. If several limit one side, the narrowest counts. */
export interface KeyBounds {
  /** Only the keys that begin with these bytes. The other bounds are whole keys, including the prefix. */
  readonly prefix?: Data | undefined;
  readonly gte?: Data | undefined;
  readonly gt?: Data | undefined;
  readonly lte?: Data | undefined;
  readonly lt?: Data | undefined;
}

const ZERO = Buffer.alloc(1);

/** The same keys as a range from `gte` up to `lt`, in new Buffers. An open end is undefined. Throws TypeError. */
export function halfOpen(range: KeyBounds): Record<keyof KeyRange, Buffer | undefined> {
  const [gte, gt, lte, lt] = [range.gte, range.gt, range.lte, range.lt].map(boundBytesOf);
  const [afterGt, afterLte] = [gt, lte].map((key) => key && Buffer.concat([key, ZERO]));
  const prefix = range.prefix === undefined ? undefined : bytesOf(range.prefix, 'prefix');
  const sorted = (...keys: (Buffer | undefined)[]): Buffer[] =>
    keys.flatMap((key) => (key === undefined ? [] : [Buffer.from(key)])).sort(Buffer.compare);
  return { gte: sorted(gte, afterGt, prefix).at(-1), lt: sorted(lt, afterLte, prefix && endOfPrefix(prefix))[0] };
}

/** The smallest key above all keys with the prefix. Undefined if there is none, because all its bytes are 0xff. */
function endOfPrefix(prefix: Buffer): Buffer | undefined {
  const last = prefix.findLastIndex((byte) => byte < 0xff);
  if (last === -1) return undefined;
  const end = Buffer.from(prefix.subarray(0, last + 1));
  end[last] = (prefix[last] as number) + 1;
  return end;
}
