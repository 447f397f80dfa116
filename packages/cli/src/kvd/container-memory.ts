/** The default of `max-memory-bytes` for a node whose container, or systemd unit, limits its memory. */
import { totalmem } from 'node:os';
import { MAX_MEMORY_BYTES_LEAST } from '@kvd/node/memory-shares';

/** The rest is for the page cache, which counts against the limit too, and for a parent process. */
const SHARE = 0.8;
/** More gains little, and a limit this high may be that of a container in which many programs run. */
const BYTES_MAX = 4 * 2 ** 30;

/** The budget of each of `cores` processes. Undefined if there is no limit below the machine's memory. */
export function containerMemoryBytes(
  cores: number,
  limitBytes: number = process.constrainedMemory(),
  machineBytes: number = totalmem(),
): number | undefined {
  // Without a limit, `constrainedMemory` returns 0 or a huge number.
  if (!(limitBytes > 0 && limitBytes < machineBytes)) return undefined;
  return Math.max(MAX_MEMORY_BYTES_LEAST, Math.min(BYTES_MAX, Math.floor((limitBytes * SHARE) / cores)));
}
