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
import { ColdRead, TRANSIENT } from '@kvd/lsm/internal';
import {
  decodeTrustedRecord,
  type FetchMessage,
  type FetchReplyMessage,
  isLive,
  type ScanMessage,
  type ScanReplyMessage,
  SLOT_MAX,
  type SlotsOfRun,
  slotOfAddress,
} from '@kvd/replication';
import {
  addressOfKey,
  headerToCheck,
  isOutline,
  MIXED,
  OMITTED_BYTES_MIN,
  outlineIn,
  unlessHeld,
} from '@kvd/replication/internal';
import { slotOf } from '@kvd/ring';
import { onlySlotOf } from '../../cluster/databases/database-layout.ts';
import { CommandRunner } from './commands/command-runner.ts';
import type { ReplicaDependencies } from './dependencies.ts';
import { LongWrites } from './long-writes/long-writes.ts';
import { type AddressProblem, addressProblem } from './records/known-address.ts';
import { recentBytes } from './records/old-values.ts';
import { type ScanRange, scanRecords } from './records/record-scan.ts';
import { RecordStore } from './records/record-store.ts';
import { isCorruption, isKeepAliveDue, refusedFetch, refusedScan } from './replica-contract.ts';
import { ReplicaMerge } from './replica-merge.ts';
import { ReplicaWrites } from './replica-writes.ts';
import { StillCounting } from './transactions/transaction-limits.ts';

const NOTHING = Buffer.alloc(0);
const BATCH_REPLY_BYTES_MAX = 256 * 1024;

/** What this node is to the slot of an address, or why it refuses to show the record. */
type Standing =
  | 'owner'
  | 'unverified-owner'
  | 'holder'
  | 'unverified-holder'
  | 'fallback'
  | Exclude<AddressProblem, ''>
  | 'epoch'
  | 'filling';

/** A holder is a future or a previous owner. It answers like any fallback, with what it has. */
const SHOWN_AS: Readonly<Partial<Record<Standing, Pick<FetchReplyMessage, 'role' | 'doubt'>>>> = {
  owner: { role: 'owner', doubt: false },
  'unverified-owner': { role: 'owner', doubt: true },
  holder: { role: 'fallback', doubt: false },
  'unverified-holder': { role: 'fallback', doubt: true },
  fallback: { role: 'fallback', doubt: false },
};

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
  readonly memory: ReplicaDependencies['memory'];
  readonly summaries: ReplicaDependencies['summaries'];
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
    this.dots = dependencies.dots;
    this.unreadable = dependencies.unreadable;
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

  /**
   * Returns records to a coordinator: from the store, or from hints if this node is a fallback. `ringEpoch` is the epoch
   * of the coordinator's ring; if absent, this node's ring applies. A batch is answered only if all of it is treated
   * alike and its records are small.
   */
  fetch(
    addresses: readonly Uint8Array[],
    ringEpoch: number = Number.POSITIVE_INFINITY,
    isBatch = false,
    { held: headers, takesOutlines }: Pick<FetchMessage, 'held' | 'takesOutlines'> = {},
  ): Omit<FetchReplyMessage, 'kind' | 'stream'> {
    this.counters.fetches++;
    const [first] = addresses;
    const standing = first === undefined ? 'owner' : this.#standingOf(first, ringEpoch);
    for (let i = 1; i < addresses.length; i++) {
      const other = this.#standingOf(addresses[i] as Uint8Array, ringEpoch);
      if (other !== standing) return refusedFetch(isBatch ? MIXED : 'corrupt');
    }
    if (standing === 'corrupt' || standing === 'generation') this.store.countRefusal(standing);
    const shown = SHOWN_AS[standing];
    if (shown === undefined) return refusedFetch(standing);
    const records = new Array<Uint8Array | undefined>(addresses.length);
    let bytes = 0;
    try {
      for (let at = 0; at < addresses.length; at++) {
        const address = addresses[at] as Uint8Array;
        const header = headers?.[at];
        const mayOmit = standing === 'owner' && (takesOutlines || header !== undefined);
        const held = mayOmit ? this.#shortest(address, header) : this.store.held(address, standing !== 'fallback');
        if (isKeepAliveDue(at + 1, held ?? NOTHING)) this.#deps.scheduler.keepAlive();
        const record = shown.doubt ? recentBytes(held, this.store.doubtedBefore(slotOfAddress(address))) : held;
        records[at] = record && header ? unlessHeld(record, header) : record;
        bytes += held?.length ?? 0;
        if (isBatch && bytes > BATCH_REPLY_BYTES_MAX) return refusedFetch(MIXED);
      }
    } catch {
      this.counters.refused++;
      return refusedFetch(isBatch ? MIXED : 'corrupt');
    }
    if (standing === 'fallback' && bytes > 0) this.#deps.probe('read-from-hints');
    return { status: 'ok', reason: '', role: shown.role, doubt: shown.doubt, records };
  }

  /** The record's outline, unless the coordinator has another header and so needs the value. */
  #shortest(address: Uint8Array, header: Uint8Array | undefined): Buffer | undefined {
    const held = this.store.held(address, true, undefined, 'outline');
    if (held === undefined) return undefined;
    if (header !== undefined) return unlessHeld(held, header) === held ? this.store.held(address, true) : held;
    // An earlier release has stored this value without a head. Equal records must give equal answers.
    return (held.length > OMITTED_BYTES_MIN ? outlineIn(held) : undefined) ?? held;
  }

  /** For the `held` of a pre-read. The request itself reports an unreadable record. */
  headerToCheck(address: Uint8Array): Uint8Array | undefined {
    try {
      const record = this.store.read(address, TRANSIENT, 'outline');
      if (record !== undefined && isKeepAliveDue(1, record)) this.#deps.scheduler.keepAlive();
      return headerToCheck(record, record !== undefined && isOutline(record));
    } catch {
      return undefined;
    }
  }

  #standingOf(address: Uint8Array, ringEpoch: number): Standing {
    const { copies, placement, generations } = this.#deps;
    const problem = addressProblem(address, generations);
    if (problem !== '') return problem;
    const slot = slotOfAddress(address);
    if (placement.isOutdated(slot, ringEpoch)) return 'epoch';
    if (placement.owns(slot)) {
      if (copies.areInSync(slot)) return 'owner';
      return copies.answer(slot) ? 'unverified-owner' : 'filling';
    }
    if (!placement.holds(slot)) return 'fallback';
    return copies.areInSync(slot) ? 'holder' : 'unverified-holder';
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
      const page = scanRecords({ engine, seed, scheduler, isEmptied }, range, this.nowMs());
      if (!copies.answer(fromSlot, toSlot)) return refusedScan('');
      return { status: 'ok', reason: '', doubt: !copies.areInSync(fromSlot, toSlot), ...page };
    } catch (error) {
      if (error instanceof ColdRead || error instanceof StillCounting) throw error;
      this.#deps.unreadable(error);
      this.counters.refused++;
      return refusedScan(isCorruption(error) ? 'corrupt' : '');
    }
  }

  /** How many keys of a database this node holds in runs of slots; refused when it cannot vouch for all of them. */
  countKeys(message: ScanMessage, runs: readonly SlotsOfRun[]): Omit<ScanReplyMessage, 'kind' | 'stream'> {
    const { copies, keeper, isRebuildingCounts } = this.#deps;
    if (this.#isOtherGeneration(message)) return refusedScan('generation');
    const canTell = ({ from, to }: SlotsOfRun): boolean => this.#ownsAll(from, to) && copies.answer(from, to);
    if (isRebuildingCounts() || !runs.every(canTell)) return refusedScan('');
    try {
      const { keys } = keeper.exactKeys(message.database, runs, this.nowMs());
      return { status: 'ok', reason: '', doubt: false, records: [], covered: NOTHING, count: keys };
    } catch (error) {
      if (error instanceof StillCounting) throw error;
      this.counters.refused++;
      return refusedScan('');
    }
  }

  #isOtherGeneration({ database, generation }: Pick<ScanRange, 'database' | 'generation'>): boolean {
    const isOther = generation !== this.#deps.generations.generationOf(database);
    if (isOther) this.counters.otherGeneration++;
    return isOther;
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
