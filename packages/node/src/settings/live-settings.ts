/** Settings that CONFIG SET changes while the node runs; they hold until it ends, and for this node alone. */
import { type Kind, wholeNumber } from './setting-kinds.ts';

export interface LiveDeclaration extends Kind<number> {
  readonly name: string;
  readonly defaultValue: number;
  readonly least: number;
  readonly most: number;
}

function live<Name extends string>(
  name: Name,
  defaultValue: number,
  [least, most = Number.MAX_SAFE_INTEGER]: readonly [number, number?],
  description: string,
): LiveDeclaration & { readonly name: Name } {
  return { ...wholeNumber(least, most, 'number', description), name, defaultValue, least, most };
}

export const LIVE_DECLARATIONS = {
  keysMax: live('kvd-keys-max', 100_000, [1, 10_000_000], 'most keys that KEYS lists in an always-writable database'),
  slowLogSlowerThanUs: live(
    'slowlog-log-slower-than',
    10_000,
    [-1],
    'microseconds from which a command enters the slow log; -1: never',
  ),
  slowLogLengthMax: live('slowlog-max-len', 128, [0, 10_000], 'entries of the slow log'),
  latencyThresholdMs: live(
    'latency-monitor-threshold',
    0,
    [0],
    'milliseconds from which a command is a latency event; 0: never',
  ),
  idleSeconds: live('timeout', 0, [0, 2 ** 31 - 1], 'seconds after which an idle client is disconnected; 0: never'),
  trackedKeysMax: live(
    'tracking-table-max-keys',
    1_000_000,
    [0],
    'most keys tracked for client-side caching; 0: only memory limits them',
  ),
} as const;

export type LiveSettings = Record<keyof typeof LIVE_DECLARATIONS, number>;

/** By the name in CONFIG. */
export const LIVE_SETTINGS: ReadonlyMap<string, LiveDeclaration & { readonly field: keyof LiveSettings }> = new Map(
  Object.entries(LIVE_DECLARATIONS).map(([field, each]) => [
    each.name,
    { ...each, field: field as keyof LiveSettings },
  ]),
);

/** The values at the start of a node. */
export function liveSettings(config: Partial<LiveSettings> = {}): LiveSettings {
  return Object.fromEntries(
    Array.from(LIVE_SETTINGS.values(), ({ field, defaultValue }) => [field, config[field] ?? defaultValue]),
  ) as LiveSettings;
}
