/**
 * Tracks writes that this node coordinates instead of a reachable first owner, because the entry node could not reach
 * that owner or found it slow. The first owner is told before any client is answered, as if a hint for it were kept
 * here. Otherwise it would build on its own copy, which may lack these writes for as long as this node is slow. See
 * See decision 0010.
 */
import type { Millis } from '@kvd/replication';

export class BypassedOwners {
  /** For each first owner, until when such a write may be on its way to it. */
  readonly #untilMs = new Map<string, Millis>();

  note(firstOwner: string, untilMs: Millis): void {
    this.#untilMs.set(firstOwner, Math.max(untilMs, this.#untilMs.get(firstOwner) ?? 0));
  }

  /** The first owners that may lack such a write. */
  targets(now: Millis): readonly string[] {
    if (this.#untilMs.size === 0) return [];
    for (const [node, untilMs] of this.#untilMs) if (untilMs <= now) this.#untilMs.delete(node);
    return [...this.#untilMs.keys()];
  }
}
