/** How much one connection asks of the node. It decides the connection's place in the queues, and names the heaviest ones. */
import { groupOfCost, type Scheduler } from './scheduler.ts';

/** A command costs one unit, and one more for so many bytes of its arguments or its reply. */
export const BYTES_PER_COST = 1024;
/** The time over which the recent cost is averaged. */
const MEMORY_MS = 5000;

export class ClientUsage {
  /** The cost of all commands and replies so far. The connection adds to it. */
  total = 0;
  /** A burst lasts until the connection has no more commands. This is the total at its start. */
  #burstStart = 0;
  #lastBurst = 1;
  #reportedTotal = 0;
  #recent = 0;
  #recentMs = 0;

  /** The cost of the current burst, or of the one before if that was larger. */
  get cost(): number {
    return Math.max(this.total - this.#burstStart, this.#lastBurst);
  }

  /**
   * Call it when commands have been answered, of which the first took `tookMs`. A few bytes can ask for much work, so each
   * millisecond counts towards the recent cost too.
   */
  answered({ times, clients }: Scheduler, tookMs: number, nowMs: number, endsBurst: boolean): void {
    const added = this.total - this.#reportedTotal;
    const burst = this.total - this.#burstStart;
    const group = groupOfCost(burst);
    times.noteCost(group, added);
    if (group === 'small-requests' && tookMs > 0) clients.noteSmallAnswer(tookMs, nowMs);
    this.#recent = this.#recentAt(nowMs) + added + Math.min(tookMs, nowMs - this.#recentMs);
    this.#recentMs = nowMs;
    this.#reportedTotal = this.total;
    if (!endsBurst) return;
    this.#lastBurst = Math.max(1, burst);
    this.#burstStart = this.total;
  }

  perSecond(nowMs: number): number {
    return (1000 * (this.#recentAt(nowMs) + this.total - this.#reportedTotal)) / MEMORY_MS;
  }

  #recentAt(nowMs: number): number {
    return this.#recent * Math.exp((this.#recentMs - nowMs) / MEMORY_MS);
  }
}
