/**
 * The local replica. It takes operations (`writes`) and the records of other nodes (`merges`), never get-then-put, and
 * answers reads.
 *
 * - A record that cannot be read is never taken for absent, and ends the tenure of its slot.
 * - Nothing is kept, read or sent that is not of its database's current generation (known-address.ts). The generation
 *   rises between two events, never between the check of an address and its use.
 */
import type { Planned } from '../requests/stages.ts';
import { hasScripts } from '../requests/internal-operations.ts';
import { PrivateRun } from './decisions/private-run.ts';
import { OpenIntents } from './decisions/open-intents.ts';
import { DecisionStore } from './decisions/decision-store.ts';
import { Buffer } from 'node:buffer';
import { type Durability, WriteBatch } from '@kvd/lsm';
import { ColdRead, TRANSIENT_NO_WAIT } from '@kvd/lsm/internal';
import {
  decodeTrustedRecord,
  type DottedRecord,
  hasConflict,
  isLive,
  type ScanMessage,
  type ScanReplyMessage,
  SLOT_MAX,
  type SlotsOfRun,
  slotOfAddress,
} from '@kvd/replication';
import { addressOfKey, headerToCheck } from '@kvd/replication/internal';
import { slotOf } from '@kvd/ring';
import { onlySlotOf } from '../../cluster/databases/database-layout.ts';
import { CommandRunner } from './commands/command-runner.ts';
import type { ReplicaDependencies } from './dependencies.ts';
import { LongWrites } from './long-writes/long-writes.ts';
import { scanConflicts } from './records/conflict-scan.ts';
import { type ScanPage, type ScanRange, scanRecords } from './records/record-scan.ts';
import { RecordStore } from './records/record-store.ts';
import { isCorruption, isKeepAliveDue, refusedScan } from './replica-contract.ts';
import type { FetchParts } from './record-fetch.ts';
import { ReplicaMerge } from './replica-merge.ts';
import { ReplicaWrites } from './replica-writes.ts';
import { StillCounting } from './transactions/transaction-limits.ts';

const NOTHING = Buffer.alloc(0);

export class Replica {
  readonly store: RecordStore;
  readonly writes: ReplicaWrites;
  readonly commands: CommandRunner;
  readonly merges: ReplicaMerge;
  readonly longWrites: LongWrites;
  readonly intents: OpenIntents;
  readonly decisions: DecisionStore;
  readonly dots: ReplicaDependencies['dots'];
  readonly unreadable: ReplicaDependencies['unreadable'];
  readonly awaitsLateWrites: ReplicaDependencies['awaitsLateWrites'];
  readonly memory: ReplicaDependencies['memory'];
  readonly summaries: ReplicaDependencies['summaries'];
  readonly fetchParts: FetchParts;
  readonly #deps: ReplicaDependencies;
  readonly #empty = new WriteBatch();

  constructor(dependencies: ReplicaDependencies) {
    this.#deps = dependencies;
    this.memory = dependencies.memory;
    this.summaries = dependencies.summaries;
    this.store = new RecordStore(dependencies);
    this.longWrites = new LongWrites(dependencies, this.store, (batch, item) => this.merges.mergeRecord(batch, item));
    this.commands = new CommandRunner(dependencies, this.store, this.longWrites);
    this.intents = new OpenIntents(dependencies);
    this.writes = new ReplicaWrites(dependencies, this);
    this.merges = new ReplicaMerge(dependencies, this.store, this.longWrites);
    this.decisions = new DecisionStore(dependencies, this);
    this.fetchParts = { deps: dependencies, store: this.store, longWrites: this.longWrites };
    this.dots = dependencies.dots;
    this.unreadable = dependencies.unreadable;
    this.awaitsLateWrites = dependencies.awaitsLateWrites;
  }

  privateRun(slot: number): PrivateRun {
    return new PrivateRun(this.#deps, this.commands, slot);
  }

  /** Call it when a private run of the request is given up. */
  undone({ operation }: Planned): void {
    if (hasScripts(operation)) this.#deps.onUndone();
  }

  get counters(): RecordStore['counters'] {
    return this.store.counters;
  }

  /** The time that deadlines go by, milliseconds since 1970: peers/agreed-clock.ts. */
  nowMs(): number {
    return this.#deps.clock.wallMs();
  }

  /** Calls back when all that this node has shown so far is as durable as asked, or never will be. */
  settled(durability: Durability, done: (error?: Error) => void): void {
    this.#deps.engine.commit(this.#empty, durability, done);
  }

  /** For the `held` of a pre-read. The request itself deals with a record that is unreadable or not cached. */
  headerToCheck(address: Uint8Array): Uint8Array | undefined {
    try {
      const record = this.store.read(address, TRANSIENT_NO_WAIT, 'outline');
      if (record !== undefined && isKeepAliveDue(1, record)) this.#deps.scheduler.keepAlive();
      return headerToCheck(record);
    } catch {
      return undefined;
    }
  }

  /** A page for a reading coordinator; refused when this node cannot vouch for all of the range, or cannot read it. */
  scan(range: ScanRange): Omit<ScanReplyMessage, 'kind' | 'stream'> {
    const { engine, seed, scheduler, summaries, copies, isUncounted } = this.#deps;
    const { fromSlot, toSlot } = range;
    if (this.#isOtherGeneration(range)) return refusedScan('generation');
    if (!this.#ownsAll(fromSlot, toSlot)) return refusedScan('');
    const isEmptied = (address: Buffer, type: number): boolean =>
      !isUncounted(slotOfAddress(address)) && summaries.isEmptied(address, type, this.nowMs());
    try {
      const page = range.onlyConflicts
        ? this.#conflictsIn(range)
        : scanRecords({ engine, seed, scheduler, isEmptied }, range, this.nowMs());
      if (!copies.answer(fromSlot, toSlot)) return refusedScan('');
      return { status: 'ok', reason: '', doubt: !copies.areInSync(fromSlot, toSlot), ...page };
    } catch (error) {
      if (error instanceof ColdRead || error instanceof StillCounting) throw error;
      this.#deps.unreadable(error);
      this.counters.refused++;
      return refusedScan(isCorruption(error) ? 'corrupt' : '');
    }
  }

  /** While the index is incomplete, the records themselves are scanned. */
  #conflictsIn(range: ScanRange): ScanPage {
    const { engine, seed, scheduler, keeper } = this.#deps;
    const nowMs = this.nowMs();
    if (this.#isIndexed({ from: range.fromSlot, to: range.toSlot })) return scanConflicts(keeper, range, nowMs);
    const isWanted = (address: Buffer, record: DottedRecord): boolean =>
      hasConflict(record, nowMs) && keeper.stores.conflicts.isListed(address);
    return scanRecords({ engine, seed, scheduler, isWanted }, range, nowMs);
  }

  /** Whether every conflict in the slots has its entry in the index. */
  #isIndexed({ from, to }: SlotsOfRun): boolean {
    const { keeper, isUncounted } = this.#deps;
    for (let slot = from; slot <= to; slot++) if (isUncounted(slot)) return false;
    return keeper.frontier === undefined && keeper.stores.conflicts.covers(to);
  }

  /** Throws StillCounting until the index has been read after a start. */
  #countConflicts(database: number, runs: readonly SlotsOfRun[]): number {
    const { conflicts, databases } = this.#deps.keeper.stores;
    if (!databases.list.includes(database)) return 0;
    if (conflicts.countSome(database) && !conflicts.isLoaded(database)) throw new StillCounting();
    return conflicts.count(database, runs);
  }

  /** How many keys or conflicts of a database this node holds in runs of slots; refused when it cannot vouch for all of them. */
  countKeys(message: ScanMessage, runs: readonly SlotsOfRun[]): Omit<ScanReplyMessage, 'kind' | 'stream'> {
    const { copies, keeper, isRebuildingCounts } = this.#deps;
    if (this.#isOtherGeneration(message)) return refusedScan('generation');
    const canTell = ({ from, to }: SlotsOfRun): boolean => this.#ownsAll(from, to) && copies.answer(from, to);
    if (isRebuildingCounts() || !runs.every(canTell)) return refusedScan('');
    if (message.onlyConflicts && !runs.every((run) => this.#isIndexed(run))) return refusedScan('');
    try {
      const count = message.onlyConflicts
        ? this.#countConflicts(message.database, runs)
        : keeper.exactKeys(message.database, runs, this.nowMs()).keys;
      return { status: 'ok', reason: '', doubt: false, records: [], covered: NOTHING, count };
    } catch (error) {
      if (error instanceof StillCounting) throw error;
      this.counters.refused++;
      return refusedScan('');
    }
  }

  #isOtherGeneration({ database, generation }: Pick<ScanRange, 'database' | 'generation'>): boolean {
    const isOther = generation !== this.#deps.generations.generationOf(database);
    if (isOther) this.counters.otherGeneration++;
    return isOther || this.awaitsLateWrites(database);
  }

  /** False for an invalid range too. */
  #ownsAll(fromSlot: number, toSlot: number): boolean {
    const { near: ring, self } = this.#deps.placement;
    const isSound = fromSlot <= toSlot && toSlot <= SLOT_MAX;
    return isSound && ring.runs().every(({ from, to, row }) => to < fromSlot || from > toSlot || row.includes(self));
  }

  /** Whether the key has a value here. Without `atMs`, an expired one counts until it is removed. */
  mayHold(database: number, key: Buffer, atMs?: number): boolean {
    const generation = this.#deps.generations.generationOf(database);
    const slot = onlySlotOf(database, generation) ?? slotOf(key);
    try {
      const record = this.read(addressOfKey(slot, database, generation, key));
      return record !== undefined && isLive(decodeTrustedRecord(record), atMs);
    } catch {
      // The record cannot be read here. The client's attempt will find it elsewhere, or report the error.
      return true;
    }
  }

  /** The record held here as an owner. Throws what the engine throws. */
  read(address: Uint8Array): Buffer | undefined {
    return this.store.read(address);
  }
}
