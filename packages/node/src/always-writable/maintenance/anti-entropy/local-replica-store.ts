/** The local copy as anti-entropy and handoff see it: ReplicaStore over the replica and the engine. */
import { Buffer } from 'node:buffer';
import { type Cursor, type RangeOptions, WriteBatch } from '@kvd/lsm';
import {
  addressOfStorageKey,
  decodeRecord,
  decodeRecordContext,
  decodeTrustedRecord,
  encodeRecord,
  FAMILY,
  newestTimeOf,
  type Hash128,
  type Hint,
  type HintLimits,
  type HintListing,
  type HybridTime,
  isForgotten,
  prefixEnd,
  type ReplicaItem,
  type ReplicaStore,
  recordHash,
  type SlotSpan,
  type SlotListing,
  slotOfAddress,
  storageKey,
  datacenterOf,
} from '@kvd/replication';
import type { ReplicaParts } from '../../replica/dependencies.ts';
import { isCurrent } from '../../replica/records/known-address.ts';
import { recentBytes, withoutOldValues } from '../../replica/records/old-values.ts';
import type { Replica } from '../../replica/replica.ts';
import { textOf } from '../../replica/collections/order-cache.ts';
import type { BackgroundGroup } from '../../../resources/background.ts';

const NOTHING = Buffer.alloc(0);
/** Merging this many records takes a millisecond or two. */
const RECORDS_PER_STEP = 64;

interface ListRange {
  /** Exclusive; empty: the slot's start. */
  readonly after?: Uint8Array;
  /** Inclusive; empty: the slot's end. */
  readonly until?: Uint8Array;
  readonly limit: number;
}

type RecordRange = Parameters<ReplicaStore['readRecords']>[1];
type RecordPage = ReturnType<ReplicaStore['readRecords']>;

export interface LocalReplicaStoreDependencies
  extends Omit<ReplicaParts, 'scheduler' | 'clock' | 'summaries' | 'rules'> {
  readonly background: BackgroundGroup;
  readonly replica: Replica;
  /**
   * Set if the directory was an old copy, otherwise 0. Data from before this time that is kept here for other nodes has
   * since been deleted, or they already have it.
   */
  readonly old: () => HybridTime;
  /** True if no client waits for merges, so they run under the background scheduler. */
  readonly isBackground?: boolean;
}

export class LocalReplicaStore implements ReplicaStore {
  readonly #deps: LocalReplicaStoreDependencies;

  constructor(dependencies: LocalReplicaStoreDependencies) {
    this.#deps = dependencies;
  }

  merge(items: readonly ReplicaItem[], done: (error?: Error) => void, spans: readonly SlotSpan[] = []): void {
    const merge = (error?: Error): void => (error === undefined ? this.mergeConfirmed(items, done) : done(error));
    if (this.#deps.stable() === 0) merge();
    else if (spans.length > 0) this.#dropLeftOvers(items, spans, merge);
    else this.#inSteps(items, (some, end) => this.#mergeUnconfirmed(some, end), done);
  }

  /** Merges records of an owner that is in sync, old values included. */
  mergeConfirmed(items: readonly ReplicaItem[], done: (error?: Error) => void): void {
    this.#inSteps(items, (some, end) => this.#deps.replica.merges.merge(some, end), done);
  }

  /** Queues all steps at once. So they share syncs, and a job that drops their slot later also runs after them. */
  #inSteps(items: readonly ReplicaItem[], merge: ReplicaStore['merge'], done: (error?: Error) => void): void {
    if (this.#deps.isBackground !== true || items.length === 0) return merge(items, done);
    let open = Math.ceil(items.length / RECORDS_PER_STEP);
    let failure: Error | undefined;
    const merged = (error?: Error): void => {
      failure ??= error;
      if (--open === 0) done(failure);
    };
    for (let first = 0; first < items.length; first += RECORDS_PER_STEP) {
      this.#deps.background.run(() => merge(items.slice(first, first + RECORDS_PER_STEP), merged));
    }
  }

  /** A replica that is being rebuilt takes no old values from other nodes once it has those of an owner that is in sync. */
  #mergeUnconfirmed(items: readonly ReplicaItem[], done: (error?: Error) => void): void {
    const { copies, stable, replica } = this.#deps;
    let recent: ReplicaItem[];
    try {
      recent = items.flatMap(({ address, record }) => {
        const slot = slotOfAddress(address);
        if (!copies.isMissing(slot) || copies.isUnconfirmed(slot)) return { address, record };
        const left = withoutOldValues(decodeRecord(record), stable());
        return left === undefined ? [] : { address, record: encodeRecord(left) };
      });
    } catch (error) {
      return done(error as Error);
    }
    replica.merges.merge(recent, done);
  }

  /**
   * Drops the local values from before the stable time that the items of an owner in sync have not seen. They were
   * deleted or replaced, and that has been forgotten. Newer values of the same record stay.
   */
  #dropLeftOvers(items: readonly ReplicaItem[], spans: readonly SlotSpan[], done: (error?: Error) => void): void {
    const { engine, keeper, stable } = this.#deps;
    const batch = new WriteBatch();
    const slots = new Set<number>();
    const failed = (error: Error): void => {
      for (const slot of slots) keeper.forget(slot);
      done(error);
    };
    try {
      const sent = new Map(items.map(({ address, record }) => [textOf(address), record]));
      for (const { slot, ...range } of spans) {
        for (const cursor of this.#recordsOf(slot, range)) {
          const address = addressOfStorageKey(cursor.key, FAMILY.records);
          const held = decodeTrustedRecord(cursor.valueView);
          const item = sent.get(textOf(address));
          const left = withoutOldValues(held, stable(), item && decodeRecordContext(item));
          if (left === held) continue;
          slots.add(slot);
          if (left === undefined) keeper.dropRecord(batch, address, cursor.valueView);
          else keeper.put(batch, address, cursor.valueView, encodeRecord(left));
        }
      }
    } catch (error) {
      return failed(error as Error);
    }
    if (batch.count === 0) return done();
    batch.countAsDeletes();
    engine.commit(batch, 'sync', (error) => (error === undefined ? done() : failed(error)));
  }

  /** Leaves out records of another generation, those that all nodes have forgotten, and values that may be deleted. */
  read(address: Uint8Array): Uint8Array | undefined {
    const held = isCurrent(address, this.#deps.generations) ? this.#deps.replica.read(address) : undefined;
    return held === undefined || this.#isForgotten(held) ? undefined : this.#recent(address, held);
  }

  /** The part of a stored record that may go to other nodes. */
  #recent(address: Uint8Array, held: Uint8Array): Uint8Array | undefined {
    const { placement, replica, old } = this.#deps;
    const slot = slotOfAddress(address);
    const doubtedBefore = replica.store.doubtedBefore(slot);
    return recentBytes(held, doubtedBefore > 0 || old() === 0 || placement.holds(slot) ? doubtedBefore : old());
  }

  leaf(slot: number, _group: number): Hash128 {
    return this.#read(() => this.#deps.sums.leaf(slot));
  }

  leafSum(fromSlot: number, toSlot: number, _group: number): Hash128 {
    return this.#read(() => this.#deps.sums.sum(fromSlot, toSlot));
  }

  /** Lists the current generation of every database, by database number, which is also the order of addresses. */
  list(slot: number, range: ListRange): SlotListing {
    return this.#read(() => this.#list(slot, range));
  }

  #read<Found>(read: () => Found): Found {
    try {
      return read();
    } catch (error) {
      this.#deps.unreadable(error);
      throw error;
    }
  }

  /** Yields the cursor at each record of the slot in the range, in the current generation of every database. */
  *#recordsOf(slot: number, range: Partial<ListRange>): Generator<Cursor> {
    const { databases, generations, engine } = this.#deps;
    for (const prefix of databases.prefixes(slot, FAMILY.records, generations)) {
      const bounds = boundsIn(prefix, range);
      if (bounds === undefined) continue;
      using cursor = engine.cursor(bounds);
      while (cursor.next()) yield cursor;
    }
  }

  /** In a slot of other nodes, records written before `old` are left out. */
  #list(slot: number, range: ListRange): SlotListing {
    const old = this.#deps.placement.holds(slot) ? 0 : this.#deps.old();
    const keys: { address: Buffer; hash: Hash128 }[] = [];
    for (const cursor of this.#recordsOf(slot, range)) {
      if (keys.length === range.limit) return { keys, complete: false };
      if (old > 0 && newestTimeOf(decodeTrustedRecord(cursor.valueView)) < old) continue;
      const address = addressOfStorageKey(cursor.key, FAMILY.records);
      keys.push({ address, hash: recordHash(this.#deps.seed, address, cursor.valueView) });
    }
    return { keys, complete: true };
  }

  /** Reads the current generation of every database, in the same order as `list`. */
  readRecords(slot: number, range: RecordRange): RecordPage {
    return this.#read(() => this.#records(slot, range));
  }

  #records(slot: number, { after = NOTHING, bytes, count }: RecordRange): RecordPage {
    const items: ReplicaItem[] = [];
    let left = bytes;
    for (const cursor of this.#recordsOf(slot, { after })) {
      if (items.length > 0 && (left <= 0 || items.length >= count)) return { items, complete: false };
      if (this.#isForgotten(cursor.valueView)) continue;
      const item = { address: addressOfStorageKey(cursor.key, FAMILY.records), record: cursor.value };
      items.push(item);
      left -= item.address.length + item.record.length;
    }
    return { items, complete: true };
  }

  #isForgotten(record: Uint8Array): boolean {
    const stable = this.#deps.stable();
    return stable > 0 && isForgotten(decodeTrustedRecord(record), stable, this.#deps.replica.nowMs());
  }

  hintTargets(): readonly string[] {
    return this.#deps.hints.targets();
  }

  /** The target's hints, from all slots or only from `slots`. */
  hints(target: string, limits: HintLimits, slots?: readonly number[]): HintListing {
    if (this.#deps.placement.isOut) return { hints: [], complete: true };
    // A batch for another data centre stays full, because its round trip is long.
    const shouldYield = (): boolean => datacenterOf(target) === undefined && this.#deps.background.isSliceSpent;
    const listing = this.#deps.hints.take(
      target,
      limits,
      (address) => this.#heldOrNothing(address),
      slots,
      shouldYield,
    );
    // A hint is a write that has too few replicas. A few of them must not speed up a planned change.
    if (!listing.complete) this.#deps.background.noteBacklog('repair');
    return listing;
  }

  /** On a node that is not an owner this drops data, so its tenure of those slots ends. */
  removeHints(hints: readonly Hint[], done: (error?: Error) => void): void {
    const batch = new WriteBatch().useReserve();
    const end = (error: Error | undefined): void => {
      if (error === undefined) return done();
      for (const { address } of hints) this.#deps.dots.unsaved(slotOfAddress(address));
      this.#deps.hints.unsaved(hints);
      done(error);
    };
    try {
      for (const slot of this.#deps.hints.remove(batch, hints)) {
        if (!this.#deps.placement.holds(slot)) this.#deps.dots.retire(slot, 'drop', batch);
      }
    } catch (error) {
      // They cannot be read: they stay, and are delivered again.
      return end(error as Error);
    }
    this.#deps.engine.commit(batch, 'os', end);
  }

  /** An unreadable record is sent as empty bytes. The target refuses it, and the later hints are still delivered. */
  #heldOrNothing(address: Uint8Array): Uint8Array | undefined {
    try {
      const held = this.#deps.replica.read(address);
      return held && this.#recent(address, held);
    } catch {
      return NOTHING;
    }
  }
}

/** The part of the range that lies under the prefix (one family of one place); `undefined` if there is none. */
function boundsIn(prefix: Buffer, { after, until }: Partial<ListRange>): RangeOptions | undefined {
  const end = prefixEnd(prefix) as Buffer;
  const from = after === undefined || after.length === 0 ? undefined : storageKey(after, FAMILY.records);
  const to = until === undefined || until.length === 0 ? undefined : storageKey(until, FAMILY.records);
  if (from !== undefined && Buffer.compare(from, end) >= 0) return undefined;
  if (to !== undefined && Buffer.compare(to, prefix) < 0) return undefined;
  return {
    ...(from !== undefined && Buffer.compare(from, prefix) >= 0 ? { gt: from } : { gte: prefix }),
    ...(to !== undefined && Buffer.compare(to, end) < 0 ? { lte: to } : { lt: end }),
  };
}
