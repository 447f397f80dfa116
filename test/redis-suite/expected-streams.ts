/** The tests of the stream units that do not pass. */
import type { Difference } from './reasons.ts';

export const STREAM_DIFFERENCES: readonly Difference[] = [];
