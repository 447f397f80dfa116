/** I34: no APPEND that was acknowledged is lost. */
import { areDecisionsExact } from './decisions.ts';
import { winner } from '@kvd/replication';
import { cellsOf } from '../models/cells.ts';
import { examined } from '../observers/examined.ts';
import { InvariantViolation } from '../invariant.ts';
import type { FinalState } from './state.ts';

/** Faults that cut nobody off, and lose nothing. */
const HARMLESS: ReadonlySet<string> = new Set([
  'pause',
  'standstill',
  'slow-cpu',
  'slow-host',
  'slow-disk',
  'disk-stall',
  'slow-jobs',
  'overload',
  'splitting',
]);

export function areHarmless(faults: readonly string[]): boolean {
  return faults.every((name) => HARMLESS.has(name));
}

export function appendsAreKept({ history, byKey, cluster }: FinalState): void {
  // The appends ask for majorities themselves.
  if (!areDecisionsExact({ ...cluster.settings, w: 2 })) return;
  for (const { key, cell } of history.appended) {
    examined('I34 appends');
    const record = byKey.get(key);
    const text = Buffer.from((record && winner(record)?.bytes) ?? '').toString('latin1');
    if (cellsOf(key, text, 'the end').includes(cell)) continue;
    throw new InvariantViolation(
      'I34 appends',
      `${cell} was appended to ${key}, and is not in ${JSON.stringify(text)}`,
      key,
    );
  }
}
