/**
 * A write that another coordinator may have run already, and has not answered: what the record tells of it. A write takes effect
 * once (decision 0018).
 *
 * Hybrid time respects causality: whoever has seen the write, wherever it was run, has a later time than its first sending. So
 * where everything held is older, nobody has seen it or built on it, and it may be run here. Where something is newer, running it
 * would undo what came after it. Then the record itself may show that it was run, and what its client is to be told; else the
 * answer is "not known".
 */
import { hasRun, isLastAddition } from '../crdt/counter.ts';
import { idOfRequest } from '../crdt/delta.ts';
import type { DottedRecord, LiveValue } from '../records/record-types.ts';
import { asBuffer } from '../wire/encoding.ts';
import type { HybridTime } from '../clocks/hybrid-clock.ts';
import type { PutOperation, RequestId, WriteOperation } from '../wire/messages.ts';
import { deadlineMsOf } from '../records/record.ts';

/** `new`: it may be run; `ran`: the record is what it made, and its result can be told; `unclear`: neither can be said. */
export type Finding = 'new' | 'ran' | 'unclear';

/** `shown`: the record's winner at this time. `since`: the first sending of the write to a coordinator that may have run it. */
export function findRepeated(
  record: DottedRecord | undefined,
  shown: LiveValue | undefined,
  operation: WriteOperation,
  { since, requestId }: { readonly since: HybridTime; readonly requestId: RequestId },
): Finding {
  // A deadline has no time of its own: whether somebody has changed it since cannot be seen.
  if (operation.type === 'expire' && shown !== undefined) return 'unclear';
  if (
    operation.type === 'sequence' &&
    shown !== undefined &&
    operation.operations.some(({ type }) => type === 'expire')
  ) {
    return 'unclear';
  }
  if ((operation.type === 'add' || operation.type === 'add-float') && record !== undefined) {
    const id = idOfRequest(operation.requestToken ?? requestId);
    const isNamed = operation.requestToken !== undefined;
    if (hasRun(record, id)) return isNamed || isLastAddition(record, id) ? 'ran' : 'unclear';
    if (isNamed) return 'new';
  }
  if (record === undefined || newestTimeOf(record) < since) return 'new';
  switch (operation.type) {
    case 'put':
      return shown !== undefined && isWhatItMakes(operation, shown) ? 'ran' : 'unclear';
    default:
      return 'unclear';
  }
}

/** The time of the latest value, a tombstone or an addition among them. */
export function newestTimeOf(record: DottedRecord): HybridTime {
  let newest = 0;
  for (const { hybridTime } of record.values) if (hybridTime > newest) newest = hybridTime;
  return newest;
}

/** A plain SET, which tells its client nothing of what was there: the same value by another client serves as well. */
function isWhatItMakes(operation: PutOperation, shown: LiveValue): boolean {
  const { value, supersedes, condition, deadline, answer } = operation;
  if (supersedes !== 'held' || condition !== undefined || answer !== 'presence' || shown.isDocument) return false;
  return asBuffer(shown.bytes).equals(value) && (deadline === 'keep' || deadlineMsOf(shown) === deadline);
}
