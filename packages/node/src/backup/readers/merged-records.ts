/** The records and hints of several members' checkpoints, as one sequence in the order of their addresses. */
import { Buffer } from 'node:buffer';
import type { Cursor, Engine } from '@kvd/lsm';
import {
  addressOfStorageKey,
  DATABASES,
  databaseOfAddress,
  decodeRecord,
  type DottedRecord,
  FAMILY,
  type Family,
  familyPrefix,
  generationOfAddress,
  mergeRecords,
  parseHintKey,
  type ReplicaItem,
  SLOT_MAX,
  slotOfAddress,
  slotPrefix,
  storageKey,
} from '@kvd/replication';
import { type UnappliedBundle, unappliedBundles } from '../../always-writable/replica/long-writes/unapplied-bundles.ts';
import { mayHaveHints } from '../../always-writable/replica/hint-store.ts';

/** The id before a hint's record. */
const HINT_ID_BYTES = 8;

/** Which data of the checkpoints is read. */
export interface ReadGenerations {
  /** Undefined leaves the database out. */
  generationOf(database: number): number | undefined;
  /** The generations have been flushed, so the members no longer knew whether they had hints in them. */
  readonly areFlushed?: boolean;
}

export class MergedRecords implements Disposable {
  /** The next address; undefined at the end. */
  address: Buffer | undefined;
  readonly #sources: readonly Source[];
  /** The first `#holderCount` of these are at `address`. */
  readonly #holders: Source[] = [];
  #holderCount = 0;

  /** Pass `slot` to read only that one: otherwise the search for the first hint may visit every slot. */
  constructor(
    engines: readonly Engine[],
    generations: ReadGenerations,
    slot?: number,
    lastSlot: number = slot ?? SLOT_MAX,
  ) {
    const range = { gte: slotPrefix(slot ?? 0), lt: slotPrefix(lastSlot + 1) };
    const isWanted = (address: Uint8Array): boolean =>
      range.gte.compare(address) <= 0 &&
      range.lt.compare(address) > 0 &&
      generationOfAddress(address) === generations.generationOf(databaseOfAddress(address));
    this.#sources = engines.flatMap((engine) => {
      const families =
        generations.areFlushed || mayHaveHints(engine) ? [FAMILY.records, FAMILY.hints] : [FAMILY.records];
      return [
        ...families.map((family) => new FamilySource(engine.cursor(range), family, generations)),
        ...sortedBundles(engine).flatMap(({ address, items }) => (isWanted(address) ? new BundleSource(items) : [])),
      ];
    });
    this.#findNext();
  }

  /** Moves past the next address, which the caller has just read, and returns the merge of all its copies. */
  take(address: Buffer): DottedRecord {
    const taken = this.takeEncoded(address);
    return Buffer.isBuffer(taken) ? decodeRecord(taken) : taken;
  }

  /** Like `take`, but returns the record's bytes if all copies are equal. The caller owns them. */
  takeEncoded(address: Buffer): Buffer | DottedRecord {
    let merged: DottedRecord | undefined;
    let last: Buffer | undefined;
    for (let i = 0; i < this.#holderCount; i++) {
      const source = this.#holders[i] as Source;
      do {
        if (last === undefined || !last.equals(source.recordView)) {
          const { record } = source;
          if (last !== undefined) merged = mergeRecords(merged ?? decodeRecord(last), decodeRecord(record));
          last = record;
        }
        source.advance();
        // A record may have hints for several targets.
      } while (source.isOfHints && source.address?.equals(address));
    }
    this.#findNext();
    return merged ?? (last as Buffer);
  }

  /** Moves past the next address without reading its values. It may come again, if it has several hints. */
  pass(): void {
    for (let i = 0; i < this.#holderCount; i++) (this.#holders[i] as Source).advance();
    this.#findNext();
  }

  /** Moves forward to the first address at or after `bound`: the address of a key, or the end of one's elements. */
  skipTo(bound: Buffer): void {
    for (const source of this.#sources)
      if (source.address !== undefined && source.address.compare(bound) < 0) source.seek(bound);
    this.#findNext();
  }

  #findNext(): void {
    let least: Buffer | undefined;
    for (const source of this.#sources) {
      if (source.address === undefined) continue;
      const order = least === undefined ? -1 : Buffer.compare(source.address, least);
      if (order > 0) continue;
      if (order < 0) this.#holderCount = 0;
      this.#holders[this.#holderCount++] = source;
      least = source.address;
    }
    this.address = least;
  }

  [Symbol.dispose](): void {
    for (const source of this.#sources) source.close();
  }
}

/** Records in the order of their addresses. */
interface Source {
  /** Undefined at the end. */
  readonly address: Buffer | undefined;
  readonly isOfHints: boolean;
  readonly record: Buffer;
  /** Valid until the source moves. */
  readonly recordView: Buffer;
  seek(bound: Buffer): void;
  advance(): void;
  close(): void;
}

/** A checkpoint does not change, and is read many times. */
const SORTED_BUNDLES = new WeakMap<Engine, readonly UnappliedBundle[]>();

function sortedBundles(engine: Engine): readonly UnappliedBundle[] {
  const bundles =
    SORTED_BUNDLES.get(engine) ??
    unappliedBundles(engine).map(({ address, items }) => ({
      address,
      items: items.toSorted((a, b) => Buffer.compare(a.address, b.address)),
    }));
  SORTED_BUNDLES.set(engine, bundles);
  return bundles;
}

/** A long write of which the checkpoint may have only some records. */
class BundleSource implements Source {
  address: Buffer | undefined;
  readonly isOfHints = false;
  readonly #items: readonly ReplicaItem[];
  #at = -1;

  constructor(items: readonly ReplicaItem[]) {
    this.#items = items;
    this.advance();
  }

  get record(): Buffer {
    return Buffer.from((this.#items[this.#at] as ReplicaItem).record);
  }

  get recordView(): Buffer {
    return this.record;
  }

  seek(bound: Buffer): void {
    while (this.address !== undefined && this.address.compare(bound) < 0) this.advance();
  }

  advance(): void {
    const item = this.#items[++this.#at];
    this.address = item && Buffer.from(item.address);
  }

  close(): void {}
}

/** One family of one checkpoint. */
class FamilySource implements Source {
  address: Buffer | undefined;
  readonly isOfHints: boolean;
  readonly #cursor: Cursor;
  readonly #family: Family;
  readonly #generations: ReadGenerations;
  /** What the keys begin with in the run that is being read. */
  #prefix: Buffer;

  constructor(cursor: Cursor, family: Family, generations: ReadGenerations) {
    this.isOfHints = family === FAMILY.hints;
    this.#cursor = cursor;
    this.#family = family;
    this.#generations = generations;
    this.#prefix = this.#firstPrefix(0, 0);
    this.advance();
  }

  get record(): Buffer {
    return this.#recordIn(this.#cursor.value);
  }

  get recordView(): Buffer {
    return this.#recordIn(this.#cursor.valueView);
  }

  seek(bound: Buffer): void {
    this.#cursor.seek(storageKey(bound, this.#family));
    this.advance();
  }

  close(): void {
    this.#cursor.close();
  }

  advance(): void {
    const cursor = this.#cursor;
    this.address = undefined;
    while (this.address === undefined && cursor.next()) {
      const { key } = cursor;
      if (!startsWith(key, this.#prefix) && !this.#enterRun(key)) continue;
      if (!this.isOfHints) this.address = addressOfStorageKey(key, FAMILY.records);
      // A hint without a record refers to the checkpoint's own one.
      else if (cursor.valueView.length > HINT_ID_BYTES) this.address = parseHintKey(key).address;
    }
  }

  #recordIn(value: Buffer): Buffer {
    return this.isOfHints ? value.subarray(HINT_ID_BYTES) : value;
  }

  /** Returns whether the key is in a wanted run. If not, the cursor goes on to the next one. */
  #enterRun(key: Buffer): boolean {
    const [slot, database] = [slotOfAddress(key), databaseOfAddress(key)];
    this.#prefix = this.#firstPrefix(slot, database);
    if (startsWith(key, this.#prefix)) return true;
    // A slot ends with a few keys of its own state, which cost less to pass than a seek does.
    if (database >= DATABASES) return false;
    this.#cursor.seek(key.compare(this.#prefix) < 0 ? this.#prefix : this.#firstPrefix(slot, database + 1));
    return false;
  }

  /** Of the first wanted run from this place on. */
  #firstPrefix(slot: number, database: number): Buffer {
    for (let next = Math.min(database, DATABASES); next < 2 * DATABASES; next++) {
      const keyspace = next % DATABASES;
      const generation = this.#generations.generationOf(keyspace);
      if (generation !== undefined)
        return familyPrefix({ slot: next < DATABASES ? slot : slot + 1, keyspace, generation }, this.#family);
    }
    return slotPrefix(SLOT_MAX + 1);
  }
}

/** It compares from the end, where neighbouring keys differ. */
export function startsWith(bytes: Buffer, prefix: Buffer): boolean {
  if (bytes.length < prefix.length) return false;
  for (let at = prefix.length - 1; at >= 0; at--) if (bytes[at] !== prefix[at]) return false;
  return true;
}
