/**
 * Plans commands on collections, transactions and scripts. A coordinator that may be behind first brings the
 * collections that they read up to date, and keeps scripts from reading stale keys (undeclared-keys.ts).
 */
import { type CommandsOperation, isElement, type RequestHeader } from '@kvd/replication';
import { fitted } from '../../../cluster/keyspaces/consistency.ts';
import {
  DISK_FULL,
  NO_MEMORY,
  NO_OWNER,
  NOT_IN_SYNC,
  OTHER_RING,
  type Refusal,
  SCRIPTS_WAITING,
  COMPARING,
} from '../../requests/refusals.ts';
import { isReadOnly, type LookedAt, type Received, type Scope } from '../../requests/stages.ts';
import { afterWait } from '../../retries/request-ids.ts';
import { type CollectionSync, ADVANCING } from '../reads/collection-sync.ts';
import { isVoteEnough } from '../reads/entry-votes.ts';
import type { SlotComparison } from '../reads/slot-comparison.ts';
import { planWrite, type WritePlan, type WriteReplicas } from '../routing/planner.ts';
import { UndeclaredKeys } from './undeclared-keys.ts';
import type { StageDependencies } from '../stage.ts';

/**
 * How long a write waits for its collection to be brought up to date; a later write will find it so. No write may wait
 * longer, because its client may have had it run elsewhere.
 */
const COMPARE_WITHIN_MS = 900;

export interface CommandPlan extends Scope {
  readonly plan: WritePlan;
}

/** The usual plan: the local copy is current. */
const ON_OWN_COPY: CommandPlan = { plan: 'write' };

export interface CommandPlansDependencies extends StageDependencies {
  readonly lookedAt: (operation: CommandsOperation, address: Uint8Array) => LookedAt;
  readonly collectionSync: CollectionSync;
  readonly slotComparison: SlotComparison;
}

interface Coordination {
  mustPreRead(request: Received): boolean;
  /** Starts a request that has waited. Without a plan, it is planned again. */
  resume(request: Received, header: RequestHeader, seen: readonly Uint8Array[], plan?: CommandPlan): void;
  refuse(request: Received, refusal: Refusal): void;
}

export class CommandPlans {
  readonly undeclared: UndeclaredKeys;
  readonly #deps: CommandPlansDependencies;
  readonly #out: Coordination;

  constructor(deps: CommandPlansDependencies, out: Coordination) {
    this.#deps = deps;
    this.#out = out;
    this.undeclared = new UndeclaredKeys({
      now: deps.now,
      replan: (request, header, begunMs) => deps.run(() => this.#replan(request, header, deps.now() - begunMs)),
      compareSlot: (request, done) => this.#compareSlot(request, done),
    });
  }

  /** Undefined if `refuse` or `resume` follows instead. `seen` is passed on to the latter. */
  plan(
    request: Received,
    header: RequestHeader,
    replicas: WriteReplicas,
    seen: readonly Uint8Array[],
  ): CommandPlan | undefined {
    const { self, status, collectionSync } = this.#deps;
    const { undeclared } = this;
    const { slot, address } = request;
    if (!replicas.isOwner) return void this.#out.refuse(request, NO_OWNER);
    if (undeclared.hasLine(slot) && this.#look(request).hasScripts && undeclared.waits(request, header))
      return undefined;
    if (undeclared.isSuspended(request) && this.#look(request).hasScripts)
      return void undeclared.takeOver(request, header);
    const suspect = collectionSync.mayBeBehind(slot) ? this.#look(request) : undefined;
    const behind =
      suspect === undefined
        ? []
        : [address, ...suspect.records].filter((each) => !isElement(each) && collectionSync.isBehind(each));
    const plan = planWrite(replicas, request, behind.length > 0 || this.#out.mustPreRead(request));
    if (plan === 'write') {
      if (!suspect?.hasScripts) return ON_OWN_COPY;
      return { plan, acceptsKeys: undeclared.guard(request, header, [], (key) => collectionSync.isBehind(key)) };
    }
    if (!this.#deps.replica.memory.admitsPreRead(request, request.operation as CommandsOperation))
      return void this.#out.refuse(request, NO_MEMORY);
    const lookedAt = suspect ?? this.#look(request);
    if (behind.length === 0 && isVoteEnough(this.#deps, request, replicas, lookedAt)) return ON_OWN_COPY;
    const { records, collections, hasScripts } = lookedAt;
    const acceptsKeys = hasScripts ? undeclared.guard(request, header, collections, () => true) : undefined;
    const stale = collections.filter((each) => replicas.freshness !== 'current' || collectionSync.isBehind(each));
    // A node with a full disk could not even store what the others have. Another node will answer.
    const isFull = status.healthOf(self) === 'READ_ONLY';
    if (isFull && stale.length > 0) return void this.#out.refuse(request, DISK_FULL);
    const made: CommandPlan = {
      plan,
      records,
      acceptsKeys,
      collections: collections.length > 0 ? 'complete' : undefined,
    };
    if (stale.length > 0) this.#compareFirst(request, header, { stale, seen, made });
    if (!isFull) for (const key of behind) collectionSync.catchUp(key);
    return stale.length > 0 ? undefined : made;
  }

  #look(request: Received): LookedAt {
    return this.undeclared.withFound(
      request,
      this.#deps.lookedAt(request.operation as CommandsOperation, request.address),
    );
  }

  /** Brings collections up to date before commands read them: other nodes may have written to them without this one. */
  #compareFirst(
    request: Received,
    header: RequestHeader,
    { stale, seen, made }: { stale: readonly Uint8Array[]; seen: readonly Uint8Array[]; made: CommandPlan },
  ): void {
    const { placement, collectionSync, now } = this.#deps;
    const { n, r, w, mode } = fitted(request.consistency, placement.near.row(request.slot).length);
    const mayLack = mode === 'sloppy' && (!isReadOnly(request.operation) || made.plan === 'read-first');
    const [begunMs, { epoch }] = [now(), placement.ring];
    let [open, least, leastInSync] = [stale.length, Infinity, Infinity];
    let refusal = NOT_IN_SYNC;
    for (const address of stale) {
      collectionSync.ensure(address, { enough: r, withinMs: header.remainingMs }, (compared) => {
        if (compared === ADVANCING) refusal = COMPARING;
        least = Math.min(least, compared.nodes);
        leastInSync = Math.min(leastInSync, compared.inSync);
        if (--open > 0) return;
        const waitedMs = now() - begunMs;
        if (least < (mayLack ? 1 : r) || waitedMs > COMPARE_WITHIN_MS) return this.#out.refuse(request, refusal);
        // The comparison was with the earlier owners.
        if (placement.isOutdated(request.slot, epoch)) return this.#out.refuse(request, OTHER_RING);
        // Any N - W + 1 in-sync copies together hold every write that W nodes have acknowledged.
        const collections = leastInSync < n - w + 1 ? 'partial' : 'complete';
        this.#out.resume(request, afterWait(header, waitedMs), seen, { ...made, collections });
      });
    }
  }

  /** For scripts that need another round, or have waited for those that do. */
  #replan(request: Received, header: RequestHeader, waitedMs: number): void {
    const isLate = waitedMs >= Math.min(COMPARE_WITHIN_MS, header.remainingMs);
    const refusal = this.#deps.refusal() ?? (isLate ? SCRIPTS_WAITING : undefined);
    if (isLate) this.undeclared.suspend(request);
    if (refusal === undefined) this.#out.resume(request, afterWait(header, waitedMs), []);
    else this.#out.refuse(request, refusal);
  }

  /** Equal leaves say nothing about what is durable, and nothing about the hints of a fallback. */
  #compareSlot({ slot, consistency, sending }: Received, done: (isEqual: boolean) => void): void {
    const { routes, status, self, slotComparison } = this.#deps;
    const { holders, suspects, freshness } = routes.of(slot, consistency.n).writes;
    const owners = holders.row.filter((node) => node !== self && status.reachable(node) && !status.isSlow(node));
    const isInSync = freshness === 'current' || freshness === 'possibly-stale';
    const areEnough = owners.length + 1 >= consistency.r && suspects.every((node) => holders.row.includes(node));
    if (consistency.mode === 'strict' || sending?.repeated || !isInSync || !areEnough) return done(false);
    slotComparison.compare(slot, owners, done);
  }
}
