/**
 * Preserves the writes that this node accepted after a flush that it had missed. A node misses a flush if it is cut off
 * during the flush, or if its disk is restored from a snapshot. Such writes are in an older generation, so they are
 * copied into the current one before generation-sweeper.ts drops the older one.
 *
 *   1. The node learns of a flush late. It marks the database as having late writes, in the batch that stores the new
 *      keyspace table.
 *   2. The values that were written after the flush are sent to their owners, slot by slot. Until a slot is copied,
 *      this node refuses the requests that read it. Their entry nodes retry them, and that slot is copied next.
 *   3. The node removes the mark.
 *
 *   node-local area   `late/`, database u16 → hybrid time of the flush, u64
 *
 * Invariants:
 * - A value keeps its dot, and records merge. So every owner may copy the same value, and may start over after a crash.
 * - While a database is marked, its older generations are not dropped, and the stable time does not advance.
 * - A node that learns of a flush in time copies nothing: its writes were concurrent with the flush at the latest.
 * - The elements of a collection are copied before its header, so that the collection never looks emptied.
 */
import { Buffer } from 'node:buffer';
import { WriteBatch } from '@kvd/lsm';
import {
  addressOfStorageKey,
  DATABASES,
  databaseOfAddress,
  decodeAddress,
  encodeAddress,
  encodeRecord,
  FAMILY,
  generationOfAddress,
  type HybridTime,
  type KeyspaceTable,
  localKey,
  parseHintKey,
  prefixEnd,
  type ReplicaItem,
  ReplicationError,
  SLOT_MAX,
} from '@kvd/replication';
import { decodeOutline, hasOmitted } from '@kvd/replication/internal';
import { SLOT_COUNT, slotOf } from '@kvd/ring';
import { layoutOf, onlySlotOf, SLOT_OF_DATABASE } from '../../../cluster/databases/database-layout.ts';
import { flushTimeOf } from '../../../cluster/databases/flush-times.ts';
import type { KeyspaceRegistry } from '../../../cluster/keyspaces/registry.ts';
import { BackgroundJob } from '../../../resources/background.ts';
import type { Runtime } from '../../../runtime/runtime.ts';
import type { JobDependencies } from '../../replica/dependencies.ts';
import { recordOfHint } from '../../replica/hint-store.ts';
import { unappliedBundles } from '../../replica/long-writes/unapplied-bundles.ts';
import { PLACE_BYTES, placeOf } from '../../replica/records/known-address.ts';
import type { ReplicaMerge } from '../../replica/replica-merge.ts';

/** The most iterator advances, records and bytes in one step. They amount to about a millisecond of work. */
const STEP = { looks: 1024, records: 64, bytes: 256 * 1024 } as const;
/** The pause after the engine was too busy or full, or could not read. */
const PAUSE_AFTER_ERROR_MS = 1000;
const MARKS = localKey(FAMILY.nodeState, Buffer.from('late/'));

export interface LateWritesDependencies extends JobDependencies<'placement' | 'dots'> {
  readonly keyspaces: Pick<KeyspaceRegistry, 'table' | 'onPrepare' | 'onGeneration'>;
  readonly merges: () => Pick<ReplicaMerge, 'merge' | 'keepHint'>;
  /**
   * Returns the time before which values are not copied. In a restored directory, such values were copied or deleted
   * long ago (old-values.ts).
   */
  readonly old: () => HybridTime;
  readonly log: Runtime['log'];
  /** Called when a database's older generations may be dropped. */
  readonly onReleased: () => void;
  /** Called while requests wait for the copy. */
  readonly onDelay: () => void;
}

/** A record or a hint, the number of a slot that has no more of them, or undefined for a step that finds neither. */
type Found = ReplicaItem | number | undefined;

/** A walk over the older generations of one database. */
interface Pass {
  readonly database: number;
  readonly generation: number;
  readonly found: Iterator<Found>;
  /** The slots that requests wait for, and that the walk has not reached. */
  readonly wanted: Set<number>;
  /** The slots whose late writes are durable in the new generation. */
  readonly copied: Set<number>;
  records: number;
}

export class LateWrites {
  readonly #deps: LateWritesDependencies;
  /** The time of the missed flush, for each marked database. */
  readonly #marks = new Map<number, HybridTime>();
  /**
   * The time of the missed flush, for each database whose mark was added to the batch that stores the next keyspace
   * table.
   */
  readonly #prepared = new Map<number, HybridTime>();
  readonly #next: BackgroundJob;
  /** By database. */
  readonly #passes = new Map<number, Pass>();
  #isBusy = false;
  /** Whether a request was delayed since the last step. */
  #hasDelayed = false;

  /** The constructor subscribes to new generations. It must run before any component that drops data subscribes. */
  constructor(dependencies: LateWritesDependencies) {
    const { engine, keyspaces } = dependencies;
    this.#deps = dependencies;
    this.#next = new BackgroundJob(dependencies, () => this.#step());
    keyspaces.onPrepare((table, batch) => this.#prepare(table, batch));
    keyspaces.onGeneration((database) => this.#raised(database));
    using cursor = engine.cursor({ gte: MARKS, lt: prefixEnd(MARKS) });
    while (cursor.next())
      this.#marks.set(cursor.key.readUInt16BE(MARKS.length), Number(cursor.value.readBigUInt64BE()));
    if (this.pending > 0) this.#endTenures();
  }

  /** The number of databases that are marked as having writes to copy after a missed flush. */
  get pending(): number {
    return this.#marks.size;
  }

  /**
   * Returns the oldest generation that must be kept: 0 while writes from after a missed flush remain to be copied, and
   * otherwise Infinity. Considers all databases if `database` is undefined.
   */
  oldestNeeded(database?: number): number {
    return (database === undefined ? this.pending > 0 : this.#marks.has(database)) ? 0 : Infinity;
  }

  /**
   * Returns whether a request must wait, because its slot may lack late writes. Considers all databases if `database` is
   * undefined, and all slots if `slot` is.
   */
  delays(database: number | undefined, slot?: number): boolean {
    if (this.pending === 0) return false;
    let isDelayed = false;
    for (const each of database === undefined ? this.#marks.keys() : [database]) {
      if (!this.#marks.has(each) || !this.#deps.databases.list.includes(each)) continue;
      const { generation, copied, wanted } = this.#passOf(each);
      // The only slot of a single-slot database may get keys from all slots of an older generation.
      const onlySlot = onlySlotOf(each, generation);
      if (slot !== undefined && (onlySlot === undefined ? copied.has(slot) : slot !== onlySlot)) continue;
      if (slot !== undefined) wanted.add(slot);
      isDelayed = this.#hasDelayed = true;
    }
    return isDelayed;
  }

  /**
   * Takes the records of a decision that was proposed in an older generation, and committed after this node had learned
   * of the flush. The walk cannot find them, because they are never stored in that generation.
   */
  keepIfLate(items: readonly ReplicaItem[], decidedAt: HybridTime): void {
    const { keyspaces, generations, engine, old } = this.#deps;
    const database = databaseOfAddress((items[0] as ReplicaItem).address);
    const [flush, generation] = [flushTimeOf(keyspaces.table, database), generations.generationOf(database)];
    if (flush === undefined || layoutOf(generation).kind === 'consistent') return;
    if (decidedAt <= flush.answeredBy && !this.#marks.has(database)) return;
    const late = items.toReversed().flatMap((item) => lateItem(item, Math.max(flush.at, old()), generation) ?? []);
    this.#deliver(late, (error) => error && engine.report(error));
  }

  wake(): void {
    if (this.pending > 0 && !this.#next.isDue && !this.#isBusy) this.#next.soon();
  }

  stop(): void {
    this.#next.stop();
    for (const database of this.#passes.keys()) this.#endPass(database);
  }

  #prepare(table: KeyspaceTable, batch: WriteBatch): void {
    const { generations, dots } = this.#deps;
    this.#prepared.clear();
    for (let database = 0; database < DATABASES; database++) {
      const generation = table.generationOf(database);
      if (generation === generations.generationOf(database)) continue;
      const flush = flushTimeOf(table, database);
      // Never copy late writes into a consistent database, because it accepts data only from its Raft log.
      if (flush !== undefined && layoutOf(generation).kind !== 'consistent' && dots.takeTimes() > flush.answeredBy) {
        const time = Buffer.alloc(8);
        time.writeBigUInt64BE(BigInt(flush.at));
        batch.put(markOf(database), time);
        this.#prepared.set(database, flush.at);
      } else if (this.#marks.has(database)) batch.delete(markOf(database));
    }
  }

  #raised(database: number): void {
    const since = this.#prepared.get(database);
    this.#endPass(database);
    if (since === undefined) return void this.#marks.delete(database);
    this.#marks.set(database, since);
    if (this.#deps.databases.list.includes(database)) this.#endTenures();
    this.wake();
  }

  /**
   * Ends the tenure of every slot. A new dot of the same actor would claim to have seen the values that are not copied
   * yet, and so would delete them.
   */
  #endTenures(): void {
    const { engine, dots } = this.#deps;
    const batch = new WriteBatch().useReserve();
    for (let slot = 0; slot <= SLOT_MAX; slot++) {
      try {
        dots.retire(slot, 'drop', batch);
      } catch (error) {
        // Only report the error. A tenure that cannot be read is never reused, so it has ended too.
        engine.report(error);
      }
    }
    engine.commit(batch, 'os', (error) => {
      if (error !== undefined) for (let slot = 0; slot <= SLOT_MAX; slot++) dots.unsaved(slot);
    });
  }

  #step(): void {
    const marked = [...this.#marks.keys()];
    const database = marked.find((each) => this.#passes.get(each)?.wanted.size) ?? marked[0];
    if (database === undefined) return;
    if (this.#hasDelayed) {
      this.#deps.background.noteBacklog('blocking');
      this.#deps.onDelay();
    }
    this.#hasDelayed = false;
    const pass = this.#passOf(database);
    const ended = (error?: Error): void => {
      this.#isBusy = false;
      if (error === undefined) return this.wake();
      this.#endPass(database);
      this.#next.after(PAUSE_AFTER_ERROR_MS);
    };
    this.#isBusy = true;
    let page: Page;
    try {
      page = this.#nextPage(pass);
    } catch (error) {
      this.#deps.engine.report(error);
      return ended(error as Error);
    }
    pass.records += page.items.length;
    this.#deliver(page.items, (error) => {
      if (error === undefined) for (const slot of page.slots) pass.copied.add(slot);
      if (error === undefined && page.isLast && pass === this.#passes.get(database)) this.#unmark(pass, ended);
      else ended(error);
    });
  }

  #passOf(database: number): Pass {
    return this.#passes.getOrInsertComputed(database, () => {
      const [generation, wanted] = [this.#deps.generations.generationOf(database), new Set<number>()];
      const found = this.#older(database, generation, wanted);
      return { database, generation, found, wanted, copied: new Set(), records: 0 };
    });
  }

  #endPass(database: number): void {
    this.#passes.get(database)?.found.return?.();
    this.#passes.delete(database);
  }

  #nextPage({ database, generation, found }: Pass): Page {
    const since = Math.max(this.#marks.get(database) ?? Infinity, this.#deps.old());
    const [items, slots]: [ReplicaItem[], number[]] = [[], []];
    for (let looks = 0, bytes = 0; looks < STEP.looks && items.length < STEP.records && bytes < STEP.bytes; looks++) {
      if (looks > 0 && this.#deps.background.isSliceSpent) break;
      const { done, value: item } = found.next();
      if (done) return { items, slots, isLast: true };
      if (typeof item === 'number') slots.push(item);
      if (typeof item !== 'object') continue;
      bytes += item.record.length;
      const late = lateItem(item, since, generation);
      if (late !== undefined) items.push(late);
    }
    return { items, slots, isLast: false };
  }

  /**
   * Yields the records and hints of the database's generations before `generation`. Iterates backwards within a slot,
   * so that a collection's elements come before its header.
   */
  *#older(database: number, generation: number, wanted: Set<number>): Generator<Found> {
    const { engine, databases } = this.#deps;
    if (!databases.list.includes(database)) return;
    for (const { address, items } of unappliedBundles(engine))
      if (databaseOfAddress(address) === database && generationOfAddress(address) < generation)
        yield* items.toReversed();
    // An older generation may have had a single slot, whose keys now belong to any slot. So that one comes first.
    for (const slot of slotsInOrder(SLOT_OF_DATABASE[database] as number, wanted)) {
      const range = { gte: placeOf(slot, database, 0), lt: placeOf(slot, database, generation) };
      using cursor = engine.cursor({ ...range, reverse: true, fillCache: false });
      while (cursor.next()) {
        const { key } = cursor;
        const family = key[PLACE_BYTES];
        if (family === FAMILY.records) yield { address: addressOfStorageKey(key, family), record: cursor.value };
        else if (family === FAMILY.hints)
          yield { address: parseHintKey(key).address, record: recordOfHint(cursor.value) };
        else yield undefined;
      }
      yield slot;
    }
  }

  /**
   * Stores the items that belong to this node's slots, and keeps hints for all other owners. Calls `done` once the
   * items and the hints are durable.
   */
  #deliver(items: readonly ReplicaItem[], done: (error?: Error) => void): void {
    if (items.length === 0) return done();
    const { placement } = this.#deps;
    const merges = this.#deps.merges();
    const slotOfItem = ({ address }: ReplicaItem): number => decodeAddress(address).slot;
    const keepHints = (failure?: Error): void => {
      if (failure !== undefined) return done(failure);
      let open = 1;
      const kept = (error?: Error): void => {
        failure ??= error;
        if (--open === 0) done(failure);
      };
      for (const item of items) {
        for (const owner of placement.near.holders(slotOfItem(item))) {
          if (owner === placement.self) continue;
          open++;
          merges.keepHint(owner, item.address, item.record, kept);
        }
      }
      kept();
    };
    const own = items.filter((item) => placement.holds(slotOfItem(item)));
    if (own.length === 0) keepHints();
    else merges.merge(own, keepHints);
  }

  #unmark(pass: Pass, done: (error?: Error) => void): void {
    const { engine, log, onReleased } = this.#deps;
    const { database, records } = pass;
    // Keep the mark if a keyspace table that is being stored has marked the database for another missed flush.
    if (this.#prepared.has(database) && this.#prepared.get(database) !== this.#marks.get(database))
      return done(new Error('another flush has arrived'));
    engine.commit(new WriteBatch().useReserve().delete(markOf(database)), 'sync', (error) => {
      if (error === undefined && pass === this.#passes.get(database)) {
        this.#endPass(database);
        this.#marks.delete(database);
        if (records > 0) log('warn', 'late-writes-kept', { database, records });
        onReleased();
      }
      done(error);
    });
  }
}

interface Page {
  readonly items: readonly ReplicaItem[];
  /** The slots that end in this page. */
  readonly slots: readonly number[];
  readonly isLast: boolean;
}

/** Yields each slot once. It begins with `first`, and then prefers the slots in `wanted`, which it removes from there. */
function* slotsInOrder(first: number, wanted: Set<number>): Generator<number> {
  const isTaken = new Uint8Array(SLOT_COUNT);
  for (let next = 0, slot = first; slot < SLOT_COUNT; slot = wanted.values().next().value ?? next++) {
    wanted.delete(slot);
    if (isTaken[slot] === 1) continue;
    isTaken[slot] = 1;
    yield slot;
  }
}

/** Returns what was written after `since`, at its address in `generation`. */
function lateItem(item: ReplicaItem, since: HybridTime, generation: number): ReplicaItem | undefined {
  const record = writtenAfter(since, item.record);
  return record && { address: addressIn(generation, item.address), record };
}

/**
 * Returns the record with only its values from after `time`, or undefined if it has none. The full context is kept, so
 * that values which the record has superseded do not come back from another owner.
 */
function writtenAfter(time: HybridTime, bytes: Uint8Array): Buffer | undefined {
  // Skip a hint that only refers to a stored record and has no bytes of its own.
  if (bytes.length === 0) return undefined;
  try {
    const record = decodeOutline(bytes);
    const values = record.values.filter(({ hybridTime }) => hybridTime > time);
    // Skip a record whose value was omitted, as it may be in the bundle of a long write. The stored record has that
    // value.
    return values.length === 0 || hasOmitted(record) ? undefined : encodeRecord({ ...record, values });
  } catch (error) {
    // Skip a malformed record, because it would make every attempt to copy the database fail. The other owners copy
    // their own replicas of the record.
    if (error instanceof ReplicationError) return undefined;
    throw error;
  }
}

/** Returns the address in the new generation. Its slot also changes if the flush has changed the database's layout. */
function addressIn(generation: number, address: Uint8Array): Buffer {
  const old = decodeAddress(address);
  return encodeAddress({ ...old, generation, slot: onlySlotOf(old.keyspace, generation) ?? slotOf(old.key) });
}

function markOf(database: number): Buffer {
  return Buffer.concat([MARKS, Buffer.of(database >>> 8, database & 0xff)]);
}
