/** No client holds the event loop: when a turn is spent, its commands and the rest of a long reply wait for a later one. */
import type { ClientUsage } from '../resources/client-usage.ts';
import type { Scheduler } from '../resources/scheduler.ts';

export class ConnectionTurn {
  readonly #scheduler: Scheduler;
  readonly #usage: ClientUsage;
  readonly #work: () => void;
  /**
   * - `shared`: the connection works unless the turn is spent or others wait for one.
   * - `granted`: its turn has come, and one command starts even if others have spent it.
   * - `own`: it goes on until the turn is spent.
   */
  #state: 'shared' | 'awaited' | 'granted' | 'own' = 'shared';

  constructor(scheduler: Scheduler, usage: ClientUsage, work: () => void) {
    this.#scheduler = scheduler;
    this.#usage = usage;
    this.#work = work;
  }

  get isAwaited(): boolean {
    return this.#state === 'awaited';
  }

  /** Whether one more command may start now. If not, the work goes on in a later turn. */
  mayWork(): boolean {
    if (this.#state === 'granted') this.#state = 'own';
    else if (this.#state === 'own' ? this.#scheduler.isSpent : this.#scheduler.isTaken) this.wait();
    return this.#state !== 'awaited';
  }

  wait(): void {
    if (!this.isAwaited) this.#scheduler.request(this.grant, this.#usage.cost);
    this.#state = 'awaited';
  }

  readonly grant = (): void => {
    this.#state = 'granted';
    this.#work();
    if (!this.isAwaited) this.#state = 'shared';
  };
}
