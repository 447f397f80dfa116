/**
 * A queue that is fair by cost (self-clocked fair queueing). An item gets the tag of the last one taken plus its own cost,
 * and the least tag goes first. So a cheap item overtakes expensive ones, but only until its like have cost as much.
 * An item never overtakes an earlier one that costs no more.
 */

interface Entry<Item> {
  readonly item: Item;
  readonly tag: number;
}

/** Taken entries are cut off the array once there are this many. */
const TAKEN_MAX = 1024;

export class FairQueue<Item> {
  /** Sorted by tag from `#head` on. Most items go to the end. */
  readonly #entries: (Entry<Item> | undefined)[] = [];
  #head = 0;
  #lastTag = 0;

  get length(): number {
    return this.#entries.length - this.#head;
  }

  /** `cost` must be above 0. */
  push(item: Item, cost: number): void {
    const entries = this.#entries;
    const entry = { item, tag: this.#lastTag + cost };
    let [low, high] = [this.#head, entries.length];
    if (low === high || (entries[high - 1] as Entry<Item>).tag <= entry.tag) return void entries.push(entry);
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((entries[middle] as Entry<Item>).tag <= entry.tag) low = middle + 1;
      else high = middle;
    }
    entries.splice(low, 0, entry);
  }

  shift(): Item | undefined {
    const entry = this.#entries[this.#head];
    if (entry === undefined) return undefined;
    this.#entries[this.#head++] = undefined;
    this.#lastTag = entry.tag;
    if (this.#head >= TAKEN_MAX && this.#head >= this.length) {
      this.#entries.splice(0, this.#head);
      this.#head = 0;
    }
    return entry.item;
  }
}
