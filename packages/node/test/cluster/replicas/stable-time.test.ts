/** Goal: a node lets no delete be forgotten while it holds an older value for somebody else. */
import { wallMsOf } from '@kvd/replication';
import { expect, it } from 'vitest';
import { StableTime } from '../../../src/cluster/replicas/stable-time.ts';
import type { ReplicaStates } from '../../../src/cluster/replicas/replica-states.ts';
import { LocalNode } from '../../always-writable/replica/local-node.ts';

it.each([
  ['a hint', { hintsFor: ['n2'], formerSlots: 0 }],
  ['a copy of a slot that has other owners now', { hintsFor: [], formerSlots: 1 }],
  ['an open intent', { hintsFor: [], formerSlots: 0, oldestIntent: 1 }],
])('a delete is remembered while the node keeps %s', async (_, held) => {
  const node = await LocalNode.start({ members: 1, replicas: 1 });
  let kept: { readonly hintsFor: readonly string[]; readonly formerSlots: number } = held;
  const copies = {
    get leaving() {
      return kept.formerSlots;
    },
    isAnyMissing: () => false,
  } as ReplicaStates;
  const stable = new StableTime({ ...node, copies, graceMs: 1000, onOldDirectory: () => {} });
  let nowMs = 0;
  const waitMinute = (): void => {
    for (let second = 0; second < 60; second++) {
      nowMs += 1000;
      node.wallMs += 1000;
      node.timers.advance(1000);
      stable.advance(
        nowMs,
        () => kept.hintsFor,
        [],
        () => kept.oldestIntent ?? Infinity,
      );
      node.settle();
    }
  };
  const deletedMs = node.wallMs;
  waitMinute();
  expect(wallMsOf(stable.now)).toBeLessThan(deletedMs);
  kept = { hintsFor: [], formerSlots: 0 };
  waitMinute();
  expect(wallMsOf(stable.now)).toBeGreaterThan(deletedMs);
});
