/**
 * Sets the heap size of a node's process. V8 fixes the size when a process starts, but the setting that determines the
 * size may be in a file. So `kvd start` executes itself again, as the same process, with V8's heap flags. `kvd dev`
 * passes the flags to its nodes directly.
 */
import { heapFlags } from '@kvd/node/memory-shares';
import type { SettingsOf, SettingsSchema } from '../settings/settings.ts';

export function heapFlagsOf(settings: SettingsOf<SettingsSchema>): readonly string[] {
  const hasTls = settings['tls-cert-file'] !== undefined;
  return heapFlags(settings['max-memory-bytes'], process.versions.v8, { hasTls });
}

/**
 * Returns environment variables for glibc and libuv. By default, glibc keeps the memory of large buffers once it has
 * seen the first ones, and gives each thread its own arena. Values of a few megabytes would then permanently cost
 * several times their size. The thread pool is large enough for 16 disk reads in addition to the syncs. Variables that
 * the user has set take precedence.
 */
export function processVariables(maxMemoryBytes: number): Readonly<Record<string, string>> {
  // A node with little memory cannot afford to let glibc keep the freed pages, frames and log entries of large
  // requests.
  const threshold = maxMemoryBytes < 512 * 1024 * 1024 ? '61440' : '327680';
  return { MALLOC_MMAP_THRESHOLD_: threshold, MALLOC_ARENA_MAX: '2', UV_THREADPOOL_SIZE: '20' };
}

/**
 * Executes the process again with the heap flags and with `variables` in its environment, and then does not return. A
 * heap size that the user has given to Node.js takes precedence.
 */
export function beginWithHeapFlags(
  settings: SettingsOf<SettingsSchema>,
  variables: Readonly<Record<string, string>>,
): void {
  const given = [...process.execArgv, process.env['NODE_OPTIONS'] ?? ''].join(' ');
  // Skip the exec if there is an IPC channel to the parent, which would not survive it, or a CPU profiler, whose
  // timer would survive it and kill the process.
  if (/max[-_]old[-_]space|--cpu-prof/.test(given) || process.send !== undefined) return;
  const flags = [...heapFlagsOf(settings), ...process.execArgv];
  process.execve?.(process.execPath, [process.execPath, ...flags, ...process.argv.slice(1)], {
    ...processVariables(settings['max-memory-bytes']),
    ...process.env,
    ...variables,
  });
}
