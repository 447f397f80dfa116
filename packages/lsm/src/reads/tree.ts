/**
 * What a read looks at, from new to old: the active memtable, the sealed ones, the tables of the current version. It
 * changes in one step of the main thread: a flushed memtable goes in the same turn in which its table comes.
 */
import { strict as assert } from 'node:assert';
import { Memtable } from '../memtable/memtable.ts';
import type { ArenaPool } from '../memtable/arena-pool.ts';
import type { VersionSet } from '../version/version-set.ts';
import type { Version } from '../version/version.ts';

/** A memtable, the log that holds the same entries, and how many hold it. */
export interface LoggedMemtable {
  readonly memtable: Memtable;
  readonly logNumber: number;
  holders: number;
}

/** A state that stays readable until it is released. */
export interface TreeView {
  readonly sequence: number;
  readonly memtables: readonly LoggedMemtable[];
  readonly version: Version;
}

export interface TreeDependencies {
  readonly versions: VersionSet;
  readonly arenas: ArenaPool;
}

export class Tree {
  readonly versions: VersionSet;
  readonly #arenas: ArenaPool;
  #active: LoggedMemtable;
  #sealed: readonly LoggedMemtable[] = [];
  #lastSequence: number;
  readonly #views = new Set<TreeView>();

  constructor({ versions, arenas }: TreeDependencies, lastSequence: number, logNumber: number) {
    this.versions = versions;
    this.#arenas = arenas;
    this.#lastSequence = lastSequence;
    this.#active = this.#newMemtable(logNumber, 0);
  }

  get active(): Memtable {
    return this.#active.memtable;
  }

  /** Memory of all memtables, those that were flushed and wait to be used again included. */
  get arenaBytes(): number {
    return this.#arenas.bytes;
  }

  /** The bytes of all entries that are in no table yet. */
  get unflushedBytes(): number {
    const { isEmpty, bytesUsed } = this.#active.memtable;
    return this.sealedBytes + (isEmpty ? 0 : bytesUsed);
  }

  get sealedBytes(): number {
    let bytes = 0;
    for (const { memtable } of this.#sealed) bytes += memtable.bytesUsed;
    return bytes;
  }

  get activeLogNumber(): number {
    return this.#active.logNumber;
  }

  /** Newest first. */
  get sealed(): readonly LoggedMemtable[] {
    return this.#sealed;
  }

  /** Every entry up to it is visible. */
  get lastSequence(): number {
    return this.#lastSequence;
  }

  advance(entries: number): void {
    this.#lastSequence += entries;
    assert.ok(Number.isSafeInteger(this.#lastSequence), 'sequence numbers are used up');
  }

  /** Seals the active memtable, which must hold something, and starts another, with room for `bytesMin`. */
  rotate(logNumber: number, bytesMin: number): void {
    assert.ok(!this.#active.memtable.isEmpty, 'an empty memtable cannot be flushed');
    this.#sealed = [this.#active, ...this.#sealed];
    this.#active = this.#newMemtable(logNumber, bytesMin);
  }

  /** Gives the active memtable, which must be empty, room for `bytesMin`. A view of the old one still sees it empty. */
  enlargeEmpty(bytesMin: number): void {
    const empty = this.#active;
    assert.ok(empty.memtable.isEmpty, 'only an empty memtable can be replaced');
    this.#active = this.#newMemtable(empty.logNumber, bytesMin);
    this.#leave(empty);
  }

  /** Takes memtables that were filled elsewhere, oldest first, as sealed ones. If they are to be flushed, there is at most one. */
  adopt(memtables: readonly Memtable[], logNumber: number): void {
    this.#sealed = memtables.map((memtable) => ({ memtable, logNumber, holders: 1 })).reverse();
  }

  /** The oldest sealed memtable is in tables now. */
  dropOldest(): void {
    const oldest = this.#sealed.at(-1);
    assert.ok(oldest !== undefined);
    this.#sealed = this.#sealed.slice(0, -1);
    this.#leave(oldest);
  }

  /** Log of the oldest memtable that is left once the oldest sealed one is dropped. */
  get logNumberAfterOldest(): number {
    return (this.#sealed.at(-2) ?? this.#active).logNumber;
  }

  /** Holds memtables and version until `release`. */
  view(sequence: number): TreeView {
    const memtables = [this.#active, ...this.#sealed];
    for (const each of memtables) each.holders++;
    const version = this.versions.current;
    this.versions.retain(version);
    const view = { sequence, memtables, version };
    this.#views.add(view);
    return view;
  }

  /** The sequences of all views that are held. */
  viewed(): readonly number[] {
    return Array.from(this.#views, ({ sequence }) => sequence);
  }

  release(view: TreeView): void {
    this.#views.delete(view);
    for (const each of view.memtables) this.#leave(each);
    this.versions.release(view.version);
  }

  #newMemtable(logNumber: number, bytesMin: number): LoggedMemtable {
    const arena = this.#arenas.take(bytesMin);
    return {
      memtable: new Memtable(
        arena,
        this.#sealed.some(({ memtable }) => memtable.wasScanned),
      ),
      logNumber,
      holders: 1,
    };
  }

  #leave(each: LoggedMemtable): void {
    each.holders--;
    if (each.holders === 0) this.#arenas.give(each.memtable.arena);
  }
}
