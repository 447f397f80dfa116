/** Error replies by their first word, for INFO errorstats: a bounded number of words, since some come from what clients send. */
const WORDS_MAX = 128;

export class ErrorCounts {
  readonly #counts = new Map<string, number>();

  /** `text`: the error reply, such as `ERR …`. */
  add(text: string): void {
    const space = text.indexOf(' ');
    const word = space === -1 ? text : text.slice(0, space);
    const count = this.#counts.get(word);
    if (count === undefined && this.#counts.size >= WORDS_MAX) return;
    this.#counts.set(word, (count ?? 0) + 1);
  }

  /** Sorted by word. */
  entries(): readonly (readonly [word: string, count: number])[] {
    return [...this.#counts].sort(([a], [b]) => (a < b ? -1 : 1));
  }

  clear(): void {
    this.#counts.clear();
  }
}
