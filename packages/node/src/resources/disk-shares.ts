/**
 * Paces the thread that flushes, compacts and scrubs for all engines of a node. Without clients it runs at full speed.
 * Otherwise late requests lower its shares of the time, and the largest backlog of any engine raises them. A share is
 * whole before the first writer has to wait.
 */
import type { Engine, TaskRunner } from '@kvd/lsm';
import { type Backlog, backlogOf, type Shares, type WorkShares, workSharesOf } from '@kvd/lsm/internal';
import { NextStep } from '../runtime/next-step.ts';
import type { Runtime } from '../runtime/runtime.ts';
import { SHARE_MIN } from './background.ts';
import type { ClientLoad } from './client-load.ts';

const STEP_MS = 50;

export class DiskShares {
  /** Engines must run their jobs here. */
  readonly tasks: TaskRunner;
  readonly #clock: Runtime['clock'];
  readonly #clients: () => ClientLoad | undefined;
  readonly #shares: WorkShares | undefined;
  readonly #next: NextStep;
  /** Weak, because a closed engine holds much memory. */
  #engines: WeakRef<Engine>[] = [];
  #jobs = 0;

  constructor(
    { tasks, timers, clock }: Pick<Runtime, 'tasks' | 'timers' | 'clock'>,
    clients: () => ClientLoad | undefined,
  ) {
    this.#clock = clock;
    this.#clients = clients;
    this.#shares = workSharesOf(tasks);
    this.#next = new NextStep(timers, () => this.#adjust());
    this.tasks = this.#shares === undefined ? tasks : this.#counting(tasks);
  }

  /** The engine's backlog counts until it is closed. */
  add(engine: Engine): void {
    if (this.#shares !== undefined) this.#engines = [...this.#openEngines(), engine].map((each) => new WeakRef(each));
  }

  #openEngines(): readonly Engine[] {
    return this.#engines.flatMap((engine) => engine.deref() ?? []).filter(({ state }) => state !== 'closed');
  }

  /** The timer runs only while there are jobs. */
  #counting(tasks: TaskRunner): TaskRunner {
    return {
      run: (job, done) => {
        if (this.#jobs++ === 0) this.#adjust();
        tasks.run(job, (error, result) => {
          if (--this.#jobs === 0) this.#next.cancel();
          done(error, result);
        });
      },
      restart: (cause) => tasks.restart?.(cause),
      cancel: (directory) => tasks.cancel?.(directory),
      close: () => tasks.close(),
    };
  }

  #adjust(): void {
    const [clients, nowMs] = [this.#clients(), this.#clock.monotonicMs()];
    const isQuiet = clients === undefined || clients.isQuiet(nowMs);
    this.#shares?.set(isQuiet ? undefined : sharesFor(clients.allowance(nowMs), this.#openEngines().map(backlogOf)));
    this.#next.after(STEP_MS);
  }
}

function sharesFor(allowance: number, backlogs: readonly Backlog[]): Shares {
  const share = (least: number, work: keyof Backlog): number =>
    Math.min(1, Math.max(least, ...backlogs.map((backlog) => 2 * backlog[work])));
  return {
    flush: share(allowance, 'flush'),
    compaction: share(allowance, 'compaction'),
    // A compaction waits for the file that is being scrubbed.
    scrub: share(allowance * SHARE_MIN, 'compaction'),
  };
}
