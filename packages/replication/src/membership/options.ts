/** Tuning of gossip and of the failure detector. */
export interface MembershipOptions {
  /**
   * Milliseconds between two rounds. Larger: less traffic. Costs: slower news, and above a second later verdicts.
   * @default 1000
   */
  readonly gossipIntervalMs?: number;
  /**
   * Milliseconds without a new heartbeat after which this node suspects a member. Above ten members it is multiplied by
   * log10 of their number. The default grows with a gossip interval above a second. Larger: fewer false alarms. Costs:
   * later detection.
   * @default 5000
   */
  readonly suspectAfterMs?: number;
  /**
   * Milliseconds without a new heartbeat after which a member that enough others suspect is declared dead. It grows as
   * `suspectAfterMs` does.
   * @default 15000
   */
  readonly deadAfterMs?: number;
  /**
   * Once in this many rounds a seed is also asked, so that groups of nodes that have never met find each other.
   * @default 5
   */
  readonly seedEveryRounds?: number;
  /**
   * Once in this many rounds a suspect or dead member is also tried, so that it is found when it returns.
   * @default 3
   */
  readonly silentEveryRounds?: number;
  /**
   * Lines of the table at most; news of further members is dropped and counted.
   * @default 1024
   */
  readonly membersMax?: number;
  /**
   * The most names kept of the nodes that suspect a member. At least 2, which are enough for a verdict.
   * @default 8
   */
  readonly suspectedByMax?: number;
}

export const MEMBERSHIP_DEFAULTS: Readonly<Required<MembershipOptions>> = Object.freeze({
  gossipIntervalMs: 1000,
  suspectAfterMs: 5000,
  deadAfterMs: 15_000,
  seedEveryRounds: 5,
  silentEveryRounds: 3,
  membersMax: 1024,
  suspectedByMax: 8,
});

/** Fills in the defaults. Throws RangeError when a value is not positive, or `deadAfterMs` is below `suspectAfterMs`. */
export function resolveMembershipOptions(options: MembershipOptions = {}): Required<MembershipOptions> {
  const resolved = { ...MEMBERSHIP_DEFAULTS, ...options };
  for (const [name, value] of Object.entries(resolved)) {
    if (!(value > 0)) throw new RangeError(`membership option ${name} must be above 0, not ${value}`);
  }
  if (resolved.suspectedByMax < 2) throw new RangeError('membership option suspectedByMax must be at least 2');
  if (resolved.deadAfterMs < resolved.suspectAfterMs) {
    throw new RangeError(`deadAfterMs (${resolved.deadAfterMs}) is below suspectAfterMs (${resolved.suspectAfterMs})`);
  }
  // News takes several rounds to arrive, so the default times grow with long rounds.
  const factor = Math.max(1, resolved.gossipIntervalMs / MEMBERSHIP_DEFAULTS.gossipIntervalMs);
  for (const name of ['suspectAfterMs', 'deadAfterMs'] as const) {
    if (resolved[name] === MEMBERSHIP_DEFAULTS[name]) resolved[name] *= factor;
  }
  return { ...resolved, suspectAfterMs: Math.min(resolved.suspectAfterMs, resolved.deadAfterMs) };
}
