/** How much one connection asks of the node. It decides the connection's place in the queues, and names the heaviest ones. */
import { groupOfCost, type Scheduler } from './scheduler.ts';

/** A command costs one unit, and one more for each KiB of its arguments and its reply. */
export const KIB_SHIFT = 10;
/** A connection reports to the scheduler at most this often, which keeps small requests cheap. */
const REPORT_EVERY_MS = 20;
/** The time over which the recent cost is averaged. */
const MEMORY_MS = 5000;

/** A command's entry in the command table. Undefined if the command was refused. */
type Answered = { readonly group: string; readonly flags: readonly string[] } | undefined;

export class ClientUsage {
  /** The cost of all commands and replies so far. The connection adds to it. */
  total = 0;
  /** A burst lasts until the connection has no more commands. This is the total at its start. */
  #burstStart = 0;
  #lastBurst = 1;
  #reportedTotal = 0;
  #recent = 0;
  #recentMs = 0;
  #nextReportMs = 0;

  /** The cost of the current burst, or of the one before if that was larger. */
  get cost(): number {
    return Math.max(this.total - this.#burstStart, this.#lastBurst);
  }

  /** Call it when commands have been answered, of which the `first` took `tookMs`. */
  answered(scheduler: Scheduler, first: Answered, tookMs: number, nowMs: number, endsBurst: boolean): void {
    if (nowMs >= this.#nextReportMs) this.#report(scheduler, first, tookMs, nowMs);
    if (!endsBurst) return;
    this.#lastBurst = this.total - this.#burstStart || 1;
    this.#burstStart = this.total;
  }

  #report({ times, clients }: Scheduler, first: Answered, tookMs: number, nowMs: number): void {
    const added = this.total - this.#reportedTotal;
    const group = groupOfCost(this.cost);
    times.noteCost(group, added);
    if (group === 'small-requests' && tookMs > 0) clients.noteSmallAnswer(tookMs, nowMs);
    else if (tookMs > 0 && !mayWorkLong(first)) clients.notePipelinedAnswer(tookMs, nowMs);
    const workedMs = mayWorkLong(first) ? Math.min(tookMs, nowMs - this.#recentMs) : 0;
    this.#recent = this.#recentAt(nowMs) + added + workedMs;
    this.#recentMs = nowMs;
    this.#nextReportMs = Math.ceil(nowMs) + REPORT_EVERY_MS;
    this.#reportedTotal = this.total;
  }

  perSecond(nowMs: number): number {
    return (1000 * this.#recentAt(nowMs, this.total - this.#reportedTotal)) / MEMORY_MS;
  }

  #recentAt(nowMs: number, unreported = 0): number {
    return (this.#recent + unreported) * Math.exp((this.#recentMs - nowMs) / MEMORY_MS);
  }
}

/**
 * Whether a few bytes of the command can ask for much work, perhaps at another node. Each millisecond of its duration
 * then counts towards the recent cost. Any other command that takes long has only waited.
 */
function mayWorkLong(command: Answered): boolean {
  return command !== undefined && command.group !== 'string' && !command.flags.includes('fast');
}
