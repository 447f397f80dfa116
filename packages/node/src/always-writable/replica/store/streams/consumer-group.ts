/** The consumer groups of a stream. docs/manual/consistency.md says what two sides of a partition get. */
import {
  ALL_IDS,
  bytesOfId,
  extentOf,
  type Group,
  ID_BYTES,
  ID_MAX,
  idAt,
  type IdRange,
  NEVER_ACTIVE,
  type Pending,
  type PendingSummary,
  positionAfter,
  sliceOf,
  type Stream,
  type StreamId,
  type Totals,
} from '@kvd/redis';
import { prefixEnd } from '@kvd/replication';
import { REMOVED } from '../../transactions/transaction-limits.ts';
import { type Hole, holesOf, mergedGroup, withSpans } from './deliveries.ts';
import { type GroupState, KIND, nameInGroup, nameOf, type Span, type StoredEntry } from './stored-form.ts';
import { StoredEntries } from './stream.ts';
import * as form from './stored-form.ts';

/** A consumer that polls an empty stream causes at most one replicated write in this time. */
const SEEN_RESOLUTION_MS = 50;

class StoredGroup implements Group {
  readonly stream: StoredEntries;
  readonly name: Buffer;
  #state: GroupState;

  constructor(stream: StoredEntries, name: Buffer, state: GroupState) {
    this.stream = stream;
    this.name = name;
    this.#state = state;
  }

  get lastId(): StreamId {
    return this.#state.lastId;
  }

  get entriesRead(): bigint {
    return this.#state.entriesRead;
  }

  get holes(): readonly Hole[] {
    return holesOf(this.#state, this.stream.writers);
  }

  /** `$` skips the entries that this node knows of. One that arrives later is still delivered, whatever its ID. */
  moveTo(position: StreamId | '$', entriesRead: bigint): void {
    const { nowMs, totals, writers } = this.stream;
    const resetAtMs = Math.max(nowMs, this.#state.resetAtMs + 1);
    const isAtEnd = position === '$';
    const known = isAtEnd ? [...writers] : [];
    const delivered = new Map(
      known.map(([actor, { lastId }]) => [actor, [{ after: 0n, last: lastId, sinceMs: nowMs }]]),
    );
    const [lastId, floorId] = isAtEnd ? [totals.lastId, 0n] : [position, position];
    this.#save({ resetAtMs, lastId, entriesRead, floorId, delivered });
  }

  #save(state: GroupState): void {
    this.#state = state;
    this.stream.put(nameOf(KIND.group, this.name), form.encodeGroup(state));
  }

  /** Late entries come first. */
  takeNew(count: number): readonly StoredEntry[] {
    const { stream, holes } = this;
    const { transaction } = stream;
    const late = holes.map((hole) => transaction.gather(sliceOf(this.#entriesIn(hole), 0, count)));
    const taken = late.flat().sort((a, b) => Number(a.id - b.id));
    taken.length = Math.min(taken.length, count);
    const fresh = sliceOf(stream.entries({ first: this.lastId + 1n, last: ID_MAX }), 0, count - taken.length);
    for (const entry of transaction.gather(fresh)) taken.push(entry);
    if (taken.length === 0) return taken;
    // An empty hole is closed once no entry can arrive in it any more.
    const isFinal = ({ writer, beforeMs }: Hole): boolean => writer === stream.actor || stream.holdsAllBefore(beforeMs);
    const closed = holes.filter((hole, i) => late[i]?.length === 0 && isFinal(hole));
    this.#advance(taken, closed);
    return taken;
  }

  *#entriesIn({ writer, after, last }: Hole): Generator<StoredEntry> {
    for (const entry of this.stream.entries({ first: after + 1n, last })) if (entry.writer === writer) yield entry;
  }

  #advance(taken: readonly StoredEntry[], closed: readonly Hole[]): void {
    const { actor, nowMs: sinceMs, writers } = this.stream;
    const extent = extentOf(this.stream);
    const { lastId, entriesRead } = positionAfter(this.#state, taken, extent);
    const delivered = new Map<string, readonly Span[]>();
    for (const writer of writers.keys()) {
      const spans = closed
        .filter((hole) => hole.writer === writer)
        .map(({ after, last }) => ({ after, last, sinceMs }));
      // This node holds all its own entries, and has delivered them in order.
      for (const { writer: own, previousId, id } of taken)
        if (own === writer) spans.push({ after: writer === actor ? 0n : previousId, last: id, sinceMs });
      delivered.set(writer, withSpans(this.#state.delivered.get(writer) ?? [], spans));
    }
    const state = { ...this.#state, lastId, entriesRead, delivered };
    // Two sides of a partition count separately. The count is right again when the group has had everything.
    const hasAll = writers.size > 1 && lastId >= extent.lastId && holesOf(state, writers).length === 0;
    this.#save(hasAll ? { ...state, entriesRead: extent.added } : state);
  }

  get hasLate(): boolean {
    return this.holes.some((hole) => [...sliceOf(this.#entriesIn(hole), 0, 1)].length > 0);
  }

  *consumers(): ReturnType<Group['consumers']> {
    const prefix = nameInGroup(KIND.consumer, this.name);
    for (const { name, value } of this.stream.withPrefix(prefix))
      yield { name: name.subarray(prefix.length), ...form.decodeConsumer(value) };
  }

  hasConsumer(consumer: Buffer): boolean {
    return this.stream.has(nameInGroup(KIND.consumer, this.name, consumer));
  }

  seeConsumer(consumer: Buffer, { isActive }: { readonly isActive: boolean }): void {
    const { nowMs } = this.stream;
    const name = nameInGroup(KIND.consumer, this.name, consumer);
    const stored = isActive ? undefined : this.stream.get(name);
    const before = stored && form.decodeConsumer(stored);
    if (before !== undefined && Math.abs(nowMs - before.seenAtMs) < SEEN_RESOLUTION_MS) return;
    const activeAtMs = isActive ? nowMs : (before?.activeAtMs ?? NEVER_ACTIVE);
    this.stream.put(name, form.encodeConsumer({ seenAtMs: nowMs, activeAtMs }));
  }

  removeConsumer(consumer: Buffer): number {
    const { transaction } = this.stream;
    const owned = transaction.gather(this.pending(ALL_IDS, consumer));
    transaction.mayChange(owned.length * REMOVED);
    for (const { id } of owned) this.acknowledge(id);
    this.stream.remove(nameInGroup(KIND.consumer, this.name, consumer));
    return owned.length;
  }

  remove(): void {
    const { stream } = this;
    const ofKind = (kind: number) => stream.transaction.gather(stream.withPrefix(nameInGroup(kind, this.name)));
    const elements = [...ofKind(KIND.consumer), ...ofKind(KIND.pending)];
    stream.transaction.mayChange(elements.length * REMOVED);
    for (const { name } of elements) stream.remove(name);
    stream.remove(nameOf(KIND.group, this.name));
  }

  #pendingName(id: StreamId): Buffer {
    return nameInGroup(KIND.pending, this.name, bytesOfId(id));
  }

  *pending({ first, last }: IdRange = ALL_IDS, consumer?: Buffer): Generator<Pending> {
    if (first > last) return;
    const range = { from: this.#pendingName(first), until: prefixEnd(this.#pendingName(last)) };
    for (const { name, value } of this.stream.elements(range)) {
      const pending = form.decodePending(name, value);
      this.stream.transaction.passes(1);
      if (consumer === undefined || consumer.equals(pending.consumer)) yield pending;
    }
  }

  *pendingIds({ first, last }: IdRange): Generator<StreamId> {
    const range = { from: this.#pendingName(first), until: prefixEnd(this.#pendingName(last)), omitsValues: true };
    for (const { name } of this.stream.elements(range)) yield idAt(name.subarray(-ID_BYTES));
  }

  pendingSummary(): PendingSummary {
    const byConsumer = new Map<string, number>();
    let [count, first, last] = [0, 0n, 0n];
    for (const { id, consumer } of this.pending()) {
      const name = consumer.toString('latin1');
      byConsumer.set(name, (byConsumer.get(name) ?? 0) + 1);
      if (count++ === 0) first = id;
      last = id;
    }
    return { count, ids: { first, last }, byConsumer };
  }

  pendingAt(id: StreamId): Pending | undefined {
    const name = this.#pendingName(id);
    const value = this.stream.get(name);
    return value && form.decodePending(name, value);
  }

  setPending(pending: Pending): void {
    this.stream.put(this.#pendingName(pending.id), form.encodePending(pending));
  }

  acknowledge(id: StreamId): boolean {
    return this.stream.remove(this.#pendingName(id));
  }
}

export class StoredStream extends StoredEntries implements Stream {
  group(name: Buffer): StoredGroup | undefined {
    const states = this.siblingsOf(nameOf(KIND.group, name)).map(({ bytes }) => form.decodeGroup(bytes));
    return states.length === 0 ? undefined : new StoredGroup(this, name, states.reduce(mergedGroup));
  }

  groups(): readonly StoredGroup[] {
    const elements = this.transaction.gather(this.withPrefix(nameOf(KIND.group)));
    return elements.flatMap(({ name }) => this.group(name.subarray(1)) ?? []);
  }

  createGroup(name: Buffer, position: StreamId | '$', entriesRead: bigint): void {
    const state = { resetAtMs: 0, lastId: 0n, entriesRead, floorId: 0n, delivered: new Map() };
    const group = new StoredGroup(this, name, state);
    // A claim that was concurrent with XGROUP DESTROY may have left a pending entry behind.
    group.remove();
    // The counters keep the stream in existence when its last group is destroyed.
    if (!this.exists) this.setCounters(this.counters);
    group.moveTo(position, entriesRead);
  }

  setTotals(totals: Totals): void {
    // Entries that are added below a group's position from now on are not late ones.
    for (const group of totals.lastId < this.totals.lastId ? this.groups() : [])
      if (group.lastId > totals.lastId) group.moveTo(group.lastId, group.entriesRead);
    this.foldWriters(totals);
  }

  override add(id: StreamId, fields: readonly Buffer[]): void {
    if (!this.writers.has(this.actor)) this.#retireWriters();
    super.add(id, fields);
  }

  /** Each failover or restart can add a writer. Those that no group needs any more are folded into the counters. */
  #retireWriters(): void {
    const old = [...this.writers].filter(([, { wroteAtMs }]) => this.holdsAllBefore(wroteAtMs));
    if (old.length === 0) return;
    const needed = new Set(this.groups().flatMap(({ holes }) => holes.map(({ writer }) => writer)));
    const retired = old.map(([actor]) => actor).filter((actor) => !needed.has(actor));
    if (retired.length > 0) this.foldWriters(this.totals, retired);
  }
}
