/**
 * The route of each slot, planned on first use and kept until one of its facts changes. Equal answers are one object,
 * so that requests find their batch by identity.
 *
 * Only the routes of in-sync copies are kept by slot. The state of any other copy changes without notice.
 */
import { decidersOf } from '../../../cluster/decider-sets.ts';
import { type Ring, SLOT_COUNT } from '@kvd/ring';
import type { CurrentSlots } from '../../../cluster/replicas/current-slots.ts';
import type { Placement } from '../../../cluster/placement.ts';
import type { ReplicaStates } from '../../../cluster/replicas/replica-states.ts';
import type { MemberStatus } from '../../../cluster/member-status.ts';
import { type Route, type ReadReplicas, type WriteReplicas, planRoute } from './planner.ts';
import type { Freshness } from '../../requests/stages.ts';

export interface RoutesDependencies {
  readonly self: string;
  readonly placement: Placement;
  readonly copies: ReplicaStates;
  readonly currentSlots: CurrentSlots;
}

export class Routes {
  readonly #deps: RoutesDependencies;
  readonly #status: MemberStatus;
  /** By the number of copies, then by slot. */
  readonly #tables: (Route | undefined)[][] = [];
  /** By the facts that differ between slots. */
  readonly #planned = new Map<string, Route>();
  /** By their content. */
  readonly #shared = new Map<string, WriteReplicas | ReadReplicas>();
  #ring: Ring | undefined;
  #statusVersion = 0;
  /** The sum of the versions of the facts that differ between slots. */
  #slotsVersion = 0;

  constructor(deps: RoutesDependencies, status: MemberStatus) {
    this.#deps = deps;
    this.#status = status;
  }

  /** The route of the slot for `n` copies. */
  of(slot: number, n: number): Route {
    const { placement, copies, currentSlots } = this.#deps;
    const isKnown = this.#ring === placement.near && this.#statusVersion === this.#status.version;
    if (!isKnown || this.#slotsVersion !== currentSlots.version + this.#status.slow.version) this.#drop(isKnown);
    if (!copies.areInSync(slot)) return this.#plan(slot, n);
    const table = (this.#tables[n] ??= new Array(SLOT_COUNT));
    return (table[slot] ??= this.#plan(slot, n));
  }

  freshnessOf(slot: number): Freshness {
    const { placement, copies, currentSlots } = this.#deps;
    if (copies.isMissing(slot)) return copies.answer(slot) ? 'incomplete' : 'rebuilding';
    if (!copies.areInSync(slot)) return 'unverified';
    const isInCharge = placement.isFirst(slot) && !this.#status.isPassedOver(placement.self, slot);
    return isInCharge && currentSlots.isCurrent(slot) ? 'current' : 'possibly-stale';
  }

  /** `areMembersAsBefore`: only the freshness of slots, or who is passed over in them, has changed. */
  #drop(areMembersAsBefore: boolean): void {
    this.#ring = this.#deps.placement.near;
    this.#statusVersion = this.#status.version;
    this.#slotsVersion = this.#deps.currentSlots.version + this.#status.slow.version;
    for (const table of this.#tables) table?.fill(undefined);
    if (areMembersAsBefore) return;
    this.#planned.clear();
    this.#shared.clear();
  }

  #plan(slot: number, n: number): Route {
    const { self, placement, currentSlots } = this.#deps;
    const { near: ring } = placement;
    const freshness = this.freshnessOf(slot);
    const suspects = currentSlots.suspects(slot);
    const passedOver = this.#status.slow.passedOverIn(slot);
    const name = `${placement.ring.run(slot).from} ${passedOver} ${n} ${freshness} ${suspects}`;
    const known = this.#planned.get(name);
    if (known !== undefined) return known;
    const reachable = (node: string): boolean => this.#status.reachable(node);
    const isRebuilding = (node: string): boolean => this.#status.isKnownToRebuild(node);
    const isSlow = (node: string): boolean => this.#status.isPassedOver(node, slot);
    const deciders = decidersOf(placement.ring, slot);
    const planned = planRoute({ self, ring, slot, n, deciders, freshness, suspects, reachable, isRebuilding, isSlow });
    const reads = { sloppy: this.#share(planned.reads.sloppy), strict: this.#share(planned.reads.strict) };
    const route = { ...planned, writes: this.#share(planned.writes), reads };
    this.#planned.set(name, route);
    return route;
  }

  #share<Replicas extends WriteReplicas | ReadReplicas>(replicas: Replicas): Replicas {
    const name = JSON.stringify(replicas);
    if (!this.#shared.has(name)) this.#shared.set(name, replicas);
    return this.#shared.get(name) as Replicas;
  }
}
