/** How a long write is cut into steps. An item is a command or an element. */
export interface LongWriteSizes {
  /** A write of more items is long. */
  readonly longItems: number;
  /** The items of one step: a fraction of a millisecond. */
  readonly items: number;
  /** A turn has no more steps than this, even if it has time left. */
  readonly stepsPerTurn: number;
}

export const LONG_WRITE_SIZES: LongWriteSizes = { longItems: 1024, items: 8, stepsPerTurn: 32 };
/** For the simulator, whose collections are small. */
export const TINY_LONG_WRITES: LongWriteSizes = { longItems: 2, items: 1, stepsPerTurn: 1 };
