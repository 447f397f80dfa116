/**
 * What one run of a transaction adds to the node's statistics. A run may be undone and repeated, so nothing counts before
 * `commit`.
 */
import type { CommandStats } from './command-stats.ts';

export class RunCounts {
  readonly #stats: CommandStats;
  hits = 0;
  misses = 0;
  /** Three items for each command that a script has called: name, calls and failures. A Map takes far more memory. */
  #calls: (string | number)[] | undefined;

  constructor(stats: CommandStats) {
    this.#stats = stats;
  }

  addLookup(isHit: boolean): void {
    if (isHit) this.hits++;
    else this.misses++;
  }

  addCall(name: string, hasFailed: boolean): void {
    const calls = (this.#calls ??= []);
    const at = calls.indexOf(name);
    if (at < 0) return void calls.push(name, 1, Number(hasFailed));
    (calls[at + 1] as number)++;
    if (hasFailed) (calls[at + 2] as number)++;
  }

  commit(): void {
    this.#stats.keyHits += this.hits;
    this.#stats.keyMisses += this.misses;
    const calls = this.#calls;
    for (let at = 0; calls !== undefined && at < calls.length; at += 3)
      this.#stats.addUntimed(calls[at] as string, calls[at + 1] as number, calls[at + 2] as number);
  }
}
