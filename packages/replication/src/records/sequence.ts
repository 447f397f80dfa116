/**
 * The commands of a pipeline on one key, run one after the other on what the one before made, as one write: one dot, one message to each
 * owner, one sync. What each of them answers travels as the value of the result.
 */
import { ByteReader, ByteWriter } from '../wire/encoding.ts';
import type { OperationResult, SequenceOperation, SingleOperation } from '../wire/messages.ts';
import { VersionVector } from '../clocks/version-vector.ts';
import type { Applied, OperationContext, Stamp } from './operation-context.ts';
import type { DottedRecord } from './record-types.ts';

/** What became of one command: what it found and made, or the error for its client. */
export type SequenceResult = OperationResult | { readonly rejected: string };

const APPLIED = 1;
const HAS_VALUE = 2;
const REJECTED = 4;

type Run = (base: DottedRecord | undefined, operation: SingleOperation, context: OperationContext) => Applied;

/** `run` applies one of the commands. */
export function applySequence(
  base: DottedRecord | undefined,
  { operations }: SequenceOperation,
  context: OperationContext,
  run: Run,
): Applied {
  const before = base?.context ?? VersionVector.EMPTY;
  let stamp: Stamp | undefined;
  const one = {
    ...context,
    stamp: () => {
      stamp ??= context.stamp();
      return stamp;
    },
  };
  let record = base;
  const results = operations.map((operation, i): SequenceResult => {
    const requestId = { ...context.requestId, n: context.requestId.n + i };
    const applied = run(record, operation, { ...one, requestId });
    if ('rejected' in applied) return { rejected: applied.rejected };
    // All commands have the same dot, and none of them has seen it.
    if (applied.record !== undefined) record = { ...applied.record, context: before };
    return applied.result;
  });
  const result = { applied: true, value: encodeResults(results) };
  if (stamp === undefined || record === undefined) return { record: undefined, result };
  return { record: { ...record, context: before.with(stamp.dot) }, result };
}

export function encodeResults(results: readonly SequenceResult[]): Buffer {
  const writer = new ByteWriter(
    results.reduce((sum, each) => sum + 8 + (('value' in each && each.value?.length) || 0), 8),
  );
  writer.varint(results.length);
  for (const result of results) {
    if ('rejected' in result) {
      writer.uint8(REJECTED);
      writer.text(result.rejected);
    } else {
      writer.uint8((result.applied ? APPLIED : 0) | (result.value === undefined ? 0 : HAS_VALUE));
      if (result.value !== undefined) writer.sized(result.value);
    }
  }
  return writer.finish();
}

/** The results of a sequence, in its order, from the value of its result. Throws REPLICATION_BAD_MESSAGE. */
export function sequenceResults({ value }: OperationResult): readonly SequenceResult[] {
  const reader = new ByteReader(value ?? new Uint8Array(0), 'REPLICATION_BAD_MESSAGE');
  const results: SequenceResult[] = [];
  for (let left = reader.count(1); left > 0; left--) {
    const flags = reader.uint8();
    if (flags === REJECTED) results.push({ rejected: reader.text() });
    else {
      const made = (flags & HAS_VALUE) === 0 ? undefined : reader.sized();
      results.push({ applied: (flags & APPLIED) !== 0, value: made });
    }
  }
  reader.end();
  return results;
}
