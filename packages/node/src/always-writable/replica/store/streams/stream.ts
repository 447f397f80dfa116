/**
 * The entries and counters of a stream. Its groups are in group.ts.
 *
 * Two coordinators never choose the same ID, because each has its own *lane* of sequence numbers: bits 20 to 35 are its
 * member number. The slot's first owner has lane 0, so its IDs look like those of Redis.
 */
import {
  ALL_IDS,
  begun,
  bytesOfId,
  greater,
  ID_MAX,
  type IdRange,
  type RdbElement,
  Refused,
  type StreamEntries,
  type StreamId,
  type Totals,
} from '@kvd/redis';
import { type Actor, memberNumberOf, prefixEnd, slotOfAddress } from '@kvd/replication';
import { StoredCollection } from '../../transactions/collection.ts';
import type { StoredElement } from '../../transactions/touched-order.ts';
import { REMOVED } from '../../transactions/transaction-limits.ts';
import type { TransactionScope } from '../../transactions/transaction-scope.ts';
import { elementsOfStored } from './conversion.ts';
import * as form from './stored-form.ts';
import {
  COUNTERS_NAME,
  type Counters,
  KIND,
  mergedCounters,
  nameOf,
  type StoredEntry,
  totalsOf,
  type Writer,
  writerName,
} from './stored-form.ts';

const LANE_SHIFT = 20n;
const LANE_MASK = 0xffffn;
const ROUND_SHIFT = 36n;

/** The actor under which each transaction writes. */
const ACTORS = new WeakMap<TransactionScope, Actor>();

export class StoredEntries extends StoredCollection implements StreamEntries {
  readonly exists: boolean = this.size > 0;
  /** Whether the stored writers are those that this command begins with. A repeated write must not look them up. */
  readonly #hasStoredWriters = this.exists && this.certainSize !== undefined && !this.transaction.records.isRepeated;
  #counters: Counters | undefined;
  #writers: Map<string, Writer> | undefined;

  get id(): string {
    return this.keyAddress.toString('latin1');
  }

  get length(): number {
    return this.entryCount;
  }

  get nowMs(): number {
    return Math.floor(this.transaction.nowMs);
  }

  get counters(): Counters {
    this.#counters ??= mergedCounters(this.siblingsOf(COUNTERS_NAME).map(({ bytes }) => form.decodeCounters(bytes)));
    return this.#counters;
  }

  get writers(): ReadonlyMap<string, Writer> {
    if (this.#writers !== undefined) return this.#writers;
    const writers = new Map<string, Writer>();
    const { summaries } = this.transaction;
    const known = this.#hasStoredWriters && !this.transaction.isLoneRead ? summaries.of(this.keyAddress) : undefined;
    if (known?.writers !== undefined) {
      for (const actor of known.writers) {
        const value = this.get(writerName(actor));
        if (value !== undefined) writers.set(actor, form.decodeWriter(value));
      }
      return (this.#writers = writers);
    }
    for (const { name, value } of this.withPrefix(COUNTERS_NAME))
      if (name.length > 1) writers.set(name.toString('latin1', 1), form.decodeWriter(value));
    if (known?.removed.equals(this.key.removed)) summaries.setWriters(known, [...writers.keys()]);
    return (this.#writers = writers);
  }

  get totals(): Totals {
    return totalsOf(this.counters, this.writers);
  }

  /**
   * The actor of this transaction's writes. It holds every entry that it has added. Only a write reveals it, so the caller
   * must be about to change the stream.
   */
  get actor(): Actor {
    const { transaction } = this;
    let actor = ACTORS.get(transaction);
    if (actor !== undefined) return actor;
    this.touch();
    transaction.records.writeHeader(this.key, 'stream');
    actor = this.key.value?.dot.actor as Actor;
    ACTORS.set(transaction, actor);
    return actor;
  }

  chooseId(least: StreamId): StreamId {
    // A first run would have chosen another ID, and its reply may still reach the client.
    if (this.transaction.records.isRepeated) throw new Refused('another node may have added the entry', true);
    const { isFirstOwner, summaries } = this.transaction;
    const isOnlyFirst = isFirstOwner && summaries.cluster.isOnlyFirst(slotOfAddress(this.keyAddress));
    return firstInLane(least, isOnlyFirst ? 0n : BigInt(memberNumberOf(this.actor)));
  }

  /** Whether this node holds all that anybody wrote before the time. */
  holdsAllBefore(timeMs: number): boolean {
    return this.transaction.mayEmpty && timeMs < this.transaction.summaries.cluster.stableMs();
  }

  withPrefix(prefix: Buffer): Generator<StoredElement> {
    return this.elements({ from: prefix, until: prefixEnd(prefix) });
  }

  *entries(ids: IdRange = ALL_IDS, reverse = false): Generator<StoredEntry> {
    if (ids.first > ids.last) return;
    const [from, until] = boundsOf(ids);
    for (const { name, value } of this.elements({ from, until, reverse })) yield form.decodeEntry(name, value);
  }

  *ids(range: IdRange): Generator<StreamId> {
    for (const { id } of this.#entryNames(range)) yield id;
  }

  *#entryNames(ids: IdRange): Generator<Pick<StoredEntry, 'id' | 'name'>> {
    const [from, until] = boundsOf(ids);
    for (const { name } of this.elements({ from, until, omitsValues: true })) yield { name, id: form.idOfEntry(name) };
  }

  add(id: StreamId, fields: readonly Buffer[]): void {
    const { actor, transaction } = this;
    const before = this.writers.get(actor);
    const entry = form.encodeEntry({ writer: actor, previousId: before?.lastId ?? 0n, fields });
    this.put(nameOf(KIND.entry, bytesOfId(id), transaction.mark()), entry);
    const added = (before?.added ?? this.counters.included.get(actor) ?? 0n) + 1n;
    const writer = { lastId: id, added, wroteAtMs: this.nowMs };
    this.put(writerName(actor), form.encodeWriter(writer));
    this.#writers?.set(actor, writer);
  }

  delete(ids: readonly StreamId[], isTrim = false): number {
    const found = ids.flatMap((id) => [...this.#entryNames({ first: id, last: id })]);
    const deleted = found.filter(({ name }) => this.remove(name));
    const maxDeletedId = deleted.reduce((most, { id }) => greater(most, id), 0n);
    if (!isTrim && maxDeletedId > this.counters.maxDeletedId) this.setCounters({ ...this.counters, maxDeletedId });
    return deleted.length;
  }

  /** Finding the first entry passes the tombstones of earlier trims. */
  prepareTrim(maxLength: number): void {
    if (this.length >= maxLength) for (const _ of this.#entryNames(ALL_IDS)) break;
  }

  trim(most: number, minId: StreamId | undefined, round: (count: number) => number): number {
    if (minId === undefined) this.transaction.mayChange(most * REMOVED);
    const names: Buffer[] = [];
    for (const { id, name } of this.#entryNames(ALL_IDS)) {
      if (minId !== undefined && id >= minId) break;
      this.transaction.mayChange(names.push(name) * REMOVED);
      if (names.length === most) break;
    }
    this.transaction.passes(names.length);
    return names.slice(0, round(names.length)).filter((name) => this.remove(name)).length;
  }

  override *export(): Generator<RdbElement> {
    const entries = begun(super.export());
    try {
      const state = this.transaction.gather(super.export({ from: COUNTERS_NAME }));
      yield* elementsOfStored(state, { [Symbol.iterator]: () => entries });
    } finally {
      entries.return?.();
    }
  }

  /** Makes the counters independent of the present writers, and removes those in `retired`. */
  foldWriters(totals: Totals, retired: readonly string[] = []): void {
    const writers = [...this.writers].filter(([actor]) => !retired.includes(actor));
    const included = new Map(writers.map(([actor, { added }]) => [actor, added]));
    this.setCounters({ ...totals, version: this.counters.version + 1, included });
    for (const actor of retired) this.remove(writerName(actor));
    this.#writers = new Map(writers);
  }

  setCounters(counters: Counters): void {
    this.put(COUNTERS_NAME, form.encodeCounters(counters));
    this.#counters = counters;
  }
}

/** Entries come first among the elements. Without a lower bound, a scan skips what the transaction has trimmed. */
function boundsOf({ first, last }: IdRange): readonly [from: Buffer | undefined, until: Buffer] {
  return [
    first === 0n ? undefined : nameOf(KIND.entry, bytesOfId(first)),
    last === ID_MAX ? COUNTERS_NAME : nameOf(KIND.entry, bytesOfId(last + 1n)),
  ];
}

/** The least ID from `least` on that lies in the lane. It may exceed ID_MAX. */
function firstInLane(least: StreamId, lane: bigint): StreamId {
  const found = (least >> LANE_SHIFT) & LANE_MASK;
  if (found === lane) return least;
  const round = (least >> ROUND_SHIFT) + (found > lane ? 1n : 0n);
  return (round << ROUND_SHIFT) | (lane << LANE_SHIFT);
}
