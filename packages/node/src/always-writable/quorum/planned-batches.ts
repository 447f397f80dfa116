/** Plans the requests of one event at their coordinator (planner.ts), and sorts them into batches by replicas and plan. */
import type { RequestHeader, WriteOutcome, Consistency } from '@kvd/replication';
import { NOT_RUN, type WriteBatchRequest } from '@kvd/replication/internal';
import { type WriteReplicas, type WritePlan, planWrite, preReadOf } from './routing/planner.ts';
import { OTHER_RING, type Refusal } from '../requests/refusals.ts';
import { type CommandPlan, CommandPlans, type CommandPlansDependencies } from './writes/command-plans.ts';
import { STREAM_WRITE } from '../../cluster/driver/stream-ids.ts';
import type { PlannedWrite, Received, Scope } from '../requests/stages.ts';
import { areEqual } from '../requests/open-batches.ts';
import type { UndeclaredKeys } from './writes/undeclared-keys.ts';

const NONE: readonly never[] = [];
const ONE_RECORD: Scope = {};

/** Requests of several entry nodes share a batch, and the earliest of their deadlines, if these are this close. */
const DEADLINES_APART_MS = 20;

interface PlannedBatch {
  readonly header: RequestHeader;
  readonly consistency: Consistency;
  deadline: number;
  readonly replicas: WriteReplicas;
  readonly plan: WritePlan;
  readonly writes: PlannedWrite[];
}

/** What the paths of reads and of writes share. */
export interface PathDependencies extends CommandPlansDependencies {
  /** Why this node does not coordinate the request at all. */
  readonly refusalOf: (request: Received) => Refusal | undefined;
}

interface Path {
  mustPreRead(request: Received): boolean;
  refuse(request: Received, refusal: Refusal): void;
  start(batch: WriteBatchRequest<PlannedWrite>, now: number): void;
}

export class PlannedBatches {
  readonly undeclared: UndeclaredKeys;
  readonly #deps: CommandPlansDependencies;
  readonly #out: Path;
  readonly #commands: CommandPlans;
  #planned: PlannedBatch[] = [];

  constructor(deps: CommandPlansDependencies, out: Path) {
    this.#deps = deps;
    this.#out = out;
    this.#commands = new CommandPlans(deps, { ...out, resume: this.addAlone.bind(this) });
    this.undeclared = this.#commands.undeclared;
  }

  /** True if the outcome does not count, because a script gets another round. */
  runsAgain(request: Received, outcome: WriteOutcome): boolean {
    return outcome.status === 'failed' && this.undeclared.runsAgain(request);
  }

  /** For a request that has waited. `seen`: what other data centres hold. */
  addAlone(request: Received, header: RequestHeader, seen: readonly Uint8Array[], made?: CommandPlan): void {
    const now = this.#deps.now();
    this.#deps.noticePause(now);
    this.add(request, header, this.#deps.routes.of(request.slot, request.consistency.n).writes, now, seen, made);
  }

  /** Adds the request to the batch with its replicas and plan, unless it is refused or has to wait. */
  add(
    received: Received,
    header: RequestHeader,
    replicas: WriteReplicas,
    now: number,
    seen: readonly Uint8Array[] = NONE,
    made?: CommandPlan,
  ): void {
    const { slot, address, consistency, operation, sending } = received;
    const { freshness, isOwner } = replicas;
    if (!isOwner && consistency.mode === 'strict' && this.#deps.placement.isOutdated(slot, header.ringEpoch))
      return this.#out.refuse(received, OTHER_RING);
    if (operation.type === 'commands') {
      made ??= this.#commands.plan(received, header, replicas, seen);
      if (made === undefined) return;
    }
    const plan = made?.plan ?? planWrite(replicas, received, this.#out.mustPreRead(received));
    const scope = made ?? ONE_RECORD;
    const write = {
      received,
      slot,
      address,
      operation,
      sending,
      freshness,
      scope,
      parts: scope.records,
      seen,
      batch: undefined,
      effect: NOT_RUN,
    };
    const deadline = now + header.remainingMs;
    for (let i = 0; i < this.#planned.length; i++) {
      const batch = this.#planned[i] as PlannedBatch;
      if (batch.replicas !== replicas || batch.plan !== plan) continue;
      if (batch.header !== header && !mayJoin(batch, header, consistency)) continue;
      batch.deadline = Math.min(batch.deadline, deadline);
      return void batch.writes.push(write);
    }
    const { epoch } = this.#deps.placement.ring;
    const routed = header.ringEpoch === epoch ? header : { ...header, ringEpoch: epoch };
    const batch = { header: routed, consistency, deadline, replicas, plan, writes: [write] };
    if (this.#planned.push(batch) === 1) this.#deps.run(this.#startPlanned);
  }

  readonly #startPlanned = (): void => {
    const planned = this.#planned;
    this.#planned = [];
    // Each begins at the time from which its header's timeout leads to its deadline.
    for (const batch of planned) this.#start(batch, batch.deadline - batch.header.remainingMs);
  };

  #start({ header, consistency, replicas, plan, writes }: PlannedBatch, now: number): void {
    const { traces } = this.#deps;
    const { holders, freshness } = replicas;
    const stream = this.#deps.nextStream(STREAM_WRITE);
    if (!traces.isIdle) traces.coordinates(header, stream, plan === 'write' ? '' : 'asks others first');
    const preRead = preReadOf(plan, replicas);
    const batch = { stream, header, consistency, holders, isApart: freshness !== 'current', preRead, writes };
    this.#out.start(batch, now);
  }
}

function mayJoin(batch: PlannedBatch, { traceId, remainingMs }: RequestHeader, consistency: Consistency): boolean {
  const isClose = Math.abs(batch.header.remainingMs - remainingMs) <= DEADLINES_APART_MS;
  return (
    isClose &&
    remainingMs > DEADLINES_APART_MS &&
    traceId === 0 &&
    batch.header.traceId === 0 &&
    areEqual(batch.consistency, consistency)
  );
}
