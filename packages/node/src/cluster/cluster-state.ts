/**
 * Tells a new cluster from an old one whose disks were replaced. Empty nodes cannot know the difference, so the operator
 * says it with `--cluster-state`.
 *
 * A directory that is created with `existing` waits until a member that has data is heard. Meanwhile the node refuses
 * requests, and its empty replicas do not become in sync. The wait outlasts restarts. With `new`, the node serves and
 * only warns.
 *
 *   node-local area   `awaits-cluster` → nothing
 */
import { Buffer } from 'node:buffer';
import { type Engine, WriteBatch } from '@kvd/lsm';
import { FAMILY, localKey, type Millis } from '@kvd/replication';
import type { Runtime } from '../runtime/runtime.ts';

const KEY = localKey(FAMILY.nodeState, Buffer.from('awaits-cluster'));
/** The nodes of a new cluster usually start within this time of each other. */
const WARN_AFTER_MS = 5000;

/** Records the wait in the batch that creates the directory. */
export function awaitCluster(batch: WriteBatch): void {
  batch.put(KEY, Buffer.alloc(0));
}

export interface ClusterStateDependencies {
  readonly engine: Engine;
  readonly setting: 'new' | 'existing';
  readonly log: Runtime['log'];
  /** The members that nobody has ever heard of, while replicas here are not in sync. */
  readonly unheard: () => readonly string[];
}

export class ClusterState {
  readonly #deps: ClusterStateDependencies;
  #isWaiting: boolean;
  #hasHeardData = false;
  /** When the first member without data was heard. Infinity after the warning. */
  #foundedMs: Millis | undefined;

  constructor(dependencies: ClusterStateDependencies) {
    const { engine, setting, log } = dependencies;
    this.#deps = dependencies;
    this.#isWaiting = engine.getSync(KEY) !== undefined;
    if (this.#isWaiting && setting === 'new') this.#endWait();
    if (this.#isWaiting) log('warn', 'waiting-for-cluster', { why: AWAITING_CLUSTER });
  }

  get isWaiting(): boolean {
    return this.#isWaiting;
  }

  /** Called with each gossip message. `hasData`: the replicas of its sender are in sync. */
  heard(from: string, hasData: boolean, now: Millis): void {
    this.#hasHeardData ||= hasData;
    if (!this.#isWaiting) return this.#warnIfDue(now);
    if (!hasData) return;
    this.#deps.log('warn', 'cluster-found', { member: from });
    this.#endWait();
  }

  #warnIfDue(now: Millis): void {
    if (this.#hasHeardData || now < (this.#foundedMs ??= now) + WARN_AFTER_MS) return;
    this.#foundedMs = Infinity;
    const unheard = this.#deps.unheard();
    if (unheard.length === 0) return;
    this.#deps.log('warn', 'cluster-may-be-old', {
      unheard,
      why: 'no running member has data, so they serve as a new cluster; the keys of an old one read as absent',
      todo: 'start the other members; if the cluster is not new, start empty nodes with --cluster-state existing',
    });
  }

  /** If the deletion is lost, the next start waits once more. */
  #endWait(): void {
    this.#isWaiting = false;
    this.#deps.engine.commit(new WriteBatch().useReserve().delete(KEY), 'sync', () => {});
  }
}

/** Why a node with an empty directory serves nothing yet. */
export const AWAITING_CLUSTER =
  'this node has an empty directory and --cluster-state existing, and has not heard from a member that has data; ' +
  'start such a member, or start without that setting to found a new cluster';
