/** Runs an operator's changes of the ring: the planned ones, and the forced one when most members are gone. */
import type { ForceMessage, Membership, Reachability } from '@kvd/replication';
import type { Ring } from '@kvd/ring';
import type { Runtime } from '../../runtime/runtime.ts';
import type { ClusterState } from '../cluster-state.ts';
import type { Effects } from '../driver/effects.ts';
import { STREAM_BACKGROUND } from '../driver/stream-ids.ts';
import type { ForcedPlan, ForcedRing } from './forced-ring.ts';
import type { RingChanges } from './ring-changes.ts';

/** How long the members have to say whether they may vote. */
const VOTERS_REPLY_MS = 500;
const STOPPING = 'the node is stopping';

export interface RingAdminDependencies extends Effects {
  readonly runtime: Runtime;
  readonly clusterState: ClusterState;
  readonly forced: ForcedRing;
  readonly status: Pick<Reachability, 'reachable'>;
  readonly changes: RingChanges;
}

export class RingAdmin {
  readonly #deps: RingAdminDependencies;
  readonly #membership: Membership;
  #isStopped = false;

  constructor(deps: RingAdminDependencies, membership: Membership) {
    this.#deps = deps;
    this.#membership = membership;
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** See RingChanges. */
  change(make: (ring: Ring) => Ring, done: (error?: Error) => void): void {
    if (this.#isStopped) return done(new Error(STOPPING));
    if (this.#deps.clusterState.isWaiting) return done(new Error(this.#deps.clusterState.obstacle));
    this.#deps.run(() => this.#deps.changes.change(make, this.#deps.now(), done));
  }

  /**
   * Forces a ring of only the reachable members. `done` gets the plan, or the reason against it. If `isMeant` is false,
   * this is a dry run.
   */
  force(isMeant: boolean, done: (plan: ForcedPlan | Error) => void): void {
    if (this.#isStopped) return done(new Error(STOPPING));
    if (this.#deps.clusterState.isWaiting) return done(new Error(this.#deps.clusterState.obstacle));
    this.#deps.run(() => this.#deps.changes.askAnew(this.#deps.now()));
    this.#deps.runtime.timers.set(VOTERS_REPLY_MS, () => {
      let plan: ForcedPlan | Error;
      try {
        plan = this.#force(isMeant);
      } catch (error) {
        plan = error as Error;
      }
      done(plan);
    });
  }

  #force(isMeant: boolean): ForcedPlan {
    if (this.#isStopped) throw new Error(STOPPING);
    const { forced } = this.#deps;
    const silentMs = (id: string): number => this.#deps.now() - (this.#membership.member(id)?.movedAtMs ?? 0);
    const mayVote = (id: string): boolean => this.#deps.changes.mayVote(id);
    const plan = forced.plan({ reachable: (id) => this.#deps.status.reachable(id), silentMs, mayVote });
    const send = (to: string, message: Omit<ForceMessage, 'stream'>): void =>
      this.#deps.send(to, { ...message, stream: this.#deps.nextStream(STREAM_BACKGROUND) });
    if (isMeant) this.#deps.run(() => forced.force(plan, (next) => this.#deps.changes.encodeNext(next), send));
    return plan;
  }
}
