/**
 * A record is the unit of storage, replication, hints, hashing and transfer. It has a context, which covers all writes
 * to the record that have been seen, and the values that none of these writes has superseded. Each value has a dot.
 *
 *   context  {A@7 B@4}
 *   values   A@7 "x"   B@3 tombstone          two siblings: neither saw the other
 *
 * Invariants: a record has at least one value, and the values ascend by dot. The context covers every dot, including
 * the dots of deadlines. Records are immutable.
 *
 * **Merge** is the dotted-version-vector rule (Preguiça, Baquero, Almeida, Fonte, Gonçalves 2010): what one side holds
 * survives unless the other side's context covers its dot and the other side does not hold it. The merge is
 * associative, commutative and idempotent. It is also exact: the survivors are those writes that no other write has
 * superseded.
 *
 * **Deadlines** of one value follow the same rule among themselves: a causally later deadline replaces an earlier one.
 * Concurrent deadlines are all kept, and the longest counts. Keeping only the longest would not be associative.
 * Deadlines are removed with their value, unless that value is the header of a collection (collection-deadline.ts), or
 * is only changed (lineage.ts).
 */
import { type Bound, encodeBound, isOnlyBound, oneAfterTheOther } from '../crdt/bound.ts';
import { Buffer } from 'node:buffer';
import { KEY_TYPES, type KeyType } from './address.ts';
import { crc32 } from '../wire/checksum.ts';
import { absorb, type SeenAdditions } from '../crdt/counter-absorption.ts';
import { startOfDelta } from '../crdt/delta.ts';
import { counterValue, isCounter, withoutRepeats } from '../crdt/counter.ts';
import { type DeadlineOrigin, encodeOrigin, withoutEndedDeadlines } from './collection-deadline.ts';
import { withSharedDeadline } from './shared-deadline.ts';
import { type Inheritance, isOnlyLineage, lineageOf, namedLineage, sharedDeadlines } from './lineage.ts';
import { encodeJointTime, isOnlyJointTime, rankingTimeOf } from './joint-time.ts';
import { deadlineMsOf, FOREVER_MS, isDue, isShown } from './deadline.ts';
import { compareDots, type Dot, formatDot } from '../clocks/dot.ts';
import { equalBytes } from '../wire/encoding.ts';
import { ReplicationError } from '../errors.ts';
import { type HybridTime, hybridTimeOf, wallMsOf } from '../clocks/hybrid-clock.ts';
import { type Rerun, rerunsToReport, withoutFirstHeaders } from '../retries/duplicate-runs.ts';
import { VersionVector } from '../clocks/version-vector.ts';
import {
  type Deadline,
  type DottedRecord,
  type DottedValue,
  type LiveValue,
  RECORD_TYPE_STRING,
  type RequestRun,
} from './record-types.ts';
import { compareRuns, oncePerRequest, withRuns } from './request-runs.ts';

export { deadlineMsOf, FOREVER_MS } from './deadline.ts';
export type { Deadline } from './record-types.ts';

/** The most siblings that a write may leave in a record. A write beyond this limit is refused, but a merge never is. */
export const SIBLINGS_MAX = 64;
const MEGABYTE = 1024 * 1024;

/**
 * Returns the most bytes that a record's siblings may have together, given the limit for one value. A write beyond this
 * limit is refused, but a merge never is. Messages and the engine accept several times the largest such limit, because
 * after a partition the siblings of all sides end up in one record.
 */
export function siblingsBytesMax(valueBytesMax: number): number {
  return Math.min(4 * valueBytesMax, 64 * MEGABYTE);
}

const NO_VALUES: readonly DottedValue[] = [];

export interface RecordWrite {
  /** The write's dot. Its counter must be higher than the counter that the record's context has for the same actor. */
  readonly dot: Dot;
  readonly hybridTime: HybridTime;
  readonly value: Uint8Array | 'tombstone';
  /**
   * The values that the write supersedes: all that the record holds, none (to create a sibling on purpose), or exactly
   * those that the given context covers.
   */
  readonly supersedes: 'held' | 'nothing' | VersionVector;
  /** The additions to a counter that the writing client has seen. Used only if `supersedes` is a context. */
  readonly seen?: SeenAdditions | undefined;
  /** When the value expires. It does not apply to a tombstone. */
  readonly deadlineMs?: number | undefined;
  /** The stable time. Everything written before this time is on all owners. */
  readonly stable?: HybridTime | undefined;
  /**
   * The most bytes of the value and its remaining siblings together.
   * @default Infinity
   */
  readonly siblingsBytesMax?: number;
  readonly collection?: 'mark' | 'part' | undefined;
  /** For a collection header: true if the write starts a new collection, without the elements of the previous one. */
  readonly isNew?: boolean;
  /** For a collection header: set if another coordinator may also have run the write. */
  readonly rerun?: Rerun | undefined;
  /**
   * For a collection header: the EXPIRE or PERSIST that has set or removed its deadline. See collection-deadline.ts.
   */
  readonly deadlineOrigin?: DeadlineOrigin | undefined;
  /**
   * For a write that modifies the previous value, such as APPEND: what the new value inherits from the previous value,
   * such as its deadlines. See lineage.ts.
   */
  readonly inheritance?: Inheritance | undefined;
  /** For a score that ZADD GT or LT writes: which of the two comparisons applies. See crdt/bound.ts. */
  readonly bound?: Bound | undefined;
  /** For a part of a joint write: the time of that write, if it is earlier than `hybridTime`. See joint-time.ts. */
  readonly jointTime?: HybridTime | undefined;
  /** The client's id of the request. See request-runs.ts. */
  readonly requestId?: string | undefined;
}

/**
 * Returns the record after a write that this node coordinates. The record refers to the value's bytes without copying
 * them. Throws REPLICATION_DOT_REUSED, REPLICATION_BAD_CONTEXT (the context to supersede covers the new dot),
 * REPLICATION_TOO_MANY_SIBLINGS or REPLICATION_SIBLINGS_TOO_LARGE.
 */
export function applyWrite(base: DottedRecord | undefined, write: RecordWrite): DottedRecord {
  assertFresh(base, write.dot);
  const written = writtenValue(write);
  if (write.supersedes === 'held') {
    const before = base?.context ?? VersionVector.EMPTY;
    const held = base?.values ?? NO_VALUES;
    const values = [absorbing(written, held, NO_VALUES, write)];
    const record = recordOf(before.with(write.dot), values, removedAfter(base, held, before, write));
    return (base?.runs ?? write.requestId) === undefined ? record : withRunOf(write, base, record);
  }
  const superseded = write.supersedes === 'nothing' ? VersionVector.EMPTY : write.supersedes;
  if (superseded.covers(write.dot)) {
    throw new ReplicationError(
      'REPLICATION_BAD_CONTEXT',
      `the context names ${formatDot(write.dot)}, a write that was never made; KVD.GET the key for its context`,
    );
  }
  const kept: DottedValue[] = [];
  const dropped: DottedValue[] = [];
  const seen = (base?.values ?? NO_VALUES).filter(({ dot }) => superseded.covers(dot));
  for (const value of base?.values ?? NO_VALUES) {
    const isSeen = seen.some((other) => other === value || areOneWrite(other, value));
    (isSeen ? dropped : kept).push(value);
  }
  assertRoom(kept);
  assertBytes(kept, dropped, written, write.siblingsBytesMax);
  const values = [...kept, absorbing(written, dropped, kept, write)];
  const context = (base?.context ?? VersionVector.EMPTY).join(superseded).with(write.dot);
  const record = recordOf(context, values.sort(byDot), removedAfter(base, dropped, superseded, write));
  return (base?.runs ?? write.requestId) === undefined ? record : withRunOf(write, base, record);
}

function withRunOf(write: RecordWrite, base: DottedRecord | undefined, record: DottedRecord): DottedRecord {
  const { requestId: id, dot, hybridTime: time } = write;
  return withRuns(record, base?.runs ?? [], id === undefined ? undefined : [{ id, dot, time }]);
}

function recordOf(
  context: VersionVector,
  values: readonly DottedValue[],
  removed: VersionVector | undefined,
): DottedRecord {
  const type = RECORD_TYPE_STRING;
  return removed === undefined ? { type, context, values } : { type, context, removed, values };
}

/**
 * Returns the record's `removed` vector after the write. That vector covers the elements that were removed with their
 * collection. A write that deletes or replaces a collection removes all elements that the writer has seen.
 */
function removedAfter(
  base: DottedRecord | undefined,
  dropped: readonly DottedValue[],
  seen: VersionVector,
  { collection, isNew = false }: RecordWrite,
): VersionVector | undefined {
  const before = base?.removed;
  const isOver = (collection !== 'mark' || isNew) && dropped.some((value) => value.collection === 'mark');
  return isOver ? (before?.join(seen) ?? seen) : before;
}

/**
 * Whether two values come from the same write, run twice. Two coordinators may both run one write and so leave two
 * siblings (repeated-write.ts). Both siblings carry the time at which the write was first sent, and readers and writers
 * treat them as one value.
 */
export function areOneWrite(left: DottedValue, right: DottedValue): boolean {
  return (
    left.hybridTime === right.hybridTime &&
    left.checksum === right.checksum &&
    left.lengthBytes === right.lengthBytes &&
    !left.tombstone &&
    !right.tombstone &&
    !left.delta &&
    !right.delta
  );
}

/**
 * Returns the record after an EXPIRE or PERSIST, which replaces the deadlines of all values. A value that has expired
 * at `nowMs`, or whose bytes expiry has already removed, keeps its own deadline. Otherwise an expired value could come
 * back, possibly on only some replicas.
 */
export function applyDeadline(base: DottedRecord, deadline: Deadline, nowMs = 0): DottedRecord {
  assertFresh(base, deadline.dot);
  const values = base.values.map((value) =>
    value.bytes === undefined || isDue(value, nowMs) ? value : { ...value, deadlines: [deadline] },
  );
  return { ...base, context: base.context.with(deadline.dot), values };
}

function assertFresh(base: DottedRecord | undefined, dot: Dot): void {
  if (base?.context.covers(dot)) throw dotReused(dot, 'the record has seen it already');
}

/**
 * Throws if the write would make too many siblings. The deltas of a counter, one for each actor that has added to it,
 * do not count as siblings.
 */
function assertRoom(kept: readonly DottedValue[]): void {
  const count = kept.reduce((sum, value) => sum + (value.delta ? 0 : 1), 0);
  if (count < SIBLINGS_MAX) return;
  throw new ReplicationError(
    'REPLICATION_TOO_MANY_SIBLINGS',
    `the key has ${count} siblings, ${SIBLINGS_MAX} at most; KVD.GET the key and KVD.PUT one value with the context`,
  );
}

/**
 * Throws if the siblings would be too large. A write that makes the record smaller is never refused, so that a key can
 * get back below the limit step by step.
 */
function assertBytes(
  kept: readonly DottedValue[],
  dropped: readonly DottedValue[],
  { lengthBytes }: DottedValue,
  bytesMax = Number.POSITIVE_INFINITY,
): void {
  const bytesOf = (values: readonly DottedValue[]): number =>
    values.reduce((sum, value) => sum + (value.delta || value.bytes === undefined ? 0 : value.lengthBytes), 0);
  const beside = bytesOf(kept);
  if (beside === 0 || beside + lengthBytes <= bytesMax || lengthBytes <= bytesOf(dropped)) return;
  throw new ReplicationError(
    'REPLICATION_SIBLINGS_TOO_LARGE',
    `the key's siblings would have ${beside + lengthBytes} bytes together, ${bytesMax} at most; KVD.GET the key and KVD.PUT one value with the context`,
  );
}

function absorbing(
  value: DottedValue,
  dropped: readonly DottedValue[],
  kept: readonly DottedValue[],
  { seen, stable = 0, rerun, bound, deadlineOrigin, inheritance, jointTime }: RecordWrite,
): DottedValue {
  const isPlain = (seen ?? rerun ?? bound ?? deadlineOrigin ?? inheritance ?? jointTime) === undefined;
  if (isPlain && dropped.every(({ delta, extensions }) => !delta && extensions === undefined)) return value;
  const bags = [
    absorb(value.dot.actor, dropped, kept, seen, stable),
    rerunsToReport(dropped, rerun, stable),
    bound && encodeBound(bound),
    deadlineOrigin && encodeOrigin(deadlineOrigin),
    inheritance?.bag,
    jointTime === undefined ? undefined : encodeJointTime(jointTime),
  ];
  const told = bags.filter((bag) => bag !== undefined);
  return told.length === 0 ? value : { ...value, extensions: told.length === 1 ? told[0] : Buffer.concat(told) };
}

function writtenValue({ dot, hybridTime, value, deadlineMs, collection, inheritance }: RecordWrite): DottedValue {
  const tombstone = value === 'tombstone';
  const bytes = tombstone ? undefined : value;
  const own = tombstone || deadlineMs === undefined ? [] : [{ atMs: deadlineMs, dot }];
  return {
    dot,
    hybridTime,
    tombstone,
    delta: false,
    collection: tombstone ? undefined : collection,
    checksum: bytes === undefined ? 0 : crc32(bytes),
    lengthBytes: bytes === undefined ? 0 : bytes.length,
    // An inherited deadline may have the dot of this write, because a sequence of commands shares one dot.
    deadlines:
      inheritance === undefined
        ? own
        : [...sharedDeadlines({ dot, deadlines: inheritance.deadlines }), ...own].sort(byDot),
    extensions: undefined,
    bytes,
  };
}

/**
 * Merges two states of a record. Returns the left record itself if the right one adds nothing: then there is nothing to
 * store. Throws REPLICATION_DOT_REUSED when the two hold different values under one dot.
 */
export function mergeRecords(left: DottedRecord, right: DottedRecord): DottedRecord {
  if (left === right) return left;
  const context = left.context.join(right.context);
  const merged = mergeDotted(left.values, right.values, left.context, right.context, (mine, theirs) =>
    mergeValue(mine, theirs, left.context, right.context),
  );
  const removed = right.removed === undefined ? left.removed : (left.removed?.join(right.removed) ?? right.removed);
  const kept = withoutFirstHeaders(withDeadlines(merged, left, right));
  const values = removed === undefined || kept.length < 2 ? kept : withoutEndedDeadlines(kept, removed);
  const isSame = context === left.context && values === left.values && removed === left.removed;
  const record = isSame ? left : recordOf(context, withRegister(values, left.values, right.values), removed);
  if ((left.runs ?? right.runs) === undefined) return record;
  const united = withRuns(record, left.runs ?? [], right.runs);
  return isSame && united.values === left.values && united.runs === left.runs ? left : united;
}

/**
 * Returns the merged values with the deadlines that they inherit. An addition to a counter keeps the deadline of the
 * delta that it supersedes, and a modified string keeps that of its previous value. A deadline that another writer has
 * set concurrently on the earlier value also applies to the current value.
 */
function withDeadlines(
  merged: readonly DottedValue[],
  left: DottedRecord,
  right: DottedRecord,
): readonly DottedValue[] {
  if (!hasDeadline(left) && !hasDeadline(right)) return merged;
  let isSame = true;
  const values = merged.map((value) => {
    const deadlines = value.delta
      ? deadlinesOfDelta(value, left, right, merged)
      : deadlinesOfChange(value, left, right);
    if (sameDeadlines(deadlines, value.deadlines)) return value;
    isSame = false;
    return { ...value, deadlines };
  });
  return isSame ? merged : values;
}

function hasDeadline({ values }: DottedRecord): boolean {
  for (const { deadlines, collection } of values) if (deadlines.length > 0 && collection !== 'mark') return true;
  return false;
}

function deadlinesOfChange(value: DottedValue, left: DottedRecord, right: DottedRecord): readonly Deadline[] {
  const lineage = namedLineage(value);
  if (lineage === undefined) return value.deadlines;
  const [mine, theirs] = [left, right].map(({ values }) =>
    values.find((each) => !each.delta && equalBytes(lineageOf(each), lineage)),
  );
  if (mine === undefined || theirs === undefined) return value.deadlines;
  const shared = mergeDotted(sharedDeadlines(mine), sharedDeadlines(theirs), left.context, right.context, sameDeadline);
  // A value takes no deadline that had passed when it was written: on one server, that write makes a new key.
  const taken = shared.filter(
    (each) => each.atMs > wallMsOf(value.hybridTime) || value.deadlines.some((held) => deadlinesEqual(held, each)),
  );
  return [...taken, ...value.deadlines.filter(({ dot }) => compareDots(dot, value.dot) === 0)].sort(byDot);
}

function deadlinesOfDelta(
  value: DottedValue,
  left: DottedRecord,
  right: DottedRecord,
  merged: readonly DottedValue[],
): readonly Deadline[] {
  const [mine, theirs] = [deadlinesOfRun(left, value), deadlinesOfRun(right, value)];
  if (mine !== undefined && theirs !== undefined)
    return mergeDotted(mine, theirs, left.context, right.context, sameDeadline);
  // One of the two records has not seen the additions that this delta sums up. The deadlines that this record has set
  // on the counter's other values apply to the delta too.
  const [holder, other] = mine === undefined ? [right, left] : [left, right];
  const given = other.values
    .filter((each) => merged.some(({ dot }) => dot.actor === each.dot.actor))
    .flatMap(sharedDeadlines)
    .filter(({ atMs }) => atMs > wallMsOf(value.hybridTime))
    .sort(byDot)
    .filter((each, i, all) => i === 0 || byDot(all[i - 1] as Deadline, each) !== 0);
  return mergeDotted(value.deadlines, given, holder.context, other.context, sameDeadline);
}

/**
 * Returns the deadlines that the record has for the delta's run of additions, which is the series of additions that the
 * delta sums up. Returns undefined if the record has never seen that run.
 */
function deadlinesOfRun(
  { values, context }: DottedRecord,
  { dot, bytes }: DottedValue,
): readonly Deadline[] | undefined {
  const start = { actor: dot.actor, counter: bytes === undefined ? dot.counter : startOfDelta(bytes) };
  if (!context.covers(start)) return undefined;
  const known = values.find((value) => value.delta && value.dot.actor === dot.actor);
  return known === undefined || known.dot.counter < start.counter ? [] : known.deadlines;
}

/**
 * Makes sure that a merge keeps a register, which is any value other than a counter's delta. Only a register supersedes
 * a register, so normally one is left. But if conflict rules were changed while clocks were wrong
 * (keyspaces/conflict-rule.ts), each side may have discarded the register that the other has kept. In that case the
 * latest register stays, because a merge must never leave a record empty.
 */
function withRegister(
  merged: readonly DottedValue[],
  left: readonly DottedValue[],
  right: readonly DottedValue[],
): readonly DottedValue[] {
  if (latestRegister(merged) !== undefined) return merged;
  const latest = latestRegister([...left, ...right].sort(byDot));
  return latest === undefined ? merged : [...merged, latest].sort(byDot);
}

/**
 * Applies the dotted-version-vector rule to two lists that ascend by dot. Returns the left list itself if it equals the
 * result. `join` merges two elements with the same dot, and likewise returns the left element itself if it equals the
 * result.
 */
function mergeDotted<T extends { readonly dot: Dot }>(
  left: readonly T[],
  right: readonly T[],
  leftContext: VersionVector,
  rightContext: VersionVector,
  join: (left: T, right: T) => T,
): readonly T[] {
  const merged: T[] = [];
  let same = true;
  let i = 0;
  let j = 0;
  while (i < left.length || j < right.length) {
    const mine = left[i];
    const theirs = right[j];
    const order = mine === undefined ? 1 : theirs === undefined ? -1 : compareDots(mine.dot, theirs.dot);
    if (order <= 0) i++;
    if (order >= 0) j++;
    if (order === 0) {
      const joined = join(mine as T, theirs as T);
      if (joined !== mine) same = false;
      merged.push(joined);
    } else if (order < 0) {
      if (rightContext.covers((mine as T).dot)) same = false;
      else merged.push(mine as T);
    } else if (!leftContext.covers((theirs as T).dot)) {
      same = false;
      merged.push(theirs as T);
    }
  }
  return same ? left : merged;
}

/**
 * Merges two replicas' copies of one write. The copies may differ in the deadlines that were set later, and in whether
 * expiry has removed the value's bytes.
 */
function mergeValue(
  left: DottedValue,
  right: DottedValue,
  leftContext: VersionVector,
  rightContext: VersionVector,
): DottedValue {
  assertSameWrite(left, right);
  const deadlines =
    left.deadlines.length === 0 && right.deadlines.length === 0
      ? left.deadlines
      : mergeDotted(left.deadlines, right.deadlines, leftContext, rightContext, sameDeadline);
  const bytes = left.bytes ?? right.bytes;
  return deadlines === left.deadlines && bytes === left.bytes ? left : { ...left, deadlines, bytes };
}

function sameDeadline(left: Deadline, right: Deadline): Deadline {
  if (left.atMs !== right.atMs) throw dotReused(left.dot, `deadlines ${left.atMs} and ${right.atMs}`);
  return left;
}

/**
 * Throws REPLICATION_DOT_REUSED if two values with the same dot are different writes. An actor has then issued the dot
 * twice, and the values cannot be merged correctly.
 */
function assertSameWrite(left: DottedValue, right: DottedValue): void {
  const same =
    left.checksum === right.checksum &&
    left.lengthBytes === right.lengthBytes &&
    left.hybridTime === right.hybridTime &&
    left.tombstone === right.tombstone &&
    left.delta === right.delta &&
    left.collection === right.collection &&
    left.isDocument === right.isDocument &&
    equalBytes(left.extensions, right.extensions);
  if (!same) throw dotReused(left.dot, `checksums ${left.checksum} and ${right.checksum}`);
}

function dotReused(dot: Dot, what: string): ReplicationError {
  return new ReplicationError('REPLICATION_DOT_REUSED', `dot ${formatDot(dot)} stands for two writes: ${what}`);
}

function byDot(left: { readonly dot: Dot }, right: { readonly dot: Dot }): number {
  return compareDots(left.dot, right.dot);
}

/**
 * Returns the value that GET shows: the sibling with the latest time, with ties broken by dot. If that sibling
 * is a tombstone or has expired, the key is absent. An older sibling must not come back because a newer one was deleted
 * or has expired. For a counter, the result includes the additions, as decimal text (crdt/counter.ts). `nowMs` is the
 * reader's time. Without it, nothing expires.
 */
export function winner(record: DottedRecord, nowMs = 0): LiveValue | undefined {
  const register = winningRegister(record, nowMs);
  return isCounter(record) ? counterValue(record, register, nowMs) : register;
}

/** Returns the value that a reader sees, like `winner`, but without adding a counter's deltas to it. */
export function winningRegister(record: DottedRecord, nowMs: number): LiveValue | undefined {
  const values = record.values.length === 1 ? record.values : asOneWrite(withSharedDeadline(record));
  const latest = latestRegister(values);
  if (latest === undefined || !isShown(latest, nowMs)) return undefined;
  if (latest.extensions === undefined || latest.collection !== 'part' || values.length === 1) return latest;
  return oneAfterTheOther(values.filter((value): value is LiveValue => !value.delta && isShown(value, nowMs)));
}

/**
 * Returns the values with their deadlines reconciled where two coordinators have run the same write, so that readers
 * see both copies as one value. An EXPIRE or PERSIST that has reached only one copy applies to both. With KEEPTTL, each
 * copy has kept the deadline that its coordinator knew. The longest deadline then counts, as with all concurrent
 * deadlines.
 */
function asOneWrite(values: readonly DottedValue[]): readonly DottedValue[] {
  for (let i = 1; i < values.length; i++)
    for (let j = 0; j < i; j++)
      if (areOneWrite(values[j] as DottedValue, values[i] as DottedValue)) return withDeadlinesOfRuns(values);
  return values;
}

function withDeadlinesOfRuns(values: readonly DottedValue[]): readonly DottedValue[] {
  return values.map((value) => {
    const others = values.filter((other) => other !== value && areOneWrite(other, value));
    if (others.length === 0) return value;
    const runs = [value, ...others];
    const told = hasLaterDeadline(value) ? [value] : others.filter(hasLaterDeadline);
    const from = told.length > 0 ? told : runs;
    const deadlines = from.some((run) => run.deadlines.length === 0) ? [] : from.flatMap((run) => run.deadlines);
    // Take the bytes from any copy of the write that still has them. The copy with the shorter deadline may have
    // expired and lost its bytes.
    return { ...value, deadlines, bytes: runs.find(({ bytes }) => bytes !== undefined)?.bytes };
  });
}

/** Returns the record's values with the deadlines that readers see. These values decide how long the record lasts. */
function asRead(record: DottedRecord): readonly DottedValue[] {
  return asOneWrite(withoutRepeats(record.values.length === 1 ? record.values : withSharedDeadline(record)));
}

/** Whether the value's deadline was changed after the value was written. */
export function hasLaterDeadline({ dot, deadlines }: DottedValue): boolean {
  return deadlines.some((deadline) => compareDots(deadline.dot, dot) !== 0);
}

/**
 * Returns the register with the latest time, with ties broken by dot. A register is any value other than a
 * counter's delta. Tombstones count, unless one of the values belongs to a collection. The values must ascend by dot.
 */
export function latestRegister(values: readonly DottedValue[]): DottedValue | undefined {
  if (values.length === 1) return values[0]?.delta ? undefined : values[0];
  let latest: DottedValue | undefined;
  const isKept = values.some(({ collection }) => collection !== undefined);
  for (const value of values) {
    if (isKept && value.tombstone) continue;
    if (!value.delta && (latest === undefined || rankingTimeOf(value) >= rankingTimeOf(latest))) latest = value;
  }
  return latest;
}

/** True when GET finds a value. */
export function isLive(record: DottedRecord, nowMs = 0): boolean {
  return winner(record, nowMs) !== undefined;
}

/**
 * Returns the values that KVD.GET shows, in ascending order of dot. Tombstones and expired values are left out. For a
 * counter, it returns each base (a value written by SET) plus the additions, or only the additions if there is no base.
 */
export function siblings(record: DottedRecord, nowMs = 0): readonly LiveValue[] {
  const all = asOneWrite(withSharedDeadline(record)).filter(
    (value): value is LiveValue => !value.delta && isShown(value, nowMs),
  );
  const distinct = all.filter((value, i) => !all.slice(0, i).some((other) => areOneWrite(other, value)));
  const shown = record.runs === undefined || distinct.length < 2 ? distinct : oncePerRequest(distinct, record.runs);
  if (!isCounter(record)) return shown;
  const totals = shown.map((base) => counterValue(record, base, nowMs) as LiveValue);
  if (shown.some((base, i) => totals[i] !== base || base.collection === 'part')) return totals;
  // No sibling is a number that the additions could count on, so they are a value of their own.
  const alone = counterValue(record, undefined, nowMs);
  return alone === undefined ? totals : [...totals, alone];
}

/**
 * Returns the record without the bytes of values that have expired at `nowMs`, or the same record if there are no such
 * values. Dots, deadlines, checksums and lengths stay, so the record's hash does not change.
 */
export function stripExpired(record: DottedRecord, nowMs: number): DottedRecord {
  // Keep the bytes of an expired delta. They are few, and the delta's sum is needed when the delta is superseded.
  const due = (value: DottedValue): boolean => value.bytes !== undefined && !value.delta && isDue(value, nowMs);
  if (!record.values.some(due)) return record;
  return { ...record, values: record.values.map((value) => (due(value) ? { ...value, bytes: undefined } : value)) };
}

/**
 * Returns the time until which GET finds a value. It is FOREVER_MS if the value never expires, and 0 if GET finds no
 * value at any time.
 */
export function shownUntilMs(record: DottedRecord): number {
  const values = asRead(record);
  const register = latestRegister(values);
  let until = register?.bytes === undefined ? 0 : (deadlineMsOf(register) ?? FOREVER_MS);
  for (const value of values) if (value.delta) until = Math.max(until, deadlineMsOf(value) ?? FOREVER_MS);
  return until;
}

/**
 * Returns when expiry must next process the record, to remove an expired value's bytes or because the key expires.
 * Undefined means never. A counter is due only when the whole counter expires, because its deltas are small and each
 * delta is needed as long as any other delta lasts.
 */
export function expiryDueMs(record: DottedRecord): number | undefined {
  if (isCounter(record)) {
    const until = shownUntilMs(record);
    return until === FOREVER_MS ? undefined : until;
  }
  let due: number | undefined;
  for (const value of record.values.length === 1 ? record.values : withSharedDeadline(record)) {
    const at = value.bytes === undefined ? undefined : deadlineMsOf(value);
    if (at !== undefined && (due === undefined || at < due)) due = at;
  }
  return due;
}

/**
 * Returns when the last of the record's values was deleted or expires, or undefined if a value never expires. Once the
 * stable time (membership/stability.ts) has passed the returned time, the record can be dropped.
 */
export function endOf(record: DottedRecord): HybridTime | undefined {
  let end = 0;
  for (const value of asRead(record)) {
    const untilMs = value.tombstone ? 0 : deadlineMsOf(value);
    if (untilMs === undefined) return undefined;
    end = Math.max(end, value.hybridTime, hybridTimeOf(untilMs));
  }
  return end;
}

/**
 * Whether the record can be dropped, because all its values were deleted or expired before the stable time. Each owner
 * drops such a record when it next accesses the record. Until then the record already counts as dropped, so that it is
 * not sent again to owners that have dropped it. The check against `nowMs` is needed because, if clocks were set back,
 * a future deadline may lie before the stable time.
 */
export function isForgotten(record: DottedRecord, stable: HybridTime, nowMs: number): boolean {
  const end = endOf(record);
  return end !== undefined && end < stable && !isLive(record, nowMs);
}

/**
 * Removes from the context the actors that wrote none of the record's current values. Returns the record itself if no
 * actor can be removed. The context entries of such actors guard against nodes that might still send a superseded
 * value. No node sends one once the current value is older than `stable`, because the current value is then on all
 * owners, and no older value exists anywhere. Without this cleanup, each actor that ever wrote to a key would stay in
 * the key's context for ever.
 *
 * Records with deadlines or counters stay unchanged, because a deadline may be set later than its value, and a counter
 * remembers the additions that it has absorbed.
 */
export function withoutFormerActors(record: DottedRecord, stable: HybridTime): DottedRecord {
  const { context, values } = record;
  // Leave the record of a collection's key unchanged, because its context also covers the collection's elements.
  if (context.size <= values.length || record.removed !== undefined) return record;
  const isPlain = ({ hybridTime, delta, collection, deadlines, extensions }: DottedValue): boolean =>
    hybridTime < stable &&
    !delta &&
    collection !== 'mark' &&
    deadlines.length === 0 &&
    (extensions === undefined || isOnlyBound(extensions) || isOnlyLineage(extensions) || isOnlyJointTime(extensions));
  if (!values.every(isPlain)) return record;
  const present = new Set(values.map(({ dot }) => dot.actor));
  return present.size === context.size ? record : { ...record, context: context.about(present) };
}

/** Whether two records are identical, which means that their canonical encodings are equal. */
export function recordsEqual(left: DottedRecord, right: DottedRecord): boolean {
  if (left === right) return true;
  if (left.values.length !== right.values.length || !left.context.equals(right.context)) return false;
  if (left.removed !== right.removed && !(left.removed && right.removed?.equals(left.removed))) return false;
  if (left.runs !== right.runs && !runsEqual(left.runs, right.runs)) return false;
  return left.values.every((value, i) => valuesEqual(value, right.values[i] as DottedValue));
}

function runsEqual(left: readonly RequestRun[] = [], right: readonly RequestRun[] = []): boolean {
  return left.length === right.length && left.every((run, i) => compareRuns(run, right[i] as RequestRun) === 0);
}

function valuesEqual(left: DottedValue, right: DottedValue): boolean {
  return (
    byDot(left, right) === 0 &&
    left.checksum === right.checksum &&
    left.lengthBytes === right.lengthBytes &&
    left.hybridTime === right.hybridTime &&
    left.tombstone === right.tombstone &&
    left.delta === right.delta &&
    left.collection === right.collection &&
    left.isDocument === right.isDocument &&
    equalBytes(left.bytes, right.bytes) &&
    equalBytes(left.extensions, right.extensions) &&
    sameDeadlines(left.deadlines, right.deadlines)
  );
}

function sameDeadlines(left: readonly Deadline[], right: readonly Deadline[]): boolean {
  return left.length === right.length && left.every((deadline, i) => deadlinesEqual(deadline, right[i] as Deadline));
}

function deadlinesEqual(left: Deadline, right: Deadline): boolean {
  return left.atMs === right.atMs && compareDots(left.dot, right.dot) === 0;
}

/** Whether the value of a key is neither a JSON document nor the header of a collection. */
export function isString({ collection, isDocument }: DottedValue): boolean {
  return collection !== 'mark' && isDocument !== true;
}

/** Returns the key's type: the type that a collection header names, or else `json` or `string`. */
export function typeOfValue({ collection, isDocument, bytes }: LiveValue): KeyType {
  if (isDocument) return 'json';
  return (collection === 'mark' ? KEY_TYPES[bytes[0] as number] : undefined) ?? 'string';
}

/**
 * Returns the element to store, without the values that were removed with its collection. Returns undefined if the
 * element can be dropped. If the element's context has writes that `removed` does not cover, the element is kept even
 * if readers see none of its values. Dropping such an element would let the values that it superseded come back.
 */
export function withoutRemoved(part: DottedRecord, removed: VersionVector): DottedRecord | undefined {
  if (removed.includes(part.context)) return undefined;
  return visibleElement(part, removed) ?? part;
}

/** Returns the element as readers see it, or undefined if it was removed with its collection. */
export function visibleElement(part: DottedRecord, removed: VersionVector): DottedRecord | undefined {
  return removed.isEmpty ? part : withoutCovered(part, removed);
}

function withoutCovered(part: DottedRecord, removed: VersionVector): DottedRecord | undefined {
  const values = part.values.filter(({ dot }) => !removed.covers(dot));
  if (values.length === part.values.length) return part;
  return values.length === 0 ? undefined : { ...part, values };
}
