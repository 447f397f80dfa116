/** Settings that CONFIG SET changes while the node runs; they hold until it ends, and for this node alone. */
export type LiveSettings = ReturnType<typeof liveSettings>;

export function liveSettings() {
  return {
    /** KEYS refuses when there are more keys than this. */
    keysMax: 100_000,
    /** Commands that take longer, in microseconds, are noted in the slow log; 0: all; -1: none. */
    slowLogSlowerThanUs: 10_000,
    slowLogLengthMax: 128,
    /** Commands that take longer, in milliseconds, are latency events; 0: none. */
    latencyThresholdMs: 0,
    /** A client that is idle for longer is disconnected; 0: none is. */
    idleSeconds: 0,
    /** The most keys that are tracked for client-side caching; 0: only memory limits them. */
    trackedKeysMax: 1_000_000,
  };
}

/** Maps each CONFIG name to its setting and bounds. */
export const LIVE_SETTINGS: ReadonlyMap<
  string,
  { readonly field: keyof LiveSettings; readonly least: number; readonly most: number }
> = new Map([
  ['kvd-keys-max', { field: 'keysMax', least: 1, most: 10_000_000 }],
  ['slowlog-log-slower-than', { field: 'slowLogSlowerThanUs', least: -1, most: Number.MAX_SAFE_INTEGER }],
  ['slowlog-max-len', { field: 'slowLogLengthMax', least: 0, most: 10_000 }],
  ['latency-monitor-threshold', { field: 'latencyThresholdMs', least: 0, most: Number.MAX_SAFE_INTEGER }],
  ['timeout', { field: 'idleSeconds', least: 0, most: 2 ** 31 - 1 }],
  ['tracking-table-max-keys', { field: 'trackedKeysMax', least: 0, most: Number.MAX_SAFE_INTEGER }],
]);
