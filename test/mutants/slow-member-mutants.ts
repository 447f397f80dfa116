/** Bugs in routing around a slow member. Scripted tests find them. */
import type { TestMutant } from './ring-mutants.ts';

export const SLOW_MEMBER_MUTANTS: readonly TestMutant[] = [
  {
    name: 'slow-member-coordinates',
    bug: 'a slow primary stays the coordinator of its slots',
    edits: [
      {
        file: 'packages/node/src/always-writable/quorum/routing/planner.ts',
        find: '2 : Number(isSlow(node))',
        replace: '2 : 0',
      },
    ],
    test: 'test/simulation/scenarios/cluster/slow-member.slow.test.ts',
    only: 'requests stay quick while one node of 3 has a slow link',
  },
  {
    name: 'probe-skips-the-disk',
    bug: 'a member with a slow disk is taken for healthy',
    edits: [
      {
        file: 'packages/node/src/always-writable/quorum/replica-requests.ts',
        find: "deps.replica.settled(durability, () => deps.send(from, { kind: 'health-reply', stream }));",
        replace: "deps.send(from, { kind: 'health-reply', stream });",
      },
    ],
    test: 'test/simulation/scenarios/cluster/slow-member.slow.test.ts',
    only: 'every node names a slow member',
  },
  {
    name: 'no-fence',
    bug: 'a primary that was passed over answers from its own copy',
    edits: [
      {
        file: 'packages/node/src/always-writable/quorum/routing/fence.ts',
        find: 'const TAKEN_OVER_MS = 10_000;',
        replace: 'const TAKEN_OVER_MS = 0;',
      },
    ],
    test: 'packages/node/test/always-writable/quorum/routing/fence.test.ts',
  },
];
