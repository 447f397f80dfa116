/**
 * Deletes collections whose header has outlived their last element, so that they leave the disk. That
 * happens when the last field of a hash expires, or when two nodes each remove one of the last two elements.
 *
 *   summaries.ts notes the key in the index `emptied/` ─► still empty here? ─► a command that changes no element
 *
 * The delete is an ordinary write at the slot's coordinator: any write command deletes a collection that it finds
 * empty, unless other owners may hold more (replica/transactions/transaction.ts). An entry stays until the header is gone or the
 * collection has elements again.
 *
 * With several data centres the delete waits for the stable time, because another one may have extended a field's life.
 */
import { Buffer } from 'node:buffer';
import { WriteBatch } from '@kvd/lsm';
import {
  type CommandsOperation,
  decodeAddress,
  decodeTrustedRecord,
  FAMILY,
  newestTimeOf,
  slotOfAddress,
  storageKey,
  wallMsOf,
  winner,
} from '@kvd/replication';
import type { DueRecord, ExpiryIndex } from '../../replica/records/expiry-index.ts';
import { AT_ONCE } from '../../replica/collections/summaries.ts';
import { BackgroundJob } from '../../../resources/background.ts';
import type { JobDependencies } from '../../replica/dependencies.ts';

const LOOK_EVERY_MS = 2000;
const KEYS_PER_STEP = 32;
/** The other owners leave the key to the first one for this long. */
const STANDBY_MS = 2000;
const RETRY_MS = 30_000;

/**
 * The consistency of the delete. A coordinator takes a collection for empty only after it has compared N - W + 1
 * owners. Clients may have written with any W, so all owners must be compared.
 */
export const AFTER_ALL_OWNERS = { w: 1, pw: 0, dw: 0 } as const;

export interface EmptiedCollectionsDependencies extends JobDependencies<'summaries' | 'placement' | 'stable'> {
  readonly emptied: ExpiryIndex;
  /** Sends the operation as a client's would be sent, and calls `done` whatever its outcome. */
  readonly write: (database: number, key: Uint8Array, operation: CommandsOperation, done: () => void) => void;
  readonly nowMs: () => number;
}

export class EmptiedCollections {
  readonly #deps: EmptiedCollectionsDependencies;
  readonly #next: BackgroundJob;
  /** True while the next step is a long time away. */
  #isIdle = false;

  constructor(dependencies: EmptiedCollectionsDependencies) {
    this.#deps = dependencies;
    this.#next = new BackgroundJob(dependencies, () => this.#step());
  }

  start(): void {
    this.#deps.summaries.onEmptied = () => this.#isIdle && this.#next.soon();
    this.#idle();
  }

  stop(): void {
    this.#next.stop();
  }

  #idle(): void {
    this.#isIdle = true;
    this.#next.after(LOOK_EVERY_MS);
  }

  #step(): void {
    this.#isIdle = false;
    const { engine, emptied, databases } = this.#deps;
    const untilMs = Math.max(AT_ONCE, Math.min(this.#deps.nowMs(), this.#settledMs()));
    let due: readonly DueRecord[];
    try {
      due = databases.list.flatMap((database) => emptied.due(database, untilMs, KEYS_PER_STEP));
    } catch (error) {
      this.#deps.engine.report(error);
      return this.#idle();
    }
    if (due.length === 0) return this.#idle();
    const batch = new WriteBatch();
    const toDelete = due.filter((entry) => this.#take(batch, entry));
    engine.commit(batch, 'os', (error) => {
      if (error !== undefined || this.#next.isStopped) return this.#idle();
      let open = toDelete.length;
      if (open === 0) this.#next.soon();
      for (const { address } of toDelete) this.#delete(address, () => --open === 0 && this.#next.soon());
    });
  }

  /**
   * The coordinator does not ask other data centres. They may have extended a field's life, or a header may have
   * arrived from there before its elements. So a key is deleted only once all that happened before it was found empty
   * is known everywhere.
   */
  #settledMs(): number {
    return this.#isAlone ? Infinity : wallMsOf(this.#deps.stable()) - 1;
  }

  /** Whether there is no other data centre. */
  get #isAlone(): boolean {
    return this.#deps.placement.ring.datacenters.size <= 1;
  }

  /** Removes the entry or moves it to a later time. True: the key should be deleted now. */
  #take(batch: WriteBatch, { address, atMs }: DueRecord): boolean {
    const { emptied, placement } = this.#deps;
    emptied.remove(batch, address, atMs);
    const state = this.#stateOf(address);
    if (state === 'done') return false;
    const isFirst = placement.near.row(slotOfAddress(address))[0] === placement.self;
    const isTurn = atMs !== AT_ONCE || (isFirst && this.#isAlone);
    const delayMs = isTurn ? RETRY_MS : STANDBY_MS;
    emptied.put(batch, { address, atMs: Math.floor(this.#deps.nowMs()) + delayMs, endsKey: false });
    return isTurn && state === 'empty';
  }

  #stateOf(address: Uint8Array): 'done' | 'empty' | 'unknown' {
    const { engine, summaries, placement } = this.#deps;
    try {
      const held = placement.holds(slotOfAddress(address)) && engine.getSync(storageKey(address, FAMILY.records));
      const record = held ? decodeTrustedRecord(held) : undefined;
      const header = record && winner(record, this.#deps.nowMs());
      if (record === undefined || header?.collection !== 'mark') return 'done';
      const live = summaries.liveOf(address, header.bytes[0] as number);
      if (live !== undefined && live > 0) return 'done';
      return live === 0 && wallMsOf(newestTimeOf(record)) <= this.#settledMs() ? 'empty' : 'unknown';
    } catch {
      // Scrubbing and reads report the corruption, and the record is repaired.
      return 'unknown';
    }
  }

  #delete(address: Uint8Array, done: () => void): void {
    const { key, keyspace } = decodeAddress(address);
    // The range of ranks is empty. On a collection of another type that has elements, the command fails.
    const commands = [[Buffer.from('ZREMRANGEBYRANK'), key, Buffer.from('1'), Buffer.from('0')]];
    this.#deps.write(keyspace, key, { type: 'commands', commands, protocol: 2, isReadOnly: false, watched: [] }, done);
  }
}
