/** The messages that tell a client why a write did not succeed: how far it got, and what stopped it. */
import type { Millis } from '../../effects.ts';
import type { WriteEntry } from './write-entry.ts';

/** For reads too. */
export const STILL_REBUILDING = 'an owner is still being rebuilt; kvctl status shows the progress';

/** Too few nodes can be reached for the quorum: nothing was tried. */
export function whyNotTried(entry: WriteEntry): string {
  const { pw } = entry.request.consistency;
  const where = entry.rowPlaces === undefined ? '' : ' among those that the key is moving from, or to';
  return `can reach ${entry.tally.possible} of W=${entry.request.consistency.w} nodes${pw > 0 ? `, PW=${pw}` : ''}${where}`;
}

export function whyLate(entry: WriteEntry, now: Millis): string {
  return `${progress(entry)} in ${Math.round(now - entry.startedAt)} ms`;
}

/** The write depends on a value that another write has replaced. */
export const WHY_OVERTAKEN = 'another node has coordinated a write of the key at the same time';

export const WHY_UNCHECKED = 'the coordinator was paused, and has not reached a majority of the owners since';

export function whyStopped(entry: WriteEntry): string {
  return `${progress(entry)} when the node stopped`;
}

/** The quorum is out of reach before the time is over. */
export function whyGivenUp(entry: WriteEntry, now: Millis): string {
  const { engineError } = entry;
  const cause =
    engineError === undefined
      ? 'too many replicas refused or became unreachable'
      : `the coordinator's own copy failed: ${engineError}`;
  return `${progress(entry)} after ${Math.round(now - entry.startedAt)} ms; ${cause}`;
}

function progress(entry: WriteEntry): string {
  const { w, pw, dw } = entry.request.consistency;
  const others = [...(pw > 0 ? [`PW=${pw}`] : []), ...(dw > 0 ? [`DW=${dw}`] : [])];
  const quorum = [`W=${w}`, ...others].join(', ');
  const { acknowledged } = entry.tally;
  if (acknowledged < w) return `wrote to ${acknowledged} of ${quorum}`;
  const wrote = `wrote to ${acknowledged} ${acknowledged === 1 ? 'node' : 'nodes'}`;
  if (entry.tally.verdict() === 'met') return `${wrote}, but too few owners had ruled out a concurrent write`;
  if (entry.rowPlaces === undefined) return `${wrote}, but had not met ${others.join(', ')}`;
  return `${wrote}, but had not met ${quorum} among both the old and the new owners`;
}
