/**
 * A uniform sample of the keys that a walk passes in one lap. In a walk by name or by deadline, neighbours are used alike, so
 * even the worst of them may be a key that should stay. They are compared with the sample of the last lap instead.
 */
import type { Candidate } from './cache.ts';

const SIZE = 128;

export class LapSample {
  /** The sample of the last complete lap. It is undefined during the first one. */
  last: readonly Candidate[] | undefined;
  #current: Candidate[] = [];
  #credit = 0;

  /** Call it for each key that the walk passes, out of `total`. Returns true if the key should be added. */
  wants(total: number): boolean {
    this.#credit += Math.min(1, SIZE / total);
    if (this.#credit < 1) return false;
    this.#credit--;
    return true;
  }

  add(candidate: Candidate): void {
    // A walk that follows the latest writes may never reach the end.
    if (this.#current.push(candidate) === 2 * SIZE) this.endLap();
  }

  endLap(): void {
    [this.last, this.#current] = [this.#current, []];
  }
}
