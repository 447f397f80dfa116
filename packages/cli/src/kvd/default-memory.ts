/** The default of `max-memory-bytes` for `kvd start`: a share of the machine, or of the limit of its cgroups or ECS task. */
import { totalmem } from 'node:os';
import { memoryLimitBytes } from '@kvd/node/internal/memory-limit';
import { MAX_MEMORY_BYTES, MAX_MEMORY_BYTES_LEAST } from '@kvd/node/memory-shares';
import { CliError } from '../errors.ts';

/** The rest is for the page cache, which counts against the limit too, and for a parent process. */
const LIMIT_SHARE = 0.8;
/** The rest is for the page cache, which serves most reads, and for other programs. */
const MACHINE_SHARE = 0.25;
/** More gains little, and a machine or container this large may run many programs. */
const BYTES_MAX = 4 * 2 ** 30;

/**
 * The limit that the default follows. Throws if the task's limit is unknown: a guess that is too high gets the node
 * killed under load, and one that is too low makes it refuse requests that its peers accept.
 */
export function limitForDefault(taskLimit: number | CliError): number {
  if (typeof taskLimit === 'number') return Math.min(taskLimit, memoryLimitBytes());
  const advice = "start again, or set max-memory-bytes to at most 80 % of the task's memory, divided by cores";
  throw new CliError(taskLimit.code, `${taskLimit.message}: ${advice}`, { cause: taskLimit });
}

/** The budget of each of `cores` processes. */
export function defaultMemoryBytes(cores: number, limitBytes: number, machineBytes: number = totalmem()): number {
  const isLimited = limitBytes < machineBytes;
  const available = ((isLimited ? limitBytes : machineBytes) * LIMIT_SHARE) / cores;
  const wanted = isLimited ? available : Math.max(MAX_MEMORY_BYTES, (machineBytes * MACHINE_SHARE) / cores);
  return Math.max(MAX_MEMORY_BYTES_LEAST, Math.floor(Math.min(BYTES_MAX, available, wanted)));
}
