/**
 * What writes, merges and reads of the local replica share: which stored records still count, what an incoming record
 * reveals about this node's tenure and other coordinators, and hints.
 *
 * Invariant: an unreadable record is never treated as absent. It ends the tenure of its slot, because this node may no
 * longer hold all that it issued in that tenure.
 */
import { Buffer } from 'node:buffer';
import { type Engine, KEY_BYTES_MAX, WriteBatch } from '@kvd/lsm';
import { type ReadMode, ColdRead } from '@kvd/lsm/internal';
import {
  datacenterOf,
  decodeTrustedRecord,
  type DottedRecord,
  encodeRecord,
  FAMILY,
  type HybridTime,
  isElement,
  keyAddressOf,
  isForgotten,
  mergeRecords,
  SLOT_MAX,
  slotOfAddress,
  withoutFormerActors,
  withoutFirstRuns,
  withoutRemoved,
  decodeBundle,
  encodeBundle,
  isBundle,
  type ReplicaItem,
} from '@kvd/replication';
import type { Placement } from '../../../cluster/placement.ts';
import type { ReplicaStates } from '../../../cluster/replicas/replica-states.ts';
import type { AgreedClock } from '../../../peers/agreed-clock.ts';
import { Receipts } from '../../retries/receipts.ts';
import { JointWrites } from '../joint-writes.ts';
import type { Summaries } from '../collections/summaries.ts';
import type { DotIssuer } from '../dot-issuer.ts';
import type { HintStore } from '../hint-store.ts';
import type { RecordKeeper } from './record-keeper.ts';
import type { RecordRules } from './record-rules.ts';
import type { Planned } from '../../requests/stages.ts';
import { transientKey, decodeOutline, isOutline, hasOmitted, withValuesOf } from '@kvd/replication/internal';
import { storedOutline, withStoredValues } from './stored-outlines.ts';

const NOTHING = Buffer.alloc(0);

/** Whether a read may return the outline of a record, if it has one. */
export type Extent = 'whole' | 'outline';

/** What the replica reports to, and asks of, the request path. */
export interface ReplicaEvents {
  /** Called for each key whose local record was changed by another node. */
  onForeign: (address: Uint8Array) => void;
  /**
   * Called for each key of which other nodes know, or may know, more than this one: a command noticed it, or a part of
   * the collection arrived late.
   */
  onBehind: (address: Uint8Array) => void;
  /** Called with the key's address when a hint or a repair adds a value to an element of its collection. */
  onMissed: (address: Uint8Array, coordinator: string, ageMs: number) => void;
  /** Whether the rest of such a write must be fetched before a command reads the whole collection. */
  isArriving: (address: Uint8Array) => boolean;
  /** How many in-sync copies hold nothing more of the collection. Undefined while it is compared with `enough` nodes. */
  inSyncCopies: (address: Uint8Array, enough: number) => number | undefined;
  /** Whether this node has all elements of the collection that the member of this data centre has written. */
  hasWritesOf: (address: Uint8Array, member: string) => boolean;
  /** Called for a late hint whose target no longer holds the slot. */
  onMisplacedHint: () => void;
  /** Whether others may write in the slot without this node. */
  isApart: (slot: number) => boolean;
}

export interface RecordStoreDependencies {
  readonly engine: Engine;
  readonly clock: AgreedClock;
  readonly placement: Placement;
  readonly copies: ReplicaStates;
  readonly dots: DotIssuer;
  readonly hints: HintStore;
  readonly keeper: RecordKeeper;
  readonly summaries: Summaries;
  readonly rules: RecordRules;
  /** The stable time: records that ended before it may be forgotten (maintenance/expiry/stable-time.ts). */
  readonly stable: () => HybridTime;
  /** Called with each error that a read throws, so that maintenance/scrub/corruption-repair.ts can repair the corruption. */
  readonly unreadable: (error: unknown) => void;
  readonly probe: (name: string) => void;
}

export class RecordStore {
  readonly counters = {
    coordinated: 0,
    merges: 0,
    mergesWithoutChange: 0,
    fetches: 0,
    hintsStored: 0,
    hintsLost: 0,
    refused: 0,
    otherGeneration: 0,
    /** Writes that were refused since they would have left too many siblings, or too large ones. */
    siblingsRefused: 0,
  };
  events: ReplicaEvents = {
    onForeign() {},
    onBehind() {},
    onMissed() {},
    isArriving: () => false,
    inSyncCopies: () => 0,
    hasWritesOf: () => true,
    onMisplacedHint() {},
    isApart: () => false,
  };
  readonly receipts = new Receipts(() => this.#deps.dots.hybrid.highWater);
  readonly jointWrites: JointWrites;
  /** The slots that have a part of a long write, with the engine's refusal of the rest. Their reads throw that error. */
  readonly partialSlots = new Map<number, Error>();
  readonly #deps: RecordStoreDependencies;
  /** For each slot, the latest time of any value received here that another node coordinated. */
  readonly #othersWroteAt = new Float64Array(SLOT_MAX + 1);

  constructor(dependencies: RecordStoreDependencies) {
    this.#deps = dependencies;
    this.jointWrites = new JointWrites(dependencies.placement);
  }

  /** The record held here as an owner. Throws what the engine throws. */
  read(address: Uint8Array, mode?: ReadMode, extent: Extent = 'whole'): Buffer | undefined {
    // No record has so long an address. The engine's error would be taken for corruption.
    if (address.length >= KEY_BYTES_MAX) return undefined;
    const refusal = this.partialSlots.size === 0 ? undefined : this.partialSlots.get(slotOfAddress(address));
    if (refusal !== undefined) throw refusal;
    try {
      const key = transientKey(address, FAMILY.records);
      if (extent === 'outline') return storedOutline(this.#deps.engine, key, mode);
      return this.#deps.engine.getSync(key, mode);
    } catch (error) {
      this.#deps.unreadable(error);
      throw error;
    }
  }

  /** What this node has of the record: as a holder of its slot, or in hints. What cannot be read ends the tenure. */
  held(address: Uint8Array, isHolder: boolean, mode?: ReadMode, extent?: Extent): Buffer | undefined {
    try {
      return isHolder ? this.read(address, mode, extent) : this.#fromHints(address);
    } catch (error) {
      if (!(error instanceof ColdRead)) this.retire(slotOfAddress(address));
      throw error;
    }
  }

  /** The engine's checksums have vouched for these bytes. */
  decode(address: Uint8Array, held: Uint8Array): DottedRecord {
    try {
      return decodeOutline(held);
    } catch (error) {
      this.retire(slotOfAddress(address));
      throw error;
    }
  }

  /** For a record that was made from the stored outline: the same record with the value's bytes. */
  withValue(address: Uint8Array, record: DottedRecord): DottedRecord {
    return hasOmitted(record) ? withStoredValues(this.held(address, true), record) : record;
  }

  /** A stored write with whole records in place of its outlines. Undefined if one of them cannot be read any more. */
  withValues(item: ReplicaItem): ReplicaItem | undefined {
    try {
      if (!isBundle(item.record)) return this.#wholeOf(item);
      const { items, watched, receipt } = decodeBundle(item.record);
      return { address: item.address, record: encodeBundle(items.map(this.#wholeOf, this), watched, receipt) };
    } catch {
      return undefined;
    }
  }

  /** If the value has been replaced since, the later record stands for the write. Throws if there is none. */
  #wholeOf(item: ReplicaItem): ReplicaItem {
    if (!isOutline(item.record)) return item;
    const [{ address }, outline] = [item, decodeOutline(item.record)];
    const stored = this.read(address);
    const later = stored && decodeTrustedRecord(stored);
    const whole = withValuesOf(later, outline) ?? (later?.context.includes(outline.context) ? later : undefined);
    return { address, record: encodeRecord(whole ?? withStoredValues(stored, outline)) };
  }

  /** The addresses of a collection's elements of one type that this node keeps in hints, ascending. */
  hintedElements(keyAddress: Uint8Array, code: number): Iterable<Buffer> {
    return this.#deps.hints.elements(keyAddress, code);
  }

  #fromHints(address: Uint8Array): Buffer | undefined {
    let all: DottedRecord | undefined;
    for (const bytes of this.#deps.hints.records(address)) {
      all = this.#deps.rules.merge(address, all, decodeTrustedRecord(bytes));
    }
    return all === undefined ? undefined : encodeRecord(all);
  }

  /** The slot's tenure ends: this node may not hold all that it issued in it. */
  retire(slot: number): void {
    const batch = new WriteBatch();
    this.#deps.dots.retire(slot, 'failed-read', batch);
    this.#deps.engine.commit(batch, 'memory', (error) => {
      if (error !== undefined) this.#deps.dots.unsaved(slot);
    });
  }

  /** Values of the slot from before this time may have been deleted since (old-values.ts). 0: there are none. */
  doubtedBefore(slot: number): HybridTime {
    return this.#deps.copies.isUnconfirmed(slot) ? this.#deps.stable() : 0;
  }

  countRefusal(reason: string): void {
    if (reason === 'generation') this.counters.otherGeneration++;
    else this.counters.refused++;
  }

  isLate({ slot, sending }: Planned): boolean {
    if (sending === undefined || sending.repeated) return false;
    const latest = this.#othersWroteAt[slot] as number;
    return latest >= sending.since && !this.isOfWrongClocks(latest);
  }

  /** Whether the time is far ahead of this node's clock, which means that the clocks were ahead and were set back. */
  isOfWrongClocks(time: HybridTime): boolean {
    const { hybrid } = this.#deps.dots;
    return time > hybrid.highWater && !hybrid.believes(time, this.#deps.clock.wallMs());
  }

  noteOthers(slot: number, record: DottedRecord): void {
    this.noteOthersAt(slot, this.#deps.dots.latestOfOthers(record));
  }

  /** `latest`: the time of a received value that another node has coordinated, or 0. */
  noteOthersAt(slot: number, latest: HybridTime): void {
    const known = this.#othersWroteAt[slot] as number;
    if (latest > known ? !this.isOfWrongClocks(latest) : this.isOfWrongClocks(known))
      this.#othersWroteAt[slot] = latest;
  }

  /** Called when a batch was refused: resets the slot's in-memory state to what the engine holds. */
  undo(slot: number): void {
    this.#deps.keeper.forget(slot);
    this.#deps.dots.unsaved(slot);
  }

  /** For an element: what was not removed with its collection; undefined if all of it was. */
  notRemoved(address: Uint8Array, record: DottedRecord, mode?: ReadMode): DottedRecord | undefined {
    if (!isElement(address)) return record;
    const keyAddress = keyAddressOf(address);
    const { removed, reruns } = this.#deps.summaries.of(keyAddress, mode);
    if (removed.isEmpty && reruns.size === 0) return record;
    const own = withoutFirstRuns(record, reruns, address.subarray(keyAddress.length));
    return own && withoutRemoved(own, removed);
  }

  /** `record` must be the locally stored record. */
  mayForget(address: Uint8Array, record: DottedRecord): boolean {
    return this.isForgotten(record) && !this.#deps.summaries.needsKey(address, record);
  }

  isForgotten(record: DottedRecord): boolean {
    return isForgotten(record, this.#deps.stable(), this.#deps.clock.wallMs());
  }

  /** The record without former actors, as other nodes may already have it: see `withoutFormerActors`. */
  present(record: DottedRecord): DottedRecord {
    return withoutFormerActors(record, this.#deps.stable());
  }

  /** A state that names a dot of this node's own which is not held here means that something was lost: the tenure ends. */
  checkTenure(batch: WriteBatch, slot: number, mine: DottedRecord | undefined, theirs: DottedRecord): void {
    if (this.#deps.dots.observe(slot, theirs.context, mine?.context, batch)) this.#deps.probe('tenure-lost');
  }

  /** Keeps a record that this node has made as a fallback. `targets`: those that its write gives hints to. */
  putAsFallback(batch: WriteBatch, targets: readonly string[], address: Uint8Array, record: Uint8Array): void {
    this.#deps.probe('coordinate-as-fallback');
    // A hint for another data centre does not keep the write for any owner in this one.
    const isForOwner = targets.some((target) => datacenterOf(target) === undefined);
    const [first = ''] = this.#deps.placement.near.row(slotOfAddress(address));
    for (const target of isForOwner ? targets : [first, ...targets]) this.putHint(batch, target, address, record);
  }

  /** An owner stores a reference. Any other node stores the state, merged with its existing hint for that target. */
  putHint(batch: WriteBatch, target: string, address: Uint8Array, record: Uint8Array): void {
    this.counters.hintsStored++;
    const { hints, placement } = this.#deps;
    const slot = slotOfAddress(address);
    if (!placement.isHolder(slot, target)) this.events.onMisplacedHint();
    const kept = hints.record(address, target);
    // A hint that this node stored before it became an owner may be the only copy.
    if (kept === undefined && placement.holds(slot)) return hints.put(batch, target, address, NOTHING);
    const whole = this.#wholeOf({ address, record }).record;
    const state =
      kept === undefined ? whole : encodeRecord(mergeRecords(decodeTrustedRecord(kept), decodeTrustedRecord(whole)));
    hints.put(batch, target, address, state);
  }
}
