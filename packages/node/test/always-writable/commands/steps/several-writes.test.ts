/** A command that has had an effect never fails with a prefix on which clients resend it. */
import type { WriteOutcome } from '@kvd/replication';
import { beforeEach, expect, test } from 'vitest';
import { LocalEntry, series } from '../../../commands/local-entry.ts';

const BUSY: WriteOutcome = { status: 'failed', reason: 'busy', detail: 'busy' };
let entry: LocalEntry;
beforeEach(async () => {
  entry = await LocalEntry.start({ changesMax: 4000 });
});

/** Replaces the requests from the `first` to the `last`, counted from 1. */
function fail(outcome: WriteOutcome, first: number, last = Infinity): void {
  let requests = 0;
  entry.intercept = () => (++requests >= first && requests <= last ? outcome : undefined);
}

test('a step that is refused for a moment is retried, and each element is pushed once', () => {
  fail(BUSY, 2, 5);
  expect(entry.say(`RPUSH k ${series(2500)}`)).toBe(2500);
});

test.each(['busy', 'unreachable', 'quorum', 'stopping'] as const)(
  'a later step that stays %s is UNCERTAIN',
  (reason) => {
    fail({ status: 'failed', reason, detail: 'why' }, 2);
    expect(entry.say(`RPUSH k ${series(1500)}`)).toMatch(/^UNCERTAIN kvd: why; the first 1000 were done/);
  },
);

test('the error of a later step does not say that nothing was done', () => {
  fail({ status: 'failed', reason: 'limit', detail: 'why; nothing was done' }, 2);
  expect(entry.say(`RPUSH k ${series(1500)}`)).toBe('ERR kvd: why; the first 1000 were done');
  fail({ status: 'failed', reason: 'limit', detail: 'why; nothing was done' }, 2);
  expect(entry.say('MSET a 1 b 2')).toBe('ERR kvd: why; the command may be partly done');
});

test('a first step that is refused may be resent', () => {
  fail(BUSY, 1, 1);
  expect(entry.say(`RPUSH k ${series(1500)}`)).not.toMatch(/^UNCERTAIN/);
  expect(entry.say('LLEN k')).toBe(0);
});

test('a step that may have run is not retried', () => {
  fail({ status: 'indeterminate', reason: 'quorum', detail: 'why' }, 2, 2);
  expect(entry.say(`RPUSH k ${series(1500)}`)).toMatch(/^UNCERTAIN/);
});

test.each(['MSET a 1 b 2 c 3', 'DEL a b c', 'UNLINK a b c'])(
  '%s is UNCERTAIN if only some keys are refused',
  (command) => {
    entry.say('MSET a 1 b 2 c 3');
    fail(BUSY, 2, 2);
    expect(entry.say(command)).toMatch(/^UNCERTAIN kvd: busy/);
    fail(BUSY, 1);
    expect(entry.say(command)).toMatch(/^TRYAGAIN kvd: busy/);
  },
);

test('MSET is UNCERTAIN if one key is refused and a later one may be written', () => {
  const outcomes: WriteOutcome[] = [BUSY, { status: 'indeterminate', reason: 'quorum', detail: 'why' }];
  entry.intercept = () => outcomes.shift();
  expect(entry.say('MSET a 1 b 2')).toMatch(/^UNCERTAIN/);
});
