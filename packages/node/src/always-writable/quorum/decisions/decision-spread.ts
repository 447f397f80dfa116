/**
 * What follows a committed decision: its records go to the other owners like those of any write, and so do its hints and
 * its messages. The partners were sent the records with the proposal, so their votes stand for their acknowledgements.
 */
import { type ReplicateReplyMessage, VersionVector, type WriteOutcome } from '@kvd/replication';
import {
  type decisions,
  firstAddressOf,
  localDurability,
  MADE,
  type WriteBatches,
  type WriteBatchRequest,
} from '@kvd/replication/internal';
import { STREAM_WRITE } from '../../../cluster/driver/stream-ids.ts';
import type { Effect, PlannedWrite, WriteMessages } from '../../requests/stages.ts';
import type { StageDependencies } from '../stage.ts';

/** A vote is awaited for between one and two times this long. The partner has a hint by then. */
const AWAIT_MS = 30_000;
const NO_CONTEXT = VersionVector.EMPTY.encode();
const NO_COPIES: WriteOutcome = { status: 'ok', context: NO_CONTEXT, acknowledged: 0, hinted: 0, result: MADE };
const NONE: readonly never[] = [];

/** The write that replicates a decision's bundle. */
export interface Carrier extends Omit<PlannedWrite, 'received'> {
  readonly done: (outcome: WriteOutcome) => void;
}

interface DecidedWrite {
  readonly write: PlannedWrite;
  readonly batch: WriteBatchRequest<PlannedWrite>;
  readonly deadline: number;
  readonly ran: Effect | object | undefined;
}

export interface DecisionSpreadDependencies extends StageDependencies {
  readonly batches: WriteBatches<PlannedWrite>;
  readonly messages: WriteMessages;
}

export class DecisionSpread {
  readonly #deps: DecisionSpreadDependencies;
  /** By the id of a proposal without a vote, the stream that waits for it. */
  #awaited = new Map<number, number>();
  #awaitedLonger = new Map<number, number>();
  #sinceMs = 0;

  constructor(dependencies: DecisionSpreadDependencies) {
    this.#deps = dependencies;
  }

  /** Calls `done` when as many nodes have the decision as its requests ask for, or never will in time. */
  begin(
    slot: number,
    outcome: Extract<decisions.RoundOutcome, { status: 'committed' | 'confirmed' }>,
    writes: readonly DecidedWrite[],
    done: (outcome: WriteOutcome) => void,
  ): void {
    const { messages, replica, run } = this.#deps;
    const [first] = writes;
    for (const { write, ran, deadline } of writes) {
      if (ran === undefined || !('result' in ran)) continue;
      write.effect = ran;
      messages.ran(write, deadline);
    }
    if (outcome.status === 'committed' && outcome.decision.bundle.length > 0)
      return this.#replicate(slot, outcome, first, done);
    // The replies may rest on plain writes that are still on their way to the disk.
    if (first !== undefined)
      replica.settled(localDurability(first.batch.consistency), (error) =>
        run(() =>
          done(error === undefined ? NO_COPIES : { status: 'failed', reason: 'engine', detail: error.message }),
        ),
      );
  }

  /** `first` is undefined if no client waits for the decision any more. */
  #replicate(
    slot: number,
    { decision: { bundle }, acceptedBy, awaited }: Extract<decisions.RoundOutcome, { status: 'committed' }>,
    first: DecidedWrite | undefined,
    done: (outcome: WriteOutcome) => void,
  ): void {
    const { self, batches, routes, placement, ids, across, fence, nextStream } = this.#deps;
    const now = this.#deps.now();
    const consistency = first?.batch.consistency ?? this.#usualConsistency();
    const remainingMs = Math.max((first?.deadline ?? 0) - now, consistency.timeoutMs / 2);
    const header = { ...(first?.batch.header ?? ids.header(0)), ringEpoch: placement.ring.epoch, remainingMs };
    const { holders, freshness } = routes.of(slot, consistency.n).writes;
    const address = firstAddressOf(bundle);
    const carrier: Carrier = {
      slot,
      address,
      freshness,
      done,
      sending: undefined,
      batch: undefined,
      parts: undefined,
      operation: { type: 'merge', record: bundle },
      scope: {},
      seen: NONE,
      effect: { state: bundle, context: NO_CONTEXT, result: MADE },
    };
    const isTraced = first !== undefined && header.traceId !== 0;
    const stream = isTraced ? first.batch.stream : nextStream(STREAM_WRITE);
    const sentTo = isTraced ? NONE : [...acceptedBy, ...awaited.map(({ partner }) => partner)];
    if (isTraced) this.#trace(stream, bundle);
    fence.wrote(self, slot, now);
    across.spread(first?.write.received.remoteStream ?? 0, address, bundle, NONE);
    const writes = [carrier as PlannedWrite & Carrier];
    batches.spread({ stream, header, consistency, holders, isApart: false, preRead: undefined, writes }, sentTo, now);
    if (isTraced) return;
    for (const { id } of awaited) this.#awaited.set(id, stream);
    for (const partner of acceptedBy) batches.receive(partner, replyOf(stream, true), now);
  }

  #usualConsistency(): WriteBatchRequest['consistency'] {
    const { config, placement } = this.#deps;
    return {
      ...(config.consistency as WriteBatchRequest['consistency']),
      n: placement.near.replicas,
      w: 1,
      pw: 0,
      dw: 0,
    };
  }

  #trace(stream: number, bundle: Uint8Array): void {
    const { traces } = this.#deps;
    traces.operation(stream, NONE);
    traces.merged(stream, bundle);
    traces.stored(stream, undefined);
  }

  /** For a vote that has come after the commit. */
  voted(from: string, id: number, isStored: boolean): void {
    const stream = this.#awaited.get(id) ?? this.#awaitedLonger.get(id);
    if (stream === undefined) return;
    if (!this.#awaited.delete(id)) this.#awaitedLonger.delete(id);
    this.#deps.batches.receive(from, replyOf(stream, isStored), this.#deps.now());
  }

  tick(now: number): void {
    if (now >= this.#sinceMs + AWAIT_MS)
      [this.#awaitedLonger, this.#awaited, this.#sinceMs] = [this.#awaited, new Map(), now];
  }
}

function replyOf(stream: number, isStored: boolean): ReplicateReplyMessage {
  const status = isStored ? 'stored' : 'refused';
  return { kind: 'replicate-reply', stream, status, reason: isStored ? '' : 'failed', refused: NONE };
}

export function isCarrier(write: PlannedWrite): write is PlannedWrite & Carrier {
  return 'done' in write;
}
