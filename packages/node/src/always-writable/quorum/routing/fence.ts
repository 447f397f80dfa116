/**
 * Protects the writes of a substitute from a primary that has not yet heard that it was passed over (decision 0043).
 * Such a primary skips its pre-read, but it still needs an answer from another owner. That owner has the substitute's
 * acknowledged writes, and says that the slot was taken over.
 */
import { SLOT_COUNT } from '@kvd/ring';
import type { Placement } from '../../../cluster/placement.ts';
import type { MemberStatus } from '../../../cluster/member-status.ts';

/** A primary that is this far behind has lost its connections, and pre-reads for that reason. */
const TAKEN_OVER_MS = 10_000;

export class Fence {
  readonly #placement: Placement;
  readonly #status: Pick<MemberStatus, 'isPassedOver'>;
  /** By slot, when a node other than the primary last coordinated a write; monotonic ms. */
  readonly #takenOverMs = new Float64Array(SLOT_COUNT).fill(-Infinity);

  constructor(placement: Placement, status: Pick<MemberStatus, 'isPassedOver'>) {
    this.#placement = placement;
    this.#status = status;
  }

  /** Call it for each client write that this node stores. */
  wrote(coordinator: string, slot: number, now: number): void {
    if (this.#placement.near.row(slot)[0] !== coordinator) this.#takenOverMs[slot] = now;
  }

  wasTakenOver(slot: number, now: number): boolean {
    return now - (this.#takenOverMs[slot] as number) < TAKEN_OVER_MS;
  }

  /** Whether the coordinator may lack acknowledged writes of the slot, unless it has pre-read. */
  stops(coordinator: string, slot: number, now: number): boolean {
    return this.#status.isPassedOver(coordinator, slot) && this.wasTakenOver(slot, now);
  }
}
