/**
 * Runs events one at a time. An event queued during another waits until that one ends, so no machine is re-entered. If
 * an event throws, the waiting events are dropped: the node is broken, and its process ends.
 */
export class EventQueue {
  /** The first `#count` entries wait. The array keeps its length: one that is cut gives up its memory. */
  readonly #waiting: ((() => void) | undefined)[] = [];
  #count = 0;
  #running = false;

  /** Runs the event and any that it queues. If another event is running, only queues it. */
  run(event: () => void): void {
    if (this.#running) {
      this.#waiting[this.#count++] = event;
      return;
    }
    this.#running = true;
    try {
      event();
      for (let next = 0; next < this.#count; next++) (this.#waiting[next] as () => void)();
    } finally {
      while (this.#count > 0) this.#waiting[--this.#count] = undefined;
      this.#running = false;
    }
  }
}
