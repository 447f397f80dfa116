/**
 * This node's copy of the keyspace table: what is set for keys by their prefix, and the generation of each database.
 *
 *   change, merge ─► queue ─► one table ─► synced in the engine ─► current ─► listeners, then who waits
 *
 * Invariants: a table is current only once it is durable here, so that nothing is ever answered, refused or dropped on the
 * ground of one that a crash could take back. One commit is under way at a time; all that comes meanwhile is in the next one.
 * Kept under `keyspaces` in the node-local area (docs/internals/formats.md).
 */
import { Buffer } from 'node:buffer';
import { type Engine, WriteBatch } from '@kvd/lsm';
import {
  type ConflictRule,
  DATABASES,
  decodeAddress,
  FAMILY,
  type KeyspaceStamp,
  KeyspaceTable,
  localKey,
} from '@kvd/replication';
import { badState } from '../../errors.ts';

export const TABLE_KEY = localKey(FAMILY.nodeState, Buffer.from('keyspaces', 'latin1'));

/**
 * Derives a table from the current one; returns the same table if nothing changes. If it throws, nothing is changed.
 */
export type TableChange = (table: KeyspaceTable, stamp: KeyspaceStamp) => KeyspaceTable;

/** Called with the new table once the change is durable here, or with the error. */
export type ChangeDone = (error: Error | undefined, table: KeyspaceTable) => void;

export interface KeyspaceRegistryDependencies {
  readonly engine: Engine;
  readonly self: string;
  /** A hybrid time above all that were issued or heard of. */
  readonly hybridNow: () => number;
}

interface Queued {
  readonly change: TableChange;
  readonly done: ChangeDone;
}

export class KeyspaceRegistry {
  readonly #deps: KeyspaceRegistryDependencies;
  readonly #generationListeners: ((database: number, generation: number) => void)[] = [];
  readonly #listeners: (() => void)[] = [];
  readonly #prepareListeners: ((table: KeyspaceTable, batch: WriteBatch) => void)[] = [];
  #table: KeyspaceTable;
  #queue: Queued[] = [];
  #isCommitting = false;
  #isUnsaved = false;

  /** Loads what is stored. Throws NodeError NODE_BAD_STATE. */
  constructor(dependencies: KeyspaceRegistryDependencies) {
    this.#deps = dependencies;
    this.#table = loadKeyspaces(dependencies.engine);
  }

  /** The node's name. */
  get self(): string {
    return this.#deps.self;
  }

  get table(): KeyspaceTable {
    return this.#table;
  }

  generationOf(database: number): number {
    return this.#table.generations[database] ?? 0;
  }

  /** What becomes of concurrent values of the record at this address. */
  ruleOf(address: Uint8Array): ConflictRule {
    const table = this.#table;
    if (!table.hasLww) return 'siblings';
    return table.hasPrefixes ? table.settingsOf(decodeAddress(address).key).rule : table.default.rule;
  }

  /** The listener may add to the batch that stores a new table. The old table is still the current one. */
  onPrepare(listener: (table: KeyspaceTable, batch: WriteBatch) => void): void {
    this.#prepareListeners.push(listener);
  }

  /** Called when a database's generation has risen, once that is durable here and before whoever asked for it is answered. */
  onGeneration(listener: (database: number, generation: number) => void): void {
    this.#generationListeners.push(listener);
  }

  /** Called with each new table, after the listeners of `onGeneration`. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Changes this node's copy; it is for the caller to tell the other members. */
  change(change: TableChange, done: ChangeDone): void {
    this.#queue.push({ change, done });
    this.#commitNext();
  }

  /** Takes in another member's copy. */
  merge(other: KeyspaceTable, done: ChangeDone): void {
    this.change((table) => table.merge(other), done);
  }

  /** Writes the table again, because the stored one may be lost. */
  saveAgain(done: (error?: Error) => void): void {
    this.#isUnsaved = true;
    this.change((table) => table, done);
  }

  #commitNext(): void {
    while (!this.#isCommitting && this.#queue.length > 0) {
      const queue = this.#queue;
      this.#queue = [];
      // A callback that runs inside `#applied` may ask for the next change.
      this.#isCommitting = true;
      const { table, taken } = this.#applied(queue);
      this.#isCommitting = false;
      if (table === this.#table && !this.#isUnsaved) for (const { done } of taken) done(undefined, table);
      else this.#commit(table, taken);
    }
  }

  /** Applies the changes to the table. A change that fails is answered with its error and left out. */
  #applied(queue: readonly Queued[]): { readonly table: KeyspaceTable; readonly taken: readonly Queued[] } {
    let table = this.#table;
    const taken = queue.filter(({ change, done }) => {
      try {
        table = change(table, { hybridTime: this.#deps.hybridNow(), actor: this.#deps.self });
        return true;
      } catch (error) {
        done(error as Error, this.#table);
        return false;
      }
    });
    return { table, taken };
  }

  #commit(table: KeyspaceTable, taken: readonly Queued[]): void {
    this.#isCommitting = true;
    this.#isUnsaved = false;
    const batch = new WriteBatch().useReserve().put(TABLE_KEY, table.encode());
    for (const listener of this.#prepareListeners) listener(table, batch);
    this.#deps.engine.commit(batch, 'sync', (error) => {
      this.#isCommitting = false;
      if (error === undefined) this.#adopt(table);
      for (const { done } of taken) done(error, this.#table);
      this.#commitNext();
    });
  }

  #adopt(table: KeyspaceTable): void {
    const before = this.#table;
    this.#table = table;
    for (let database = 0; database < DATABASES; database++) {
      const generation = table.generationOf(database);
      if (generation === before.generationOf(database)) continue;
      for (const listener of this.#generationListeners) listener(database, generation);
    }
    for (const listener of this.#listeners) listener();
  }
}

/** Adds the table to a batch of the node's first start, before there is a registry. */
export function saveKeyspaces(table: KeyspaceTable, batch: WriteBatch): void {
  batch.put(TABLE_KEY, table.encode());
}

/** Throws NodeError NODE_BAD_STATE. */
export function loadKeyspaces(engine: Engine): KeyspaceTable {
  const bytes = engine.getSync(TABLE_KEY);
  if (bytes === undefined) return KeyspaceTable.EMPTY;
  try {
    return KeyspaceTable.decode(bytes);
  } catch (cause) {
    throw badState('the keyspace table cannot be read', cause);
  }
}
