/** The servers that an RDB file can be written for, and what each can load. */
import { VALKEY_VERSION } from '../rdb-format.ts';

export interface RdbTarget {
  /** A server refuses any file with a version above its own. */
  readonly version: number;
  readonly hasFieldExpiry: boolean;
  readonly hasJson: boolean;
  /** How the server loads the doubles of a document. Redis may read their text with another last digit. */
  readonly doubles: 'binary' | 'exact-text' | 'inexact-text';
  /** See stream-builder.ts. Undefined if that is not known for all its releases. */
  readonly backLengths: 'short' | 'long' | undefined;
}

/** The target cannot hold a value. The message completes "the key …", and names the way out. */
export class NotInTarget extends Error {}

const REDIS_7 = {
  version: 10,
  hasFieldExpiry: false,
  hasJson: false,
  doubles: 'inexact-text',
  backLengths: undefined,
} as const;
const REDIS_7_4 = { ...REDIS_7, version: 12, hasFieldExpiry: true } as const;

/** For each server, by its first release. The latest comes first. */
const TARGETS: Readonly<Record<string, readonly (readonly [major: number, minor: number, RdbTarget])[]>> = {
  redis: [
    [8, 8, { ...REDIS_7_4, version: 14, hasJson: true, doubles: 'binary', backLengths: 'short' }],
    [8, 0, { ...REDIS_7_4, hasJson: true }],
    [7, 4, { ...REDIS_7_4, backLengths: 'long' }],
    [7, 0, { ...REDIS_7, backLengths: 'long' }],
  ],
  valkey: [
    [9, 0, { ...REDIS_7_4, version: VALKEY_VERSION, doubles: 'exact-text', backLengths: 'short' }],
    [7, 0, { ...REDIS_7, doubles: 'exact-text' }],
  ],
};

/**
 * Reads a name such as `redis-7.4`, `8.0.2` or `valkey-9+json`. Undefined if it is unknown. Without a name, the target is
 * what all servers have in common.
 */
export function rdbTargetOf(name: string | undefined): RdbTarget | undefined {
  if (name === undefined) return REDIS_7;
  const [, server = 'redis', major, minor = 0, json] =
    /^(redis|valkey)?[ :-]?v?(\d+)(?:\.(\d+))?(?:\.(?:\d+|x))?(\+json)?$/.exec(name.trim().toLowerCase()) ?? [];
  const target = TARGETS[server]?.find((first) =>
    Number(major) === first[0] ? Number(minor) >= first[1] : Number(major) > first[0],
  )?.[2];
  return target && { ...target, hasJson: target.hasJson || json !== undefined };
}
