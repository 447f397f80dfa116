/** The records and hints of several members' checkpoints, as one sequence in the order of their addresses. */
import type { Buffer } from 'node:buffer';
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
  type KeyspaceTable,
  mergeRecords,
  parseHintKey,
  SLOT_MAX,
  slotOfAddress,
  slotPrefix,
  storageKey,
} from '@kvd/replication';

/** The id before a hint's record. */
const HINT_ID_BYTES = 8;

export class MergedRecords implements Disposable {
  readonly #sources: readonly Source[];

  /**
   * `table` says which generation of each database is current. The others are left out. Pass `slot` to read only that
   * one: otherwise the search for the first hint may visit every slot.
   */
  constructor(engines: readonly Engine[], table: KeyspaceTable, slot?: number) {
    const range = { gte: slotPrefix(slot ?? 0), lt: slotPrefix((slot ?? SLOT_MAX) + 1) };
    const families = [FAMILY.records, FAMILY.hints];
    this.#sources = engines.flatMap((engine) =>
      families.map((family) => new Source(engine.cursor(range), family, table)),
    );
  }

  /** The next address; undefined at the end. */
  get address(): Buffer | undefined {
    let least: Buffer | undefined;
    for (const { address } of this.#sources)
      if (address !== undefined && (least === undefined || address.compare(least) < 0)) least = address;
    return least;
  }

  /** Moves past the next address, which the caller has just read, and returns the merge of all its copies. */
  take(address: Buffer): DottedRecord {
    let [merged, last]: [DottedRecord?, Buffer?] = [];
    for (const source of this.#sources) {
      while (source.address?.equals(address)) {
        const bytes = source.take();
        if (last?.equals(bytes)) continue;
        merged = merged === undefined ? decodeRecord(bytes) : mergeRecords(merged, decodeRecord(bytes));
        last = bytes;
      }
    }
    return merged as DottedRecord;
  }

  /** Moves forward to the first address at or after `bound`: the address of a key, or the end of one's elements. */
  skipTo(bound: Buffer): void {
    for (const source of this.#sources)
      if (source.address !== undefined && source.address.compare(bound) < 0) source.seek(bound);
  }

  [Symbol.dispose](): void {
    for (const source of this.#sources) source.close();
  }
}

/** One family of one checkpoint. */
class Source {
  address: Buffer | undefined;
  readonly #cursor: Cursor;
  readonly #family: Family;
  readonly #table: KeyspaceTable;

  constructor(cursor: Cursor, family: Family, table: KeyspaceTable) {
    this.#cursor = cursor;
    this.#family = family;
    this.#table = table;
    this.#advance();
  }

  take(): Buffer {
    const { value } = this.#cursor;
    this.#advance();
    return this.#family === FAMILY.hints ? value.subarray(HINT_ID_BYTES) : value;
  }

  seek(bound: Buffer): void {
    this.#cursor.seek(storageKey(bound, this.#family));
    this.#advance();
  }

  close(): void {
    this.#cursor.close();
  }

  #advance(): void {
    const cursor = this.#cursor;
    this.address = undefined;
    while (this.address === undefined && cursor.next()) {
      const { key } = cursor;
      const [slot, database] = [slotOfAddress(key), databaseOfAddress(key)];
      const prefix = this.#prefix(slot, database);
      const order = key.compare(prefix, 0, prefix.length, 0, Math.min(key.length, prefix.length));
      if (order !== 0) cursor.seek(order < 0 ? prefix : this.#prefix(slot, database + 1));
      else if (this.#family === FAMILY.records) this.address = addressOfStorageKey(key, FAMILY.records);
      // A hint without a record refers to the checkpoint's own one.
      else if (cursor.valueView.length > HINT_ID_BYTES) this.address = parseHintKey(key).address;
    }
  }

  #prefix(slot: number, keyspace: number): Buffer {
    if (keyspace >= DATABASES) return this.#prefix(slot + 1, 0);
    return familyPrefix({ slot, keyspace, generation: this.#table.generationOf(keyspace) }, this.#family);
  }
}
