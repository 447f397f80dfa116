/**
 * Notes the writes that this node has missed, and tells other members of the hints that it keeps for them. Neither may
 * build on its own copy meanwhile (decision 0010).
 */
import {
  datacenterOf,
  type HintedHandoff,
  type Membership,
  type RefusedItem,
  type ReplicaItem,
  type ReplicateMessage,
  slotOfAddress,
} from '@kvd/replication';
import { HintKeeper } from '../../maintenance/hint-keeper.ts';
import type { CurrentSlots } from '../../../cluster/replicas/current-slots.ts';
import { isAddress } from '../../replica/records/known-address.ts';
import type { StageDependencies } from '../stage.ts';

export interface PeerWatchDependencies
  extends Pick<StageDependencies, 'self' | 'replica' | 'scheduler' | 'wakeAt' | 'now' | 'run'> {
  readonly currentSlots: CurrentSlots;
  readonly membership: Membership;
  readonly handoff: HintedHandoff;
  readonly reachable: (target: string) => boolean;
}

export class PeerWatch {
  readonly #deps: PeerWatchDependencies;
  readonly hints: HintKeeper;

  constructor(deps: PeerWatchDependencies) {
    const { replica, scheduler, now, run, wakeAt } = deps;
    this.#deps = deps;
    const kept = (target: string): void => run(() => this.kept(target, now()));
    this.hints = new HintKeeper({ replica, scheduler, wakeAt, now, kept });
  }

  /** Called when another node's items were stored, except the refused ones. */
  replicated({ items, hintFor }: ReplicateMessage, refused: readonly RefusedItem[], now: number): void {
    if (hintFor !== undefined && refused.length < items.length) this.kept(hintFor, now);
    for (const { item } of refused) {
      const { address } = items[item] as ReplicaItem;
      if (isAddress(address)) this.#deps.currentSlots.missed(slotOfAddress(address), now);
    }
  }

  /**
   * Called when a hint is stored. Tells the target, if reachable, that it lacks a write that others may have
   * acknowledged.
   */
  kept(target: string, now: number): void {
    const { reachable, membership, handoff } = this.#deps;
    if (target === this.#deps.self || !reachable(target)) return;
    if (datacenterOf(target) === undefined) membership.keepsFor(target);
    handoff.added(target, now);
  }
}
