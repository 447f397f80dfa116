/**
 * Keeps a node from serving while its directory may lack what the cluster has. Such a node could grant a lock that is
 * held, or acknowledge writes to a database that has been flushed since, which it would drop later.
 *
 *   directory                               the node waits for a member that has data, or until
 *   new                                     all other members have answered: then the cluster is new
 *   new, with `--cluster-state existing`    nothing else
 *   a copy (directory/origin.ts)            all other members have answered: then the whole cluster was restored
 *
 * A member has answered once this node has its keyspace table. Meanwhile the node refuses requests, and its empty
 * replicas do not become in sync. The wait outlasts restarts.
 *
 *   node-local area   `awaits-cluster` → nothing
 */
import { Buffer } from 'node:buffer';
import { type Engine, WriteBatch } from '@kvd/lsm';
import { FAMILY, localKey, type Millis } from '@kvd/replication';
import type { Runtime } from '../runtime/runtime.ts';
import type { Origin } from './directory/origin.ts';

const KEY = localKey(FAMILY.nodeState, Buffer.from('awaits-cluster'));
/** The nodes of a new cluster usually start within this time of each other. */
const WARN_AFTER_MS = 3000;

/** Records the wait in the batch that creates the directory. */
export function awaitCluster(batch: WriteBatch): void {
  batch.put(KEY, Buffer.alloc(0));
}

export interface ClusterStateDependencies {
  readonly engine: Engine;
  readonly setting: 'new' | 'existing';
  readonly origin: Pick<Origin, 'isCopy' | 'claim' | 'path'>;
  readonly log: Runtime['log'];
  /** The other members, without those that are gone for good. */
  readonly others: () => readonly string[];
  /** Called when a wait has ended, unless it ends at the start. */
  readonly onFound: () => void;
}

export class ClusterState {
  readonly #deps: ClusterStateDependencies;
  /** Why the node waits. Undefined if it does not. */
  #directory: 'new' | 'copy' | undefined;
  readonly #answered = new Set<string>();
  #warnAtMs: Millis | undefined;

  constructor(dependencies: ClusterStateDependencies) {
    const { engine, origin } = dependencies;
    this.#deps = dependencies;
    this.#directory = engine.getSync(KEY) !== undefined ? 'new' : origin.isCopy() ? 'copy' : undefined;
    if (!this.isWaiting || this.#haveAllAnswered) this.#endWait();
  }

  get isWaiting(): boolean {
    return this.#directory !== undefined;
  }

  /** Why the node serves nothing yet, and the way out. Undefined if it serves. */
  get obstacle(): string | undefined {
    if (this.#directory === undefined) return undefined;
    const unheard = this.#unheard.join(', ');
    if (this.#directory === 'copy')
      return `this node's directory is a copy, which may be outdated, so it waits for ${unheard}; start them. If they are gone for good, delete ${this.#deps.origin.path} and restart this node`;
    if (this.#deps.setting === 'new')
      return `this node has an empty directory and waits for ${unheard}; start them. It serves once a member with data has answered, or in a new cluster all of them`;
    return `this node has an empty directory and --cluster-state existing, and has not heard from a member that has data; start ${unheard || 'such a member'}, or start without that setting to found a new cluster`;
  }

  /** Called when this node has the member's keyspace table. `hasData`: the member's replicas are in sync. */
  heard(from: string, hasData: boolean): void {
    if (!this.isWaiting) return;
    this.#answered.add(from);
    if (!hasData && !this.#haveAllAnswered) return;
    if (hasData || this.#warnAtMs === Infinity) this.#deps.log('warn', 'cluster-found', { member: from });
    this.#endWait();
    this.#deps.onFound();
  }

  tick(now: Millis): void {
    if (!this.isWaiting || now < (this.#warnAtMs ??= now + WARN_AFTER_MS)) return;
    this.#warnAtMs = Infinity;
    this.#deps.log('warn', 'waiting-for-cluster', { why: this.obstacle });
  }

  get #unheard(): readonly string[] {
    return this.#deps.others().filter((id) => !this.#answered.has(id));
  }

  get #haveAllAnswered(): boolean {
    return this.#unheard.length === 0 && (this.#directory === 'copy' || this.#deps.setting === 'new');
  }

  /** If a write is lost, the next start waits once more. */
  #endWait(): void {
    const { engine, origin } = this.#deps;
    if (this.#directory === 'new') engine.commit(new WriteBatch().useReserve().delete(KEY), 'sync', () => {});
    this.#directory = undefined;
    origin.claim();
  }
}
