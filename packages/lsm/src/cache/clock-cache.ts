/**
 * Evicts by CLOCK, once the weights add up to more than the capacity: the oldest node goes, unless it was used since it
 * was last the oldest. Then it becomes the newest. A hit only sets a flag, and touches no other node.
 *
 *   head ⇄ newest ⇄ … ⇄ oldest ⇄ head
 *
 * Whoever keeps a node finds it again, in a map or an array.
 */
export class CacheNode {
  /** Does not change while the node is in a cache. */
  weight: number;
  /** Set it at each hit. */
  isUsed = false;
  newer: CacheNode = this;
  older: CacheNode = this;

  constructor(weight: number) {
    this.weight = weight;
  }
}

export class ClockCache<Node extends CacheNode> {
  capacity: number;
  readonly #countMax: number;
  readonly #onEvict: (node: Node) => void;
  readonly #head = new CacheNode(0);
  /** Sum of the weights of all nodes. */
  weight = 0;
  count = 0;

  /** `onEvict` gets every node that is evicted, but not those that `remove` takes. */
  constructor(capacity: number, onEvict: (node: Node) => void, countMax: number = Number.POSITIVE_INFINITY) {
    this.capacity = capacity;
    this.#countMax = countMax;
    this.#onEvict = onEvict;
  }

  /** Whether a node of this weight can be added without evicting another. */
  fits(weight: number): boolean {
    return this.weight + weight <= this.capacity && this.count < this.#countMax;
  }

  /** Adds a node that is not in the cache, and evicts others to make space. It is added even if it is too heavy. */
  add(node: Node): void {
    while (this.count > 0 && !this.fits(node.weight)) this.#evict();
    this.#link(node);
    this.weight += node.weight;
    this.count++;
  }

  /** Evicts nodes until the others fit. */
  resize(capacity: number): void {
    this.capacity = capacity;
    while (this.count > 0 && this.weight > capacity) this.#evict();
  }

  remove(node: Node): void {
    unlink(node);
    this.weight -= node.weight;
    this.count--;
  }

  #evict(): void {
    let oldest = this.#head.newer as Node;
    for (; oldest.isUsed; oldest = this.#head.newer as Node) {
      oldest.isUsed = false;
      unlink(oldest);
      this.#link(oldest);
    }
    this.remove(oldest);
    this.#onEvict(oldest);
  }

  /** The head's `older` is the newest node and its `newer` the oldest: the ring goes round through the head. */
  #link(node: CacheNode): void {
    const head = this.#head;
    const second = head.older;
    node.newer = head;
    node.older = second;
    second.newer = node;
    head.older = node;
  }
}

function unlink(node: CacheNode): void {
  node.newer.older = node.older;
  node.older.newer = node.newer;
  node.newer = node;
  node.older = node;
}
