/**
 * What a write has superseded of counters' deltas, kept with the write's value: per actor how far its additions were seen, and
 * their sum up to there.
 *
 * A delta is the sum of a whole run. Where somebody who had seen A's run up to dot 5 set the value anew, and A, not knowing,
 * goes on to dot 6, the delta of dot 6 survives, but only what was added after dot 5 must count: the sum at dot 6 less the sum
 * absorbed at dot 5. So each write that supersedes deltas, or values that tell of such writes, tells of them in its turn.
 *
 * A coordinator needs no such note of its own deltas if it keeps none: every later one of its own begins a new run.
 *
 * The same request may have been run by a coordinator that was not seen, and comes to light later. So the write also
 * lists the superseded requests that may have been run twice, until the writes of that time are on all owners.
 */
import { Buffer } from 'node:buffer';
import { ACTOR_BYTES, type Actor } from '../clocks/dot.ts';
import type { DottedValue } from '../records/record-types.ts';
import { ByteReader, ByteWriter } from '../wire/encoding.ts';
import type { HybridTime } from '../clocks/hybrid-clock.ts';
import { readDecimal, writeDecimal } from './decimal.ts';
import { decodeDelta, eachId, holdsId, ID_BYTES, type IdGroup, remembers, sumOfDelta, withId } from './delta.ts';

/** In the bag of extensions of a value; on disk and on the wire: docs/internals/formats.md "Counters". */
const ABSORBED_TAG = 1;
const REQUESTS_TAG = 2;
const ENTRY_BYTES_MIN = ACTOR_BYTES + 1 + 2;

export interface Absorbed {
  readonly counter: number;
  readonly sum: bigint;
}

/** By actor, the requests that were superseded with its additions, of all that are named for any actor. */
export interface AbsorbedRequests {
  /** When the last of these requests was run. */
  readonly latest: HybridTime;
  readonly byActor: ReadonlyMap<Actor, readonly IdGroup[]>;
}

export const NO_REQUESTS: AbsorbedRequests = { latest: 0, byActor: new Map() };

export type AbsorbedByActor = ReadonlyMap<Actor, Absorbed>;

const NOTHING: AbsorbedByActor = new Map();

/** How far the values tell that each actor's additions were superseded. */
export function absorbedIn(values: readonly DottedValue[]): AbsorbedByActor {
  let absorbed: Map<Actor, Absorbed> | undefined;
  for (const { extensions } of values) if (extensions !== undefined) readInto((absorbed ??= new Map()), extensions);
  return absorbed ?? NOTHING;
}

/** How far a reader of the values has seen each actor's additions: what a write in place of all of them absorbs. */
export function additionsSeen(values: readonly DottedValue[]): AbsorbedByActor {
  if (!values.some((value) => value.delta || value.extensions !== undefined)) return NOTHING;
  const seen = new Map(absorbedIn(values));
  for (const value of values) {
    if (value.delta) note(seen, value.dot.actor, { counter: value.dot.counter, sum: sumOf(value) });
  }
  return seen;
}

/** The requests that a reader of the values has seen and that may have been run twice, with each actor whose additions they are in. */
export function requestsSeen(values: readonly DottedValue[]): AbsorbedRequests {
  return values.some((value) => value.delta || value.extensions !== undefined) ? requestsIn(values, 0) : NO_REQUESTS;
}

/** What the client of a write has seen of a counter: it may have seen less of a run than its coordinator holds, or more. */
export interface SeenAdditions {
  readonly additions?: AbsorbedByActor;
  readonly requests?: AbsorbedRequests;
}

/**
 * The extensions of a value that is written by `writer` in place of `dropped`, while `kept` stay beside it; undefined when
 * there is nothing to tell.
 */
export function absorb(
  writer: Actor,
  dropped: readonly DottedValue[],
  kept: readonly DottedValue[],
  { additions: seen = NOTHING, requests: seenRequests = NO_REQUESTS }: SeenAdditions = {},
  stable: HybridTime = 0,
): Uint8Array | undefined {
  const held = additionsSeen(dropped);
  if (held.size + seen.size === 0 && !dropped.some(({ extensions }) => extensions !== undefined)) return undefined;
  const absorbed = new Map(held);
  for (const [actor, entry] of seen) note(absorbed, actor, entry);
  if (!kept.some((value) => value.delta && value.dot.actor === writer)) absorbed.delete(writer);
  forgetEndedRuns(absorbed, dropped, kept, stable);
  const requests = requestsIn(dropped, stable, seenRequests);
  return absorbed.size + requests.byActor.size === 0 ? undefined : encode(absorbed, requests);
}

/**
 * Once a value is on all owners, every actor that it names has begun a new run of additions, and nobody has to know of the old one. An actor
 * that had gone on with its run before it heard of the value has its delta beside it: that run still counts less.
 */
function forgetEndedRuns(
  absorbed: Map<Actor, Absorbed>,
  dropped: readonly DottedValue[],
  kept: readonly DottedValue[],
  stable: HybridTime,
): void {
  const told = absorbedIn(dropped.filter(({ hybridTime }) => hybridTime < stable));
  for (const [actor, { counter }] of told) {
    const goesOn = [...dropped, ...kept].some((value) => value.delta && value.dot.actor === actor);
    if (!goesOn && (absorbed.get(actor)?.counter ?? 0) <= counter) absorbed.delete(actor);
  }
}

/** The requests that the values tell of as superseded. */
export function absorbedRequests(values: readonly DottedValue[]): AbsorbedRequests {
  if (values.every(({ extensions }) => extensions === undefined)) return NO_REQUESTS;
  let latest = 0;
  const byActor = new Map<Actor, readonly IdGroup[]>();
  for (const { extensions } of values) {
    for (const [tag, bytes] of extensions === undefined ? [] : bagOf(extensions)) {
      if (tag !== REQUESTS_TAG) continue;
      latest = Math.max(latest, readRequests(byActor, new ByteReader(bytes, 'REPLICATION_BAD_RECORD')));
    }
  }
  return byActor.size === 0 ? NO_REQUESTS : { latest, byActor };
}

/** Returns the time at which the last of the requests was run. */
function readRequests(byActor: Map<Actor, readonly IdGroup[]>, reader: ByteReader): HybridTime {
  const latest = reader.varint();
  for (let left = reader.count(ACTOR_BYTES + 1); left > 0; left--) {
    const actor = reader.latin1(ACTOR_BYTES) as Actor;
    const ids = reader.sized();
    if (ids.length === 0 || ids.length % ID_BYTES !== 0) reader.fail(`ids of ${ids.length} bytes`);
    byActor.set(actor, [...(byActor.get(actor) ?? []), { amount: 0n, ids }]);
  }
  reader.end();
  return latest;
}

export function isAbsorbed({ byActor }: AbsorbedRequests, id: Buffer): boolean {
  for (const groups of byActor.values()) if (holdsId(groups, id)) return true;
  return false;
}

/** What a write in place of the values must tell of requests: those that a coordinator which is not among them may have run, too. */
function requestsIn(dropped: readonly DottedValue[], stable: HybridTime, seen = NO_REQUESTS): AbsorbedRequests {
  const before = joined(absorbedRequests(dropped), seen);
  const told = before.latest < stable ? NO_REQUESTS : before;
  let { latest } = told;
  const deltas = dropped.flatMap(({ delta, bytes, dot, hybridTime }) =>
    delta && bytes !== undefined ? [{ actor: dot.actor, hybridTime, ...decodeDelta(bytes) }] : [],
  );
  const repeated = new Map<string, Buffer>();
  for (const groups of told.byActor.values()) eachId(groups, (id) => void repeated.set(id.toString('latin1'), id));
  for (const delta of deltas) {
    if (delta.hybridTime < stable || delta.repeated.length === 0) continue;
    latest = Math.max(latest, delta.hybridTime);
    eachId(delta.repeated, (id) => void repeated.set(id.toString('latin1'), id));
  }
  if (repeated.size === 0) return NO_REQUESTS;
  const byActor = new Map(told.byActor);
  for (const delta of deltas) {
    let groups = byActor.get(delta.actor) ?? [];
    for (const id of repeated.values())
      if (remembers(delta, id) && !holdsId(groups, id)) groups = withId(groups, 0n, id);
    if (groups.length > 0) byActor.set(delta.actor, groups);
  }
  return { latest, byActor };
}

function joined(left: AbsorbedRequests, right: AbsorbedRequests): AbsorbedRequests {
  if (right.byActor.size === 0) return left;
  const byActor = new Map(left.byActor);
  for (const [actor, groups] of right.byActor) {
    let all = byActor.get(actor) ?? [];
    eachId(groups, (id) => {
      if (!holdsId(all, id)) all = withId(all, 0n, id);
    });
    byActor.set(actor, all);
  }
  return { latest: Math.max(left.latest, right.latest), byActor };
}

function note(absorbed: Map<Actor, Absorbed>, actor: Actor, entry: Absorbed): void {
  if (entry.counter > (absorbed.get(actor)?.counter ?? 0)) absorbed.set(actor, entry);
}

/** Deltas are never stripped. */
function sumOf(value: DottedValue): bigint {
  return value.bytes === undefined ? 0n : sumOfDelta(value.bytes);
}

function encode(absorbed: AbsorbedByActor, requests: AbsorbedRequests): Buffer {
  const bag = new ByteWriter(80);
  if (absorbed.size > 0) {
    bag.varint(ABSORBED_TAG);
    bag.sized(encodeAbsorbed(absorbed));
  }
  if (requests.byActor.size > 0) {
    bag.varint(REQUESTS_TAG);
    bag.sized(encodeRequests(requests));
  }
  return bag.finish();
}

function encodeRequests({ latest, byActor }: AbsorbedRequests): Buffer {
  const list = new ByteWriter(64);
  list.varint(latest);
  list.varint(byActor.size);
  for (const actor of [...byActor.keys()].sort()) {
    list.latin1(actor);
    list.sized(Buffer.concat((byActor.get(actor) as readonly IdGroup[]).map(({ ids }) => ids)));
  }
  return list.finish();
}

/** Yields each tag of the extensions with its bytes, whatever the tag means. */
export function* bagOf(extensions: Uint8Array): Generator<readonly [tag: number, bytes: Uint8Array]> {
  const bag = new ByteReader(extensions, 'REPLICATION_BAD_RECORD');
  while (bag.remaining > 0) yield [bag.varint(), bag.sized()];
}

/** Whether the extensions describe additions to a counter. */
export function referToAdditions(extensions: Uint8Array): boolean {
  for (const [tag] of bagOf(extensions)) if (tag === ABSORBED_TAG || tag === REQUESTS_TAG) return true;
  return false;
}

/** Both lists, as they stand behind tags 1 and 2; the second only where it has anything. */
export function encodeSeenAdditions(additions: AbsorbedByActor, requests: AbsorbedRequests): Buffer {
  const list = encodeAbsorbed(additions);
  return requests.byActor.size === 0 ? list : Buffer.concat([list, encodeRequests(requests)]);
}

export function decodeSeenAdditions(reader: ByteReader): Required<SeenAdditions> {
  const additions = new Map<Actor, Absorbed>();
  readList(additions, reader);
  if (reader.remaining === 0) return { additions, requests: NO_REQUESTS };
  const byActor = new Map<Actor, readonly IdGroup[]>();
  const latest = readRequests(byActor, reader);
  return { additions, requests: { latest, byActor } };
}

function encodeAbsorbed(absorbed: AbsorbedByActor): Buffer {
  const list = new ByteWriter(64);
  list.varint(absorbed.size);
  for (const actor of [...absorbed.keys()].sort()) {
    const { counter, sum } = absorbed.get(actor) as Absorbed;
    list.latin1(actor);
    list.varint(counter);
    writeDecimal(list, sum);
  }
  return list.finish();
}

function readInto(absorbed: Map<Actor, Absorbed>, extensions: Uint8Array): void {
  for (const [tag, bytes] of bagOf(extensions)) {
    if (tag !== ABSORBED_TAG) continue;
    const reader = new ByteReader(bytes, 'REPLICATION_BAD_RECORD');
    readList(absorbed, reader);
    reader.end();
  }
}

function readList(absorbed: Map<Actor, Absorbed>, reader: ByteReader): void {
  for (let left = reader.count(ENTRY_BYTES_MIN); left > 0; left--) {
    const actor = reader.latin1(ACTOR_BYTES) as Actor;
    note(absorbed, actor, { counter: reader.varint(), sum: readDecimal(reader) });
  }
}
