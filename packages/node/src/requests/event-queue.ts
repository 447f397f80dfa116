/**
 * Runs events one at a time. An event queued during another waits until that one ends, so no machine is re-entered. If
 * an event throws, the waiting events are dropped: the node is broken, and its process ends.
 */
export class EventQueue {
  readonly #waiting: (() => void)[] = [];
  #running = false;

  /** Runs the event and any that it queues. If another event is running, only queues it. */
  run(event: () => void): void {
    this.#waiting.push(event);
    if (this.#running) return;
    this.#running = true;
    try {
      for (let next = 0; next < this.#waiting.length; next++) (this.#waiting[next] as () => void)();
    } finally {
      this.#waiting.length = 0;
      this.#running = false;
    }
  }
}
