/**
 * Runs batches on the local replica after their pre-read, and reports the results to their coordinator. The batches of
 * one event share a commit, but each keeps its own tally. The replica may call back synchronously, so reports go
 * through the event queue.
 */
import { type Durability, type Failure, hintTargetOf } from '@kvd/replication';
import { localDurability, type WriteBatches, type WriteBatchRequest } from '@kvd/replication/internal';
import type { Refusal } from '../../requests/refusals.ts';
import type { PlannedWrite, Received, RunningBatch, RunningWrite, WriteMessages } from '../../requests/stages.ts';
import { STREAM_WRITE } from '../../../cluster/driver/stream-ids.ts';
import type { UnreadAnswers } from '../../retries/unread-answers.ts';
import type { PeerWatch } from '../routing/peer-watch.ts';
import type { UndeclaredKeys } from '../undeclared-keys.ts';
import type { StageDependencies } from '../stage.ts';

export interface LocalCommitsDependencies extends StageDependencies {
  readonly messages: WriteMessages;
  readonly watch: PeerWatch;
}

interface Context extends LocalCommitsDependencies, Pick<RunningBatch, 'refusalOf'> {
  readonly batches: WriteBatches<PlannedWrite>;
  readonly additions: UnreadAnswers;
  readonly undeclared: UndeclaredKeys;
}

export class LocalCommits {
  readonly #context: Context;
  #ready: LocalBatch[] = [];

  constructor(context: Context) {
    this.#context = context;
  }

  add(request: WriteBatchRequest<PlannedWrite>, absentOwners: readonly string[], deadline: number): void {
    const { absent } = this.#context.across;
    const hintFor = absent.length === 0 ? absentOwners : [...absentOwners, ...absent.map(hintTargetOf)];
    const batch = new LocalBatch(this.#context, request, { deadline, hintFor, absent });
    if (this.#ready.push(batch) === 1) this.#context.run(this.#run);
  }

  readonly #run = (): void => {
    const ready = this.#ready;
    this.#ready = [];
    const commits: Partial<Record<Durability, readonly RunningWrite[]>> = {};
    for (const batch of ready) {
      const writes = batch.begin();
      const durability = localDurability(batch.request.consistency);
      if (writes.length > 0) commits[durability] = commits[durability]?.concat(writes) ?? writes;
    }
    for (const durability of Object.keys(commits) as Durability[])
      this.#context.replica.writes.coordinate(commits[durability] ?? [], durability);
  };
}

class LocalBatch implements RunningBatch {
  readonly request: WriteBatchRequest<PlannedWrite>;
  readonly deadline: number;
  readonly hintFor: readonly string[];
  /** The unreachable data centres. */
  readonly absent: readonly string[];
  readonly #context: Context;
  /** The number of the batch's writes that were neither refused nor split off. */
  #size = 0;

  constructor(
    context: Context,
    request: LocalBatch['request'],
    facts: Pick<LocalBatch, 'deadline' | 'hintFor' | 'absent'>,
  ) {
    this.#context = context;
    this.request = request;
    this.deadline = facts.deadline;
    this.hintFor = facts.hintFor;
    this.absent = facts.absent;
  }

  /** Returns the writes that may still run. */
  begin(): readonly RunningWrite[] {
    const { batches, traces, status, self, refusalOf } = this.#context;
    const { stream } = this.request;
    const planned = batches.awaitingReplica(stream) ?? [];
    for (let i = 0; i < planned.length; i++) {
      const write = planned[i] as PlannedWrite;
      const refusal = refusalOf(write.received);
      if (refusal !== undefined) batches.refused(stream, write, refusal);
    }
    const writes = batches.awaitingReplica(stream);
    if (writes === undefined) return [];
    if (!traces.isIdle) traces.operation(stream, this.hintFor);
    status.slow.asked(self, stream, true);
    return this.#adopt(writes);
  }

  #adopt(writes: readonly PlannedWrite[]): readonly RunningWrite[] {
    this.#size = writes.length;
    for (const write of writes) write.batch = this;
    return writes as readonly RunningWrite[];
  }

  idsToRemember(write: Received): number {
    return this.#context.additions.idsToRemember(write, this.#context.now());
  }

  refusalOf(write: Received): Refusal | undefined {
    return this.#context.refusalOf(write);
  }

  refused(write: RunningWrite, failure: Failure): void {
    this.#size--;
    this.#context.run(() => this.#context.batches.refused(this.request.stream, write, failure));
  }

  postponed(writes: readonly RunningWrite[]): void {
    if (writes.length === this.#size) return;
    const { nextStream, run, batches } = this.#context;
    const stream = nextStream(STREAM_WRITE);
    this.#size -= writes.length;
    new LocalBatch(this.#context, { ...this.request, stream, writes }, this).#adopt(writes);
    run(() => batches.detach(this.request.stream, writes, stream));
  }

  merged(writes: readonly RunningWrite[]): void {
    this.#context.run(() => this.#replicate(writes));
  }

  #replicate(writes: readonly RunningWrite[]): void {
    const { batches, messages, self, across, traces, fence, undeclared, watch } = this.#context;
    const now = this.#context.now();
    const hasOthers = across.others.length > 0;
    const { state: first } = (writes[0] as RunningWrite).effect;
    if (!traces.isIdle && first !== undefined) traces.merged(this.request.stream, first);
    for (const write of writes) if (write.received.status !== 'answered') messages.ran(write, this.deadline);
    batches.merged(this.request.stream, now);
    let hasChanges = false;
    for (const { received, slot, address, operation, effect } of writes) {
      undeclared.release(received);
      if (effect.state === undefined) continue;
      hasChanges = true;
      if (operation.type === 'merge') continue;
      fence.wrote(self, slot, now);
      if (hasOthers) across.spread(received.remoteStream, address, effect.state, this.absent);
    }
    if (hasChanges) for (const target of this.hintFor) watch.kept(target, now);
  }

  stored(error?: Error): void {
    this.#context.run(() => {
      const { status, self, traces, batches, now } = this.#context;
      const { stream } = this.request;
      status.slow.answered(self, stream);
      if (!traces.isIdle) traces.stored(stream, error);
      batches.stored(stream, error, now());
    });
  }
}
