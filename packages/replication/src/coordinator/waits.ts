/** How long a coordinator waits for a silent node: as its options say, or else as measured, or else the default. */
import type { Millis, Reachability } from '../effects.ts';
import { type CoordinatorOptions, DEFAULT_COORDINATOR_OPTIONS as DEFAULTS } from '../options.ts';

export class Waits {
  readonly #options: CoordinatorOptions;
  readonly #measured: Pick<Reachability, 'lateMs' | 'patienceMs'>;

  constructor(options: CoordinatorOptions | undefined, measured: Reachability) {
    this.#options = options ?? {};
    this.#measured = measured;
  }

  get hedgeMs(): Millis {
    return this.#options.hedgeAfterMs ?? this.#measured.lateMs ?? DEFAULTS.hedgeAfterMs;
  }

  get fallbackMs(): Millis {
    return this.#options.standInAfterMs ?? this.#measured.patienceMs ?? DEFAULTS.standInAfterMs;
  }

  get preReadMs(): Millis {
    return this.#options.preReadTimeoutMs ?? this.#measured.patienceMs ?? DEFAULTS.preReadTimeoutMs;
  }
}

/** How often a request that has overrun its deadline asks whether it may go on waiting. */
export const OVERRUN_STEP_MS = 500;
