/**
 * What an operation makes of a record: pure, so that a coordinator runs it between reading the record and storing the new one,
 * and two operations never build on the same base.
 *
 * An expired value is absent. Where a condition does not hold there is nothing to write, and no dot is issued. What makes no
 * sense on the value held is rejected in the words of Redis.
 */
import { Buffer } from 'node:buffer';
import { addToCounter, hasRun, isCounter } from '../crdt/counter.ts';
import { formatDecimal, INT64_MAX, INT64_MIN, ONE, parseDecimal, parseInt64 } from '../crdt/decimal.ts';
import { idOfRequest } from '../crdt/delta.ts';
import { asBuffer } from '../wire/encoding.ts';
import type { HybridTime } from '../clocks/hybrid-clock.ts';
import type {
  AddFloatOperation,
  AddOperation,
  DeleteOperation,
  ExpireOperation,
  OperationResult,
  PutOperation,
  SetRangeOperation,
  SingleOperation,
  Supersedes,
  WriteOperation,
} from '../wire/messages.ts';
import { newOrigin } from './collection-deadline.ts';
import type { Applied, OperationContext, Stamp } from './operation-context.ts';
import type { DottedRecord, LiveValue } from './record-types.ts';
import { applySequence, encodeResults, type SequenceResult } from './sequence.ts';
import { collectionHeaderBytes } from '../retries/duplicate-runs.ts';
import { findRepeated, newestTimeOf } from '../retries/repeated-write.ts';
import {
  applyDeadline,
  applyWrite,
  deadlineMsOf,
  FOREVER_MS,
  isString,
  type RecordWrite,
  siblings,
  siblingsBytesMax,
  stripExpired,
  winner,
  winningRegister,
} from './record.ts';
import type { Dot } from '../clocks/dot.ts';
import { type Inheritance, inheritanceOf, lacksDeadline, openLineage } from './lineage.ts';
import { findRun, RUNS_MAX } from './request-runs.ts';
import { decodeSeen, seenByClient } from './seen-context.ts';

interface MarkedStamp extends Stamp {
  readonly stable: HybridTime | undefined;
}

const NOT_AN_INTEGER = { rejected: 'ERR value is not an integer or out of range' };
const NOT_A_FLOAT: Applied = { rejected: 'ERR value is not a valid float' };
const WOULD_OVERFLOW = { rejected: 'ERR increment or decrement would overflow' };
const INFINITE: Applied = { rejected: 'ERR increment would produce NaN or Infinity' };
const TOO_LONG: Applied = { rejected: 'ERR string exceeds maximum allowed size (proto-max-bulk-len)' };

const WRONG_TYPE = { rejected: 'WRONGTYPE Operation against a key holding the wrong kind of value' };

/** Also the result of a write that is run by a different coordinator than the one that had it first. */
export const UNCLEAR: Applied = {
  rejected: 'the coordinator that had the write did not answer, and the key has changed since it was sent',
  unclear: true,
};

export const ID_REUSED = 'ERR kvd: the request id was used for another command; give each request an id of its own';
const ID_FORGOTTEN: Applied = {
  rejected: `NOID kvd: the key remembers the ids of its last ${RUNS_MAX} writes, and this one may be older; read the key again, and write with the new context`,
};

const TWO_WRITES: Applied = { rejected: 'ERR kvd: a delete and an increment cannot be combined in one write' };

const NO_BYTES = Buffer.alloc(0);
const ZERO = { bytes: Buffer.from('0') };

/**
 * Throws REPLICATION_BAD_CONTEXT, REPLICATION_TOO_MANY_SIBLINGS and REPLICATION_SIBLINGS_TOO_LARGE as `applyWrite` does,
 * REPLICATION_BAD_RECORD for a counter that cannot be read.
 */
export function applyOperation(
  base: DottedRecord | undefined,
  operation: WriteOperation,
  context: OperationContext,
): Applied {
  const { sending, requestId } = context;
  if ('requestId' in operation) return runOnce(base, operation, context);
  if (sending?.repeated === true) {
    const before = winnerOf(base, context);
    const finding = findRepeated(base, before, operation, { since: sending.since, requestId });
    if (finding === 'unclear') return UNCLEAR;
    if (finding === 'ran') return ranBefore(base as DottedRecord, operation.type === 'put' ? undefined : before);
  }
  return run(base, operation, context);
}

/** Runs a put or delete that has a client's request id, unless the record shows that it has run. */
function runOnce(
  base: DottedRecord | undefined,
  operation: PutOperation | DeleteOperation,
  context: OperationContext,
): Applied {
  const id = operation.requestId as string;
  const finding = base === undefined ? 'new' : findRun(base, id, seenByClient(operation)?.vector, context.nowMs);
  if (finding === 'ran') return ranBefore(base as DottedRecord, undefined);
  if (finding === 'other') return { rejected: ID_REUSED };
  return finding === 'unknown' ? ID_FORGOTTEN : runOne(base, operation, { ...context, clientRequestId: id });
}

/** The result when the operation only merges: the base already has the merged state. */
const MERGED: Applied = { record: undefined, result: { applied: true, value: undefined } };

function run(base: DottedRecord | undefined, operation: WriteOperation, context: OperationContext): Applied {
  if (operation.type === 'merge') return MERGED;
  if (operation.type === 'commands')
    throw new TypeError('commands are run on a key and its elements, not on one record');
  if (operation.type === 'sequence') {
    const { operations } = operation;
    if (operations.every(isAdd) && !hasOtherType(base, context)) return addAll(base, operations, context);
    return isDeletedAmongAdditions(operations, context) ? TWO_WRITES : applySequence(base, operation, context, runOne);
  }
  return runOne(base, operation, context);
}

/** Operations that read or build a string are invalid on any other type. Replacing or deleting the key is valid. */
function hasOtherType(base: DottedRecord | undefined, { nowMs }: OperationContext): boolean {
  if (base === undefined || base.values.every(isString)) return false;
  const shown = winner(base, nowMs);
  return shown !== undefined && !isString(shown);
}

function runOne(base: DottedRecord | undefined, operation: SingleOperation, context: OperationContext): Applied {
  const isOfAnyType = 'answer' in operation && operation.answer === 'presence';
  if (!isOfAnyType && hasOtherType(base, context)) return WRONG_TYPE;
  switch (operation.type) {
    case 'put':
      return put(base, operation, context);
    case 'delete':
      return remove(base, operation, context);
    case 'expire':
      return expire(base, operation, context);
    case 'append':
      return replace(base, (before) => Buffer.concat([before, operation.value]), context);
    case 'set-range':
      return setRange(base, operation, context);
    case 'add':
      return add(base, operation, context);
    case 'add-float':
      return addFloat(base, operation, context);
  }
}

/** The operation builds on what replicas hold: a coordinator that may hold less must read first. */
export function buildsOnHeld(operation: WriteOperation): boolean {
  switch (operation.type) {
    case 'put':
      return operation.supersedes === 'held' || operation.condition !== undefined || operation.deadline === 'keep';
    case 'delete':
      return operation.supersedes === 'held';
    case 'merge':
      return false;
    default:
      return true;
  }
}

/** Whether the reply, or what is stored, depends on the value that the key held. */
export function restsOnHeld(operation: WriteOperation): boolean {
  switch (operation.type) {
    case 'put':
      return operation.supersedes === 'held' && (operation.condition !== undefined || operation.answer === undefined);
    case 'delete':
      return operation.supersedes === 'held';
    case 'expire':
      return operation.condition !== undefined || operation.atMs === FOREVER_MS || operation.answer === undefined;
    case 'append':
    case 'set-range':
    case 'add':
    case 'add-float':
      return true;
    case 'sequence':
      return operation.operations.some(restsOnHeld);
    case 'commands':
      return !operation.isReadOnly;
    default:
      return false;
  }
}

/**
 * The stamp of a write that builds on all that is held. Where possible, its time is that of its first sending. It then
 * has the same place among concurrent writes, whichever coordinator runs it and however late. The time is never ahead
 * of this node's clock. An element that the write changes twice has this time too: the time identifies what two
 * coordinators have made of the same write (duplicate-runs.ts).
 */
function stampOf(
  base: DottedRecord | undefined,
  { stamp, sending, joint, stable, isPart: isElement }: OperationContext,
): MarkedStamp {
  const issued = stamp();
  const since = joint?.isRecent ? joint.time : (sending?.since ?? 0);
  const hybridTime = timeOfWrite(issued, since, base === undefined ? 0 : newestTimeOf(base), isElement);
  return { dot: issued.dot, hybridTime, stable };
}

/** The time of `stampOf`. `newest`: that of the latest value held. */
export function timeOfWrite(issued: Stamp, since: HybridTime, newest: HybridTime, isElement = false): HybridTime {
  const isLater = since > newest || (isElement && since > 0 && since === newest);
  return since <= issued.hybridTime && isLater ? since : issued.hybridTime;
}

function winnerOf(base: DottedRecord | undefined, { nowMs }: OperationContext): LiveValue | undefined {
  return base === undefined ? undefined : winner(base, nowMs);
}

function resultOf(applied: boolean, before: LiveValue | undefined, answer: 'presence' | undefined): OperationResult {
  return { applied, value: answer === undefined || before === undefined ? before?.bytes : NO_BYTES };
}

/**
 * Writes a value, or a tombstone, in place of what the operation supersedes. `changed` is the value whose deadline the
 * write keeps, or `'absent'` if the write would keep a deadline but has found no value.
 */
function write(
  base: DottedRecord | undefined,
  supersedes: Supersedes,
  value: RecordWrite['value'],
  deadlineMs: number | undefined,
  context: OperationContext,
  changed?: LiveValue | 'absent',
): DottedRecord {
  const { dot, hybridTime, stable } = stampOf(base, context);
  const seen = typeof supersedes === 'string' ? undefined : decodeSeen(supersedes);
  const { joint } = context;
  const isElement = context.isPart === true;
  return applyWrite(base, {
    dot,
    hybridTime,
    stable,
    value,
    deadlineMs,
    supersedes: seen?.vector ?? (supersedes as 'held' | 'nothing'),
    seen,
    collection: isElement ? 'part' : undefined,
    inheritance: changed && context.hasDeadlineOrigins ? inheritanceFrom(base, changed, dot) : undefined,
    bound: isElement ? context.bound : undefined,
    jointTime: joint !== undefined && joint.time < hybridTime ? joint.time : undefined,
    siblingsBytesMax: siblingsBytesMax(context.valueBytesMax),
    requestId: context.clientRequestId,
  });
}

/** A counter, a collection and an element each keep a deadline in a way of their own. */
function inheritanceFrom(
  base: DottedRecord | undefined,
  changed: LiveValue | 'absent',
  dot: Dot,
): Inheritance | undefined {
  if (changed === 'absent') return openLineage(dot);
  return changed.collection === undefined && !isCounter(base as DottedRecord) ? inheritanceOf(changed) : undefined;
}

function put(base: DottedRecord | undefined, operation: PutOperation, context: OperationContext): Applied {
  const before = winnerOf(base, context);
  const { condition, deadline } = operation;
  const applied = condition === undefined || (condition === 'present') === (before !== undefined);
  const result = resultOf(applied, before, operation.answer);
  if (!applied) return { record: undefined, result };
  const kept = deadline !== 'keep' || operation.supersedes === 'held' ? before : longestLived(base, context);
  const deadlineMs = deadline === 'keep' ? kept && deadlineMsOf(kept) : deadline;
  const isPast = deadlineMs !== undefined && deadlineMs <= context.nowMs;
  const value = isPast ? 'tombstone' : operation.value;
  const changed = deadline === 'keep' && !isPast ? (kept ?? 'absent') : undefined;
  const record = write(base, operation.supersedes, value, deadlineMs, context, changed);
  return { record: 'isDocument' in operation && !isPast ? asDocument(record, operation.value) : record, result };
}

/**
 * The sibling whose deadline a write with a context keeps. The new value may hold the content of all siblings, including
 * those that a later delete hides from GET, so it must not expire before any of them. A sibling that was written without
 * knowing the key's deadline counts only if there is no other.
 */
function longestLived(base: DottedRecord | undefined, { nowMs }: OperationContext): LiveValue | undefined {
  const endOf = (value: LiveValue): number => (lacksDeadline(value) ? 0 : (deadlineMsOf(value) ?? FOREVER_MS));
  const strings = base === undefined ? [] : siblings(base, nowMs).filter(isString);
  return strings.toSorted((a, b) => endOf(a) - endOf(b) || a.hybridTime - b.hybridTime).at(-1);
}

/** Marks the value with these bytes as a JSON document. */
function asDocument(record: DottedRecord, bytes: Uint8Array): DottedRecord {
  return {
    ...record,
    values: record.values.map((value) => (value.bytes === bytes ? { ...value, isDocument: true } : value)),
  };
}

/** Writes nothing if no value is visible, unless a context names values that may be held elsewhere. */
function remove(base: DottedRecord | undefined, operation: DeleteOperation, context: OperationContext): Applied {
  const before = winnerOf(base, context);
  const isVoid = operation.supersedes === 'held' && (base === undefined || siblings(base, context.nowMs).length === 0);
  const result = resultOf(!isVoid, before, operation.answer);
  if (isVoid) return { record: undefined, result };
  return { record: write(base, operation.supersedes, 'tombstone', undefined, context), result };
}

function expire(base: DottedRecord | undefined, operation: ExpireOperation, context: OperationContext): Applied {
  const before = winnerOf(base, context);
  const { atMs, condition, answer } = operation;
  if (base === undefined || before === undefined || !mayExpire(deadlineMsOf(before), atMs, condition)) {
    return { record: undefined, result: resultOf(false, before, answer) };
  }
  const stamp = context.stamp();
  const record =
    atMs <= context.nowMs
      ? applyWrite(base, { ...stamp, value: 'tombstone', supersedes: 'held' })
      : before.collection === 'mark' && context.hasDeadlineOrigins
        ? withNewHeader(base, before, { ...stamp, stable: context.stable }, atMs)
        : applyDeadline(base, { atMs, dot: stamp.dot }, context.nowMs);
  return { record, result: resultOf(true, before, answer) };
}

/** Gives a collection the deadline by a write that no concurrent change of an element replaces. */
function withNewHeader(base: DottedRecord, header: LiveValue, stamp: MarkedStamp, atMs: number): DottedRecord {
  // Under another actor, a header with the same request would look like a second run of it (duplicate-runs.ts).
  const isOwn = header.dot.actor === stamp.dot.actor;
  return applyWrite(base, {
    dot: stamp.dot,
    hybridTime: stamp.hybridTime,
    stable: stamp.stable,
    value: isOwn ? header.bytes : collectionHeaderBytes(header.bytes[0] as number, 0),
    collection: 'mark',
    supersedes: 'held',
    deadlineMs: atMs === FOREVER_MS ? undefined : atMs,
    deadlineOrigin: newOrigin(base.values, stamp.hybridTime),
  });
}

/** The rules of EXPIRE in Redis 7; a key without a deadline counts as lasting for ever. */
export function mayExpire(
  currentMs: number | undefined,
  atMs: number,
  condition: ExpireOperation['condition'],
): boolean {
  if (atMs === FOREVER_MS && currentMs === undefined) return false;
  switch (condition) {
    case undefined:
      return true;
    case 'NX':
      return currentMs === undefined;
    case 'XX':
      return currentMs !== undefined;
    case 'GT':
      return currentMs !== undefined && atMs > currentMs;
    case 'LT':
      return currentMs === undefined || atMs < currentMs;
    case 'XX-LT':
      return currentMs !== undefined && atMs < currentMs;
  }
}

/** Replaces the value by one made from it, and keeps its deadline. The result is the new length. */
function replace(
  base: DottedRecord | undefined,
  make: (before: Uint8Array) => Uint8Array,
  context: OperationContext,
): Applied {
  const before = winnerOf(base, context);
  const value = make(before?.bytes ?? NO_BYTES);
  if (value.length > context.valueBytesMax) return TOO_LONG;
  const record = write(base, 'held', value, before && deadlineMsOf(before), context, before);
  return { record, result: { applied: true, value: textBytes(value.length) } };
}

/** With an empty value nothing is written, even if the offset lies behind the end of what is there. */
function setRange(base: DottedRecord | undefined, operation: SetRangeOperation, context: OperationContext): Applied {
  const { offset, value } = operation;
  if (value.length === 0) {
    const lengthBytes = winnerOf(base, context)?.bytes.length ?? 0;
    return { record: undefined, result: { applied: false, value: textBytes(lengthBytes) } };
  }
  if (offset + value.length > context.valueBytesMax) return TOO_LONG;
  return replace(base, (before) => overlaid(before, offset, value), context);
}

function overlaid(before: Uint8Array, offset: number, value: Uint8Array): Uint8Array {
  const bytes = Buffer.alloc(Math.max(before.length, offset + value.length));
  bytes.set(before);
  bytes.set(value, offset);
  return bytes;
}

function textBytes(value: number | bigint): Buffer {
  return Buffer.from(String(value), 'latin1');
}

function add(base: DottedRecord | undefined, operation: AddOperation, context: OperationContext): Applied {
  const before = winnerOf(base, context);
  const current = before === undefined ? 0n : parseInt64(before.bytes);
  const id = idOfRequest(operation.requestToken ?? context.requestId);
  if (current === undefined) return NOT_AN_INTEGER;
  if (base !== undefined && hasRun(base, id)) return ranBefore(base, before ?? ZERO);
  const sum = current + operation.delta;
  if (sum > INT64_MAX || sum < INT64_MIN) return WOULD_OVERFLOW;
  return added(base, { amount: operation.delta * ONE, id, operation }, sum.toString(), context);
}

/** A deadline that has passed leaves a tombstone. An addition would bear the same dot. */
function isDeletedAmongAdditions(operations: readonly SingleOperation[], { nowMs }: OperationContext): boolean {
  return (
    operations.some((each) => each.type === 'expire' && each.atMs <= nowMs) &&
    operations.some(({ type }) => type === 'add' || type === 'add-float')
  );
}

function isAdd(operation: SingleOperation): operation is AddOperation {
  return operation.type === 'add' && operation.requestToken === undefined;
}

/**
 * Additions of a pipeline are one addition of their sum: a counter that is counted up fast is read and written once for
 * hundreds.
 */
function addAll(
  base: DottedRecord | undefined,
  operations: readonly AddOperation[],
  context: OperationContext,
): Applied {
  const before = winnerOf(base, context);
  const start = before === undefined ? 0n : parseInt64(before.bytes);
  let current = start ?? 0n;
  const results = operations.map(({ delta }): SequenceResult => {
    if (start === undefined) return NOT_AN_INTEGER;
    const sum = current + delta;
    if (sum > INT64_MAX || sum < INT64_MIN) return WOULD_OVERFLOW;
    current = sum;
    return { applied: true, value: textBytes(sum) };
  });
  const result = { applied: true, value: encodeResults(results) };
  if (results.every((each) => 'rejected' in each)) return { record: undefined, result };
  const amount = (current - (start ?? 0n)) * ONE;
  const whole = { amount, id: idOfRequest(context.requestId), operation: operations[0] as AddOperation };
  const made = added(base, whole, '', context);
  return 'rejected' in made ? made : { record: made.record, result };
}

function addFloat(base: DottedRecord | undefined, operation: AddFloatOperation, context: OperationContext): Applied {
  const before = winnerOf(base, context);
  const current = before === undefined ? 0n : parseDecimal(asBuffer(before.bytes).toString('latin1'));
  const amount = parseDecimal(operation.delta);
  const id = idOfRequest(operation.requestToken ?? context.requestId);
  if (current === undefined || amount === undefined) return NOT_A_FLOAT;
  if (base !== undefined && hasRun(base, id)) return ranBefore(base, before ?? ZERO);
  if (current === 'infinite' || amount === 'infinite') return INFINITE;
  const text = formatDecimal(current + amount);
  if (parseDecimal(text) === 'infinite') return INFINITE;
  return added(base, { amount, id, operation }, text, context);
}

function ranBefore(record: DottedRecord, value: { readonly bytes: Uint8Array } | undefined): Applied {
  return { record, result: { applied: true, value: value?.bytes } };
}

interface Sum {
  readonly amount: bigint;
  readonly id: Buffer;
  readonly operation: AddOperation | AddFloatOperation;
}

function added(base: DottedRecord | undefined, sum: Sum, text: string, context: OperationContext): Applied {
  const { nowMs, unanswered } = context;
  const register = base === undefined ? undefined : winningRegister(base, nowMs);
  const { amount, id, operation } = sum;
  const isApart = context.isApart === true;
  const mayHaveRun = operation.repeated === true || context.sending?.repeated === true;
  const repeated = mayHaveRun || operation.requestToken !== undefined;
  const addition = { ...stampOf(base, context), amount, id, repeated, nowMs, isApart, unanswered };
  const record = addToCounter(base, register, addition);
  return { record: stripExpired(record, nowMs), result: { applied: true, value: Buffer.from(text, 'latin1') } };
}
