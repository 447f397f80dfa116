/** A synchronous walk over keys in order: what scans inside a process use, and what `iterate` is made of. */
import type { Buffer } from 'node:buffer';
import { boundBytesOf, bytesOf, type Data } from '../arguments.ts';
import { copyOf } from '../encoding/copy-bytes.ts';
import { LsmError } from '../errors.ts';
import type { Health } from '../health.ts';
import type { Found, VisibleIterator } from '../iterator/visible-iterator.ts';
import { halfOpen, type KeyBounds } from './key-range.ts';
import type { ReadPath } from './read-path.ts';
import type { Snapshot, SnapshotList } from './snapshot.ts';
import type { Tree, TreeView } from './tree.ts';

export interface RangeOptions extends KeyBounds {
  /** From the last key to the first. @default false */
  readonly reverse?: boolean;
  /** Entries at most, whichever way the walk goes; -1 and Infinity are no limit. @default -1 */
  readonly limit?: number;
  /** Read from this state. @default the state when the walk begins */
  readonly snapshot?: Snapshot | undefined;
  /** With false, a long walk does not push other data out of the block cache. @default true */
  readonly fillCache?: boolean;
}

export interface CursorDependencies {
  readonly tree: Tree;
  readonly snapshots: SnapshotList;
  readonly reads: ReadPath;
  readonly health: Health;
  readonly onClosed: (cursor: Cursor) => void;
  readonly openedAtMs: number;
}

/**
 * Stands before the first entry when it is made. It shows one state of the engine, whatever is written meanwhile, and
 * holds memory and files until it is closed.
 *
 *     while (cursor.next()) use(cursor.key, cursor.value);
 *     for (const [key, value] of cursor) use(key, value);
 *
 * It goes both ways; to turn round costs a seek. "First", "before" and "beyond" are meant in walking order: with `reverse` the
 * last key is the first.
 */
export class Cursor implements Disposable, Iterable<[Buffer, Buffer]> {
  readonly #dependencies: CursorDependencies;
  readonly #view: TreeView;
  readonly #walk: VisibleIterator;
  readonly #reverse: boolean;
  #left: number;
  /**
   * Before the first entry, beside a sought key, at an entry that `next` or `prev` went to, among deleted keys that `step` passes,
   * or behind the last entry.
   */
  #place: 'start' | 'sought' | 'next' | 'prev' | 'passing' | 'end' = 'start';
  #sought: Buffer | undefined;
  /** It stands behind the sought key, not before it. */
  #isBehindSought = false;
  #key: Buffer | undefined;
  #value: Buffer | undefined;
  #isClosed = false;

  /** Throws TypeError if a bound is neither bytes nor a string, RangeError for an invalid limit. */
  constructor(options: RangeOptions, dependencies: CursorDependencies) {
    const { prefix, gte, gt, lte, lt, reverse = false, limit = -1, snapshot } = options;
    const bounds =
      prefix === undefined
        ? { gte: boundBytesOf(gte), gt: boundBytesOf(gt), lte: boundBytesOf(lte), lt: boundBytesOf(lt) }
        : halfOpen(options);
    if (limit !== Number.POSITIVE_INFINITY && (!Number.isSafeInteger(limit) || limit < -1)) {
      const found = typeof limit === 'string' ? `'${limit}'` : limit;
      throw new RangeError(`limit must be an integer from 0, or -1 for none; found ${found}`);
    }
    if (typeof reverse !== 'boolean') throw new TypeError('reverse must be true or false');
    this.#dependencies = dependencies;
    this.#reverse = reverse;
    this.#left = limit === -1 ? Number.POSITIVE_INFINITY : limit;
    const { tree, reads } = dependencies;
    this.#view = tree.view(sequenceOf(snapshot, dependencies));
    try {
      this.#walk = reads.walk(this.#view, bounds, options.fillCache !== false);
    } catch (error) {
      tree.release(this.#view);
      throw error;
    }
  }

  /** The next `next` goes to the first entry at `key` or beyond, `prev` to the last one before it, within the bounds. */
  seek(key: Data): void {
    this.#seek(key, false);
  }

  /** The next `prev` goes to the last entry at `key` or before, `next` to the first one beyond it, within the bounds. */
  seekForPrev(key: Data): void {
    this.#seek(key, true);
  }

  /** Back to before the first entry. */
  seekToStart(): void {
    this.#place = 'start';
  }

  /** Behind the last entry: the next `prev` goes to it. */
  seekToEnd(): void {
    this.#place = 'end';
  }

  /** Moves on; false behind the last entry. Throws LSM_CLOSED, LSM_IO, LSM_CORRUPTION; never skips what it cannot read. */
  next(): boolean {
    for (;;) {
      const found = this.step();
      if (found !== undefined) return found;
    }
  }

  /**
   * As `next`, for callers that share the thread: `undefined` after some thousand deleted keys without an entry. The next call
   * goes on from there; let the event loop turn before it.
   */
  step(): boolean | undefined {
    this.#assertOpen();
    const found = this.#left > 0 && this.#forth();
    this.#place = found === undefined ? 'passing' : found ? 'next' : 'end';
    if (found) this.#left--;
    return found;
  }

  /** Moves back; false before the first entry. Throws as `next`. */
  prev(): boolean {
    this.#assertOpen();
    let found = this.#left > 0 && this.#back();
    while (found === undefined) found = this.#walk.next();
    this.#place = found ? 'prev' : 'start';
    if (found) this.#left--;
    return found;
  }

  /**
   * Moves on by up to `count` entries and gives them, as bytes of your own; fewer at the end, or, behind the first, when keys
   * and values come to `bytesMax`. The cursor then stands at the last of them; where there were fewer than `count`, behind it, at the end. An empty list is the end.
   */
  nextMany(count: number, bytesMax: number = Number.POSITIVE_INFINITY): [Buffer, Buffer][] {
    if (!Number.isSafeInteger(count) || count < 1)
      throw new RangeError(`count must be an integer from 1, found ${count}`);
    const entries: [Buffer, Buffer][] = [];
    for (let bytes = 0; entries.length < count && (bytes === 0 || bytes < bytesMax) && this.next();) {
      const { key, value } = this;
      entries.push([key, value]);
      bytes += key.length + value.length;
    }
    return entries;
  }

  /** Key of the entry: bytes of your own. Only after `next` or `prev` answered true. */
  get key(): Buffer {
    this.#assertAtEntry();
    return (this.#key ??= this.#walk.copyKey());
  }

  /** Value of the entry, like `key`. A large one is read only now, which may throw LSM_IO or LSM_CORRUPTION. */
  get value(): Buffer {
    this.#assertAtEntry();
    return (this.#value ??= this.#walk.copyValue());
  }

  /**
   * The value in the engine's own memory, for reading a part of it. Do not change it. It is invalid after the next
   * move.
   */
  get valueView(): Buffer {
    this.#assertAtEntry();
    return this.#walk.value;
  }

  /** Like `valueView`, but of a large value it may have only the first bytes: see the option `blobHeadBytes`. */
  get valueHead(): Buffer {
    this.#assertAtEntry();
    return this.#walk.head;
  }

  /** False if the value is a large one that `value` has yet to read from its blob file. */
  get isValueLoaded(): boolean {
    this.#assertAtEntry();
    return this.#value !== undefined || this.#walk.isValueLoaded;
  }

  /** When the cursor was opened, in milliseconds of the engine's clock. */
  get openedAtMs(): number {
    return this.#dependencies.openedAtMs;
  }

  /** Closing twice is fine. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#place = 'end';
    this.#dependencies.tree.release(this.#view);
    this.#dependencies.onClosed(this);
  }

  /**
   * Yields the remaining entries, as `next` does. The end of the loop closes the cursor, also after a `break` or an
   * exception.
   */
  *[Symbol.iterator](): Generator<[key: Buffer, value: Buffer], void> {
    try {
      while (this.next()) yield [this.key, this.value];
    } finally {
      this.close();
    }
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #seek(key: Data, isBehind: boolean): void {
    this.#sought = copyOf(bytesOf(key, 'a key'));
    this.#isBehindSought = isBehind;
    this.#place = 'sought';
  }

  #forth(): Found {
    switch (this.#place) {
      case 'start':
        return this.#walk.begin(this.#reverse);
      case 'sought':
        return this.#walk.begin(this.#reverse, this.#sought, !this.#isBehindSought);
      case 'next':
      case 'passing':
        return this.#walk.next();
      case 'prev':
        return this.#walk.begin(this.#reverse, this.#walk.key, false);
      case 'end':
        return false;
    }
  }

  #back(): Found {
    switch (this.#place) {
      case 'start':
        return false;
      case 'sought':
        return this.#walk.begin(!this.#reverse, this.#sought, this.#isBehindSought);
      case 'next':
        return this.#walk.begin(!this.#reverse, this.#walk.key, false);
      case 'passing':
        return this.#walk.begin(!this.#reverse, this.#finishStep() ? this.#walk.key : undefined, false);
      case 'prev':
        return this.#walk.next();
      case 'end':
        return this.#walk.begin(!this.#reverse);
    }
  }

  #finishStep(): boolean {
    for (;;) {
      const found = this.#walk.next();
      if (found !== undefined) return found;
    }
  }

  #assertOpen(): void {
    this.#dependencies.health.assertReadable();
    if (this.#isClosed) throw new LsmError('LSM_CLOSED', 'the cursor is closed');
    this.#key = undefined;
    this.#value = undefined;
  }

  #assertAtEntry(): void {
    if (this.#place === 'next' || this.#place === 'prev') return;
    if (this.#isClosed) throw new LsmError('LSM_CLOSED', 'the cursor is closed');
    throw new RangeError('the cursor is not at an entry: call next or prev first');
  }
}

/** Throws LSM_CLOSED when the snapshot was released, TypeError when it does not belong to this engine. */
export function sequenceOf(
  snapshot: Snapshot | undefined,
  { tree, snapshots }: Pick<CursorDependencies, 'tree' | 'snapshots'>,
): number {
  if (snapshot === undefined) return tree.lastSequence;
  if (snapshot?.list !== snapshots) throw new TypeError('the snapshot must belong to this engine');
  if (snapshot.isReleased) throw new LsmError('LSM_CLOSED', 'the snapshot is released');
  return snapshot.sequence;
}
