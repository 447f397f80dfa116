import { expect, it } from 'vitest';
import { AntiEntropy, type ExchangeMessage } from '../../src/anti-entropy/exchange.ts';
import type { Message } from '../../src/wire/messages.ts';
import { MemoryReplicaStore } from '../support/memory-replica-store.ts';
import { seededRandom } from '../support/seeded-random.ts';

const INTERVAL_MS = 60_000;

/** A round whose first comparison has found that slot 1 differs, while hints are delivered. */
function differingRound() {
  const sent: Message[] = [];
  const agreed: number[] = [];
  const hints = { areMoving: true };
  let stream = 0;
  const machine = new AntiEntropy({
    self: 'a',
    store: new MemoryReplicaStore().put(1, 'k', 'x'),
    random: seededRandom(1),
    header: () => ({}) as never,
    nextStream: () => ++stream,
    out: { send: (_to, message) => sent.push(message), wakeAt: () => {} },
    peers: () => [{ peer: 'b', group: 3, runs: [[0, 63]] }],
    ringEpoch: () => 1,
    reach: { reachable: () => true },
    options: { pauseMs: 0, returnedAfterMs: 0, confirmAfterMs: 0, intervalMs: INTERVAL_MS },
    areHintsMoving: () => hints.areMoving,
    onAgreed: ({ fromSlot }) => agreed.push(fromSlot),
  });
  const answer = (differing: number[], now: number): void => {
    const { stream } = sent.splice(0).at(-1) as { stream: number };
    machine.receive('b', { kind: 'exchange-leaves-reply', stream, status: 'ok', differing } as ExchangeMessage, now);
  };
  machine.memberReturned('b', 0);
  machine.tick(0);
  answer([0], 0);
  answer([1], 0);
  return { machine, sent, agreed, hints, answer };
}

it('a slot that hints repair is compared again after them, and its keys are never listed', () => {
  const { machine, sent, agreed, hints, answer } = differingRound();
  machine.tick(20_000);
  expect(sent).toEqual([]);
  expect(agreed).toEqual([0, 2]);
  hints.areMoving = false;
  machine.tick(21_000);
  answer([], 21_000);
  expect(agreed).toEqual([0, 2, 1]);
  expect(machine.counters.ends.complete).toBe(1);
  expect(sent).toEqual([]);
});

it('hints that never end hold a round up for one interval', () => {
  const { machine, sent, answer } = differingRound();
  machine.tick(INTERVAL_MS - 1000);
  expect(sent).toEqual([]);
  machine.tick(INTERVAL_MS);
  answer([1], INTERVAL_MS);
  expect(sent).toMatchObject([{ kind: 'exchange-keys', slot: 1 }]);
});
