/**
 * Hints in the engine: writes kept for absent owners, one per (record, target).
 *
 *   key    storage key of the record in the family `hints`, then the target
 *   value  hint id u64 | record bytes; no record bytes = by reference: this node is an owner itself and holds the record
 *
 * A marker per (target, slot) in the node-local area says where hints may be, so that a start need not look through every
 * slot. It is written with every hint and removed when a scan finds none.
 *
 * A hint of an older generation of its database is ignored, and is deleted when that generation is swept.
 */
import { Buffer } from 'node:buffer';
import { type Cursor, type Engine, WriteBatch } from '@kvd/lsm';
import {
  databaseOfAddress,
  FAMILY,
  type Hint,
  hintKey,
  hintKeyEnd,
  type HintLimits,
  type HintListing,
  hintPrefix,
  type HybridTime,
  localKey,
  parseHintKey,
  prefixEnd,
  slotOfAddress,
  storageKey,
} from '@kvd/replication';
import { uint32At, writeUint64 } from '@kvd/replication/internal';
import type { DatabaseEngine } from './records/databases-in-use.ts';
import { fitsEngine, isCurrent } from './records/known-address.ts';
import { recentBytes } from './records/old-values.ts';

const ID_BYTES = 8;
const EMPTY = Buffer.alloc(0);
const MARKERS = localKey(FAMILY.nodeState, Buffer.from('hinted/'));

/** One call of `take` skips at most this many hints for other targets, which takes a few milliseconds. */
const PASSED_MAX = 500;
/** Scanning an empty range costs as much as skipping this many hints. */
const EMPTY_RANGE = 8;
/** Fewer hints are not worth a round trip and two syncs. */
const TAKEN_MIN = 16;
/** The most keys that a search remembers. With more, the slot is searched again. */
const FOUND_MAX = 1024;
/** The memory for keys of new hints. Once it is used up, and until no hint is left, slots have to be searched. */
const LISTED_BYTES_MAX = 8 * 1024 * 1024;
const LISTED_OVERHEAD_BYTES = { slot: 256, key: 64 } as const;
/** Sorts after all keys of hints. */
const WHOLE = Buffer.of(0xff);

/**
 * How far a slot has been searched for one target's hints. Another target that has been away for hours may have any
 * number of hints in between. Those are skipped only once, some in each turn, and not again for each batch.
 *
 * A slot that had no hints needs no search, which would read a block of every level: its hints are listed as they come.
 */
interface Search {
  /** Keys of the target's hints up to `upTo`, as latin1, and their ids. Some may have been removed since. */
  readonly found: Map<string, number>;
  upTo: Buffer;
}

interface Asked {
  readonly target: string;
  readonly aside: HintLimits['aside'];
  /** False: no more are wanted. */
  readonly each: (hint: Hint) => boolean;
}

export interface HintStoreDependencies extends DatabaseEngine {
  /** Larger than any id of an earlier incarnation. */
  readonly firstId: number;
  /** In a restored directory, values from before this time were delivered or deleted long ago (old-values.ts). */
  readonly old?: () => HybridTime;
}

export class HintStore {
  readonly #deps: HintStoreDependencies;
  /** Slots with hints, by target. `undefined`: not searched. */
  readonly #slots = new Map<string, Map<number, Search | undefined>>();
  #nextId: number;
  #listedBytes = 0;

  constructor(dependencies: HintStoreDependencies) {
    this.#deps = dependencies;
    this.#nextId = dependencies.firstId;
  }

  load(): void {
    this.#scan(MARKERS, (key) => {
      const end = key.length - 2;
      this.#note(key.toString('latin1', MARKERS.length, end), key.readUInt16BE(end));
    });
  }

  targets(): string[] {
    return [...this.#slots.keys()].sort();
  }

  /** Writes all markers again, because the stored ones may be lost. */
  save(batch: WriteBatch): void {
    for (const [target, slots] of this.#slots) for (const slot of slots.keys()) batch.put(marker(target, slot), EMPTY);
  }

  /**
   * Restores the slot's markers after corruption. Deletions may be lost too, so delivered hints may reappear without a
   * marker. `cursor` ranges over all slots.
   */
  markAgain(slot: number, batch: WriteBatch, cursor: Cursor): void {
    const marked = new Set<string>();
    for (const prefix of this.#prefixes(slot)) {
      cursor.seek(prefix);
      while (cursor.next() && cursor.key.subarray(0, prefix.length).equals(prefix)) {
        const { target } = parseHintKey(cursor.key);
        if (marked.has(target)) continue;
        marked.add(target);
        batch.put(marker(target, slot), EMPTY);
        this.#note(target, slot);
      }
    }
  }

  /** The number of slots that may have hints for the target. */
  slotsOf(target: string): number {
    return this.#slots.get(target)?.size ?? 0;
  }

  /** The slots that may have hints for the target. */
  slotsWith(target: string): readonly number[] {
    return [...(this.#slots.get(target)?.keys() ?? [])];
  }

  /** Deletes the slot's hints by reference, in the batch that drops the records they refer to. */
  dropReferences(slot: number, batch: WriteBatch): void {
    if (!this.anyIn(slot)) return;
    for (const prefix of this.#prefixes(slot)) {
      this.#scan(prefix, (key, value) => {
        if (value.length === ID_BYTES) batch.delete(key);
      });
    }
  }

  /** Puts a hint into the batch. `record` empty: by reference. */
  put(batch: WriteBatch, target: string, address: Uint8Array, record: Uint8Array): void {
    const id = this.#nextId++;
    const value = Buffer.allocUnsafe(ID_BYTES + record.length);
    writeUint64(value, 0, id);
    value.set(record, ID_BYTES);
    this.#deps.databases.use(databaseOfAddress(address), batch);
    const key = hintKey(address, target);
    batch.put(key, value);
    const slot = slotOfAddress(address);
    batch.put(marker(target, slot), EMPTY);
    this.#note(target, slot, key, id);
  }

  /** The state kept for that target, `undefined` if none or by reference. */
  record(address: Uint8Array, target: string): Buffer | undefined {
    if (!this.#slots.get(target)?.has(slotOfAddress(address))) return undefined;
    const value = this.#deps.engine.getSync(hintKey(address, target));
    return value === undefined || value.length === ID_BYTES
      ? undefined
      : this.#recent(idOf(value), recordOfHint(value));
  }

  /** States kept here of one record, for whichever target. */
  records(address: Uint8Array): Buffer[] {
    const found: Buffer[] = [];
    // This runs for every record that this node does not own. Usually the slot has no hints, so skip the scan.
    if (!this.anyIn(slotOfAddress(address)) || !fitsEngine(address)) return found;
    this.#scan(hintPrefix(address), (_key, value) => {
      const record = value.length > ID_BYTES ? this.#recent(idOf(value), recordOfHint(value)) : undefined;
      if (record !== undefined) found.push(record);
    });
    return found;
  }

  /** The addresses of a collection's elements of one type that have hints, ascending. */
  *elements(keyAddress: Uint8Array, code: number): Generator<Buffer> {
    const prefix = storageKey(keyAddress, FAMILY.hints, Buffer.of(code));
    using cursor = this.#deps.engine.cursor({ gte: prefix, lt: prefixEnd(prefix) });
    let last: Buffer | undefined;
    while (cursor.next()) {
      const { address } = parseHintKey(cursor.key);
      if (!last?.equals(address)) yield (last = address);
    }
  }

  /**
   * Lists the target's hints within the limits, from all slots or from `slots`. `held` returns the record of a hint by
   * reference, which counts towards the limits like any record sent. If that record is gone, the hint is deleted. An
   * incomplete call has searched only a part; the next call continues from there. Once it has some hints, it ends
   * with the first slot after which `shouldYield` is true.
   */
  take(
    target: string,
    limits: HintLimits,
    held: (address: Uint8Array) => Uint8Array | undefined,
    slots: Iterable<number> = this.#slots.get(target)?.keys() ?? [],
    shouldYield: () => boolean = () => false,
  ): HintListing {
    const taken: Hint[] = [];
    const idle = new WriteBatch();
    let bytes = 0;
    const take = (hint: Hint): boolean => {
      if (limits.aside?.has(hint.id)) return true;
      const record = hint.record.length === 0 ? held(hint.address) : this.#recent(hint.id, hint.record);
      if (record === undefined) {
        idle.delete(hintKey(hint.address, target));
        return idle.count < PASSED_MAX;
      }
      taken.push({ ...hint, record });
      bytes += record.length + hint.address.length;
      return taken.length < limits.count && bytes < limits.bytes;
    };
    const asked = { target, aside: limits.aside, each: take };
    let left = PASSED_MAX;
    for (const slot of slots) {
      left = taken.length >= TAKEN_MIN && shouldYield() ? 0 : this.#search(slot, left, asked);
      if (left <= 0) break;
      if (this.#slots.get(target)?.get(slot)?.found.size !== 0) continue;
      this.#forget(target, slot, idle);
    }
    if (idle.count > 0) this.#deps.engine.commit(idle, 'os', () => {});
    return { hints: taken, complete: left > 0 };
  }

  /**
   * Removes, in the batch, the hints that have not changed since their delivery. Returns their slots. Call `unsaved` if the
   * batch is not committed.
   */
  remove(batch: WriteBatch, hints: readonly Hint[]): Set<number> {
    const slots = new Set<number>();
    for (const hint of hints) {
      const at = hintKey(hint.address, hint.target);
      const [slot, name] = [slotOfAddress(hint.address), at.toString('latin1')];
      const found = this.#slots.get(hint.target)?.get(slot)?.found;
      if ((found?.get(name) ?? this.#storedId(at)) !== hint.id) continue;
      found?.delete(name);
      batch.delete(at);
      slots.add(slot);
    }
    return slots;
  }

  /** The removal of these hints has failed. */
  unsaved(hints: readonly Hint[]): void {
    for (const { target, address } of hints) this.#note(target, slotOfAddress(address));
  }

  #storedId(key: Buffer): number | undefined {
    const value = this.#deps.engine.getSync(key);
    return value && idOf(value);
  }

  /**
   * Calls `each` with the target's hints until it returns false. Hints in `aside` are not read again. Skips at most
   * `left` hints for other targets. Returns how much of `left` remains for the next slot; 0 or less ends the search for
   * this turn.
   */
  #search(slot: number, left: number, { target, aside, each }: Asked): number {
    const { generations } = this.#deps;
    const search = this.#slots.get(target)?.get(slot) ?? { found: new Map(), upTo: EMPTY };
    this.#slots.get(target)?.set(slot, search);
    const { found } = search;
    for (const [name, id] of found) {
      if (aside?.has(id)) continue;
      const key = Buffer.from(name, 'latin1');
      const value = isCurrent(key, generations) ? this.#deps.engine.getSync(key) : undefined;
      if (value === undefined) {
        found.delete(name);
        continue;
      }
      const hint = hintOf(key, value);
      // The batch with the listed hint may have been refused.
      if (hint.id !== id) found.set(name, hint.id);
      if (!each(hint)) return 0;
    }
    if (search.upTo === WHOLE) return left - Number(found.size === 0);
    const ending = hintKeyEnd(target);
    for (const prefix of this.#prefixes(slot)) {
      const end = prefixEnd(prefix) as Buffer;
      if (Buffer.compare(search.upTo, end) >= 0) continue;
      const from = Buffer.compare(search.upTo, prefix) > 0 ? search.upTo : prefix;
      using cursor = this.#deps.engine.cursor({ gt: from, lt: end });
      while (cursor.next()) {
        const { key } = cursor;
        search.upTo = key;
        if (key.subarray(-ending.length).equals(ending)) {
          const hint = hintOf(key, cursor.value);
          found.set(key.toString('latin1'), hint.id);
          if (!each(hint)) return 0;
        } else if (--left <= 0) return 0;
      }
      search.upTo = end;
      if (found.size === 0) left -= EMPTY_RANGE;
    }
    return left;
  }

  #scan(prefix: Buffer, each: (key: Buffer, value: Buffer) => void): void {
    using cursor = this.#deps.engine.cursor({ gte: prefix, lt: prefixEnd(prefix) });
    while (cursor.next()) each(cursor.key, cursor.value);
  }

  #prefixes(slot: number): readonly Buffer[] {
    return this.#deps.databases.prefixes(slot, FAMILY.hints, this.#deps.generations);
  }

  /** A hint that was stored since this start came from a node that is up to date. */
  #recent<Bytes extends Uint8Array>(id: number, record: Bytes): Bytes | Buffer | undefined {
    const { firstId, old } = this.#deps;
    return id >= firstId ? record : recentBytes(record, old?.() ?? 0);
  }

  anyIn(slot: number): boolean {
    for (const slots of this.#slots.values()) if (slots.has(slot)) return true;
    return false;
  }

  /** `key` and `id` identify the new hint. Without them, any number of hints may be new. */
  #note(target: string, slot: number, key: Buffer = EMPTY, id: number = 0): void {
    const slots = this.#slots.get(target) ?? new Map<number, Search | undefined>();
    this.#slots.set(target, slots);
    const isNew = !slots.has(slot);
    const search = isNew ? { found: new Map<string, number>(), upTo: WHOLE } : slots.get(slot);
    if (search === undefined) return;
    const isWhole = search.upTo === WHOLE;
    if (!isWhole && Buffer.compare(key, search.upTo) > 0) return;
    if (isWhole) this.#listedBytes += key.length + LISTED_OVERHEAD_BYTES.key + (isNew ? LISTED_OVERHEAD_BYTES.slot : 0);
    const isListed =
      key.length > 0 && search.found.size < FOUND_MAX && !(isWhole && this.#listedBytes > LISTED_BYTES_MAX);
    if (isListed) search.found.set(key.toString('latin1'), id);
    slots.set(slot, isListed ? search : undefined);
  }

  /** Removes a marker under which no hint was found. */
  #forget(target: string, slot: number, batch: WriteBatch): void {
    const slots = this.#slots.get(target);
    slots?.delete(slot);
    if (slots?.size === 0) this.#slots.delete(target);
    if (this.#slots.size === 0) this.#listedBytes = 0;
    batch.delete(marker(target, slot));
  }
}

/** False if the engine has no hints in the current generations. */
export function mayHaveHints(engine: Engine): boolean {
  using cursor = engine.cursor({ gte: MARKERS, lt: prefixEnd(MARKERS) });
  return cursor.next();
}

function hintOf(key: Buffer, value: Buffer): Hint {
  const { address, target } = parseHintKey(key);
  return { id: idOf(value), address, target, record: value.length === ID_BYTES ? EMPTY : recordOfHint(value) };
}

function idOf(value: Buffer): number {
  return uint32At(value, 0) * 2 ** 32 + uint32At(value, 4);
}

/** What a stored hint keeps of its record; empty: by reference. */
export function recordOfHint(value: Buffer): Buffer {
  return value.subarray(ID_BYTES);
}

function marker(target: string, slot: number): Buffer {
  const key = Buffer.allocUnsafe(MARKERS.length + target.length + 2);
  key.set(MARKERS);
  for (let at = 0; at < target.length; at++) key[MARKERS.length + at] = target.charCodeAt(at);
  key[key.length - 2] = slot >>> 8;
  key[key.length - 1] = slot;
  return key;
}
