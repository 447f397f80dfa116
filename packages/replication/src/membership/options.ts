/** Tuning of gossip. */
export interface MembershipOptions {
  /**
   * Milliseconds between two rounds. Larger: less traffic. Costs: slower news, and above a second later verdicts.
   * @default 1000
   */
  readonly gossipIntervalMs?: number;
  /**
   * Lines of the table at most; news of further members is dropped and counted.
   * @default 1024
   */
  readonly membersMax?: number;
}

export const MEMBERSHIP_DEFAULTS: Readonly<Required<MembershipOptions>> = Object.freeze({
  gossipIntervalMs: 1000,
  membersMax: 1024,
});

/** Fills in the defaults. Throws RangeError when a value is not a positive number. */
export function resolveMembershipOptions(options: MembershipOptions = {}): Required<MembershipOptions> {
  const resolved = { ...MEMBERSHIP_DEFAULTS, ...options };
  for (const [name, value] of Object.entries(resolved)) {
    if (!(value > 0)) throw new RangeError(`membership option ${name} must be above 0, not ${value}`);
  }
  return resolved;
}
