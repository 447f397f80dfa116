/** Above this many slots, an empty queue gives its memory back. */
const KEPT_MAX = 64;

/** A queue on a ring buffer. An array that is emptied gives up its memory, and a connection empties its queues all the time. */
export class Fifo<Item> {
  length = 0;
  first: Item | undefined = undefined;
  #items = slots<Item>(2);
  #head = 0;

  push(item: Item): void {
    if (this.length === 0) this.first = item;
    if (this.length === this.#items.length) {
      this.#items = [...this.toArray(), ...slots<Item>(this.length)];
      this.#head = 0;
    }
    this.#items[(this.#head + this.length++) & (this.#items.length - 1)] = item;
  }

  shift(): Item | undefined {
    const item = this.#items[this.#head];
    if (item === undefined) return undefined;
    this.#items[this.#head] = undefined;
    this.#head = (this.#head + 1) & (this.#items.length - 1);
    this.first = this.#items[this.#head];
    if (--this.length === 0 && this.#items.length > KEPT_MAX) this.clear();
    return item;
  }

  clear(): void {
    this.#items = slots(2);
    this.first = undefined;
    this.length = 0;
    this.#head = 0;
  }

  toArray(): Item[] {
    return [...this.#items.slice(this.#head), ...this.#items.slice(0, this.#head)].slice(0, this.length) as Item[];
  }
}

/** `count` must be a power of two. */
function slots<Item>(count: number): (Item | undefined)[] {
  return Array.from({ length: count });
}
