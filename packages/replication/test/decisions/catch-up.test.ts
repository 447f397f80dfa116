import { expect, test } from 'vitest';
import { CatchUp } from '../../src/decisions/catch-up.ts';
import { Chains } from '../../src/decisions/chain.ts';
import { NO_DECISION, nextHead } from '../../src/decisions/decision.ts';

const NOTHING = new Uint8Array(0);

test.each([
  [false, ['apply', 'merged up to 1']],
  [true, ['pull', 'merged up to 1']],
])('a node replays decisions from memory only if it is not enrolling (%s)', (isEnrolling, expected) => {
  const events: string[] = [];
  const catchUp = new CatchUp({
    chains: new Chains(() => {}),
    recent: { add: () => {} },
    disk: { apply: (_entry, _chain, next) => events.push('apply') && next() },
    pull: (_from, _slot, done) => events.push('pull') && done(true),
    leafOf: () => undefined,
    nextId: () => 1,
    send: () => {},
    wakeAt: () => {},
  });
  const head = nextHead(NO_DECISION, 'b', 1);
  const decision = { head, previousTime: 0, isRemoval: false, hasOutlines: true, receipts: NOTHING, bundle: NOTHING };
  catchUp.merge('b', 0, isEnrolling, 0, (upTo) => events.push(`merged up to ${upTo}`));
  catchUp.answered('b', { id: 1, report: { head, leaf: [0, 0, 0, 0], decisions: [decision] } }, 0);
  expect(events).toEqual(expected);
});
