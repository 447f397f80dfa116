/**
 * The user's view of the entries at one sequence number: of each user key its newest visible entry; deleted keys are
 * hidden, merge operands are resolved. It walks within bounds, either way; to turn round it begins anew beside its key.
 *
 *   forward   a key's entries come newest first: stop at the first put or delete, then skip the rest
 *   backward  they come oldest first: each put or delete replaces what was gathered before; a key with many is read forward
 *
 * Range deletes hide entries older than themselves. After a few hidden keys in a row the older sources, which hold
 * nothing visible there, are moved to the end of the span at once. Long runs of deleted keys are remembered (dead-spans.ts).
 *
 * `begin` and `next` answer true at an entry, false at the end, and `undefined` after many keys that have no value: the next `next`
 * goes on, now or in a later turn of the event loop.
 */
import { Buffer } from 'node:buffer';
import { type BlobReference, decodeReference, referenceBytesOf } from '../blob/blob-format.ts';
import { copyBytes, copyOf, copyRange } from '../encoding/copy-bytes.ts';
import { ValueHead } from '../encoding/head-patch.ts';
import {
  KIND_BLOB_REFERENCE,
  KIND_DELETE,
  KIND_MERGE,
  KIND_PUT,
  KIND_SEEK,
  kindAt,
  makeInternalKey,
  SEQUENCE_MAX,
  sequenceAt,
  TRAILER_BYTES,
} from '../encoding/internal-key.ts';
import { compareRanges } from '../encoding/key-order.ts';
import { LsmError } from '../errors.ts';
import type { SpanCover } from '../range-delete/span-cover.ts';
import type { DeadSpans } from './dead-spans.ts';
import type { InternalIterator } from './iterator.ts';

export interface Bounds {
  readonly gte?: Uint8Array | undefined;
  readonly gt?: Uint8Array | undefined;
  readonly lte?: Uint8Array | undefined;
  readonly lt?: Uint8Array | undefined;
}

/** Undefined only for a head patch without a base. */
export type Resolve = (base: Buffer | undefined, operandsNewestFirst: readonly Buffer[]) => Buffer | undefined;

export interface VisibleIteratorOptions extends Bounds {
  readonly sequence: number;
  readonly resolve: Resolve;
  readonly readBlob: (reference: BlobReference) => Buffer;
  /** The range deletes of the sources, if there are any. */
  readonly covers?: SpanCover | undefined;
  /** Where runs of deleted keys are remembered. */
  readonly deadSpans?: DeadSpans | undefined;
}

/** The merged sources that this iterator walks over. */
export interface VisibleSource extends InternalIterator {
  /** Each may be called only while the walk goes in its direction. See MergingIterator. */
  skipOlder(age: number, internalKey: Buffer): void;
  skipOlderBackward(age: number, internalKey: Buffer): void;
}

/** Hidden keys in a row after which a seek is cheaper than going on. */
const HIDDEN_KEYS_MAX = 4;
/** After this many older entries of one key, a seek is cheaper too. A hot key can fill a memtable with entries. */
const OLD_ENTRIES_MAX = 8;

/** After this many keys without a value in a row, the walk checks whether they are in a known dead span. */
const DEAD_KEYS_MAX = 4;
/** Runs of at least this many deleted keys are remembered. */
const DEAD_RUN_MIN = 32;
/** Keys without a value that a step passes, at most: about half a millisecond. */
const DEAD_KEYS_PER_STEP = 2048;
/** Neighbouring keys share their beginning, so their ends are compared first. */
const END_BYTES = 8;

/** A value in a blob file is read only if somebody asks for it. */
type Value = Buffer | { readonly read: () => Buffer; readonly head: Buffer | undefined };

function isInBlob(value: Value | undefined): value is Exclude<Value, Buffer> {
  return value !== undefined && !ArrayBuffer.isView(value);
}

export type Found = boolean | undefined;

export class VisibleIterator {
  readonly #source: VisibleSource;
  readonly #sequence: number;
  #isBackward = false;
  readonly #resolve: Resolve;
  readonly #readBlob: VisibleIteratorOptions['readBlob'];
  readonly #bounds: BoundCheck;
  readonly #covers: SpanCover | undefined;
  readonly #deadSpans: DeadSpans | undefined;
  #hiddenKeys = 0;
  #key: Buffer = Buffer.allocUnsafe(64);
  #keyLength = 0;
  /** The user key of the entry before. */
  #lastKey: Buffer = Buffer.allocUnsafe(64);
  #lastLength = 0;
  /** Keys without a value since the last entry, and the first of them. */
  #deadKeys = 0;
  #firstDead: Buffer | undefined;
  #deadKeysInStep = 0;
  #value: Value | undefined;

  constructor(source: VisibleSource, options: VisibleIteratorOptions) {
    this.#source = source;
    this.#sequence = options.sequence;
    this.#resolve = options.resolve;
    this.#readBlob = options.readBlob;
    this.#bounds = new BoundCheck(options);
    this.#covers = options.covers;
    this.#deadSpans = options.deadSpans;
  }

  /**
   * To the first entry beyond `from`, or at it when that is `included`, on the way that it goes from now on. Without `from`: to
   * the first entry of all that way.
   */
  begin(isBackward: boolean, from?: Buffer, included = true): Found {
    this.#isBackward = isBackward;
    this.#hiddenKeys = 0;
    this.#deadKeys = 0;
    const { low, lowIncluded, high, highIncluded } = this.#bounds;
    const isBelow = from !== undefined && this.#bounds.isBelow(from, from.length);
    const isAbove = from !== undefined && this.#bounds.isAbove(from, from.length);
    if (isBackward ? isBelow : isAbove) return this.#stop();
    const isInside = from !== undefined && !isBelow && !isAbove;
    if (isBackward) return isInside ? this.#startBackward(from, included) : this.#startBackward(high, highIncluded);
    return isInside ? this.#startForward(from, included) : this.#startForward(low, lowIncluded);
  }

  /** Goes on. */
  next(): Found {
    return this.#isBackward ? this.#backward() : this.#forward();
  }

  /** Views, valid until the next move. The value stays valid while the source is read on. */
  get key(): Buffer {
    return this.#key.subarray(0, this.#keyLength);
  }

  copyKey(): Buffer {
    return copyRange(this.#key, 0, this.#keyLength);
  }

  /** Throws LSM_CORRUPTION, LSM_IO if it is in a blob file that cannot be read. The walk can go on after that. */
  get value(): Buffer {
    if (isInBlob(this.#value)) this.#value = this.#value.read();
    return this.#value as Buffer;
  }

  /** The head that is stored with a blob reference, or else the whole value. Throws as `value`. */
  get head(): Buffer {
    return (isInBlob(this.#value) && this.#value.head) || this.value;
  }

  get isValueLoaded(): boolean {
    return !isInBlob(this.#value);
  }

  /** The value in memory of its own. Throws as `value`. */
  copyValue(): Buffer {
    return isInBlob(this.#value) ? this.#value.read() : copyOf(this.#value as Buffer);
  }

  /** The value of the source's entry, which is a delete or a reference. */
  #blobValue(kind: number): Value | undefined {
    if (kind === KIND_DELETE) return undefined;
    const entry = this.#source.value();
    const reference = decodeReference(entry);
    const headAt = referenceBytesOf(reference);
    const head = headAt < entry.length ? copyRange(entry, headAt, entry.length - headAt) : undefined;
    return { read: () => this.#readBlob(reference), head };
  }

  #startForward(from: Buffer | undefined, included: boolean): Found {
    if (from === undefined) this.#source.seekToFirst();
    else this.#source.seek(edgeOf(from, !included));
    return this.#forward();
  }

  #startBackward(from: Buffer | undefined, included: boolean): Found {
    if (from === undefined) this.#source.seekToLast();
    else this.#seekBefore(edgeOf(from, included));
    return this.#backward();
  }

  #seekBefore(internalKey: Buffer): void {
    this.#source.seek(internalKey);
    if (!this.#source.valid()) this.#source.seekToLast();
    else this.#source.prev();
  }

  /** The source stands at the first entry of a user key, or behind the last one. */
  #forward(): Found {
    const source = this.#source;
    this.#deadKeysInStep = 0;
    while (source.valid()) {
      if (this.#deadKeysInStep > DEAD_KEYS_PER_STEP) return this.#pause();
      const key = source.key();
      if (sequenceAt(key, key.length) > this.#sequence) {
        this.#deadKeysInStep++;
        source.next();
        continue;
      }
      this.#takeKey(key);
      if (this.#bounds.isAbove(this.#key, this.#keyLength)) return this.#stop();
      const cover = this.#covers === undefined ? 0 : this.#covers.at(this.#key, this.#keyLength);
      if (cover > 0 && sequenceAt(key, key.length) < cover) {
        this.#skipHiddenForward();
        this.#passDead();
        continue;
      }
      this.#hiddenKeys = 0;
      if (!this.#gatherForward(kindOf(key), cover)) {
        this.#passDead();
        continue;
      }
      this.#endRun();
      return true;
    }
    return this.#stopAtEnd();
  }

  /** The key that was taken last has no value, and the source stands behind it. */
  #passDead(): void {
    this.#deadKeysInStep++;
    this.#deadKeys++;
    if (this.#deadSpans === undefined) return;
    if (this.#deadKeys === 1) this.#keepFirstDead();
    if (this.#deadKeys !== DEAD_KEYS_MAX) return;
    const span = this.#deadSpans.at(this.key, this.#sequence);
    if (span === undefined) return;
    this.#deadKeys = DEAD_RUN_MIN;
    const edge = this.#isBackward ? span.from : span.to;
    this.#takeUserKey(edge, edge.length);
    if (this.#isBackward) this.#seekBefore(edgeOf(edge, false));
    else this.#source.seek(edgeOf(edge, true));
  }

  #keepFirstDead(): void {
    if (this.#firstDead?.length !== this.#keyLength) this.#firstDead = Buffer.allocUnsafe(this.#keyLength);
    copyBytes(this.#key, 0, this.#firstDead, 0, this.#keyLength);
  }

  /** Ends a run of keys without a value, and remembers the run if it was long. */
  #endRun(): void {
    if (this.#deadKeys >= DEAD_RUN_MIN) this.#remember(this.#lastKey.subarray(0, this.#lastLength));
    this.#deadKeys = 0;
  }

  /** What was passed so far is remembered now: there may be writes before the run ends. */
  #pause(): undefined {
    if (this.#deadKeys >= DEAD_RUN_MIN) this.#remember(this.key, true);
  }

  #remember(lastDead: Buffer, isPaused = false): void {
    const firstDead = this.#firstDead as Buffer;
    const [from, to] = this.#isBackward ? [lastDead, firstDead] : [firstDead, lastDead];
    this.#deadSpans?.add(from, to, this.#sequence, isPaused);
  }

  /** Resolves the key whose newest visible entry the source stands at, and leaves the source behind all its entries. */
  #gatherForward(newestKind: number, cover: number): boolean {
    const source = this.#source;
    if (newestKind === KIND_MERGE) return this.#gatherMerges(cover);
    // Not copied: sources keep the memory of a value, though not of a key, when they move on.
    this.#value = newestKind === KIND_PUT ? source.value() : this.#blobValue(newestKind);
    source.next();
    this.#skipKey();
    return this.#value !== undefined;
  }

  #gatherMerges(cover: number): boolean {
    const source = this.#source;
    const operands: Buffer[] = [];
    let base: Value | undefined;
    for (; source.valid() && this.#isAtKey(); source.next()) {
      const key = source.key();
      if (cover > 0 && sequenceAt(key, key.length) < cover) break;
      const kind = kindOf(key);
      if (kind === KIND_MERGE) operands.push(copyOf(source.value()));
      else {
        base = kind === KIND_PUT ? copyOf(source.value()) : this.#blobValue(kind);
        break;
      }
    }
    this.#skipKey();
    return this.#settle(base, operands);
  }

  /** The source stands at the newest visible entry of a key, which a range delete hides. */
  #skipHiddenForward(): void {
    this.#hiddenKeys++;
    if (this.#hiddenKeys > HIDDEN_KEYS_MAX) {
      this.#hiddenKeys = 0;
      const { to, age } = this.#covers as SpanCover;
      this.#source.skipOlder(age, makeInternalKey(to as Buffer, SEQUENCE_MAX, KIND_SEEK));
    }
    this.#skipKey();
  }

  /** The source stands before all entries of a key that a range delete hides. */
  #skipHiddenBackward(): void {
    this.#hiddenKeys++;
    if (this.#hiddenKeys <= HIDDEN_KEYS_MAX || !this.#source.valid()) return;
    this.#hiddenKeys = 0;
    const { from, age } = this.#covers as SpanCover;
    this.#source.skipOlderBackward(age, makeInternalKey(from as Buffer, SEQUENCE_MAX, KIND_SEEK));
  }

  #skipKey(): void {
    const source = this.#source;
    for (let passed = 0; source.valid() && this.#isAtKey(); passed++) {
      // Sequence 0 comes after all other entries of a key.
      if (passed === OLD_ENTRIES_MAX) source.skipOlder(-1, makeInternalKey(this.key, 0, KIND_DELETE));
      else source.next();
    }
  }

  /** The source stands at the last entry of a user key, or before the first one. */
  #backward(): Found {
    const source = this.#source;
    this.#deadKeysInStep = 0;
    while (source.valid()) {
      if (this.#deadKeysInStep > DEAD_KEYS_PER_STEP) return this.#pause();
      this.#takeKey(source.key());
      if (this.#bounds.isBelow(this.#key, this.#keyLength)) return this.#stop();
      const cover = this.#covers === undefined ? 0 : this.#covers.at(this.#key, this.#keyLength);
      let operands: Buffer[] | undefined;
      let base: Value | undefined;
      let isCovered = cover > 0;
      let isGathered = false;
      for (let passed = 0; source.valid() && this.#isAtKey(); source.prev()) {
        if (passed++ === OLD_ENTRIES_MAX) {
          isCovered = !this.#gatherFromNewest(cover) && isCovered;
          isGathered = true;
          break;
        }
        const key = source.key();
        const sequence = sequenceAt(key, key.length);
        if (sequence > this.#sequence || sequence < cover) continue;
        isCovered = false;
        const kind = kindOf(key);
        if (kind === KIND_MERGE) {
          (operands ??= []).push(copyOf(source.value()));
          continue;
        }
        operands = undefined;
        base = kind === KIND_PUT ? source.value() : this.#blobValue(kind);
      }
      const hasValue = isGathered ? this.#value !== undefined : this.#settle(base, operands?.reverse());
      if (isCovered) this.#skipHiddenBackward();
      else this.#hiddenKeys = 0;
      if (!hasValue) {
        this.#passDead();
        continue;
      }
      this.#endRun();
      return true;
    }
    return this.#stopAtEnd();
  }

  /**
   * Resolves the key that was taken last from its newest visible entry on, and leaves the source before all its entries. False
   * when there is no such entry, or a range delete hides it.
   */
  #gatherFromNewest(cover: number): boolean {
    const source = this.#source;
    this.#value = undefined;
    source.seek(makeInternalKey(this.key, this.#sequence, KIND_SEEK));
    const newest = source.valid() && this.#isAtKey() ? source.key() : undefined;
    const isVisible = newest !== undefined && sequenceAt(newest, newest.length) >= cover;
    if (isVisible) this.#gatherForward(kindOf(newest), cover);
    this.#seekBefore(edgeOf(this.key, false));
    return isVisible;
  }

  #settle(base: Value | undefined, operands: Buffer[] | undefined): boolean {
    if (operands === undefined) this.#value = base;
    else if (isInBlob(base))
      this.#value = {
        read: () => copyOf(this.#resolve(base.read(), operands) as Buffer),
        head: base.head && ValueHead.of(base.head, operands)?.bytes,
      };
    else this.#value = this.#resolve(base, operands);
    return this.#value !== undefined;
  }

  #takeKey(internalKey: Buffer): void {
    this.#takeUserKey(internalKey, internalKey.length - TRAILER_BYTES);
  }

  #takeUserKey(source: Buffer, length: number): void {
    const key = this.#lastKey;
    this.#lastKey = this.#key;
    this.#lastLength = this.#keyLength;
    this.#key = length > key.length ? Buffer.allocUnsafeSlow(length * 2) : key;
    this.#keyLength = length;
    copyBytes(source, 0, this.#key, 0, length);
  }

  #isAtKey(): boolean {
    const key = this.#source.key();
    const length = key.length - TRAILER_BYTES;
    if (length !== this.#keyLength) return false;
    const endAt = length > END_BYTES ? length - END_BYTES : 0;
    for (let at = endAt; at < length; at++) if (key[at] !== this.#key[at]) return false;
    return compareRanges(key, 0, endAt, this.#key, 0, endAt) === 0;
  }

  /** There is nothing behind the key that was taken last. */
  #stopAtEnd(): boolean {
    if (this.#deadKeys >= DEAD_RUN_MIN) this.#remember(this.key);
    this.#deadKeys = 0;
    return this.#stop();
  }

  /** The key that was taken last is beyond the bounds. */
  #stop(): boolean {
    this.#endRun();
    this.#value = undefined;
    this.#keyLength = 0;
    return false;
  }
}

/** Behind all entries of a user key, where sequence 0 comes, or before them. */
function edgeOf(userKey: Buffer, isBehind: boolean): Buffer {
  return isBehind ? makeInternalKey(userKey, 0, KIND_DELETE) : makeInternalKey(userKey, SEQUENCE_MAX, KIND_SEEK);
}

function kindOf(internalKey: Buffer): number {
  const kind = kindAt(internalKey, internalKey.length);
  if (kind <= KIND_MERGE || kind === KIND_BLOB_REFERENCE) return kind;
  throw new LsmError('LSM_INCOMPATIBLE_FORMAT', `entry kind ${kind} is of a newer format`);
}

/** A range of user keys; either end may be open. */
class BoundCheck {
  readonly low: Buffer | undefined;
  readonly high: Buffer | undefined;
  readonly lowIncluded: boolean;
  readonly highIncluded: boolean;

  constructor({ gt, gte, lt, lte }: Bounds) {
    // With two bounds on one side, the narrower one counts.
    this.lowIncluded = gt === undefined || (gte !== undefined && Buffer.compare(gte, gt) > 0);
    this.highIncluded = lt === undefined || (lte !== undefined && Buffer.compare(lte, lt) < 0);
    const low = this.lowIncluded ? gte : gt;
    const high = this.highIncluded ? lte : lt;
    this.low = low && copyOf(low);
    this.high = high && copyOf(high);
  }

  /** `length` bytes of `userKey` count. */
  isBelow(userKey: Buffer, length: number): boolean {
    if (this.low === undefined) return false;
    const order = compareRanges(userKey, 0, length, this.low, 0, this.low.length);
    return order < 0 || (order === 0 && !this.lowIncluded);
  }

  isAbove(userKey: Buffer, length: number): boolean {
    if (this.high === undefined) return false;
    const order = compareRanges(userKey, 0, length, this.high, 0, this.high.length);
    return order > 0 || (order === 0 && !this.highIncluded);
  }
}
