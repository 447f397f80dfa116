/**
 * Reacts to events that affect this node's own copies: links going up or down, and hints. It informs
 * CurrentSlots, asks peers which hints they keep, and notifies the targets of hints kept here. See decision 0010.
 */
import {
  type AntiEntropy,
  datacenterOf,
  type HintedHandoff,
  type Membership,
  type RefusedItem,
  type ReplicaItem,
  type ReplicateMessage,
  slotOfAddress,
} from '@kvd/replication';
import { HintKeeper } from '../../maintenance/hints/hint-keeper.ts';
import type { CurrentSlots } from '../../../cluster/replicas/current-slots.ts';
import type { ReplicaStates } from '../../../cluster/replicas/replica-states.ts';
import { isAddress } from '../../replica/records/known-address.ts';
import type { StageDependencies } from '../stage.ts';

export interface PeerWatchDependencies
  extends Pick<StageDependencies, 'self' | 'replica' | 'scheduler' | 'wakeAt' | 'now' | 'run'> {
  readonly copies: ReplicaStates;
  readonly currentSlots: CurrentSlots;
  readonly membership: Membership;
  readonly handoff: HintedHandoff;
  readonly antiEntropy: AntiEntropy;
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

  connected(node: string, now: number): void {
    const { membership, handoff, antiEntropy } = this.#deps;
    this.#deps.currentSlots.linked(node, 'to');
    membership.reachable(node);
    handoff.reachable(node, now);
    antiEntropy.memberReturned(node, now);
  }

  disconnected(node: string, now: number): void {
    this.#deps.currentSlots.lost(node, 'to', now);
    this.#deps.handoff.unreachable(node, now);
    this.#deps.copies.lostTouch(node);
  }

  /**
   * Called when the connection that carries the node's requests opens or closes. Without it, that node acts without
   * this one.
   */
  calledBy(node: string, isThere: boolean, now: number): void {
    const { membership, reachable } = this.#deps;
    if (!isThere) return this.#deps.currentSlots.lost(node, 'from', now);
    this.#deps.currentSlots.linked(node, 'from');
    if (reachable(node)) membership.reachable(node);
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
