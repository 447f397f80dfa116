/** Waiting for a state that no event announces. */
import type { Call } from './database.ts';

const POLL_MS = 20;

/** Calls back with true once the condition holds, or with false after the timeout or when the client has gone. */
export function whenTrue(
  call: Call,
  timeoutMs: number,
  condition: () => boolean,
  done: (holds: boolean) => void,
): void {
  const { clock, timers } = call.services.runtime;
  const untilMs = clock.monotonicMs() + timeoutMs;
  const check = (): void => {
    if (condition()) done(true);
    else if (clock.monotonicMs() >= untilMs || call.session.isClientGone) done(false);
    else timers.set(POLL_MS, check);
  };
  check();
}

/** How long a command waits for a new Raft group. */
export const GROUP_MS = 8000;
