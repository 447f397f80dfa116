/**
 * Merges the records that other nodes send into the local replica, and keeps hints.
 *
 * "Stored" is reported only when everything is as durable as was asked, also if the merge changed nothing: the held
 * record may itself still be on its way to the disk.
 */
import { type Durability, WriteBatch } from '@kvd/lsm';
import { expectBytes, NO_WAIT, type ReadMode, retained, TRANSIENT, TRANSIENT_NO_WAIT } from '@kvd/lsm/internal';
import {
  type DottedRecord,
  decodeBundle,
  decodeRecord,
  decodeRecordContext,
  encodeRecord,
  isBundle,
  isElement,
  itemsOf,
  keyAddressOf,
  memberNumberOf,
  OVERTAKEN,
  type Receipt,
  type RefusedItem,
  type ReplicaItem,
  type ReplicateMessage,
  ReplicationError,
  slotOfAddress,
  VersionVector,
  type WatchedState,
  wallMsOf,
} from '@kvd/replication';
import {
  asBuffer,
  decodeOutline,
  hasOmitted,
  isOutline,
  NO_VALUE,
  PlainRecord,
  sizeOfBundle,
  verifiedBeside,
  withValuesOf,
} from '@kvd/replication/internal';
import type { Job } from '../../database/executor/long-work.ts';
import { isRequestAddress } from '../../key-formats/request-keys.ts';
import { removedIn } from './collections/visibility.ts';
import { hasChanged, isConflict, type Writer, writerOfResumed } from './conflicts.ts';
import type { ReplicaDependencies } from './dependencies.ts';
import { GroupedMerge, type LongMerge, type WhenLoaded } from './grouped-merge.ts';
import { commitNow, type LongWrites } from './long-writes/long-writes.ts';
import { logBundle } from './long-writes/unapplied-bundles.ts';
import { addressProblem, isAddress, isCurrent, PLACE_BYTES } from './records/known-address.ts';
import type { RecordStore } from './records/record-store.ts';
import { isKeepAliveDue } from './replica-contract.ts';

/** No record and its address are shorter. */
const ITEM_BYTES_MIN = 16;

/** The records that are read ahead stay in memory until their bundle is merged. */
const READ_AHEAD_MAX = 256;

const DECIDER = { id: '', competesWith: () => false, settled: 0 };

/** The writes of one message. */
interface IncomingWrites {
  readonly put: (batch: WriteBatch, item: ReplicaItem) => string;
  readonly overtaken: Uint8Array[];
  readonly durability: Durability;
}

/** A bundle that is in the batch as one value. Its records are stored in later steps. */
interface LoggedBundle {
  readonly items: readonly ReplicaItem[];
  readonly writer: (Writer & { readonly id: string }) | undefined;
  readonly hasReceipt: boolean;
  readonly conclude: () => void;
}

export class ReplicaMerge {
  readonly #deps: ReplicaDependencies;
  readonly #store: RecordStore;
  readonly #longWrites: LongWrites;
  readonly #batch = new WriteBatch();
  readonly #incoming: PlainRecord;
  readonly #held: PlainRecord;
  /** Whether the item that was merged last conflicts with what was held: see conflicts.ts. */
  #isOvertaken = false;
  /** The coordinator of the incoming item. Undefined for an earlier write: a hint or a repair. */
  #writer: (Writer & { readonly id: string }) | undefined;
  /** How the next stored record is read. ColdRead may come only before an item's first change. */
  #nextRead: ReadMode = TRANSIENT;
  /** The next stored record, if it has been read ahead. */
  #nextStored: Buffer | null | undefined;
  /** Set while a long write is put into a batch. */
  #onLogged: ((bundle: LoggedBundle) => void) | undefined;

  constructor(dependencies: ReplicaDependencies, store: RecordStore, longWrites: LongWrites) {
    this.#longWrites = longWrites;
    this.#deps = dependencies;
    this.#store = store;
    this.#incoming = new PlainRecord(dependencies.clock);
    this.#held = new PlainRecord(dependencies.clock);
  }

  /**
   * Merges what another node sends. Calls `done` once all of it is as durable as asked, with the refused items and the
   * reason for one of them ('' if none was refused). Items that were stored but OVERTAKEN are reported too.
   * `whenLoaded` lets the merge wait for the disk while the event loop goes on.
   */
  replicate(
    from: string,
    message: ReplicateMessage,
    done: (reason: string, refused: readonly RefusedItem[]) => void,
    whenLoaded?: WhenLoaded,
  ): void {
    const { purpose, hintFor, header } = message;
    const memberNumber = this.#deps.placement.ring.member(from)?.number;
    const competesWith = (number: number): boolean =>
      number !== memberNumber && !this.#deps.placement.isElsewhere(number);
    const writer = purpose === 'write' ? { id: from, competesWith, settled: this.#deps.settled() } : undefined;
    const put = (batch: WriteBatch, { address, record }: ReplicaItem, mayWait = true): string => {
      const problem = addressProblem(address, this.#deps.generations);
      if (problem !== '') return problem;
      // The sender's ring is outdated: storing the write here would count towards a quorum of the wrong owners.
      const isOutdated =
        purpose === 'write' && this.#deps.placement.isOutdated(slotOfAddress(address), header.ringEpoch);
      if (isOutdated) return 'epoch';
      this.#isOvertaken = false;
      this.#writer = writer;
      this.#nextRead = mayWait ? TRANSIENT : TRANSIENT_NO_WAIT;
      try {
        const refusal = this.#putItem(batch, address, record, hintFor);
        if (this.#isOvertaken) overtaken.push(address);
        return refusal;
      } finally {
        // The writer's closure would keep the message in memory.
        this.#writer = undefined;
        this.#nextRead = TRANSIENT;
        this.#nextStored = undefined;
      }
    };
    const overtaken: Uint8Array[] = [];
    const long: LongMerge | undefined =
      writer && hintFor === undefined
        ? {
            isLong: this.#isLong,
            merge: (item, ended) => this.#mergeLong(item, { put, overtaken, durability: message.durability }, ended),
          }
        : undefined;
    this.#mergeAll(message.items, message.durability, put, long, whenLoaded, (refused) => {
      if (refused.length + overtaken.length === 0) return done('', refused);
      for (const { reason } of refused) this.#store.countRefusal(reason);
      const late = overtaken.map((address) => ({
        item: message.items.findIndex((item) => item.address === address),
        reason: OVERTAKEN,
      }));
      done(refused.at(-1)?.reason ?? '', late.length === 0 ? refused : [...late, ...refused]);
    });
  }

  /** Merges items into this node's own records. `done` once all are durable; an error: nothing may be assumed. */
  merge(items: readonly ReplicaItem[], done: (error?: Error) => void): void {
    const put = (batch: WriteBatch, { address, record }: ReplicaItem): string => {
      const problem = addressProblem(address, this.#deps.generations);
      this.#writer = undefined;
      if (problem === '') this.#mergeWithoutReceipt(batch, address, record);
      return problem;
    };
    this.#mergeAll(items, 'sync', put, undefined, undefined, ([refused]) => {
      done(refused && new ReplicationError('REPLICATION_BAD_RECORD', `a record was rejected: ${refused.reason}`));
    });
  }

  #mergeAll(
    items: readonly ReplicaItem[],
    durability: Durability,
    put: (batch: WriteBatch, item: ReplicaItem, mayWait: boolean) => string,
    long: LongMerge | undefined,
    whenLoaded: WhenLoaded | undefined,
    done: (refused: readonly RefusedItem[]) => void,
  ): void {
    const { engine, scheduler } = this.#deps;
    new GroupedMerge(
      {
        engine,
        batch: this.#batch,
        scheduler,
        longWrites: this.#longWrites,
        long,
        put,
        whenLoaded,
        undo: this.#undo,
        durability,
        done,
      },
      items,
    ).run();
  }

  /** Merges a record of an earlier write into the batch, unless its slot has moved away. */
  mergeRecord(batch: WriteBatch, { address, record }: ReplicaItem): void {
    this.#writer = undefined;
    if (this.#deps.placement.holds(slotOfAddress(address))) this.#mergeWithoutReceipt(batch, address, record);
  }

  /** Merges a record of a committed decision into the batch. It conflicts with nothing. Throws if its value is not held. */
  mergeDecided(batch: WriteBatch, { address, record }: ReplicaItem): void {
    this.#writer = DECIDER;
    const isMerged = this.#mergeWithoutReceipt(batch, address, record);
    this.#writer = undefined;
    if (!isMerged) throw new ReplicationError('REPLICATION_BAD_RECORD', 'an outline has come without its value');
  }

  readonly #isLong = ({ record }: ReplicaItem): boolean => {
    const { longItems } = this.#deps.longWriteSizes;
    try {
      return record.length > ITEM_BYTES_MIN * longItems && isBundle(record) && sizeOfBundle(record) > longItems;
    } catch {
      // The merge refuses the malformed bundle.
      return false;
    }
  };

  *#mergeLong(
    bundle: ReplicaItem,
    { put, overtaken, durability }: IncomingWrites,
    done: (refusal: string) => void,
  ): Job {
    const [{ engine }, batch, { address }] = [this.#deps, new WriteBatch().waitForRoom(), bundle];
    const stored = (error?: Error): void => done(error === undefined ? '' : 'failed');
    let [logged, refusal] = [undefined as LoggedBundle | undefined, ''];
    if (this.#longWrites.mayLog(bundle.record.length)) this.#onLogged = (rest) => void (logged = rest);
    try {
      refusal = put(batch, bundle);
    } catch {
      refusal = 'corrupt';
    }
    this.#onLogged = undefined;
    if (refusal !== '') return done(refusal);
    if (logged === undefined) return engine.commit(batch, durability, stored);
    if (commitNow(engine, batch) !== undefined) return done('failed');
    const { items, writer, hasReceipt, conclude } = logged;
    let isOvertaken = this.#isOvertaken;
    const putRecord = (into: WriteBatch, item: ReplicaItem): void => {
      [this.#writer, this.#isOvertaken] = [writer, isOvertaken];
      if (hasReceipt) this.#mergeInto(into, item.address, item.record);
      else this.#mergeWithoutReceipt(into, item.address, item.record);
      if (item === items.at(-1)) conclude();
      if (item === items.at(-1) && this.#isOvertaken && !overtaken.includes(address)) overtaken.push(address);
      [this.#writer, isOvertaken] = [undefined, this.#isOvertaken];
    };
    yield* this.#longWrites.apply({ address, items, put: putRecord }, durability, stored);
  }

  readonly #undo = (slot: number): void => {
    this.#store.undo(slot);
    this.#store.receipts.clear();
  };

  /** Keeps a hint for an owner that has not acknowledged. */
  keepHint(target: string, address: Uint8Array, record: Uint8Array, done: (error?: Error) => void): void {
    // No hint is needed for a write from before a FLUSH that this node has since heard of.
    if (!isCurrent(address, this.#deps.generations)) return done();
    const batch = this.#batch.clear();
    try {
      for (const item of itemsOf({ address, record })) this.#store.putHint(batch, target, item.address, item.record);
    } catch (error) {
      done(error as Error);
      return;
    }
    this.#deps.engine.commit(batch, 'sync', (error) => {
      if (error !== undefined) this.#deps.databases.unsaved();
      done(error);
    });
  }

  /**
   * Puts an incoming record into the batch: as an owner's record, as a hint for an owner, or both. Returns the reason
   * for a refusal, or ''.
   */
  #putItem(
    batch: WriteBatch,
    address: Uint8Array,
    record: Uint8Array,
    hintFor: string | undefined,
    hasReceipt = false,
  ): string {
    if (isBundle(record)) return this.#putBundle(batch, { address, record }, hintFor);
    const slot = slotOfAddress(address);
    const { placement } = this.#deps;
    const isHolder = placement.holds(slot);
    if (hintFor === undefined ? !isHolder : !placement.isHolder(slot, hintFor)) return 'not-owner';
    if (hintFor !== undefined && isOutline(record)) return NO_VALUE;
    if (!isHolder) this.#checkHint(batch, address, record);
    else if (
      !(hasReceipt ? this.#mergeInto(batch, address, record) : this.#mergeWithoutReceipt(batch, address, record))
    )
      return NO_VALUE;
    if (hintFor !== undefined) this.#store.putHint(batch, hintFor, address, record);
    return '';
  }

  /** Puts all records of the bundle or none: the batch is rolled back if one is refused. */
  #putBundle(batch: WriteBatch, bundle: ReplicaItem, hintFor: string | undefined): string {
    const { receipts } = this.#store;
    const slot = slotOfAddress(bundle.address);
    const { items, watched, receipt: carried } = decodeBundle(bundle.record);
    const coordinator = hintFor === undefined && this.#deps.placement.holds(slot) ? this.#writer?.id : undefined;
    const receipt = coordinator === undefined ? undefined : carried;
    const known = receipt && receipts.find(receipt);
    // It comes again from the next coordinator. The writes that have followed it here are no conflict.
    if (known?.bundle.equals(bundle.record)) {
      this.#isOvertaken = known.isOvertaken;
      return '';
    }
    if (receipt !== undefined && this.#writer !== undefined)
      this.#writer = writerOfResumed(this.#writer, () => items.map(({ record }) => decodeOutline(record)));
    const last = items.at(-1);
    if (last !== undefined && !this.#nextRead.mayWait) this.#loadSummary(last.address);
    const ahead = items.length > 1 && !this.#nextRead.mayWait ? this.#readAhead(items) : undefined;
    if (watched.some((key) => this.#hasChanged(key))) this.#isOvertaken = true;
    expectBytes(batch, bundle.record.length);
    if (this.#onLogged !== undefined && coordinator !== undefined && items.every((item) => isPartOf(bundle, item))) {
      if (items.some(this.lacksValue, this)) return NO_VALUE;
      logBundle(this.#deps.databases, batch, bundle);
      const conclude = (): void => receipt && this.#keepReceipt(coordinator, receipt, bundle);
      this.#onLogged({ items, writer: this.#writer, hasReceipt: receipt !== undefined, conclude });
      return '';
    }
    const refusal = this.#deps.keeper.together(batch, () => {
      let count = 0;
      for (const { address, record } of items) {
        this.#nextStored = ahead?.[count];
        if (isKeepAliveDue(++count, record)) this.#deps.scheduler.keepAlive();
        const isSound = !isBundle(record) && slotOfAddress(address) === slot;
        const problem = isSound ? addressProblem(address, this.#deps.generations) : 'corrupt';
        const refused = problem || this.#putItem(batch, address, record, hintFor, receipt !== undefined);
        if (refused !== '') return refused;
      }
      return '';
    });
    if (refusal === '' && coordinator !== undefined && receipt !== undefined)
      this.#keepReceipt(coordinator, receipt, bundle);
    return refusal;
  }

  /** Throws ColdRead unless the summary of the element's collection is cached. */
  #loadSummary(address: Uint8Array): void {
    const key = keyAddressOf(address);
    if (key.length < address.length) this.#deps.summaries.of(key, NO_WAIT);
  }

  /**
   * Reads the stored records of a bundle after the first, and throws ColdRead if one is not cached. Once the merge of a
   * bundle has begun, it cannot be given up cheaply. Null stands for an absent record.
   */
  #readAhead(items: readonly ReplicaItem[]): readonly (Buffer | null)[] {
    const stored = new Array<Buffer | null>(Math.min(items.length, READ_AHEAD_MAX));
    for (let i = 1; i < stored.length; i++)
      stored[i] = this.#store.read((items[i] as ReplicaItem).address, NO_WAIT, 'outline') ?? null;
    return stored;
  }

  /** Whether the record is an outline whose value is not held here. */
  lacksValue({ address, record }: ReplicaItem): boolean {
    if (!isOutline(record)) return false;
    const held = this.#store.held(address, true, undefined, 'outline');
    return withValuesOf(held && this.#store.decode(address, held), decodeOutline(record)) === undefined;
  }

  #keepReceipt(coordinator: string, receipt: Receipt, bundle: ReplicaItem): void {
    const { receipts } = this.#store;
    const slot = slotOfAddress(bundle.address);
    // This node's own run comes back from its substitute.
    if (receipts.isOwnRun(receipt, bundle.record)) this.#isOvertaken = false;
    receipts.received(coordinator, slot, receipt, bundle.record, this.#isOvertaken);
  }

  /** Whether another coordinator has changed a key that the incoming transaction has watched. */
  #hasChanged({ address, context }: WatchedState): boolean {
    const writer = this.#writer;
    const held = writer && this.#store.held(address, true, undefined, 'outline');
    if (writer === undefined || held === undefined) return false;
    return hasChanged(this.#store.decode(address, held), VersionVector.decode(context), writer);
  }

  /** Checks that an incoming hint is a valid record, and whether it shows own writes that this node has lost. */
  #checkHint(batch: WriteBatch, address: Uint8Array, record: Uint8Array): void {
    const theirs = decodeRecord(record);
    if (!this.#deps.dots.isNamedIn(theirs.context)) return;
    const held = this.#store.held(address, false);
    const mine = held === undefined ? undefined : this.#store.decode(address, held);
    this.#store.checkTenure(batch, slotOfAddress(address), mine, theirs);
  }

  #mergeWithoutReceipt(batch: WriteBatch, address: Uint8Array, incoming: Uint8Array): boolean {
    const { count } = batch;
    const isMerged = this.#mergeInto(batch, address, incoming);
    if (batch.count > count) this.#store.receipts.changed(address);
    return isMerged;
  }

  /**
   * Puts the merge of what is held and what came into the batch; leaves it empty when nothing changes. Returns false if
   * an outline has come, and its value is not held.
   */
  #mergeInto(batch: WriteBatch, address: Uint8Array, incoming: Uint8Array): boolean {
    const ahead = this.#nextStored;
    // A transient read of the collection's summary would overwrite the stored record.
    const mode = this.#nextRead.mayWait ? undefined : NO_WAIT;
    const stored =
      ahead === undefined ? this.#store.held(address, true, this.#nextRead, 'outline') : (ahead ?? undefined);
    this.#nextRead = TRANSIENT;
    this.#store.counters.merges++;
    const isReplaced = this.#supersedes(incoming, stored) && this.#replace(batch, address, stored, mode);
    this.#incoming.release();
    this.#held.release();
    if (isReplaced) return true;
    const held = stored && retained(stored);
    if (held?.equals(incoming)) {
      this.#store.counters.mergesWithoutChange++;
      return true;
    }
    const mine = held === undefined ? undefined : this.#store.decode(address, held);
    const known = mine === undefined || this.#store.mayForget(address, mine) ? undefined : this.#store.present(mine);
    const came = verifiedBeside(mine, decodeOutline(incoming));
    const theirs = this.#store.notRemoved(address, mine === undefined ? came : this.#store.present(came), mode);
    if (theirs === undefined || (known === undefined && this.#store.isForgotten(theirs))) {
      this.#store.counters.mergesWithoutChange++;
      return true;
    }
    const joined = this.#deps.rules.mergeIncoming(address, known, theirs, this.#deps.clock.passedMs());
    const merged = hasOmitted(joined) ? this.#completed(address, mine, joined) : joined;
    if (merged === undefined) return false;
    this.#store.noteOthers(slotOfAddress(address), theirs);
    this.#store.checkTenure(batch, slotOfAddress(address), mine, theirs);
    if (known !== undefined && this.#isConflict(address, theirs, known)) this.#isOvertaken = true;
    this.#reportForeign(address, theirs, known);
    const state = merged === came ? incoming : encodeRecord(merged);
    // An outline has the checksum of its value, so a record that begins with it is the stored one.
    if (held?.equals(state.subarray(0, held.length))) this.#store.counters.mergesWithoutChange++;
    else
      this.#deps.keeper.put(batch, address, held, state, {
        before: mine,
        state: state === incoming ? came : undefined,
      });
    if (known?.values.some(isExpiredHeader) && this.#isBack(address, known)) this.#store.events.onBehind(address);
    return true;
  }

  /** A merged record with omitted bytes, as it can be stored. Undefined if this node lacks those bytes. */
  #completed(address: Uint8Array, mine: DottedRecord | undefined, merged: DottedRecord): DottedRecord | undefined {
    const record = withValuesOf(mine, merged);
    return record !== undefined && record.values.length > 1 ? this.#store.withValue(address, record) : record;
  }

  #isConflict(address: Uint8Array, incoming: DottedRecord, held: DottedRecord): boolean {
    const writer = this.#writer;
    const removed = isElement(address) ? this.#deps.summaries.of(keyAddressOf(address)).removed : VersionVector.EMPTY;
    return writer !== undefined && isConflict(incoming, held, writer, removed);
  }

  /**
   * Whether the incoming record is plain and valid, and is itself the result of the merge. That is the usual case. Such
   * a record cannot conflict with the held one, and neither of them has ended or expired.
   */
  #supersedes(bytes: Uint8Array, held: Uint8Array | undefined): boolean {
    const incoming = this.#incoming;
    if (!incoming.read(bytes)) return false;
    if (held !== undefined) {
      if (!this.#held.read(held, true) || !incoming.supersedes(this.#held)) return false;
      // An old record may have to lose its former actors.
      if (incoming.actors > 1 && incoming.hybridTime < this.#deps.stable()) return false;
    }
    return incoming.isIntact();
  }

  /** Stores `#incoming` as it came. Returns false instead if it is an element that its collection's header hides. */
  #replace(batch: WriteBatch, address: Uint8Array, held: Uint8Array | undefined, mode?: ReadMode): boolean {
    const { dots, keeper, probe } = this.#deps;
    const incoming = this.#incoming;
    const { bytes } = incoming;
    const state = isElement(address) ? incoming.decoded() : undefined;
    if (state !== undefined && this.#store.notRemoved(address, state, mode) !== state) return false;
    const slot = slotOfAddress(address);
    this.#store.noteOthersAt(slot, dots.isNeighbour(incoming.writer) ? incoming.hybridTime : 0);
    // Only this node's own actors can show that it has lost a write.
    if (
      incoming.names(dots.memberNumber) &&
      dots.observe(slot, decodeRecordContext(bytes), held && decodeRecordContext(held), batch)
    )
      probe('tenure-lost');
    if (state === undefined) this.#store.events.onForeign(address);
    else if (this.#writer === undefined) this.#reportForeign(address, state);
    keeper.putPlain(batch, address, held && this.#held, incoming, state && { before: undefined, state });
    return true;
  }

  /** Without `known`, all incoming values are new here. */
  #reportForeign(address: Uint8Array, incoming: DottedRecord, known?: DottedRecord): void {
    const { events } = this.#store;
    const { copies, placement, clock } = this.#deps;
    if (!isElement(address)) return events.onForeign(address);
    if (this.#writer !== undefined || !copies.areInSync(slotOfAddress(address))) return;
    const key = keyAddressOf(address);
    events.onBehind(key);
    for (const { dot, hybridTime } of incoming.values) {
      const coordinator = placement.ring.memberByNumber(memberNumberOf(dot.actor));
      if (coordinator !== undefined && !known?.context.covers(dot))
        events.onMissed(key, coordinator.id, clock.wallMs() - wallMsOf(hybridTime));
    }
  }

  /**
   * Whether the collection had expired here, but another node had extended its life first. Its elements may have been
   * swept already.
   */
  #isBack(address: Uint8Array, before: DottedRecord): boolean {
    return !this.#deps.summaries.of(address).removed.includes(removedIn(before));
  }
}

/** Whether the item is a record in the bundle's slot, database and generation, or a request key in that slot. */
function isPartOf(bundle: ReplicaItem, { address, record }: ReplicaItem): boolean {
  if (isBundle(record) || !isAddress(address)) return false;
  if (isRequestAddress(address)) return slotOfAddress(address) === slotOfAddress(bundle.address);
  return asBuffer(address).compare(bundle.address, 0, PLACE_BYTES, 0, PLACE_BYTES) === 0;
}

function isExpiredHeader({ collection, bytes }: DottedRecord['values'][number]): boolean {
  return collection === 'mark' && bytes === undefined;
}
