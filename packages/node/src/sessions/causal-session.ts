/**
 * Implements CAUSAL ON. Within one connection, a read of a key always reflects what the connection has read or written
 * before (read your writes, monotonic reads). This holds for any R, and whichever replica answers.
 *
 * For each key, in one database and one generation of it, the session keeps the context that it has seen.
 * always-writable/commands/causal-requests.ts makes reads wait for that context. The table is bounded. Once a key is
 * dropped from it, the session no longer knows what it has seen of that key. From then on, keys that are not in the
 * table are read from all N owners, and none of these may be possibly stale.
 *
 * A context that was seen long ago is no longer required: its writes are on all owners, and its deletes may be
 * forgotten.
 */
import { Buffer } from 'node:buffer';
import { decodeRecordContext, type HybridTime, leafBytes, murmur3, VersionVector } from '@kvd/replication';
import type { DatabasePlace } from '../cluster/databases/database-layout.ts';

/** The most keys whose context a session remembers. */
const KEYS_MAX = 4096;
const HASH_SEED = 0x63617573;

interface Seen {
  readonly context: VersionVector;
  /** When the context was last updated. */
  readonly mark: HybridTime;
}

interface Marks extends DatabasePlace {
  mark(): HybridTime;
  isStable(mark: HybridTime): boolean;
}

export class CausalSession {
  /** The contexts in order of use, with the most recent last. */
  readonly #seen = new Map<string, Seen>();
  readonly #keysMax: number;
  /** True once a key was evicted from `#seen`. From then on, the session may have seen a key that `#seen` lacks. */
  isForgetful = false;

  constructor(keysMax = KEYS_MAX) {
    this.#keysMax = keysMax;
  }

  get size(): number {
    return this.#seen.size;
  }

  /**
   * Remembers the context of a record that was read at a coordinator, in the given generation of its database. Returns
   * false, and remembers nothing, if the record may lack a write that the session has seen.
   */
  observe(marks: Marks, generation: number, key: Uint8Array, record: Uint8Array | undefined): boolean {
    const name = nameOf(marks.database, generation, key);
    const seen = this.#seen.get(name);
    const context = record === undefined ? VersionVector.EMPTY : decodeRecordContext(record);
    if (seen === undefined ? this.isForgetful : !marks.isStable(seen.mark) && !context.includes(seen.context))
      return false;
    if (record !== undefined) this.#note(marks, name, context);
    return true;
  }

  /** Returns the context that the session has seen for the key, or undefined if it remembers none. */
  seenOf(database: number, generation: number, key: Uint8Array): Seen | undefined {
    return this.#seen.get(nameOf(database, generation, key));
  }

  /** Remembers the context of a record that one of the session's requests has read or written. */
  saw(marks: Marks, generation: number, key: Uint8Array, context: VersionVector): void {
    this.#note(marks, nameOf(marks.database, generation, key), context);
  }

  #note(marks: Marks, name: string, context: VersionVector): void {
    const before = this.#seen.get(name);
    this.#seen.delete(name);
    const isKnown = before !== undefined && !marks.isStable(before.mark);
    this.#seen.set(name, { context: isKnown ? before.context.join(context) : context, mark: marks.mark() });
    if (this.#seen.size <= this.#keysMax) return;
    const [oldest] = this.#seen.keys();
    this.#seen.delete(oldest as string);
    this.isForgetful = true;
  }
}

/**
 * Returns the string under which the session remembers a key's context. It includes the database's generation, so that
 * nothing seen before a flush applies afterwards. The key is hashed to keep the string short. If two keys collide,
 * their reads only wait needlessly for each other's writes.
 */
function nameOf(database: number, generation: number, key: Uint8Array): string {
  const hash = Buffer.from(leafBytes(murmur3(key, key.length, HASH_SEED))).toString('latin1');
  return `${database} ${generation} ${hash}`;
}
