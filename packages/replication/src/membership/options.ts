/** Tuning of gossip and of the failure detector. */
export interface MembershipOptions {
  /**
   * Milliseconds between two rounds. Larger: less traffic. Costs: slower news.
   * @default 1000
   */
  readonly gossipIntervalMs?: number;
  /**
   * Milliseconds without a new heartbeat after which this node suspects a member; times log10 of the members above ten, since
   * news takes longer to cross a larger cluster. Larger: fewer false alarms. Costs: later detection. At least 5 intervals of gossip, unless given.
   * @default 5000
   */
  readonly suspectAfterMs?: number;
  /**
   * Milliseconds without a new heartbeat after which a member that enough others suspect is called dead; scaled alike.
   * At least 15 intervals of gossip, unless given.
   * @default 15000
   */
  readonly deadAfterMs?: number;
  /**
   * Lines of the table at most; news of further members is dropped and counted.
   * @default 1024
   */
  readonly membersMax?: number;
  /**
   * Names kept per member of those who suspect it (the least by order); two are enough for a verdict, so more only inform.
   * @default 8
   */
  readonly suspectedByMax?: number;
}

export const MEMBERSHIP_DEFAULTS: Readonly<Required<MembershipOptions>> = Object.freeze({
  gossipIntervalMs: 1000,
  suspectAfterMs: 5000,
  deadAfterMs: 15_000,
  membersMax: 1024,
  suspectedByMax: 8,
});

/** Fills in the defaults. Throws RangeError when a value is not a positive number or `deadAfterMs` is below `suspectAfterMs`. */
export function resolveMembershipOptions(options: MembershipOptions = {}): Required<MembershipOptions> {
  const { gossipIntervalMs = MEMBERSHIP_DEFAULTS.gossipIntervalMs } = options;
  // News takes several rounds to arrive, so the timeouts scale with the length of a round.
  const slower = Math.max(1, gossipIntervalMs / MEMBERSHIP_DEFAULTS.gossipIntervalMs);
  const resolved = {
    ...MEMBERSHIP_DEFAULTS,
    suspectAfterMs: MEMBERSHIP_DEFAULTS.suspectAfterMs * slower,
    deadAfterMs: MEMBERSHIP_DEFAULTS.deadAfterMs * slower,
    ...options,
  };
  for (const [name, value] of Object.entries(resolved)) {
    if (!(value > 0)) throw new RangeError(`membership option ${name} must be above 0, not ${value}`);
  }
  if (resolved.suspectedByMax < 2) throw new RangeError('membership option suspectedByMax must be at least 2');
  if (resolved.deadAfterMs < resolved.suspectAfterMs) {
    throw new RangeError(`deadAfterMs (${resolved.deadAfterMs}) is below suspectAfterMs (${resolved.suspectAfterMs})`);
  }
  return resolved;
}
