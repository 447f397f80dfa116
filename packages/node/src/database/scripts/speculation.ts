/**
 * Bounds the work of a script after it has missed data that another shard has yet to send. From there on its run is
 * discarded, and only finds keys that the next run may need. On wrong data, a loop may never end.
 */
import { type Meter, TooMuch } from '@kvd/redis';
import { WORK_BYTES_PER_STEP } from '../../resources/request-budget.ts';

/** A script may speculate for as many steps as it has really taken, and this many more: about 150 commands. */
const EXTRA_STEPS = 100_000;

export const SPECULATION_ENDED: TooMuch = new TooMuch('TRYAGAIN kvd: the run goes on when its data has been fetched');

interface PartialData {
  readonly hasMissed: boolean;
  readonly budget: { readonly workBytes: number };
}

/** For one run of one script. */
export class Speculation {
  readonly #data: PartialData;
  readonly #earlierWorkBytes: number;
  /** At the latest check before the miss. */
  #realSteps = 0;

  constructor(data: PartialData) {
    this.#data = data;
    this.#earlierWorkBytes = data.budget.workBytes;
  }

  get hasBegun(): boolean {
    return this.#data.hasMissed;
  }

  /** Throws SPECULATION_ENDED. */
  check({ stepsTaken }: Meter): void {
    const steps = stepsTaken + (this.#data.budget.workBytes - this.#earlierWorkBytes) / WORK_BYTES_PER_STEP;
    if (!this.hasBegun) this.#realSteps = steps;
    else if (steps > 2 * this.#realSteps + EXTRA_STEPS) throw SPECULATION_ENDED;
  }
}
