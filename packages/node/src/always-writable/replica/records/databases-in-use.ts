/**
 * The databases in which this node keeps, or has kept, records or hints. Scans of a slot look only at these, so unused
 * databases cost nothing.
 *
 *   node-local area   `database/`, database u16 → nothing
 *
 * The mark is put into the batch of the first write to the database, and never taken away. Database 0 needs none.
 */
import { Buffer } from 'node:buffer';
import type { Engine, WriteBatch } from '@kvd/lsm';
import { FAMILY, type Family, familyPrefix, localKey, prefixEnd } from '@kvd/replication';
import type { Generations } from './known-address.ts';

const NAME = 'database/';
const MARKS = localKey(FAMILY.nodeState, Buffer.from(NAME));
const NOTHING = Buffer.alloc(0);

export class DatabasesInUse {
  #list: readonly number[] = [0];
  /** Bits of databases whose mark is in the engine, or in a batch that it has taken. */
  #marked = 1;
  #onUse: (database: number) => void = () => {};

  load(engine: Engine): void {
    using cursor = engine.cursor({ gte: MARKS, lt: prefixEnd(MARKS) });
    while (cursor.next()) this.#add(cursor.key.readUInt16BE(MARKS.length));
  }

  /** Called when something is to be kept in a database for the first time. */
  onUse(listener: (database: number) => void): void {
    this.#onUse = listener;
  }

  /** Ascending. */
  get list(): readonly number[] {
    return this.#list;
  }

  /** The key prefixes of one family of a slot, in the current generation of each database, in ascending order. */
  prefixes(slot: number, family: Family, generations: Generations): Buffer[] {
    return this.#list.map((keyspace) =>
      familyPrefix({ slot, keyspace, generation: generations.generationOf(keyspace) }, family),
    );
  }

  /** Notes that this batch stores something in the database. */
  use(database: number, batch: WriteBatch): void {
    if ((this.#marked & (1 << database)) !== 0) return;
    const isNew = !this.#list.includes(database);
    batch.put(markOf(database), NOTHING);
    this.#add(database);
    if (isNew) this.#onUse(database);
  }

  /** Called when a batch was refused. It may have held a mark, so all marks will be written again. */
  unsaved(): void {
    this.#marked = 1;
  }

  /** Writes all marks again, because the stored ones may be lost. */
  save(batch: WriteBatch): void {
    for (const database of this.#list) if (database !== 0) batch.put(markOf(database), NOTHING);
  }

  #add(database: number): void {
    this.#marked |= 1 << database;
    if (!this.#list.includes(database)) this.#list = [...this.#list, database].sort((a, b) => a - b);
  }
}

function markOf(database: number): Buffer {
  return localKey(FAMILY.nodeState, Buffer.from([...Buffer.from(NAME), database >>> 8, database & 0xff]));
}

/** The engine, with the databases that it holds. */
export interface DatabaseEngine {
  readonly engine: Engine;
  readonly databases: DatabasesInUse;
  readonly generations: Generations;
}
