/**
 * The thresholds at which Redis changes how it encodes a value in memory. kvd has one encoding for each type, so they
 * have no effect. Tools and test suites set them anyway, so CONFIG checks, stores and returns them.
 */

export interface EncodingThreshold {
  /** The current name in Redis. */
  readonly name: string;
  readonly defaultValue: bigint;
  readonly least: bigint;
  readonly most: bigint;
  /** True if the value may have a unit, as in `4kb`. */
  readonly isSize: boolean;
}

const INT64_MAX = 2n ** 63n - 1n;
const INT32_MAX = 2n ** 31n - 1n;
const COUNT = { least: 0n, most: INT64_MAX, isSize: false } as const;
const SIZE = { ...COUNT, isSize: true } as const;

/** The thresholds that Redis before 7.0 named with `ziplist` instead of `listpack`. */
const RENAMED: readonly EncodingThreshold[] = [
  { name: 'hash-max-listpack-entries', defaultValue: 512n, ...COUNT },
  { name: 'hash-max-listpack-value', defaultValue: 64n, ...SIZE },
  { name: 'list-max-listpack-size', defaultValue: -2n, ...COUNT, least: -INT32_MAX - 1n, most: INT32_MAX },
  { name: 'zset-max-listpack-entries', defaultValue: 128n, ...COUNT },
  { name: 'zset-max-listpack-value', defaultValue: 64n, ...SIZE },
];

const OTHERS: readonly EncodingThreshold[] = [
  { name: 'list-compress-depth', defaultValue: 0n, ...COUNT, most: INT32_MAX },
  { name: 'set-max-intset-entries', defaultValue: 512n, ...COUNT },
  { name: 'set-max-listpack-entries', defaultValue: 128n, ...COUNT },
  { name: 'set-max-listpack-value', defaultValue: 64n, ...COUNT },
  { name: 'hll-sparse-max-bytes', defaultValue: 3000n, ...SIZE },
  { name: 'stream-node-max-entries', defaultValue: 100n, ...COUNT },
  { name: 'stream-node-max-bytes', defaultValue: 4096n, ...SIZE },
];

/** The thresholds by their current and their old names. */
export const ENCODING_THRESHOLDS: ReadonlyMap<string, EncodingThreshold> = new Map([
  ...[...RENAMED, ...OTHERS].map((threshold) => [threshold.name, threshold] as const),
  ...RENAMED.map((threshold) => [threshold.name.replace('listpack', 'ziplist'), threshold] as const),
]);

/** Parses a size with the units of Redis: `1k` is 1000 and `1kb` is 1024. Undefined if the text is not a size. */
export function readSize(text: string): bigint | undefined {
  const [, digits, unit = '', binary] = /^(\d{1,19})([kmg]?)(b?)$/.exec(text.toLowerCase()) ?? [];
  if (digits === undefined) return undefined;
  return BigInt(digits) * (binary === 'b' ? 1024n : 1000n) ** BigInt(['', 'k', 'm', 'g'].indexOf(unit));
}
