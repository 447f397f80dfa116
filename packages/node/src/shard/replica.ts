/**
 * The local replica. It takes operations (`writes`) and the records of other nodes (`merges`), never get-then-put, and
 * answers reads.
 *
 * - A record that cannot be read is never taken for absent, and ends the tenure of its slot.
 * - Nothing is kept, read or sent that is not of its database's current generation (known-address.ts). The generation
 *   rises between two events, never between the check of an address and its use.
 */
import { Buffer } from 'node:buffer';
import { type Durability, WriteBatch } from '@kvd/lsm';
import {
  type FetchReplyMessage,
  type ReplicaItem,
  type ScanMessage,
  type ScanReplyMessage,
  SLOT_MAX,
  slotOfAddress,
  type SlotsOfRun,
} from '@kvd/replication';
import { addressProblem } from './known-address.ts';
import { recentBytes } from './old-values.ts';
import { type ScanRange, scanRecords } from './record-scan.ts';
import { isDamage, refusedFetch, refusedScan, type ReplicaDependencies } from './replica-contract.ts';
import { RecordStore } from './record-store.ts';
import { ReplicaMerge } from './replica-merge.ts';
import { ReplicaWrites } from './replica-writes.ts';

const NOTHING = Buffer.alloc(0);

export class Replica {
  readonly store: RecordStore;
  readonly writes: ReplicaWrites;
  readonly merges: ReplicaMerge;
  readonly #deps: ReplicaDependencies;
  readonly #empty = new WriteBatch();

  constructor(dependencies: ReplicaDependencies) {
    this.#deps = dependencies;
    this.store = new RecordStore(dependencies);
    this.writes = new ReplicaWrites(dependencies, this.store);
    this.merges = new ReplicaMerge(dependencies, this.store);
  }

  get counters(): RecordStore['counters'] {
    return this.store.counters;
  }

  /** See `ReplicaMerge.merge`. */
  merge(items: readonly ReplicaItem[], done: (error?: Error) => void): void {
    this.merges.merge(items, done);
  }

  /** See `ReplicaMerge.keepHint`. */
  keepHint(target: string, address: Uint8Array, record: Uint8Array, done: (error?: Error) => void): void {
    this.merges.keepHint(target, address, record, done);
  }

  /** The time that deadlines go by, milliseconds since 1970: peers/agreed-clock.ts. */
  nowMs(): number {
    return this.#deps.clock.wallMs();
  }

  /** Calls back when all that this node has shown so far is as durable as asked, or never will be. */
  settled(durability: Durability, done: (error?: Error) => void): void {
    this.#deps.engine.commit(this.#empty, durability, done);
  }

  /**
   * Returns records to a read coordinator: from the store, or from hints if this node is a fallback. `ringEpoch` is the
   * epoch of the coordinator's ring; if absent, this node's ring applies.
   */
  fetch(
    addresses: readonly Uint8Array[],
    ringEpoch: number = Number.POSITIVE_INFINITY,
  ): Omit<FetchReplyMessage, 'kind' | 'stream'> {
    this.store.counters.fetches++;
    try {
      const problem = this.#problemOf(addresses);
      if (problem !== '') return refusedFetch(problem);
      const slot = addresses[0] === undefined ? 0 : slotOfAddress(addresses[0]);
      const { copies, placement } = this.#deps;
      if (placement.isOutdated(slot, ringEpoch)) return refusedFetch('epoch');
      const owner = placement.near.isOwner(slot, placement.self);
      const holder = placement.holds(slot);
      // A future or previous owner answers like any fallback: with what it has.
      if (owner && !copies.answer(slot)) return refusedFetch('filling');
      const doubtedBefore = this.store.doubtedBefore(slot);
      const records = addresses.map((address) => recentBytes(this.store.own.held(address, holder), doubtedBefore));
      if (!holder && records.some((record) => record !== undefined)) this.#deps.probe('read-from-hints');
      return {
        status: 'ok',
        reason: '',
        role: owner ? 'owner' : 'fallback',
        doubt: holder && !copies.areWhole(slot),
        records,
      };
    } catch {
      this.store.counters.refused++;
      return refusedFetch('corrupt');
    }
  }

  /** Returns and counts the first problem with any of the addresses. */
  #problemOf(addresses: readonly Uint8Array[]): string {
    for (const address of addresses) {
      const problem = addressProblem(address, this.#deps.generations);
      if (problem !== '') {
        this.store.countRefusal(problem);
        return problem;
      }
    }
    return '';
  }

  /** A page for a reading coordinator; refused when this node cannot vouch for all of the range, or cannot read it. */
  scan(range: ScanRange): Omit<ScanReplyMessage, 'kind' | 'stream'> {
    const page = this.scanHeld(range);
    return page.status === 'refused' || this.#deps.copies.answer(range.fromSlot, range.toSlot) ? page : refusedScan('');
  }

  /** A page of what is held here of a range of slots, whole or not. */
  scanHeld(range: ScanRange): Omit<ScanReplyMessage, 'kind' | 'stream'> {
    const { seed } = this.#deps;
    const { fromSlot, toSlot, database, generation } = range;
    const isSound = fromSlot <= toSlot && toSlot <= SLOT_MAX;
    if (generation !== this.#deps.generations.generationOf(database)) {
      this.store.counters.otherGeneration++;
      return refusedScan('generation');
    }
    try {
      if (isSound && this.store.own.ownsAll(fromSlot, toSlot)) {
        const { budget, parts, isUncounted } = this.#deps;
        const isEmptied = (address: Buffer, type: number): boolean =>
          !isUncounted(slotOfAddress(address)) && parts.isEmptied(address, type, this.#deps.clock.wallMs());
        const page = scanRecords(
          { engine: this.#deps.engine, seed, budget, isEmptied },
          range,
          this.#deps.clock.wallMs(),
        );
        return { status: 'ok', reason: '', doubt: !this.#deps.copies.areWhole(fromSlot, toSlot), ...page };
      }
    } catch (error) {
      this.#deps.unreadable(error);
      this.store.counters.refused++;
      if (isDamage(error)) return refusedScan('corrupt');
    }
    return refusedScan('');
  }

  /** How many keys of a database this node holds in runs of slots; refused when it cannot vouch for all of them. */
  countKeys(
    { database, generation }: ScanMessage,
    runs: readonly SlotsOfRun[],
  ): Omit<ScanReplyMessage, 'kind' | 'stream'> {
    if (generation !== this.#deps.generations.generationOf(database)) {
      this.store.counters.otherGeneration++;
      return refusedScan('generation');
    }
    if (this.#deps.isRebuildingCounts()) return refusedScan('');
    try {
      const { copies } = this.#deps;
      const canTell = ({ from, to }: SlotsOfRun): boolean =>
        this.store.own.ownsAll(from, to) && copies.answer(from, to);
      if (runs.every((run) => run.from <= run.to && run.to <= SLOT_MAX && canTell(run))) {
        const { keys } = this.#deps.keeper.keys(database, runs, this.#deps.clock.wallMs());
        return { status: 'ok', reason: '', doubt: false, records: [], covered: NOTHING, count: keys };
      }
    } catch {
      this.store.counters.refused++;
    }
    return refusedScan('');
  }

  /** The record held here as an owner. Throws what the engine throws. */
  read(address: Uint8Array): Buffer | undefined {
    return this.store.own.read(address);
  }
}
