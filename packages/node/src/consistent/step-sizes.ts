/** How large work is cut into steps. An item is a command, a key, an element or a page. */
import type { Runtime } from '../runtime/runtime.ts';

export interface StepSizes {
  /** The items of one step: a fraction of a millisecond. */
  readonly items: number;
  /** A transaction with more items runs in steps. */
  readonly longItems: number;
  /** The transactions of a pipeline in one step. */
  readonly transactions: number;
  /** The calls of `LongRead.goOn` in one step. */
  readonly reads: number;
  /** Changes that take more memory enter the log ahead of their batch. */
  readonly aheadBytes: number;
  /** They do so in parts of about this size. */
  readonly partBytes: number;
}

export const STEP_SIZES: StepSizes = {
  items: 4,
  longItems: 128,
  transactions: 32,
  reads: 2,
  aheadBytes: 128 * 1024,
  partBytes: 30_000,
};
const TINY: StepSizes = { items: 1, longItems: 1, transactions: 2, reads: 1, aheadBytes: 600, partBytes: 200 };

export function stepSizesOf({ hasTinySteps }: Runtime): StepSizes {
  return hasTinySteps ? TINY : STEP_SIZES;
}
