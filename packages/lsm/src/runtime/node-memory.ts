import { totalmem } from 'node:os';

/** The memory of the machine, or the limit of the process's container if that is less. */
export function memoryLimitBytes(): number {
  // Without a limit, `constrainedMemory` returns 0 or a huge number.
  return Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
}
