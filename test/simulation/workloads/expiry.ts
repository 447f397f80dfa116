/**
 * Deadlines: SET PX, PEXPIRE, PERSIST, KEEPTTL. Short ones pass while the seed runs; long ones are far beyond its end and beyond
 * what any clock may be wrong by, so that their values must not be missing.
 *
 * What is returned is compared with what was ever asked for that value, by the time that the answering node goes by.
 */

import { InvariantViolation } from '../invariant.ts';
import { examined } from '../observers/examined.ts';
import { type DrawContext, isOk, oneCommand, type Step, textOf, type WorkloadKind } from './kind.ts';

/** Beyond the end of any seed, and what clocks jump. */
const LONG_MS = 3_600_000;

function drawTtl({ random }: DrawContext): string {
  if (random.chance(0.3)) return String(LONG_MS + random.below(100_000));
  return String(Math.ceil(50 + random.exponential(1500)));
}

/** Of a key that expires: one of the client's own, or one that all use. */
function drawKey({ names, client, random }: DrawContext): string {
  return random.chance(0.5) ? names.expiring(client) : names.sharedExpiring();
}

/** A value that is returned was not yet due for whoever returned it. */
function readExpiring(step: Step, key: string): void {
  const askedMs = step.client.nowMs();
  step.call(['GET', key], (reply) => {
    const answeredMs = step.client.nowMs();
    if (isOk(reply) && reply !== null && askedMs !== undefined && answeredMs !== undefined) {
      // The time may have been set back meanwhile.
      checkNotDue(step, key, textOf(reply), Math.min(askedMs, answeredMs));
    }
    step.end(reply);
  });
}

function checkNotDue(step: Step, key: string, value: string, askedMs: number): void {
  const dueMs = step.history.latestDeadline(key, value);
  if (dueMs !== undefined) examined('I22 reads of values with deadlines');
  if (dueMs === undefined || askedMs < dueMs) return;
  const message = `${value.slice(0, 24)} was returned at ${askedMs} by the answering node's clock; all its deadlines are at ${dueMs} or before`;
  throw new InvariantViolation('I22 expiry', message, key);
}

export const EXPIRY_KINDS: readonly WorkloadKind[] = [
  oneCommand('set-px', 4, (context) => ['SET', drawKey(context), context.names.value(), 'PX', drawTtl(context)]),
  oneCommand('pexpire', 3, (context) => ['PEXPIRE', drawKey(context), drawTtl(context)]),
  oneCommand('pexpire-gt', 1, (context) => ['PEXPIRE', drawKey(context), drawTtl(context), 'GT']),
  oneCommand('persist', 1, (context) => ['PERSIST', drawKey(context)]),
  oneCommand('getex', 1, (context) => ['GETEX', drawKey(context), 'PX', drawTtl(context)]),
  oneCommand('set-keepttl', 1, (context) => ['SET', drawKey(context), context.names.value(), 'KEEPTTL']),
  oneCommand('put-px', 1, (context) => ['KVD.PUT', drawKey(context), context.names.value(), 'PX', drawTtl(context)]),
  oneCommand('del-expiring', 1, (context) => ['DEL', drawKey(context)]),
  {
    name: 'get-expiring',
    weight: 5,
    draw: (context) => ({ key: drawKey(context) }),
    run: (step, { key }) => readExpiring(step, String(key)),
  },
];
