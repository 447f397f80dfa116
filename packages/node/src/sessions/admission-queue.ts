/** The connections that wait for admission (admission.ts). As capacity appears, those that ask for little go first. */
import { FairQueue } from '../resources/fair-queue.ts';
import { NextStep } from '../runtime/next-step.ts';
import type { Runtime } from '../runtime/runtime.ts';
import type { Scheduler } from '../resources/scheduler.ts';

/** Room can also appear without an answer, when running commands begin to count as stalled. */
const LOOK_EVERY_MS = 25;

export interface AdmissionQueueDependencies {
  readonly runtime: Pick<Runtime, 'clock' | 'timers'>;
  readonly scheduler: Pick<Scheduler, 'isSpent' | 'later'>;
}

export class AdmissionQueue {
  readonly #deps: AdmissionQueueDependencies;
  readonly #hasCapacity: (nowMs: number) => boolean;
  readonly #waiting = new Set<() => void>();
  /** It may still have connections that no longer wait. */
  #order = new FairQueue<() => void>();
  readonly #look: NextStep;
  #isResumePlanned = false;

  constructor(dependencies: AdmissionQueueDependencies, hasCapacity: (nowMs: number) => boolean) {
    this.#deps = dependencies;
    this.#hasCapacity = hasCapacity;
    this.#look = new NextStep(dependencies.runtime.timers, () => this.#resume());
  }

  get size(): number {
    return this.#waiting.size;
  }

  add(resume: () => void, cost: number): void {
    this.#order.push(resume, cost);
    this.#waiting.add(resume);
    this.#lookLater();
  }

  delete(resume: () => void): void {
    if (!this.#waiting.delete(resume) || this.size > 0) return;
    this.#look.cancel();
    this.#order = new FairQueue();
  }

  /** Waits for a later turn, so that the room that this turn frees is filled in one batch. */
  resumeSoon(): void {
    if (this.#isResumePlanned || this.size === 0) return;
    this.#isResumePlanned = true;
    this.#deps.scheduler.later(() => {
      this.#isResumePlanned = false;
      this.#resume();
    });
  }

  #resume(): void {
    const nowMs = this.#deps.runtime.clock.monotonicMs();
    while (this.size > 0 && this.#hasCapacity(nowMs)) {
      const resume = this.#order.shift() as () => void;
      if (!this.#waiting.has(resume)) continue;
      this.delete(resume);
      resume();
      if (this.#deps.scheduler.isSpent) return this.resumeSoon();
    }
    this.#lookLater();
  }

  #lookLater(): void {
    if (this.size > 0 && !this.#look.isDue) this.#look.after(LOOK_EVERY_MS);
  }
}
