/**
 * Shares the turns of the event loop among all who have much to do. Code that works through many items checks after
 * each one whether the turn is spent. If so, it leaves the rest for a later turn, and others are served in between.
 * What waits for its turn goes first come, first served.
 *
 *   while (things are left && !budget.isSpent) do the next;  if (things are left) budget.later(go on)
 */
import type { Runtime } from '../runtime/runtime.ts';

/** The work budget of a turn. The last item started may exceed it; no turn should take more than 5 ms. */
export const WORK_MS = 2;

export class TurnBudget {
  /** Work that cannot yield calls this every millisecond or so. Peers then wait for this node. */
  readonly keepAlive: () => void;
  readonly #runtime: Pick<Runtime, 'timers' | 'workedMs'>;
  #waiting: (() => void)[] = [];
  #isAwaited = false;

  constructor(runtime: Pick<Runtime, 'timers' | 'workedMs'>, keepAlive = (): void => {}) {
    this.keepAlive = keepAlive;
    this.#runtime = runtime;
  }

  /** True if this turn has used its budget, no matter who did the work. */
  get isSpent(): boolean {
    return (this.#runtime.workedMs?.() ?? 0) >= WORK_MS;
  }

  /** True if the turn is spent or others already wait for one. New work must queue behind them. */
  get isTaken(): boolean {
    return this.#waiting.length > 0 || this.isSpent;
  }

  /** Runs `go` in a later turn, soon. */
  later(go: () => void): void {
    this.#waiting.push(go);
    this.#await();
  }

  #await(): void {
    if (this.#isAwaited) return;
    this.#isAwaited = true;
    this.#runtime.timers.defer(() => this.#turn());
  }

  /** Runs at least one waiting callback, even if the turn is already spent. */
  #turn(): void {
    this.#isAwaited = false;
    const waiting = this.#waiting;
    this.#waiting = [];
    let next = 0;
    do (waiting[next++] as () => void)();
    while (next < waiting.length && !this.isSpent);
    if (next < waiting.length) this.#waiting = [...waiting.slice(next), ...this.#waiting];
    if (this.#waiting.length > 0) this.#await();
  }
}
