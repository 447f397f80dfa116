/** What this node counts of each command since it started or since CONFIG RESETSTAT: for INFO and LATENCY HISTOGRAM. */
import { LatencyHistogram } from './histograms.ts';

export interface CommandCount {
  /** The full name, including the subcommand: `client|info`. */
  readonly name: string;
  /** Calls that were run. */
  calls: number;
  /** From the command's arrival to its reply, milliseconds: waiting for other nodes and disks is part of it. */
  tookMs: number;
  /** Calls that answered with an error. */
  failures: number;
  /** Calls that were not run: too few arguments, no password, no right, or no memory. */
  rejected: number;
  readonly times: LatencyHistogram;
}

export class CommandStats {
  /** The calls of all commands. */
  calls = 0;
  /** Keys that commands have looked up to read them, and found (hits) or not (misses). */
  keyHits = 0;
  keyMisses = 0;
  readonly #counts = new Map<string, CommandCount>();

  add(name: string, tookMs: number, hasFailed: boolean): void {
    const count = this.#of(name);
    this.calls++;
    count.calls++;
    count.tookMs += tookMs;
    if (hasFailed) count.failures++;
    count.times.observe(tookMs);
  }

  /** For commands within a transaction or a script. The time belongs to EXEC or to the script. */
  addUntimed(name: string, calls: number, failures: number): void {
    const count = this.#of(name);
    this.calls += calls;
    count.calls += calls;
    count.failures += failures;
  }

  addLookup(isHit: boolean): void {
    if (isHit) this.keyHits++;
    else this.keyMisses++;
  }

  reject(name: string): void {
    this.#of(name).rejected++;
  }

  #of(name: string): CommandCount {
    let count = this.#counts.get(name);
    if (count === undefined) {
      count = { name, calls: 0, tookMs: 0, failures: 0, rejected: 0, times: new LatencyHistogram() };
      this.#counts.set(name, count);
    }
    return count;
  }

  get(name: string): CommandCount | undefined {
    return this.#counts.get(name);
  }

  /** Sorted by name. */
  counts(): readonly CommandCount[] {
    return [...this.#counts.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  clear(): void {
    this.#counts.clear();
    this.calls = this.keyHits = this.keyMisses = 0;
  }
}
