/** The default of `max-memory-bytes` for `kvd start`: a share of the machine, or of its cgroups' limit. */
import { totalmem } from 'node:os';
import { memoryLimitBytes } from '@kvd/node/internal/memory-limit';
import { MAX_MEMORY_BYTES, MAX_MEMORY_BYTES_LEAST } from '@kvd/node/memory-shares';

/** The rest is for the page cache, which counts against the limit too, and for a parent process. */
const LIMIT_SHARE = 0.8;
/** The rest is for the page cache, which serves most reads, and for other programs. */
const MACHINE_SHARE = 0.25;
/** More gains little, and a machine or container this large may run many programs. */
const BYTES_MAX = 4 * 2 ** 30;

/** The budget of each of `cores` processes. */
export function defaultMemoryBytes(
  cores: number,
  limitBytes: number = memoryLimitBytes(),
  machineBytes: number = totalmem(),
): number {
  const isLimited = limitBytes < machineBytes;
  const available = ((isLimited ? limitBytes : machineBytes) * LIMIT_SHARE) / cores;
  const wanted = isLimited ? available : Math.max(MAX_MEMORY_BYTES, (machineBytes * MACHINE_SHARE) / cores);
  return Math.max(MAX_MEMORY_BYTES_LEAST, Math.floor(Math.min(BYTES_MAX, available, wanted)));
}
