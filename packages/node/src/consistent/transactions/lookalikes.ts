/**
 * Guesses the record of a key that has not been fetched. If such a key looked absent, a script that needs its keys to
 * exist would stop there, and find only one name in each round. So it looks like a key that the run has just read.
 */
import type { Binary } from '../pages/binary.ts';
import type { KeyRecord } from '../pages/records.ts';

const EXAMPLES_MAX = 8;

/** For one run. */
export class Lookalikes {
  /** By command, the latest keys that it has read. The latest is first. */
  readonly #examples = new Map<string, { readonly key: Binary; readonly record: KeyRecord | undefined }[]>();

  note(command: string, key: Binary, record: KeyRecord | undefined): void {
    const examples = this.#examples.get(command) ?? [];
    if (examples[0]?.key === key) return;
    if (examples.unshift({ key, record }) > EXAMPLES_MAX) examples.pop();
    this.#examples.set(command, examples);
  }

  /** The record of the command's example whose name is most alike. Undefined stands for an absent key. */
  recordFor(command: string, key: Binary): KeyRecord | undefined {
    const examples = this.#examples.get(command) ?? [];
    const scores = examples.map((example) => likeness(example.key, key));
    return examples[scores.indexOf(Math.max(...scores))]?.record;
  }
}

/** The number of equal bytes at the start and at the end. */
function likeness(one: Binary, other: Binary): number {
  const length = Math.min(one.length, other.length);
  let [start, end] = [0, 0];
  while (start < length && one[start] === other[start]) start++;
  while (end < length && one.at(-1 - end) === other.at(-1 - end)) end++;
  return start + end;
}
