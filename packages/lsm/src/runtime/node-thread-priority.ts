/** The priority of a thread, where the operating system has one for each: on Linux. */
import { readlinkSync } from 'node:fs';
import { setPriority } from 'node:os';

/** A `nice` value. Beside a thread that is always busy, a thread with it gets about a tenth of a core. */
const BACKGROUND_NICE = 10;

/** The calling thread gets what others leave of a core. Elsewhere than on Linux nothing changes. */
export function workInBackground(): void {
  try {
    // PID/task/TID
    const thread = readlinkSync('/proc/thread-self').split('/').at(-1);
    setPriority(Number(thread), BACKGROUND_NICE);
  } catch {
    // There is no such file, or it may not be done here: the work goes on as it is.
  }
}
