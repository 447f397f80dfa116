/** A coordinator `a` whose replicas answer late, because they work through a backlog. */
import { expect, test } from 'vitest';
import { MADE } from '../../../src/coordinator/writes/write-batch.ts';
import { WriteBatches } from '../../../src/coordinator/writes/write-batches.ts';
import { ADDRESS, HEADER, QUORUM, replicateReply } from '../fixtures.ts';

const TIMEOUT_MS = 5000;
const STREAM = 1;
const CONSISTENCY = { ...QUORUM, timeoutMs: TIMEOUT_MS };
const STORED = replicateReply(STREAM);
const headerOf = (ringEpoch) => ({ ...HEADER, ringEpoch, remainingMs: TIMEOUT_MS });

/** Starts one write at time 0. It is stored locally, and on its way to `b` and `c`. */
function replicating({ isBusy }) {
  const [sent, outcomes] = [[], []];
  let route: unknown;
  const batches = new WriteBatches({
    self: 'a',
    reach: { reachable: () => true },
    nextStream: () => STREAM + 1,
    mayOverrun: () => isBusy,
    reroute: () => route,
    out: {
      send: (to, message) => sent.push({ to, remainingMs: message.header.remainingMs }),
      finish: (_, outcome) => outcomes.push(outcome.status),
      wakeAt() {},
      coordinate() {},
      keepHint() {},
    },
  });
  const effect = { state: Uint8Array.of(1), context: new Uint8Array(), result: MADE };
  const writes = [{ address: ADDRESS, operation: { type: 'merge' }, seen: [], effect }];
  const holders = { row: ['a', 'b', 'c'], fallbacks: [] };
  batches.start({ stream: STREAM, header: headerOf(1), consistency: CONSISTENCY, holders, isApart: false, writes }, 0);
  batches.merged(STREAM, 0);
  batches.stored(STREAM, undefined, 0);
  const moveTo = (row, now) => {
    route = { header: headerOf(2), holders: { row, fallbacks: [] } };
    batches.ringChanged(now);
  };
  return { batches, sent, outcomes, moveTo };
}

test('a write that is sent again for a new ring in a busy cluster has time for its answer', () => {
  const { batches, sent, outcomes, moveTo } = replicating({ isBusy: true });
  batches.tick(TIMEOUT_MS);
  moveTo(['a', 'b', 'd'], TIMEOUT_MS + 1000);
  expect(sent.at(-1)).toEqual({ to: 'd', remainingMs: TIMEOUT_MS / 2 });
  batches.receive('d', STORED, TIMEOUT_MS + 2000);
  expect(outcomes).toEqual(['ok']);
});

test('in a quiet cluster, it keeps its deadline', () => {
  const { sent, moveTo } = replicating({ isBusy: false });
  moveTo(['a', 'b', 'd'], TIMEOUT_MS - 10);
  expect(sent.at(-1)).toEqual({ to: 'd', remainingMs: 10 });
});

test.each([
  [999, -Infinity],
  [1000, 2000],
  [4000, 8000],
])('after a reply that took %i ms, a backlog is expected until %f', (tookMs, untilMs) => {
  const { batches } = replicating({ isBusy: false });
  batches.receive('b', STORED, tookMs);
  expect(batches.backlogUntil).toBe(untilMs);
});
