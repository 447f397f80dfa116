/** Options of the peer transport. */
export interface TransportOptions {
  /**
   * Milliseconds between two pings on a connection. Shorter: a half-open connection is found sooner. Costs: two small frames
   * per peer each time.
   * @default 1000
   */
  readonly heartbeatMs?: number;
  /**
   * Bytes of messages that may wait for one peer; what exceeds them is dropped. Larger: longer bursts to a slow peer. Costs: that
   * much memory for each.
   * @default 64 MiB
   */
  readonly queueBytesMax?: number;
  /**
   * When more bytes than this wait for one peer, its requests with long answers (records, lists of keys) are answered
   * later. Keep it well below `queueBytesMax`, or answers are dropped.
   * @default 16 MiB
   */
  readonly holdBytes?: number;
}

export const TRANSPORT_DEFAULTS: Required<TransportOptions> = Object.freeze({
  heartbeatMs: 1000,
  queueBytesMax: 64 * 1024 * 1024,
  holdBytes: 16 * 1024 * 1024,
});

/** Fills in defaults. Throws RangeError for a value that is not a positive number. */
export function resolveTransportOptions(options: TransportOptions = {}): Required<TransportOptions> {
  const resolved = { ...TRANSPORT_DEFAULTS, ...options };
  for (const [name, value] of Object.entries(resolved)) {
    if (!(value > 0 && Number.isFinite(value)))
      throw new RangeError(`${name} is ${value}: it must be a positive number`);
  }
  return resolved;
}
