/** The tests of unit/scripting that do not pass. */
import type { Difference } from './reasons.ts';

export const SCRIPT_DIFFERENCES: readonly Difference[] = [];
