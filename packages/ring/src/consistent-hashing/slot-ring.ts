import type { Member } from '../member.ts';
import { planRing } from '../planning/next-ring.ts';
import type { Ring } from '../ring.ts';
import { slotOf } from '../slot.ts';
import type { ConsistentHash } from './consistent-hash.ts';

/**
 * kvd's own method: a key has one of 16384 fixed slots, and a planner gives slots to members. Strategy 3 of Dynamo (DeCandia et
 * al., 2007, section 6.2). A lookup takes O(1); `withMembers` takes up to a second for a hundred members.
 */
export class SlotRing implements ConsistentHash {
  readonly ring: Ring;

  constructor(ring: Ring) {
    this.ring = ring;
  }

  get members(): readonly Member[] {
    return this.ring.members;
  }

  owners(key: Uint8Array): readonly string[] {
    return this.ring.row(slotOf(key));
  }

  withMembers(members: readonly Member[]): SlotRing {
    return new SlotRing(planRing(this.ring, { members }));
  }
}
