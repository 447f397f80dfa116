/**
 * Counters: string records to which several actors add without losing each other's additions (a PN-counter on a register).
 *
 *   values   B@3 "10"      the base, written by SET; none: 0
 *            A@7 +5        what A has added       value = 10 + 5 - 2
 *            C@2 -2        what C has added
 *
 * The record merges by the plain dotted rule. An addition supersedes the actor's own delta alone; a SET supersedes the base and
 * all deltas that it has seen, and what it has not seen stays on top (crdt/counter-absorption.ts). The value is the winner among the
 * bases plus all deltas: each addition counts until a write that had seen it superseded it, and a request that two
 * coordinators have run counts once.
 *
 * A base that is no number hides the deltas that were added unseen; the next SET supersedes them. Each part expires by its own
 * deadline; an addition takes over the deadline of what it adds to.
 */
import { Buffer } from 'node:buffer';
import type { DottedRecord, DottedValue, LiveValue } from '../records/record-types.ts';
import { crc32 } from '../wire/checksum.ts';
import { deadlineMsOf, isDue, isShown } from '../records/deadline.ts';
import type { Actor, Dot } from '../clocks/dot.ts';
import { asBuffer } from '../wire/encoding.ts';
import { type HybridTime, wallMsOf } from '../clocks/hybrid-clock.ts';
import { VersionVector } from '../clocks/version-vector.ts';
import { withRuns } from '../records/request-runs.ts';
import {
  type AbsorbedByActor,
  type AbsorbedRequests,
  absorb,
  absorbedIn,
  absorbedRequests,
  isAbsorbed,
} from './counter-absorption.ts';
import { formatDecimal, parseDecimal } from './decimal.ts';
import {
  countIds,
  type Delta,
  decodeDelta,
  eachId,
  encodeDelta,
  holdsId,
  ID_BYTES,
  IDS_APART_MAX,
  IDS_MAX,
  indexOf,
  remembers,
  sumOfDelta,
  withId,
  withoutOldest,
} from './delta.ts';

/** A request is never repeated later than this after the delta that remembers it. No request may take this long. */
const REPEATED_WITHIN_MS = 120_000;
/** A delta is worth shrinking once it has this many ids of requests that another coordinator has also run. */
const TWICE_MAX = IDS_MAX;

export interface Addition {
  readonly amount: bigint;
  /** See idOfRequest. */
  readonly id: Buffer;
  /** Another coordinator may have run the request, or may yet. */
  readonly repeated: boolean;
  readonly dot: Dot;
  readonly hybridTime: HybridTime;
  readonly nowMs: number;
  /** Everything written before this time is on all owners. */
  readonly stable?: HybridTime | undefined;
  /** True when other nodes may be coordinating additions to this key. */
  readonly isApart?: boolean;
  /** Requests that this coordinator has not answered: each of them may be run elsewhere, too. */
  readonly unanswered?: number | undefined;
}

interface ShownDelta {
  readonly value: LiveValue;
  readonly delta: Delta;
  /** What it adds to the value: its sum, less what was superseded of it. */
  readonly amount: bigint;
}

export function isCounter(record: DottedRecord): boolean {
  const { values } = record;
  for (let i = 0; i < values.length; i++) if (values[i]?.delta) return true;
  return false;
}

/** Some coordinator has run the request with this id already. */
export function hasRun(record: DottedRecord, id: Buffer): boolean {
  return record.values.some(
    (value) => value.delta && value.bytes !== undefined && remembers(decodeDelta(value.bytes), id),
  );
}

/** The addition with this id was the last change of the record: the counter's value is what it made of it. */
export function isLastAddition(record: DottedRecord, id: Buffer): boolean {
  const newest = record.values.reduce((latest, value) => (value.hybridTime > latest.hybridTime ? value : latest));
  if (!newest.delta || newest.bytes === undefined) return false;
  const { recent, repeated } = decodeDelta(newest.bytes);
  return [recent, repeated].some((groups) => groups.at(-1)?.ids.subarray(-ID_BYTES).equals(id));
}

/** `base`, the winner of the record's registers as `record.ts` finds it, with what was added on top. */
export function counterValue(record: DottedRecord, base: LiveValue | undefined, nowMs: number): LiveValue | undefined {
  const first = record.values[0] as DottedValue;
  // The usual counter has one coordinator, and no request ids to compare.
  if (record.values.length === 1 && first.delta && first.extensions === undefined && isShown(first, nowMs))
    return shownAs(first, first.deadlines, sumOfDelta(first.bytes));
  const shown = shownDeltas(record, nowMs);
  if (shown.length === 0 || base?.isDocument) return base;
  const start = base === undefined ? 0n : parseDecimal(asBuffer(base.bytes).toString('latin1'));
  if (typeof start !== 'bigint') return base;
  const deltas = shown.map(({ value }) => value);
  let newest = base ?? (deltas[0] as LiveValue);
  for (const value of deltas) if (value.hybridTime >= newest.hybridTime) newest = value;
  return shownAs(newest, (deadlineBearer(base, deltas) as DottedValue).deadlines, start + totalOf(record, shown));
}

/** A counter as a reader sees it: its latest part, with the total and with a deadline that holds for all parts. */
function shownAs(newest: DottedValue, deadlines: DottedValue['deadlines'], total: bigint): LiveValue {
  const { dot, hybridTime, tombstone, collection, checksum, lengthBytes } = newest;
  const bytes = Buffer.from(formatDecimal(total), 'latin1');
  return {
    dot,
    hybridTime,
    tombstone,
    delta: false,
    collection,
    checksum,
    lengthBytes,
    deadlines,
    extensions: undefined,
    bytes,
  };
}

function shownDeltas(record: DottedRecord, nowMs: number): ShownDelta[] {
  const shown: ShownDelta[] = [];
  const absorbed = absorbedIn(record.values);
  const requests = requestsOver(record.values, nowMs);
  for (const value of record.values) {
    if (!value.delta || !isShown(value, nowMs)) continue;
    const delta = decodeDelta(value.bytes);
    const added = addedSince(value.dot.actor, delta, absorbed);
    const superseded = supersededRequests(value.dot.actor, delta, requests);
    // A delta whose additions were all superseded does not make the key exist.
    if (superseded === 0n || superseded !== added) shown.push({ value, delta, amount: added - superseded });
  }
  return shown;
}

/** The delta's sum, less the part that a superseding write has seen. */
function addedSince(actor: Actor, { sum, start }: Delta, absorbed: AbsorbedByActor): bigint {
  const seen = absorbed.get(actor);
  return seen !== undefined && seen.counter >= start ? sum - seen.sum : sum;
}

/** Requests that were superseded, or have expired, with what a second coordinator has made of them. */
function requestsOver(values: readonly DottedValue[], nowMs: number): AbsorbedRequests {
  const absorbed = absorbedRequests(values);
  const expired = values.filter((value) => value.delta && isDue(value, nowMs));
  return expired.length === 0 ? absorbed : withRepeated(absorbed, expired);
}

function withRepeated({ latest, byActor }: AbsorbedRequests, deltas: readonly DottedValue[]): AbsorbedRequests {
  const all = new Map(byActor);
  for (const { dot, bytes } of deltas) {
    const repeated = bytes === undefined ? [] : decodeDelta(bytes).repeated;
    if (repeated.length > 0) all.set(dot.actor, all.get(dot.actor)?.concat(repeated) ?? repeated);
  }
  return { latest, byActor: all };
}

/** The values without deltas that add nothing: other coordinators have run all their requests again. */
export function withoutRepeats(values: readonly DottedValue[]): readonly DottedValue[] {
  if (values.length === 1 && values[0]?.extensions === undefined) return values;
  const deltas = values.filter((value) => value.delta);
  if (deltas.length < 2 && !(deltas.length === 1 && values.some(({ extensions }) => extensions !== undefined)))
    return values;
  const absorbed = absorbedIn(values);
  const requests = absorbedRequests(values);
  let left = values;
  for (const value of values) {
    if (!value.delta || value.bytes === undefined) continue;
    const others = left.filter((other) => other !== value && other.delta);
    const delta = decodeDelta(value.bytes);
    const repeated = supersededRequests(value.dot.actor, delta, withRepeated(requests, others));
    if (repeated !== 0n && repeated === addedSince(value.dot.actor, delta, absorbed))
      left = left.filter((other) => other !== value);
  }
  return left;
}

/** Sum of the additions that another coordinator has run, too, and that were superseded there. */
function supersededRequests(actor: Actor, { recent, repeated }: Delta, requests: AbsorbedRequests): bigint {
  if (requests.byActor.size === 0) return 0n;
  const known = requests.byActor.get(actor) ?? [];
  const [own, ofActor] = [[indexOf(recent), indexOf(repeated)], indexOf(known)];
  const lists = [...requests.byActor.values()].map(indexOf);
  let sum = 0n;
  lists.forEach((list, i) => {
    for (const id of list.keys())
      for (const index of own) {
        const amount = index.get(id);
        if (amount !== undefined && !ofActor.has(id) && lists.findIndex((each) => each.has(id)) === i) sum += amount;
      }
  });
  return sum;
}

/** The part whose deadline is the counter's: the base; without one, the delta that stays longest. */
function deadlineBearer(base: DottedValue | undefined, deltas: readonly DottedValue[]): DottedValue | undefined {
  if (base !== undefined) return base;
  let bearer: DottedValue | undefined;
  for (const value of deltas) if (bearer === undefined || lastsLonger(value, bearer)) bearer = value;
  return bearer;
}

function lastsLonger(left: DottedValue, right: DottedValue): boolean {
  if (left.deadlines.length === 0 || right.deadlines.length === 0) return right.deadlines.length > 0;
  return Math.max(...left.deadlines.map(({ atMs }) => atMs)) > Math.max(...right.deadlines.map(({ atMs }) => atMs));
}

function totalOf(record: DottedRecord, shown: readonly ShownDelta[]): bigint {
  const total = shown.reduce((sum, { amount }) => sum + amount, 0n);
  return shown.length < 2 ? total : total - twiceCounted(shown, absorbedRequests(record.values));
}

/** Sum of the additions whose request is in another delta, too. At most one of them has it among its recent ones. */
function twiceCounted(shown: readonly ShownDelta[], requests: AbsorbedRequests): bigint {
  let twice = 0n;
  shown.forEach(({ delta }, i) => {
    eachId(delta.repeated, (id, amount) => {
      const isLater = shown.some((other, j) => j < i && remembers(other.delta, id));
      const isTwice = isLater || shown.some((other, j) => j > i && holdsId(other.delta.recent, id));
      if (isTwice && !isAbsorbed(requests, id)) twice += amount;
    });
  });
  return twice;
}

/** The record after one addition. `base`: as in `counterValue`. The caller has made sure that it is a number. */
export function addToCounter(
  record: DottedRecord | undefined,
  base: LiveValue | undefined,
  addition: Addition,
): DottedRecord {
  const { dot, hybridTime, nowMs, stable } = addition;
  const held = record?.values ?? [];
  const own = held.find((value) => value.delta && value.dot.actor === dot.actor);
  const beside = held.filter((value) => value !== own);
  const others = beside.filter((value) => value.delta && !isDue(value, nowMs));
  const current = own !== undefined && !isDue(own, nowMs) ? own : undefined;
  const bearer = deadlineBearer(base, current === undefined ? others : [current]);
  const deadlineMs = bearer && deadlineMsOf(bearer);
  const bytes = encodeDelta(grown(current, others, absorbedRequests(held), addition));
  const value: DottedValue = {
    dot,
    hybridTime,
    tombstone: false,
    delta: true,
    collection: undefined,
    checksum: crc32(bytes),
    lengthBytes: bytes.length,
    // The deadline has this write's dot: earlier deadlines of the counter are superseded with their values.
    deadlines: deadlineMs === undefined ? [] : [{ atMs: deadlineMs, dot }],
    // A run that has expired is followed by a new one.
    extensions:
      own === undefined || own === current ? own?.extensions : absorb(dot.actor, [own], beside, undefined, stable),
    bytes,
  };
  const context = (record?.context ?? VersionVector.EMPTY).with(dot);
  const [values, removed] = [placed(beside, value), record?.removed];
  const added: DottedRecord =
    removed === undefined ? { type: 0, context, values } : { type: 0, context, removed, values };
  return record?.runs === undefined ? added : withRuns(added, record.runs, undefined);
}

/** Values ascend by dot; an actor has one delta, but may have registers of earlier dots. */
function placed(values: DottedValue[], value: DottedValue): DottedValue[] {
  let at = values.length;
  while (at > 0 && (values[at - 1] as DottedValue).dot.actor > value.dot.actor) at--;
  values.splice(at, 0, value);
  return values;
}

function grown(
  own: DottedValue | undefined,
  others: readonly DottedValue[],
  requests: AbsorbedRequests,
  addition: Addition,
): Delta {
  const { amount, id, repeated, dot, hybridTime, isApart, unanswered = 0 } = addition;
  const before: Delta =
    own?.bytes === undefined ? { start: dot.counter, sum: 0n, recent: [], repeated: [] } : decodeDelta(own.bytes);
  const idsMax = Math.max(isApart ? IDS_APART_MAX : IDS_MAX, unanswered);
  const isStale = own !== undefined && wallMsOf(hybridTime) - wallMsOf(own.hybridTime) > REPEATED_WITHIN_MS;
  let decoded: Delta[] | undefined;
  const theirs = (): Delta[] => {
    decoded ??= others.flatMap(({ bytes }) => (bytes === undefined ? [] : [decodeDelta(bytes)]));
    return decoded;
  };
  const isTwice = (each: Buffer): boolean =>
    isAbsorbed(requests, each) || theirs().some((delta) => remembers(delta, each));
  const known = isStale ? withoutOldest(before.recent, 0, isTwice) : before.recent;
  const recent = withoutOldest(repeated ? known : withId(known, amount, id), idsMax, isTwice);
  const again = withoutOldest(repeated ? withId(before.repeated, amount, id) : before.repeated, idsMax, isTwice);
  const delta = { start: before.start, sum: before.sum + amount, recent, repeated: again };
  return !isApart && countIds(recent) > idsMax + TWICE_MAX ? settled(delta, theirs()) : delta;
}

/**
 * What another coordinator has run again is taken out of this one's sum, and no id is needed for it any more. Only the first coordinator of a
 * request does so, and only while nobody acts apart from it: a SET that had seen both deltas before, and comes to light later, would lose
 * it twice.
 */
function settled(delta: Delta, others: readonly Delta[]): Delta {
  let { sum } = delta;
  const recent = withoutOldest(delta.recent, 0, (id, amount) => {
    if (!others.some(({ repeated }) => holdsId(repeated, id))) return true;
    sum -= amount;
    return false;
  });
  return { ...delta, sum, recent };
}
