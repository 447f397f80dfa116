/**
 * V8's heap flags belong to the whole process, and override the `resourceLimits` of every new thread. V8 reads them only
 * when it creates a heap, so they can be cleared while a thread starts without changing the heap of any other.
 */
import { setFlagsFromString } from 'node:v8';

const HEAP_FLAG = /--(?:(?:max|initial)[-_]old[-_]space[-_]size|max[-_]semi[-_]space[-_]size|max[-_]heap[-_]size)=\d+/g;

/** Threads that are starting. */
let starting = 0;

/** Clears the heap flags of the process. Returns a function that restores them; further calls of it do nothing. */
export function suspendHeapFlags(): () => void {
  const flags = [process.env['NODE_OPTIONS'] ?? '', ...process.execArgv].join(' ').match(HEAP_FLAG) ?? [];
  if (starting++ === 0) for (const flag of flags) setFlagsFromString(flag.replace(/\d+$/, '0'));
  let isRestored = false;
  return () => {
    if (isRestored) return;
    isRestored = true;
    if (--starting === 0) for (const flag of flags) setFlagsFromString(flag);
  };
}
