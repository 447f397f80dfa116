/** What this node knows about the other members right now: whether it reaches them, and how healthy they are. */
import type { Membership } from '@kvd/replication';
import { reportsRebuild } from './replicas/rebuild-progress.ts';
import type { KnownIncarnations } from './known-incarnations.ts';
import type { Placement } from './placement.ts';
import { portionOf, type SlowMembers } from '../peers/slow-members.ts';
import type { Transport } from '../peers/transport.ts';

export interface MemberStatusDependencies {
  readonly self: string;
  readonly placement: Placement;
  readonly transport: Transport;
  readonly incarnations: KnownIncarnations;
  readonly failed: () => boolean;
}

export class MemberStatus {
  /** Rises whenever an answer of `reachable` or `isKnownToRebuild` may have changed. */
  version = 0;
  readonly slow: SlowMembers;
  readonly #deps: MemberStatusDependencies;
  readonly #membership: () => Membership;
  /** Members not heard from since they last connected. They may have restarted with another disk. */
  readonly #unheard = new Set<string>();
  /** When each member has made its connection to this node. */
  readonly #calledAtMs = new Map<string, number>();
  #isStopped = false;
  /** When a member was last heard to begin or end a rebuild. */
  rebuildChangedMs = -Infinity;

  constructor(deps: MemberStatusDependencies, membership: () => Membership, slow: SlowMembers) {
    this.slow = slow;
    this.#deps = deps;
    this.#membership = membership;
  }

  /** Called when a link, or the health of a member, has changed. */
  changed(): void {
    this.version++;
  }

  lost(node: string): void {
    this.#unheard.add(node);
  }

  heard(node: string): void {
    this.#unheard.delete(node);
  }

  /** Records when `node` opened its connection to this node. `atMs` is undefined when that connection has closed. */
  calledBy(node: string, atMs: number | undefined): void {
    if (atMs === undefined) this.#calledAtMs.delete(node);
    else this.#calledAtMs.set(node, atMs);
  }

  calledAtMs(node: string): number {
    return this.#calledAtMs.get(node) ?? -Infinity;
  }

  stop(): void {
    this.#isStopped = true;
    this.slow.stop();
    this.changed();
  }

  /** A node is reachable while it is connected. This node always is, unless its engine takes no writes. */
  reachable(node: string): boolean {
    const { self, failed, transport } = this.#deps;
    return node === self ? !this.#isStopped && !failed() : transport.reachable(node);
  }

  isSlow(node: string): boolean {
    return this.slow.isSlow(node);
  }

  /** Whether other owners substitute for the node in this slot, because the node is slow or has asked them to. */
  isPassedOver(node: string, slot: number): boolean {
    return portionOf(slot) < this.slow.portionsOf(node);
  }

  get lateMs(): number {
    return this.slow.lateMs;
  }

  get patienceMs(): number {
    return this.slow.patienceMs;
  }

  /**
   * Whether the node has been unreachable for so long that this node no longer waits for its replicas. An unreachable
   * node that this node has never heard from counts as gone at once.
   */
  isGone(node: string): boolean {
    if (this.reachable(node)) return false;
    return this.#membership().member(node)?.state === 'dead' || this.#deps.incarnations.of(node) === 0;
  }

  /** Whether the node's copies lack data, or it has not reported its health yet. */
  mayBeRebuilding(node: string): boolean {
    const health = this.healthOf(node);
    return health === '' || reportsRebuild(health);
  }

  isKnownToRebuild(node: string): boolean {
    return reportsRebuild(this.#membership().member(node)?.health);
  }

  /**
   * Whether some node of `datacenter` may have data: the node is reachable, has been heard of, or has not been dialled
   * yet. While this node's own data centre is new, `datacenter` is assumed to have data even if none of its nodes was
   * ever heard. Silence proves nothing in that case: this node got the ring through a client port, and the peer ports
   * may still be closed.
   */
  mayHold(datacenter: string): boolean {
    const { placement, incarnations, transport } = this.#deps;
    const members = placement.ring.datacenters.get(datacenter)?.members ?? [];
    const standing = placement.ring.standings.get(placement.datacenter ?? '');
    if (standing === 'coming' || standing === 'filling') return members.some(({ isLost }) => isLost !== true);
    return members.some(({ id }) => this.reachable(id) || incarnations.of(id) > 0 || !transport.hasFailed(id));
  }

  /** Whether all reachable nodes of the data centre have reported that their copies lack data. */
  isDatacenterRebuilding(datacenter: string): boolean {
    const members = this.#deps.placement.ring.datacenters.get(datacenter)?.members ?? [];
    return members.every(({ id }) => !this.reachable(id) || reportsRebuild(this.healthOf(id)));
  }

  /** The health that the node has reported. Empty if it has not reported since it last connected. */
  healthOf(node: string): string {
    const member = this.#membership().member(node);
    const incarnation = this.#deps.transport.incarnation(node);
    const isOld = node !== this.#deps.self && incarnation !== undefined && incarnation !== member?.incarnation;
    return isOld || this.#unheard.has(node) ? '' : (member?.health ?? '');
  }
}
