/**
 * Removes expired and deleted data from the disk.
 *
 *   an expired value   is hidden from the moment that it is due. Then its bytes go; its dot, deadline and checksum stay, so that replicas which
 *                      strip at different times still agree
 *   the whole record   goes once all its values were deleted or have expired, and that is stable (stable-time.ts)
 *   the elements of a collection that was deleted   go at once: the record of its key says that they are no more
 *
 *   each half second: what the indexes say is due ─► some records at a time, one batch for each step ─► until none is left
 *
 * The old state with its bytes is then still in some table. The engine sees no reason to rewrite that table, because
 * the new state is not a delete. So the tables are compacted once the stripped bytes are a large share of them. The same
 * holds for a deleted value, which a tombstone replaces. On a nearly full disk, any such space is worth a compaction.
 *
 *   node-local area   `stripped` → u32 little-endian: KiB that were taken from values and may still be in tables
 *
 * Expiry uses the same time as readers. After that time has jumped ahead, expiry uses the time from before the jump,
 * because it may jump back (peers/agreed-clock.ts). So nothing is stripped that a reader still sees, or may see again.
 */
import { Buffer } from 'node:buffer';
import { type EngineStats, WriteBatch } from '@kvd/lsm';
import { FAMILY, LOCAL_SLOT, localKey, slotOfAddress, slotPrefix } from '@kvd/replication';
import type { DueRecord, ExpiryIndex } from '../../replica/records/expiry-index.ts';
import { AT_ONCE } from '../../replica/collections/summaries.ts';
import { BackgroundJob } from '../../../resources/background.ts';
import type { JobDependencies } from '../../replica/dependencies.ts';
import type { Clock } from '../../../runtime/runtime.ts';
import { isCorruption } from '../../replica/replica-contract.ts';
import { RecordRemoval } from './record-removal.ts';

const LOOK_EVERY_MS = 500;
/** Records of one step: each is read and written, in one or two milliseconds for all. */
const RECORDS_PER_STEP = 32;
/** Elements of collections that one step looks at. */
const ELEMENTS_PER_STEP = 128;
/** Moving to another collection costs as much as looking at this many elements. */
const ELEMENTS_PER_COLLECTION = 8;
const BYTES_PER_STEP = 1024 * 1024;
/** Unreadable records are retried after this time. With UNREAD_MAX of them, their index is paused until then. */
const READ_AGAIN_MS = 30_000;
const UNREAD_MAX = 256;

/**
 * Tables are compacted once one in this many bytes was stripped. The next two constants set the minimum amount and
 * interval.
 */
const TABLE_BYTES_PER_STRIPPED = 4;
const RECLAIMED_KIB_MIN = 4096;
const RECLAIM_EVERY_MS = 30_000;
/** On a nearly full disk they are compacted once one in this many bytes of the engine's reserve was freed. */
const RESERVE_PER_FREED = 100;
const RECLAIM_RETRY_MS = 5000;
/** How many looks that waits for deletes to stop: ten seconds. */
const BURST_LOOKS_MAX = 20;
const STRIPPED = localKey(FAMILY.nodeState, Buffer.from('stripped'));

/** One kind of work, with its own index. */
interface Kind {
  readonly index: ExpiryIndex;
  /** Entries up to then are due. */
  readonly until: number;
  /** Processes the entry and returns the bytes freed. */
  readonly take: (batch: WriteBatch, entry: DueRecord) => number;
}

/** What a step has to do. */
interface Work extends Kind {
  readonly due: readonly DueRecord[];
}

export interface ExpiryDependencies extends JobDependencies<'keeper' | 'stable'> {
  readonly clock: Clock;
  readonly index: ExpiryIndex;
  /** The index of records that have nothing left to read or to expire. */
  readonly over: ExpiryIndex;
  /** The index of deleted collections whose elements are still stored. */
  readonly gone: ExpiryIndex;
  /** A time that has certainly passed, whatever a wrong clock says. */
  readonly nowMs: () => number;
}

export interface ExpiryListener {
  /** Runs before each step. Returns true if it needs another one soon. */
  step(): boolean;
  removed(entry: DueRecord): void;
}

export class Expiry {
  listener: ExpiryListener | undefined;
  /**
   * Counts the keys that expired, the records processed, those of them that were dropped entirely, the bytes freed, the
   * compactions run to reclaim space, and the failed steps.
   */
  readonly counters = { records: 0, forgotten: 0, bytes: 0, compactions: 0, errors: 0 };
  readonly removal: RecordRemoval;
  readonly #deps: ExpiryDependencies;
  readonly #next: BackgroundJob;
  /** The number as it is stored, in KiB. */
  #strippedKib = 0;
  /** The freed bytes that the last compaction has covered. What was freed before the start is unknown. */
  #reclaimedBytes = -Infinity;
  #seenFreedBytes = 0;
  #looksWaited = 0;
  /** Whether the disk was nearly full since bytes were freed. A little space may return before they do. */
  #wasFull = false;
  #lookAgainMs = 0;
  #restUntilMs = 0;
  #isReclaiming = false;
  /** For each index, the entries whose records were unreadable. Other entries are processed first. */
  readonly #unread = new Map<ExpiryIndex, Set<string>>();
  #readAgainMs = 0;
  /** How often a kind of work has been looked for. */
  #turns = 0;
  /** Elements of collections that this step may still look at. */
  #elementsLeft = 0;

  constructor(dependencies: ExpiryDependencies) {
    this.#deps = dependencies;
    this.removal = new RecordRemoval(dependencies.keeper);
    this.#next = new BackgroundJob(dependencies, () => this.#step());
  }

  start(): void {
    if (this.#next.isDue) return;
    try {
      this.#strippedKib = this.#deps.engine.getSync(STRIPPED)?.readUInt32LE(0) ?? 0;
    } catch {
      // The stored count is corrupt. That only delays reclaiming space, and must not stop the node from starting.
    }
    this.#next.after(LOOK_EVERY_MS);
  }

  /** Takes a step within one of eviction, for writes that wait for the space. */
  hurry(): void {
    if (this.#next.isDue) this.#step();
  }

  stop(): void {
    this.#next.stop();
  }

  #step(): void {
    this.#reclaim();
    let work: Work | undefined;
    let isListenerBusy: boolean | undefined;
    try {
      isListenerBusy = this.listener?.step();
      work = this.#work();
    } catch (error) {
      this.#deps.engine.report(error);
      return this.#failed([]);
    }
    if (work === undefined) return isListenerBusy ? this.#next.soon() : this.#next.after(LOOK_EVERY_MS);
    const { due } = work;
    const batch = new WriteBatch();
    const bytesBefore = this.counters.bytes;
    const done = due.slice(
      0,
      this.#deps.keeper.together(batch, () => this.#take(work, batch)),
    );
    const kib = Math.ceil((this.counters.bytes - bytesBefore) / 1024);
    batch.merge(STRIPPED, kibBytes(kib));
    // This frees space, so it must continue on a nearly full disk.
    batch.countAsDeletes();
    this.#deps.engine.commit(batch, 'os', (error) => {
      if (error !== undefined) return this.#failed(done);
      this.counters.records += done.length;
      this.#strippedKib += kib;
      this.#next.soon();
    });
  }

  /** The kinds of work take turns, and so do the databases: none waits until there is nothing to do for the others. */
  #work(): Work | undefined {
    const { index, gone, over, stable } = this.#deps;
    const nowMs = this.#deps.nowMs();
    const kinds: readonly Kind[] = [
      { index, until: nowMs, take: (batch, entry) => this.#expire(batch, entry, nowMs) },
      { index: gone, until: AT_ONCE, take: (batch, entry) => this.#sweep(batch, entry) },
      { index: over, until: stable() - 1, take: (batch, entry) => this.#forget(batch, entry) },
    ];
    for (let looks = 0; looks < kinds.length; looks++) {
      const turn = this.#turns++;
      const kind = kinds[turn % kinds.length] as Kind;
      const due = this.#due(kind, Math.floor(turn / kinds.length));
      if (due.length > 0) return { ...kind, due };
    }
    return undefined;
  }

  #reclaim(): void {
    const { engine, clock } = this.#deps;
    const now = clock.monotonicMs();
    const isDue = this.#strippedKib >= RECLAIMED_KIB_MIN && now >= this.#restUntilMs;
    if (this.#isReclaiming || (!isDue && now < this.#lookAgainMs)) return;
    if (isDue) this.#restUntilMs = now + LOOK_EVERY_MS;
    this.#lookAgainMs = now + LOOK_EVERY_MS;
    const { levels, space } = engine.stats();
    const [kib, freedBytes] = [this.#strippedKib, this.#deps.keeper.freedBytes + this.counters.bytes];
    const tableBytes = levels.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    const isWorthIt = isDue && kib * 1024 * TABLE_BYTES_PER_STRIPPED >= tableBytes;
    if (!this.#isReclaimNeeded(space, freedBytes) && !isWorthIt) return;
    this.#isReclaiming = true;
    const end = (isDone: boolean): void => {
      this.#isReclaiming = false;
      this.#restUntilMs = clock.monotonicMs() + RECLAIM_EVERY_MS;
      if (!isDone) this.#lookAgainMs = clock.monotonicMs() + RECLAIM_RETRY_MS;
      if (!isDone || this.#next.isStopped) return;
      this.counters.compactions++;
      this.#strippedKib -= kib;
      this.#reclaimedBytes = freedBytes;
      engine.commit(new WriteBatch().useReserve().merge(STRIPPED, kibBytes(-kib)), 'os', () => {});
    };
    engine.compactRange({ lt: slotPrefix(LOCAL_SLOT) }).then(
      () => end(true),
      () => end(false),
    );
  }

  /** The more of a burst of deletes a compaction has, the less it writes. So it waits a while for the burst to end. */
  #isReclaimNeeded({ isLow, reserveBytes }: EngineStats['space'], freedBytes: number): boolean {
    const isEnough = freedBytes - this.#reclaimedBytes >= reserveBytes / RESERVE_PER_FREED;
    const isRising = freedBytes > this.#seenFreedBytes;
    this.#seenFreedBytes = freedBytes;
    this.#looksWaited = isEnough && isRising ? this.#looksWaited + 1 : 0;
    this.#wasFull = isEnough && (this.#wasFull || isLow);
    return this.#wasFull && (!isRising || this.#looksWaited > BURST_LOOKS_MAX);
  }

  /** The due entries of the first database that has any, starting with the database whose turn it is. */
  #due({ index, until }: Kind, turn: number): readonly DueRecord[] {
    if (this.#deps.clock.monotonicMs() >= this.#readAgainMs) this.#unread.clear();
    const unread = this.#unread.get(index);
    const unreadCount = unread?.size ?? 0;
    if (unreadCount >= UNREAD_MAX) return [];
    const { list } = this.#deps.databases;
    for (let i = 0; i < list.length; i++) {
      const database = list[(turn + i) % list.length] as number;
      const found = index.due(database, until, RECORDS_PER_STEP + unreadCount);
      const due = found.filter((entry) => unread?.has(nameOf(entry)) !== true).slice(0, RECORDS_PER_STEP);
      if (due.length > 0) return due;
    }
    return [];
  }

  /** Returns the number of entries processed. */
  #take(work: Work, batch: WriteBatch): number {
    let bytes = 0;
    let done = 0;
    this.#elementsLeft = ELEMENTS_PER_STEP;
    for (const entry of work.due) {
      bytes += this.#taken(work, batch, entry);
      done++;
      if (bytes > BYTES_PER_STEP || this.#elementsLeft <= 0) break;
    }
    this.counters.bytes += bytes;
    return done;
  }

  /** An unreadable record does not block later ones. A corrupt record gets a new entry once it is repaired. */
  #taken(kind: Kind, batch: WriteBatch, entry: DueRecord): number {
    try {
      return kind.take(batch, entry);
    } catch (error) {
      this.counters.errors++;
      if (!isCorruption(error)) this.#noteUnread(kind.index, entry);
      else
        for (const index of [this.#deps.index, this.#deps.over, this.#deps.gone])
          index.remove(batch, entry.address, entry.atMs);
      return 0;
    }
  }

  #noteUnread(index: ExpiryIndex, entry: DueRecord): void {
    if (this.#unread.size === 0) this.#readAgainMs = this.#deps.clock.monotonicMs() + READ_AGAIN_MS;
    this.#unread.set(index, (this.#unread.get(index) ?? new Set()).add(nameOf(entry)));
  }

  #expire(batch: WriteBatch, entry: DueRecord, nowMs: number): number {
    this.listener?.removed(entry);
    return this.removal.expire(batch, entry, nowMs);
  }

  #sweep(batch: WriteBatch, entry: DueRecord): number {
    const { bytes, elements } = this.removal.sweep(batch, entry, this.#elementsLeft);
    this.#elementsLeft -= elements + ELEMENTS_PER_COLLECTION;
    return bytes;
  }

  #forget(batch: WriteBatch, entry: DueRecord): number {
    const bytes = this.removal.forgetOver(batch, entry);
    if (bytes > 0) this.counters.forgotten++;
    return bytes;
  }

  #failed(tried: readonly DueRecord[]): void {
    this.counters.errors++;
    for (const { address } of tried) this.#deps.keeper.forget(slotOfAddress(address));
    this.#next.after(LOOK_EVERY_MS);
  }
}

function nameOf({ address, atMs }: DueRecord): string {
  return `${atMs} ${Buffer.from(address).toString('latin1')}`;
}

function kibBytes(kib: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeInt32LE(kib);
  return bytes;
}
