/**
 * Paces the thread that flushes, compacts and scrubs for all engines of a node. Without clients it runs at full speed.
 * Otherwise late requests lower its shares of the time, and the largest backlog of any engine raises them. A share is
 * whole before the first writer has to wait.
 *
 * With less than two cores, the thread takes its time from the requests. It then gets only what they leave, and a backlog
 * raises that slowly at first. So a flush is spread over much of the time until the next one.
 */
import type { Engine, TaskRunner } from '@kvd/lsm';
import { type Backlog, backlogOf, type Shares, type WorkShares, workSharesOf } from '@kvd/lsm/internal';
import { NextStep } from '../runtime/next-step.ts';
import type { Runtime } from '../runtime/runtime.ts';
import { SHARE_MIN } from './background.ts';
import type { ClientLoad } from './client-load.ts';

const STEP_MS = 50;
/** The least share of a budget that the thread shares with the requests. */
const SHARED_MIN = 1 / 16;
/** The shares of such a budget while a transfer or a backup waits for the thread, and requests are late or on time. */
const AWAITED = { least: 1 / 8, most: 1 / 3 };
/** The system stops all threads once a period's quota is used, so the thread takes little of it at a time. */
const STRETCH_OF_QUOTA = 1 / 10;

export class DiskShares {
  /** Engines must run their jobs here. */
  readonly tasks: TaskRunner;
  readonly #clock: Runtime['clock'];
  readonly #cpu: Runtime['cpu'];
  readonly #clients: () => ClientLoad | undefined;
  readonly #shares: WorkShares | undefined;
  readonly #next: NextStep;
  /** Weak, because a closed engine holds much memory. */
  #engines: WeakRef<Engine>[] = [];
  #jobs = 0;

  constructor(
    { tasks, timers, clock, cpu }: Pick<Runtime, 'tasks' | 'timers' | 'clock' | 'cpu'>,
    clients: () => ClientLoad | undefined,
  ) {
    this.#clock = clock;
    this.#cpu = cpu;
    this.#clients = clients;
    this.#shares = workSharesOf(tasks);
    if (this.#shares !== undefined) this.#shares.keepsThread = () => clients()?.isQuiet(clock.monotonicMs()) === false;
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
    this.#shares?.set(isQuiet ? undefined : this.#sharesBeside(clients, nowMs));
    this.#next.after(STEP_MS);
  }

  #sharesBeside(clients: ClientLoad, nowMs: number): Shares {
    const backlogs = this.#openEngines().map(backlogOf);
    const limitCores = this.#cpu?.limitCores() ?? Infinity;
    const hasOwnCore = limitCores >= 2;
    const allowance = clients.allowance(nowMs);
    const isAwaited = backlogs.some((backlog) => backlog.isAwaited);
    const offered = hasOwnCore ? allowance : Math.max(SHARED_MIN, allowance * clients.spare(nowMs));
    const awaited = !isAwaited ? 0 : hasOwnCore ? 1 : Math.max(AWAITED.least, AWAITED.most * allowance, offered);
    const share = (usual: number, work: Exclude<keyof Backlog, 'isAwaited'>): number => {
      const least = Math.max(usual, awaited);
      const urgency = Math.max(0, ...backlogs.map((backlog) => 2 * backlog[work]));
      if (urgency >= 1) return 1;
      return hasOwnCore
        ? Math.max(least, urgency)
        : clients.cores * Math.max(least * clients.relief(nowMs), urgency ** 3);
    };
    return {
      flush: share(offered, 'flush'),
      compaction: share(offered, 'compaction'),
      // A compaction waits for the file that is being scrubbed.
      scrub: share(offered * SHARE_MIN, 'compaction'),
      stretchMs: STRETCH_OF_QUOTA * limitCores * (this.#cpu?.periodMs() ?? Infinity),
    };
  }
}
