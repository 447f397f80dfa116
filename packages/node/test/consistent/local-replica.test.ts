import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { LocalReplica } from '../../src/consistent/group/local-replica.ts';

// Found by `npm run sim -- --consistent --seed 379`, which never ended.
test('a corrupted replica whose removal fails tries again later, and not at once', async () => {
  let [nowMs, writes] = [0, 0];
  const write = () => {
    writes++;
    throw Object.assign(new Error('the disk is read-only'), { code: 'EROFS' });
  };
  const storage = { directory: { path: 'database' }, read: () => 'corrupted', close() {}, write };
  const follow = () => writes < 100 && replica.announced({ members: [], wanted: ['a'], isSettled: true });
  const replica = new LocalReplica(
    { self: 'a', log() {}, runtime: { clock: { monotonicMs: () => nowMs } } },
    { enter: (event) => event(), onIdle: follow, onEpoch() {}, onTrouble() {} },
    { storage, earlier: Promise.resolve() },
  );
  await nextTurn();
  expect(writes).toBe(1);
  nowMs += 1000;
  follow();
  await nextTurn();
  expect(writes).toBe(2);
});
