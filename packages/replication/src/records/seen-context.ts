/**
 * What a reader of a record has seen, in the bytes that clients hold and give back with a write
 * (docs/internals/formats.md "Context tokens"): a version vector, and behind it, when the key is or was a counter, how
 * far it has seen each actor's additions, and in whose additions it has seen a request that was run twice. A vector
 * alone cannot tell how much of a run it covers (crdt/counter-absorption.ts).
 */
import { Buffer } from 'node:buffer';
import {
  type AbsorbedByActor,
  type AbsorbedRequests,
  additionsSeen,
  decodeSeenAdditions,
  encodeSeenAdditions,
  NO_REQUESTS,
  requestsSeen,
} from '../crdt/counter-absorption.ts';
import { decodeDelta } from '../crdt/delta.ts';
import { ByteReader } from '../wire/encoding.ts';
import type { WriteOperation } from '../wire/messages.ts';
import { VersionVector } from '../clocks/version-vector.ts';
import type { DottedRecord, DottedValue } from './record-types.ts';
import { isOfRequest } from './request-runs.ts';

export interface SeenContext {
  readonly vector: VersionVector;
  readonly additions: AbsorbedByActor;
  readonly requests: AbsorbedRequests;
}

export function seenIn({ context, values }: DottedRecord): SeenContext {
  return { vector: context, additions: additionsSeen(values), requests: requestsSeen(values) };
}

/**
 * What the writer has seen once its operation has made `record` of `base`: all that the record has seen, less the values that were
 * left beside its own. So its next write under this context supersedes its last one, and still nothing that it has not seen.
 */
export function seenByWriter(
  operation: WriteOperation,
  base: DottedRecord | undefined,
  record: DottedRecord,
): SeenContext {
  if (operation.type !== 'put' && operation.type !== 'delete')
    return { vector: record.context, additions: NO_ADDITIONS, requests: NO_REQUESTS };
  if (operation.supersedes === 'held' && (operation.requestId === undefined || record !== base)) return seenIn(record);
  const { requestId } = operation;
  const isOwn = (value: DottedValue): boolean => requestId !== undefined && isOfRequest(record, requestId, value);
  const left = record.values.filter((value) => base?.values.includes(value) && !isOwn(value));
  if (left.length === 0) return seenIn(record);
  const unseen = left.reduce((all, value) => all.join(writesBehind(value)), VersionVector.EMPTY);
  const before = seenByClient(operation)?.vector ?? VersionVector.EMPTY;
  // Additions that a remaining sibling has superseded are gone for this writer too. Remaining deltas are unseen.
  const seen = record.values.filter((value) => !(value.delta && left.includes(value)));
  const vector = record.context.without(unseen.without(before));
  return { vector, additions: additionsSeen(seen), requests: requestsSeen(seen) };
}

/** The writes that a value stands for: for a delta its whole run, and also the value's deadlines. */
function writesBehind({ dot, delta, bytes, deadlines }: DottedValue): VersionVector {
  const first = delta && bytes !== undefined ? decodeDelta(bytes).start : dot.counter;
  return deadlines.reduce(
    (all, deadline) => all.join(VersionVector.span(deadline.dot.counter, deadline.dot)),
    VersionVector.span(first, dot),
  );
}

export function encodeSeen({ vector, additions, requests }: SeenContext): Buffer {
  if (additions.size + requests.byActor.size === 0) return vector.encode();
  return Buffer.concat([vector.encode(), encodeSeenAdditions(additions, requests)]);
}

/** Throws REPLICATION_BAD_CONTEXT. */
export function decodeSeen(bytes: Uint8Array): SeenContext {
  const reader = new ByteReader(bytes, 'REPLICATION_BAD_CONTEXT');
  const vector = VersionVector.read(reader);
  if (reader.remaining === 0) return { vector, additions: NO_ADDITIONS, requests: NO_REQUESTS };
  return { vector, ...decodeSeenAdditions(reader) };
}

/** What the client of the write says that it has seen, if it says anything. */
export function seenByClient(operation: WriteOperation): SeenContext | undefined {
  const given = 'supersedes' in operation ? operation.supersedes : 'held';
  return typeof given === 'string' ? undefined : decodeSeen(given);
}

/** Limits what was seen to what the vector covers. */
export function meetSeen({ vector, additions, requests }: SeenContext, limit: VersionVector): SeenContext {
  const within = new Map([...additions].filter(([actor, { counter }]) => limit.covers({ actor, counter })));
  const byActor = new Map([...requests.byActor].filter(([actor]) => within.has(actor)));
  return { vector: vector.meet(limit), additions: within, requests: { ...requests, byActor } };
}

const NO_ADDITIONS: AbsorbedByActor = new Map();
