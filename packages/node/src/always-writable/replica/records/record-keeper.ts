/**
 * Puts records into batches, together with their bookkeeping: the sums of their slot (leaf, number of keys) and the
 * entries in the expiry and conflict indexes. Every record is stored through this class, so the counts are always exact.
 *
 * A record counts as a key while GET finds a value in it, and until expiry has processed it. For most records the
 * stored bytes show this: expiry strips them. A counter keeps its deltas, so it counts while it has an entry in the
 * expiry index.
 *
 * A version 0.1 directory has neither counts nor index. A walk over all records builds them (format-1-counts.ts). Records
 * after its `frontier` are not counted yet, and writes to them change no counts.
 */
import { Buffer } from 'node:buffer';
import type { WriteBatch } from '@kvd/lsm';
import {
  DATABASES,
  databaseOfAddress,
  type DottedRecord,
  FAMILY,
  FOREVER_MS,
  type HashedRecord,
  hashedRecord,
  isCounter,
  isElement,
  keyAddressOf,
  shownUntilMs,
  SLOT_MAX,
  type SlotsOfRun,
  slotOfAddress,
  storageKey,
} from '@kvd/replication';
import { addPlainHash, PlainRecord, transientKey, hasOmitted } from '@kvd/replication/internal';
import { isRequestAddress } from '../../../key-formats/request-keys.ts';
import type { ConflictIndex } from './conflict-index.ts';
import type { DatabaseEngine } from './databases-in-use.ts';
import { StillCounting } from '../transactions/transaction-limits.ts';
import { dropUnapplied } from '../long-writes/unapplied-bundles.ts';
import { ExpiredKeys } from './expired-keys.ts';
import type { DueRecord, ExpiryIndex } from './expiry-index.ts';
import type { Summaries } from '../collections/summaries.ts';
import { NO_SHARE, type Share, shareOf, shareOfOver, sizeOfPlain, sizeOfShare, uncounted } from './record-share.ts';
import { EXPIRING_LANE, type KeyCount, KEYS_LANE, newSums, type SlotSums } from './slot-sums.ts';
import { putOutline, wholeLength } from './stored-outlines.ts';

/**
 * The most index entries that a count reads each time. With more expired records, it keeps a running count of the keys
 * among them. Further emptied collections count until they are removed.
 */
const DUE_MAX = 1000;

/** Records that are already decoded. They must match their bytes exactly. */
export interface KnownRecords {
  readonly before: DottedRecord | undefined;
  readonly state: DottedRecord | undefined;
}

const NOTHING_KNOWN: KnownRecords = { before: undefined, state: undefined };

export interface RecordKeeperDependencies extends DatabaseEngine {
  readonly sums: SlotSums;
  readonly summaries: Summaries;
  readonly seed: number;
  readonly clock: { wallMs(): number };
  readonly expiry: ExpiryIndex;
  /** The index of records that have nothing left to read or to expire. */
  readonly over: ExpiryIndex;
  readonly conflicts: ConflictIndex;
}

/** Follows the size of one database. A deleted or expired record has size 0. */
export interface SizeObserver {
  /** `untilMs`: until when readers see the record. */
  changed(address: Uint8Array, bytesBefore: number, bytes: number, untilMs: number): void;
  /** The slot's records have changed in another way. */
  recount(slot: number): void;
}

export class RecordKeeper {
  /** By database. Only one with a size limit has an observer. */
  readonly sizeObservers: (SizeObserver | undefined)[] = new Array(DATABASES).fill(undefined);
  /** Called with the address of each record that is put into a batch. */
  onPut: (address: Uint8Array, state?: Uint8Array) => void = () => {};
  /** Called by `dropRecord`. */
  onDrop: (address: Uint8Array) => void = () => {};
  /** Called with a record that has a TTL when a write or expiry replaces it, at least if it has expired. */
  onReplaceExpiring: (address: Uint8Array, record: DottedRecord) => void = () => {};
  /** Called by `forget`. */
  onForget: (slot: number) => void = () => {};
  /** The storage key up to which records are counted, itself included; undefined: all are. */
  frontier: Buffer | undefined;
  /** By database, while many of its records wait for expiry. */
  readonly #expiredKeys = new Map<number, ExpiredKeys>();
  /** For each slot whose recount is under way, the storage key of the last record that it has reached. */
  readonly recounted = new Map<number, Buffer>();
  /** By how much deletes and smaller values have reduced the data since the start. Tables keep it until a compaction. */
  freedBytes = 0;
  /** The expired keys that were removed or overwritten since the start. */
  expiredKeys = 0;
  readonly #versions = new Uint32Array(SLOT_MAX + 1);
  readonly #change = newSums();
  readonly #old: PlainRecord;
  readonly #new: PlainRecord;
  readonly stores: RecordKeeperDependencies;

  constructor(dependencies: RecordKeeperDependencies) {
    this.stores = dependencies;
    this.#old = new PlainRecord(dependencies.clock);
    this.#new = new PlainRecord(dependencies.clock);
  }

  /**
   * Stores the record's new state. `before` is the stored state, or undefined. The address must be in the current
   * generation. `known` holds whichever of the two the caller has already decoded. Either may be an outline.
   */
  put(
    batch: WriteBatch,
    address: Uint8Array,
    before: Uint8Array | undefined,
    state: Uint8Array,
    known: KnownRecords = NOTHING_KNOWN,
  ): void {
    if (this.#new.read(state) && (before === undefined || this.#old.read(before, true)))
      this.putPlain(batch, address, before && this.#old, this.#new, known);
    else this.#putDecoded(batch, address, before, state, known);
    this.#new.release();
    this.#old.release();
  }

  /** A number that changes whenever a record of the slot may have changed. */
  versionOf(slot: number): number {
    return this.#versions[slot] as number;
  }

  /** `outline` is the decoded state, if that is an outline. */
  #store(batch: WriteBatch, address: Uint8Array, state: Uint8Array, outline?: DottedRecord): void {
    this.stores.databases.use(databaseOfAddress(address), batch);
    if (outline === undefined) batch.put(transientKey(address, FAMILY.records), state);
    else putOutline(this.stores.engine, batch, storageKey(address, FAMILY.records), outline);
    (this.#versions[slotOfAddress(address)] as number)++;
    this.onPut(address, state);
  }

  #putDecoded(
    batch: WriteBatch,
    address: Uint8Array,
    before: Uint8Array | undefined,
    state: Uint8Array,
    known: KnownRecords,
  ): void {
    const { seed } = this.stores;
    const old = before === undefined ? undefined : hashedRecord(seed, address, before, known.before);
    const present = hashedRecord(seed, address, state, known.state);
    this.#store(batch, address, state, hasOmitted(present.record) ? present.record : undefined);
    if (!isElement(address)) this.stores.summaries.keyChanged(batch, address, old?.record, present.record);
    if (this.isCounted(transientKey(address, FAMILY.records)))
      this.move(batch, address, old && this.#heldShare(address, old), shareOf(present));
    else this.move(batch, address, old && uncounted(old), uncounted(present));
    // A tombstone may be larger than the header or the short value that it replaces. A full disk must take it.
    if (old !== undefined && shownUntilMs(present.record) === 0) batch.countAsDeletes();
    if (old !== undefined) this.#noteFreed(batch, wholeLength(before as Uint8Array, old) - wholeLength(state, present));
  }

  /** A full disk takes a write that leaves less data. */
  #noteFreed(batch: WriteBatch, bytes: number): void {
    if (bytes <= 0) return;
    this.freedBytes += bytes;
    batch.countAsDeletes();
  }

  /** Like `put`, for records that the caller has read in place. The old one has not expired. */
  putPlain(
    batch: WriteBatch,
    address: Uint8Array,
    old: PlainRecord | undefined,
    present: PlainRecord,
    known = NOTHING_KNOWN,
  ): void {
    const ofElement = isElement(address);
    const expires = (old?.deadlineMs ?? present.deadlineMs) !== undefined;
    const expiresUncounted = expires && (ofElement || isRequestAddress(address));
    if (this.frontier !== undefined || expiresUncounted || this.#awaitsRecount(address))
      return this.#putDecoded(batch, address, old?.bytes, present.bytes, known);
    const { sums, summaries, seed } = this.stores;
    this.#store(batch, address, present.bytes);
    // A header that replaces a header changes nothing in the collection's summary, unless it removes more.
    if (ofElement || (present.isHeader ? !old?.isHeader || !present.removesLike(old) : old?.isHeader)) {
      const before = old && (known.before ?? old.decoded());
      const after = known.state ?? present.decoded();
      if (ofElement)
        summaries.elementChanged(batch, address, before && { record: before, keys: 1 }, { record: after, keys: 1 });
      else summaries.keyChanged(batch, address, before, after);
    }
    const change = this.#change;
    for (let lane = 0; lane < change.length; lane++) change[lane] = 0;
    addPlainHash(change, 1, seed, address, present);
    if (old !== undefined) addPlainHash(change, -1, seed, address, old);
    else if (!ofElement) change[KEYS_LANE] = 1;
    if (old?.deadlineMs !== present.deadlineMs) {
      if (old?.deadlineMs !== undefined) this.#index(batch, { address, atMs: old.deadlineMs, endsKey: true }, -1);
      if (present.deadlineMs !== undefined) this.#index(batch, { address, atMs: present.deadlineMs, endsKey: true }, 1);
      change[EXPIRING_LANE] = Number(present.deadlineMs !== undefined) - Number(old?.deadlineMs !== undefined);
    }
    const database = databaseOfAddress(address);
    sums.add(database, slotOfAddress(address), change, batch);
    this.sizeObservers[database]?.changed(
      address,
      sizeOfPlain(address, old),
      sizeOfPlain(address, present),
      present.deadlineMs ?? FOREVER_MS,
    );
    if (old !== undefined) this.#noteFreed(batch, old.valueAt + old.valueBytes - present.bytes.length);
  }

  /** What a stored record counts towards the size of its database. */
  sizeOf(address: Uint8Array, held: Uint8Array): number {
    if (this.#old.read(held, true)) return sizeOfPlain(address, this.#old);
    return sizeOfShare(address, this.#heldShare(address, hashedRecord(this.stores.seed, address, held)));
  }

  /** Call it after a change of the slot's records that has not passed through this class. */
  forgetSizes(slot: number): void {
    (this.#versions[slot] as number)++;
    for (const observer of this.sizeObservers) observer?.recount(slot);
  }

  /**
   * Runs `work`, and writes the slot sums and collection summaries that it changes once, not with each record. If
   * `work` throws, they are not written.
   */
  together<Result>(batch: WriteBatch, work: () => Result): Result {
    const { sums, summaries } = this.stores;
    let into: WriteBatch | undefined;
    sums.gather();
    summaries.gather();
    try {
      const result = work();
      into = batch;
      return result;
    } finally {
      const isOnlyDeletes = batch.count > 0 && batch.isOnlyDeletes;
      sums.write(into);
      summaries.write(into);
      if (isOnlyDeletes) batch.countAsDeletes();
    }
  }

  isCounted(key: Buffer): boolean {
    return this.frontier === undefined || Buffer.compare(key, this.frontier) <= 0;
  }

  /** Whether the recount of the record's slot has begun, and will add the record's share later. */
  #awaitsRecount(address: Uint8Array): boolean {
    const last = this.recounted.size === 0 ? undefined : this.recounted.get(slotOfAddress(address));
    return last !== undefined && last.compare(storageKey(address, FAMILY.records)) < 0;
  }

  /** Drops a record that others have forgotten. */
  dropRecord(batch: WriteBatch, address: Uint8Array, held: Uint8Array): void {
    const key = storageKey(address, FAMILY.records);
    if (!isElement(address)) this.stores.summaries.keyDropped(address);
    const old = hashedRecord(this.stores.seed, address, held);
    this.move(batch, address, this.isCounted(key) ? this.#heldShare(address, old) : uncounted(old), NO_SHARE);
    batch.delete(key);
    this.onDrop(address);
  }

  /** How much of the data is counted: 1 is all. */
  get progress(): number {
    if (this.frontier === undefined) return 1;
    return this.frontier.length < 2 ? 0 : slotOfAddress(this.frontier) / (SLOT_MAX + 1);
  }

  /**
   * The number of keys that GET finds here now, in one database and the given runs of slots. While counting is
   * incomplete, it is extrapolated from the counted part. After a mass expiry it may be too high for some calls.
   */
  keys(database: number, runs: readonly SlotsOfRun[], nowMs: number): KeyCount {
    try {
      return this.exactKeys(database, runs, nowMs);
    } catch (error) {
      if (!(error instanceof StillCounting)) throw error;
      return this.#storedKeys(database, runs);
    }
  }

  /** Like `keys`, while a batch may be open. Expired keys count until they are removed. */
  keysInMemory(database: number, runs: readonly SlotsOfRun[]): KeyCount {
    return this.#storedKeys(database, runs, 'countInMemory');
  }

  /** Like `keys`, but it throws StillCounting after a mass expiry. The next call continues. */
  exactKeys(database: number, runs: readonly SlotsOfRun[], nowMs: number): KeyCount {
    const { expiry, summaries } = this.stores;
    let { keys, expiring } = this.#storedKeys(database, runs);
    const isCounted = ({ address }: { address: Uint8Array }): boolean => {
      const slot = slotOfAddress(address);
      return runs.some(({ from, to }) => from <= slot && slot <= to);
    };
    const due = expiry.due(database, nowMs, DUE_MAX);
    if (due.length < DUE_MAX) this.#expiredKeys.delete(database);
    const over =
      due.length < DUE_MAX
        ? due.filter((entry) => entry.endsKey && isCounted(entry)).length
        : this.#countExpired(database, runs, nowMs);
    keys -= over;
    expiring -= over;
    const hashes = due
      .filter((entry) => isElement(entry.address) && isCounted(entry))
      .map(({ address }) => keyAddressOf(address));
    const emptied =
      keys > 0 ? summaries.emptiedKeys(database, { nowMs, limit: DUE_MAX }, hashes).filter(isCounted) : [];
    keys -= emptied.length;
    expiring -= emptied.filter(({ header }) => shownUntilMs(header) < FOREVER_MS).length;
    const { progress } = this;
    const expected = (count: number): number => (progress === 0 ? 0 : Math.round(count / progress));
    return progress === 1 ? { keys, expiring } : { keys: expected(keys), expiring: expected(expiring) };
  }

  #storedKeys(database: number, runs: readonly SlotsOfRun[], how: 'count' | 'countInMemory' = 'count'): KeyCount {
    let [keys, expiring] = [0, 0];
    for (const { from, to } of runs) {
      const counted = this.stores.sums[how](database, from, to);
      keys += counted.keys;
      expiring += counted.expiring;
    }
    return { keys, expiring };
  }

  #countExpired(database: number, runs: readonly SlotsOfRun[], nowMs: number): number {
    let expired = this.#expiredKeys.get(database);
    if (expired === undefined)
      this.#expiredKeys.set(database, (expired = new ExpiredKeys(this.stores.expiry, database)));
    if (!expired.advance(nowMs)) throw new StillCounting();
    return expired.countIn(runs);
  }

  /** Call it after a change of the expiry index that `move` has not made. */
  forgetExpired(): void {
    this.#expiredKeys.clear();
  }

  /** Called when a batch that changed the slot was refused: the slot's state is read from the engine again. */
  forget(slot: number): void {
    this.onForget(slot);
    this.forgetSizes(slot);
    this.forgetExpired();
    this.stores.summaries.forget(slot);
    this.stores.sums.forget(slot);
    this.stores.conflicts.recount({ from: slot, to: slot });
    this.stores.databases.unsaved();
  }

  /** Called when the database has a new generation, which is still empty. */
  raised(database: number): void {
    this.forgetExpired();
    this.stores.summaries.raised(database);
    this.stores.sums.raised(database);
    this.stores.expiry.raised(database);
    this.stores.over.raised(database);
    this.stores.conflicts.raised(database);
  }

  /** Deletes the bookkeeping of older generations, in the batch. */
  drop(database: number, olderThan: number, batch: WriteBatch): void {
    this.stores.sums.drop(database, olderThan, batch);
    this.stores.expiry.drop(database, olderThan, batch);
    this.stores.over.drop(database, olderThan, batch);
    this.stores.conflicts.drop(database, olderThan, batch);
    this.stores.summaries.drop(database, olderThan, batch);
    dropUnapplied(database, olderThan, batch);
  }

  #heldShare(address: Uint8Array, held: HashedRecord): Share {
    const share = shareOf(held);
    const isOver = share.dueMs !== undefined && isCounter(held.record) && !this.stores.expiry.has(address, share.dueMs);
    return isOver ? shareOfOver(held) : share;
  }

  /** Replaces the share of a record in all sums and indexes. */
  move(batch: WriteBatch, address: Uint8Array, before: Share | undefined, after: Share): void {
    const slot = slotOfAddress(address);
    (this.#versions[slot] as number)++;
    const { sums, over, summaries } = this.stores;
    // An element counts only in its collection, not as a key.
    const ofElement = isElement(address);
    const isAwaited = this.#awaitsRecount(address);
    if (ofElement && !isAwaited) summaries.elementChanged(batch, address, before, after);
    if (before?.expiring && before.record !== undefined) {
      this.onReplaceExpiring(address, before.record);
      const untilMs = shownUntilMs(before.record);
      const isKept = after.keys > 0 && after.record !== undefined && shownUntilMs(after.record) === untilMs;
      if (!ofElement && !isKept && untilMs <= this.stores.clock.wallMs()) this.expiredKeys++;
    }
    const change = this.#change;
    for (let lane = 0; lane < 4; lane++) change[lane] = (after.hash[lane] as number) - (before?.hash[lane] ?? 0);
    change[KEYS_LANE] = ofElement ? 0 : after.keys - (before?.keys ?? 0);
    change[EXPIRING_LANE] = ofElement ? 0 : after.expiring - (before?.expiring ?? 0);
    const database = databaseOfAddress(address);
    if (!isAwaited) sums.add(database, slot, change, batch);
    this.sizeObservers[database]?.changed(
      address,
      sizeOfShare(address, before),
      sizeOfShare(address, after),
      after.keys > 0 && after.record ? shownUntilMs(after.record) : 0,
    );
    if (!ofElement && ((before?.record?.values.length ?? 0) > 1 || (after.record?.values.length ?? 0) > 1))
      this.stores.conflicts.replace(batch, address, before?.record, after.record);
    if (before?.overSince !== after.overSince) {
      if (before?.overSince !== undefined) over.remove(batch, address, before.overSince);
      if (after.overSince !== undefined) over.put(batch, { address, atMs: after.overSince, endsKey: false });
    }
    const { dueMs } = after;
    const endsKey = after.endsKey && !ofElement;
    if (before?.dueMs === dueMs && (ofElement || before?.endsKey === endsKey)) return;
    if (before?.dueMs !== undefined)
      this.#index(batch, { address, atMs: before.dueMs, endsKey: before.endsKey && !ofElement }, -1);
    if (dueMs !== undefined) this.#index(batch, { address, atMs: dueMs, endsKey }, 1);
  }

  /** Adds an entry to the expiry index, or removes it. */
  #index(batch: WriteBatch, entry: DueRecord, sign: 1 | -1): void {
    if (sign === 1) this.stores.expiry.put(batch, entry);
    else this.stores.expiry.remove(batch, entry.address, entry.atMs);
    if (this.#expiredKeys.size > 0) this.#expiredKeys.get(databaseOfAddress(entry.address))?.changed(entry, sign);
  }
}
