/**
 * Keeps the event loop turning. The engine reads synchronously, so a loop of awaited calls would run on promises alone,
 * and timers and sockets would wait until it ends.
 *
 *     if (slice.isUsedUp()) await slice.next();
 *
 * A slice begins with the first call after a turn of the event loop, so a program that makes few calls never waits.
 */
import { nodeTimers } from '@kvd/lsm';

const SLICE_MS = 2;

export class TimeSlice {
  #turn: Promise<void> | undefined;
  #endMs = 0;

  isUsedUp(): boolean {
    if (this.#turn !== undefined) return nodeTimers.monotonicMs() >= this.#endMs;
    this.#endMs = nodeTimers.monotonicMs() + SLICE_MS;
    this.#turn = new Promise((resolve) => {
      nodeTimers.defer(() => {
        this.#turn = undefined;
        resolve();
      });
    });
    return false;
  }

  /** Resolves when the event loop has turned since the slice began. */
  async next(): Promise<void> {
    await this.#turn;
  }
}
