/**
 * A writer that is faster than the flushes waits, and is not refused. Its write is made at once, even beyond the limit
 * of sealed memtables, so that every read sees it. Its answer waits until enough memtables are flushed to make room for
 * it, whatever comes meanwhile. While flushes keep failing, nobody waits: writers get the flush error.
 *
 * - `write` is never refused with LSM_BUSY. A writer that does not wait for answers piles up its writes in memory, as
 *   it would in any queue. A write is held back only while tables are ingested, or while a flush needs the last room on
 *   the disk. What comes meanwhile waits behind it, in order.
 * - `commit` is made now or refused. It waits where the batch says so (`waitForRoom`), and has a bound.
 */
import type { LsmError } from '../errors.ts';
import type { Done } from '../file-system/file-system.ts';
import type { Durability } from '../options.ts';
import type { WritePath } from './write-path.ts';
import type { LoggedMemtable } from '../reads/tree.ts';
import type { WriteBatch } from './write-batch.ts';
import type { SmallWrites } from './small-writes.ts';
import type { WriteStall } from './write-stall.ts';

interface WaitingWrite {
  readonly batch: WriteBatch;
  readonly durability: Durability;
  readonly done: Done;
}

export interface PatientWritesDependencies {
  readonly path: WritePath;
  readonly stall: WriteStall;
  readonly smallWrites: SmallWrites;
  readonly sealedMemtablesMax: number;
  /** Returns the error that may keep room from coming back for long. */
  readonly trouble: () => LsmError | undefined;
}

export class PatientWrites {
  readonly #path: WritePath;
  readonly #stall: WriteStall;
  readonly #smallWrites: SmallWrites;
  readonly #trouble: () => LsmError | undefined;
  /** How many memtables beyond `sealedMemtablesMax` may wait for their flush. */
  readonly #overdraft: number;
  #waiting: WaitingWrite[] = [];
  /** The index of the first waiting write. Those before it have been made. */
  #first = 0;
  /** Writes that were made, and are as durable as asked, in the order in which they are answered. */
  #unanswered: { readonly blocker: LoggedMemtable; readonly done: Done }[] = [];

  constructor({ path, stall, smallWrites, sealedMemtablesMax, trouble }: PatientWritesDependencies) {
    this.#stall = stall;
    this.#smallWrites = smallWrites;
    this.#path = path;
    this.#trouble = trouble;
    this.#overdraft = sealedMemtablesMax;
  }

  get waiting(): number {
    return this.#waiting.length - this.#first + this.#unanswered.length;
  }

  /** As `WritePath.commit`, but never LSM_BUSY. */
  write(batch: WriteBatch, durability: Durability, done: Done): void {
    const trouble = this.#path.hasRoom ? undefined : this.#trouble();
    if (trouble !== undefined) return done(trouble);
    if (this.#waiting.length === this.#first && this.#commit(batch, durability, done)) return;
    this.#waiting.push({ batch: batch.clone(), durability, done });
  }

  /** As `WritePath.commit`, for `Engine.commit`. */
  commit(batch: WriteBatch, durability: Durability, done: Done): void {
    const path = this.#path;
    const waitsForRoom = !path.hasRoom && batch.isPatient && this.#trouble() === undefined;
    if (waitsForRoom || this.#stall.delayMs > 0) this.#commitUnderPressure(batch, durability, done, waitsForRoom);
    else path.commit(batch, durability, done);
  }

  #commitUnderPressure(batch: WriteBatch, durability: Durability, done: Done, waitsForRoom: boolean): void {
    const mayPass = this.#smallWrites.admit(batch);
    const answered: Done = (error) => (waitsForRoom && !mayPass ? this.#answer(done, error) : done(error));
    if (mayPass) this.#stall.exempt.add(answered);
    this.#path.commit(batch, durability, answered, waitsForRoom ? this.#overdraft : 0);
  }

  /**
   * Call when there is room again. Writes that still find none stay as they are, so large batches are not copied over
   * and over.
   */
  resume(): void {
    const next = this.#unanswered.findIndex(({ blocker }) => !this.#path.isFlushed(blocker));
    this.#answerFirst(next === -1 ? this.#unanswered.length : next);
    // A write leaves the queue before it is made. If making it leads to `refuse`, it gets only its own answer.
    while (this.#first < this.#waiting.length) {
      const next = this.#waiting[this.#first++] as WaitingWrite;
      if (this.#commit(next.batch, next.durability, next.done)) continue;
      this.#waiting = [next, ...this.#waiting.slice(this.#first)];
      this.#first = 0;
      return;
    }
    this.#waiting = [];
    this.#first = 0;
  }

  #answer(done: Done, error: Error | undefined): void {
    const { blocker } = this.#path;
    if (error !== undefined || blocker === undefined) done(error);
    else this.#unanswered.push({ blocker, done });
  }

  #answerFirst(count: number): void {
    const answered = this.#unanswered.slice(0, count);
    this.#unanswered = this.#unanswered.slice(count);
    for (const { done } of answered) done();
  }

  /** False when there was no room; `done` is not called then. */
  #commit(batch: WriteBatch, durability: Durability, done: Done): boolean {
    let isRefused = false;
    const answered = (error?: Error): void => {
      if ((error as LsmError | undefined)?.code === 'LSM_BUSY') isRefused = true;
      else this.#answer(done, error);
    };
    this.#path.commit(batch, durability, answered, Number.POSITIVE_INFINITY);
    return !isRefused;
  }

  /**
   * Gives the error to all waiting writes, which certainly did not happen. Writes that were already made did happen.
   */
  refuse(error: LsmError): void {
    this.#answerFirst(this.#unanswered.length);
    const waiting = this.#waiting.slice(this.#first);
    this.#waiting = [];
    this.#first = 0;
    for (const { done } of waiting) done(error);
  }
}
