/**
 * What one transaction has changed, as plain Redis commands. The classes in store/ add them, so a command of a client
 * needs nothing of its own. Sent in order to a store with the earlier state, they give the later one.
 */
import type { RequestBudget } from '../../resources/request-budget.ts';
import { keyOfAddress, isOfRequest } from '../pages/addresses.ts';
import type { Binary } from '../pages/binary.ts';

/** On disk, by their index. */
export const CAUSES = ['write', 'expired', 'evicted'] as const;
export type Cause = (typeof CAUSES)[number];

export interface LoggedChange {
  readonly cause: Cause;
  readonly words: Binary[];
  /** About its size when it is encoded. */
  bytes: number;
}

/** A change takes no further elements beyond this size, so that a large transaction can be cut into pieces. */
export const PIECE_BYTES: number = 32 * 1024;
/** What a change and each of its words take in the heap, beside their bytes. */
const CHANGE_BYTES = 96;
const WORD_BYTES = 32;

export class ChangeList {
  readonly changes: LoggedChange[] = [];
  /** That of the changes that are added next. */
  cause: Cause = 'write';
  /** While true, nothing is added, because one later change stands for all of them. */
  isMuted = false;
  readonly #budget: RequestBudget;
  /** The first change of the current command. */
  #first = 0;
  /** The address of the last change, if that may take further elements. */
  #growing: Binary | undefined;

  constructor(budget: RequestBudget) {
    this.#budget = budget;
  }

  get countInCommand(): number {
    return this.changes.length - this.#first;
  }

  /** Adds `name key …rest`, unless the key is a request key. Throws TooMuch. */
  add(name: string, address: Binary, ...rest: readonly Binary[]): void {
    if (!isOfRequest(address)) this.addWords([name, keyOfAddress(address), ...rest]);
  }

  /** Like `add`, for a command that takes any number of elements. Neighbouring calls make one change. */
  addElement(name: string, address: Binary, ...element: readonly Binary[]): void {
    const last = this.changes.at(-1) as LoggedChange;
    if (this.isMuted) return;
    if (this.#growing === address && last.words[0] === name && last.cause === this.cause && last.bytes < PIECE_BYTES) {
      last.words.push(...element);
      last.bytes += this.#counted(element);
    } else this.add(name, address, ...element);
    this.#growing = address;
  }

  addWords(words: Binary[]): void {
    if (this.isMuted) return;
    this.#budget.keepOverhead(CHANGE_BYTES);
    this.changes.push({ cause: this.cause, words, bytes: this.#counted(words) });
    this.#growing = undefined;
  }

  #counted(words: readonly Binary[]): number {
    let bytes = 0;
    for (let i = 0; i < words.length; i++) bytes += 1 + (words[i] as Binary).length;
    this.#budget.keepOverhead(bytes + WORD_BYTES * words.length);
    return bytes;
  }

  beginCommand(): void {
    this.#first = this.changes.length;
    this.#growing = undefined;
    this.cause = 'write';
    this.isMuted = false;
  }

  undoCommand(): void {
    this.changes.length = this.#first;
  }
}
