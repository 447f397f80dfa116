/**
 * Which entries of a user key stay when tables are rewritten. Snapshots cut the sequence numbers into stripes; a reader
 * sees of each stripe only what its newest entry says:
 *
 *   snapshots        10        20
 *   stripes     0..10 | 11..20 | 21..∞
 *
 * Each stripe keeps a put or delete that is its newest entry; or the merge operands above that, folded into one entry.
 * A delete with nothing of the key below it goes when no deeper level can hold the key.
 *
 * A range delete acts like a delete on what is older than it in its stripe, but is not an entry and is kept or dropped
 * elsewhere (range-fold.ts).
 *
 * Operands that the merge operator cannot fold stay as they are: the key cannot be read, and all others can.
 *
 * Entries of one key are fed newest first; what stays is given on in the same order. Deletes are held back until it is
 * known whether something stays below them.
 */
import { Buffer } from 'node:buffer';
import { LsmError } from '../errors.ts';
import { KIND_BLOB_REFERENCE, KIND_DELETE, KIND_MERGE, KIND_PUT, makeInternalKey } from '../encoding/internal-key.ts';
import type { CompactionFilter } from './compaction-filter.ts';
import { type MergeOperator, mergeWith, isPatchOf } from '../merge-operator.ts';
import { stripeOf } from '../range-delete/fragment.ts';

export interface KeyFoldOptions {
  /** Ascending. */
  readonly snapshots: readonly number[];
  /** No deeper level holds any of the keys. */
  readonly bottommost: boolean;
  readonly operator: MergeOperator | undefined;
  readonly filter?: CompactionFilter | undefined;
  /** The value of a reference, or undefined if it is lost. */
  readonly readBlob?: ((reference: Buffer) => Buffer | undefined) | undefined;
  /** Takes what stays; key and value must be copied if kept. */
  readonly emit: (key: Buffer, value: Buffer) => void;
}

const NO_STRIPE = -1;
const NO_SEQUENCE = -1;
const NO_VALUE = Buffer.alloc(0);
const NO_COVERS: readonly number[] = [];

export class KeyFold {
  /** Entries left out because no snapshot can see them. */
  dropped = 0;
  /** Merge operands that were folded into another entry. */
  folded = 0;
  readonly #options: KeyFoldOptions;
  #userKey: Buffer = NO_VALUE;
  #lastSequence = NO_SEQUENCE;
  #covers: readonly number[] = NO_COVERS;
  /** The stripe of the previous entry, if its result is final. Later entries in this stripe are dropped. */
  #closedStripe = NO_STRIPE;
  /** Operands of one stripe, newest first, copied; and their sequences. */
  #operands: Buffer[] = [];
  #operandSequences: number[] = [];
  #operandStripe = NO_STRIPE;
  /** Sequences of deletes that are held back, newest first. */
  #heldDeletes: number[] = [];

  constructor(options: KeyFoldOptions) {
    this.#options = options;
  }

  /**
   * A new user key begins; `finishKey` ends it. The bytes are kept and must not change until then. `covers`: sequences
   * of the range deletes over the key, newest first.
   */
  startKey(userKey: Buffer, covers: readonly number[] = NO_COVERS): void {
    this.#userKey = userKey;
    this.#covers = covers;
    this.#closedStripe = NO_STRIPE;
    this.#lastSequence = NO_SEQUENCE;
  }

  /** `key` is the entry's internal key, of the user key begun last. Throws LSM_INCOMPATIBLE_FORMAT, LSM_OPTIONS. */
  add(key: Buffer, sequence: number, kind: number, value: Buffer): void {
    const stripe = this.#stripeOf(sequence);
    // The same entry from two sources is one entry: an operand must not count twice.
    if (stripe === this.#closedStripe || sequence === this.#lastSequence) {
      this.dropped++;
      return;
    }
    this.#lastSequence = sequence;
    if (this.#covers.length > 0 && this.#isCovered(sequence, stripe)) {
      this.#dropCovered(stripe);
      return;
    }
    if (this.#operands.length > 0 && stripe !== this.#operandStripe) this.#emitOperands(KIND_MERGE, undefined);
    switch (kind) {
      case KIND_PUT:
        if (this.#isFiltered(stripe, value)) return this.#addDelete(stripe, sequence);
        return this.#addPut(key, stripe, value);
      case KIND_BLOB_REFERENCE:
        return this.#addReference(key, stripe, sequence, value);
      case KIND_DELETE:
        return this.#addDelete(stripe, sequence);
      case KIND_MERGE:
        return this.#addOperand(stripe, sequence, value);
      default:
        throw new LsmError('LSM_INCOMPATIBLE_FORMAT', `entry kind ${kind} is not known`);
    }
  }

  /** The user key has no more entries. */
  finishKey(): void {
    const { bottommost } = this.#options;
    if (this.#operands.length > 0) this.#emitOperands(bottommost ? KIND_PUT : KIND_MERGE, undefined);
    if (this.#heldDeletes.length === 0) return;
    if (bottommost) this.dropped += this.#heldDeletes.length;
    else this.#emitHeldDeletes();
    this.#heldDeletes.length = 0;
  }

  /** The filter applies only to an entry that no snapshot sees and that has nothing newer above it. */
  #isFiltered(stripe: number, value: Buffer): boolean {
    const { filter, snapshots } = this.#options;
    if (filter === undefined || stripe !== snapshots.length || this.#operands.length > 0) return false;
    return !filter.keeps(this.#userKey, value);
  }

  /** Whether a range delete of the same stripe covers the entry, so that no snapshot lies between the two. */
  #isCovered(sequence: number, stripe: number): boolean {
    for (const cover of this.#covers) {
      if (cover <= sequence) return false;
      if (this.#stripeOf(cover) === stripe) return true;
    }
    return false;
  }

  /** What is older in the stripe is covered too. */
  #dropCovered(stripe: number): void {
    if (this.#operands.length > 0)
      this.#emitOperands(stripe === this.#operandStripe ? KIND_PUT : KIND_MERGE, undefined);
    this.#closedStripe = stripe;
    this.dropped++;
  }

  /** Reads the value only for a merge or a filter. A lost value keeps its reference, so that reads go on reporting it. */
  #addReference(key: Buffer, stripe: number, sequence: number, reference: Buffer): void {
    if (this.#hasPatch) return this.#addPut(key, stripe, reference);
    const { filter, readBlob } = this.#options;
    const value = filter !== undefined || this.#operands.length > 0 ? readBlob?.(reference) : undefined;
    if (value !== undefined && this.#isFiltered(stripe, value)) return this.#addDelete(stripe, sequence);
    if (value === undefined && this.#operands.length > 0) this.#emitOperands(KIND_MERGE, undefined);
    this.#addPut(key, stripe, reference, value);
  }

  #addPut(key: Buffer, stripe: number, stored: Buffer, value: Buffer = stored): void {
    this.#closedStripe = stripe;
    if (this.#operands.length > 0 && this.#emitOperands(KIND_PUT, value)) {
      this.folded++;
      return;
    }
    this.#emitHeldDeletes();
    this.#options.emit(key, stored);
  }

  #addDelete(stripe: number, sequence: number): void {
    this.#closedStripe = stripe;
    if (this.#operands.length > 0 && this.#emitOperands(KIND_PUT, undefined)) {
      this.folded++;
      return;
    }
    this.#heldDeletes.push(sequence);
  }

  #addOperand(stripe: number, sequence: number, value: Buffer): void {
    if (this.#options.operator === undefined) {
      throw new LsmError('LSM_OPTIONS', 'the tables hold merge operands, but the engine has no merge operator');
    }
    if (this.#operands.length === 0) this.#operandStripe = stripe;
    this.#operandSequences.push(sequence);
    this.#operands.push(Buffer.from(value));
  }

  /**
   * Emits all operands as one entry. A single operand without a base stays as it is unless it becomes a put. False:
   * they cannot be folded, and were emitted one by one.
   */
  #emitOperands(kind: typeof KIND_PUT | typeof KIND_MERGE, base: Buffer | undefined): boolean {
    const [operands, sequences, isPatch] = [this.#operands, this.#operandSequences, this.#hasPatch];
    this.#operands = [];
    this.#operandSequences = [];
    // Only the newest head patch counts, and none without a base.
    if (isPatch) this.dropped += operands.splice(kind === KIND_PUT && base === undefined ? 0 : 1).length;
    this.#emitHeldDeletes();
    const value = isPatch ? undefined : this.#folded(operands, kind, base);
    if (value === undefined) {
      for (const [i, operand] of operands.entries())
        this.#options.emit(makeInternalKey(this.#userKey, sequences[i] as number, KIND_MERGE), operand);
      return false;
    }
    this.folded += operands.length - 1;
    this.#options.emit(makeInternalKey(this.#userKey, sequences[0] as number, kind), value);
    return true;
  }

  get #hasPatch(): boolean {
    return this.#operands.length > 0 && isPatchOf(this.#options.operator, this.#operands[0] as Buffer);
  }

  #folded(operands: readonly Buffer[], kind: number, base: Buffer | undefined): Buffer | undefined {
    if (operands.length === 1 && kind === KIND_MERGE) return operands[0];
    try {
      return mergeWith(this.#options.operator as MergeOperator, base, operands.toReversed());
    } catch (error) {
      if (error instanceof LsmError && error.code === 'LSM_MERGE') return undefined;
      throw error;
    }
  }

  #emitHeldDeletes(): void {
    if (this.#heldDeletes.length === 0) return;
    for (const sequence of this.#heldDeletes) {
      this.#options.emit(makeInternalKey(this.#userKey, sequence, KIND_DELETE), NO_VALUE);
    }
    this.#heldDeletes.length = 0;
  }

  #stripeOf(sequence: number): number {
    return stripeOf(sequence, this.#options.snapshots);
  }
}
