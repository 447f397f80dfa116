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

/** Starts a batch at time 0. It is stored locally, and on its way to `b` and `c`. A new ring moves every second write. */
function replicating({ isBusy, count = 1 }) {
  const [sent, outcomes] = [[], []];
  let [holders, epoch, stream] = [{ row: ['a', 'b', 'c'], fallbacks: [] }, 1, STREAM];
  const batches = new WriteBatches({
    self: 'a',
    reach: { reachable: () => true },
    nextStream: () => ++stream,
    mayOverrun: () => isBusy,
    ringEpoch: () => epoch,
    reroute: ({ header }, { moves }) =>
      moves && header.ringEpoch < epoch ? { header: headerOf(epoch), holders } : undefined,
    out: {
      send: (to, message) => sent.push({ to, ...message.header }),
      finish: (_, outcome) => outcomes.push(outcome.status),
      wakeAt() {},
      coordinate() {},
      keepHint() {},
    },
  });
  const effect = { state: Uint8Array.of(1), context: new Uint8Array(), result: MADE };
  const writes = Array.from({ length: count }, (_, i) => ({
    address: ADDRESS,
    operation: { type: 'merge' },
    seen: [],
    effect,
    moves: i % 2 === 0,
  }));
  batches.start({ stream: STREAM, header: headerOf(1), consistency: CONSISTENCY, holders, isApart: false, writes }, 0);
  batches.merged(STREAM, 0);
  batches.stored(STREAM, undefined, 0);
  const moveTo = (row, now) => {
    [holders, epoch] = [{ row, fallbacks: [] }, 2];
    batches.ringChanged(now);
  };
  return { batches, sent, outcomes, moveTo };
}

test('a write that is sent again for a new ring in a busy cluster has time for its answer', () => {
  const { batches, sent, outcomes, moveTo } = replicating({ isBusy: true });
  batches.tick(TIMEOUT_MS);
  moveTo(['a', 'b', 'd'], TIMEOUT_MS + 1000);
  expect(sent.at(-1)).toMatchObject({ to: 'd', remainingMs: TIMEOUT_MS / 2 });
  batches.receive('d', STORED, TIMEOUT_MS + 2000);
  expect(outcomes).toEqual(['ok']);
});

test('in a quiet cluster, it keeps its deadline', () => {
  const { sent, moveTo } = replicating({ isBusy: false });
  moveTo(['a', 'b', 'd'], TIMEOUT_MS - 10);
  expect(sent.at(-1)).toMatchObject({ to: 'd', remainingMs: 10 });
});

test('after a new ring, the writes of slots that have not moved name it too, so that all share a message', () => {
  const { sent, moveTo } = replicating({ isBusy: false, count: 4 });
  moveTo(['a', 'b', 'd'], 10);
  expect(sent.filter(({ to }) => to === 'b').map(({ ringEpoch }) => ringEpoch)).toEqual([1, 2, 2, 2, 2]);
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
