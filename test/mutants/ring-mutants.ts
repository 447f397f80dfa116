/** Bugs of changing rings and of forgotten deletes that few seeds meet. A test that says itself what happens finds each of them. */
import type { Edit } from './edit.ts';

export interface TestMutant {
  readonly name: string;
  /** The label of the bug, and what goes wrong. */
  readonly bug: string;
  readonly edits: readonly Edit[];
  /** The file whose tests find it. */
  readonly test: string;
  /** A part of the names of those that do, where the others take long. */
  readonly only?: string;
}

export const RING_MUTANTS: readonly TestMutant[] = [
  {
    name: 'read-before-it-is-filled',
    bug: 'B25: the next owners of a slot take over before they have all its data',
    edits: [
      {
        file: 'packages/node/src/cluster/replicas/replica-states.ts',
        find: 'states.fill(is ? MISSING : LEFT, from, to + 1)',
        replace: 'states.fill(is ? IN_SYNC : LEFT, from, to + 1)',
      },
    ],
    test: 'test/simulation/scenarios/cluster/ring-changes.slow.test.ts',
    only: 'from the moment at which it owns it',
  },
  {
    name: 'left-slots-dropped-early',
    bug: 'B25: an owner that a slot has left drops its data before one of the owners of today has them',
    edits: [
      {
        file: 'packages/node/src/cluster/replicas/replica-states.ts',
        find: '        if (state === LEFT) this.#leaving++;\n',
        replace: '        if (state === LEFT) { this.#leaving++; this.#handedOver.set(slot, this.#self); }\n',
      },
    ],
    test: 'packages/node/test/cluster/replicas/replica-states.test.ts',
  },
  {
    name: 'ex-owner-answers',
    bug: 'B25: who has left a slot answers that there is nothing',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/record-fetch.ts',
        find: "    if (placement.isOutdated(slot, this.request.header.ringEpoch)) return 'epoch';\n",
        replace: '',
      },
    ],
    test: 'packages/node/test/always-writable/replica/replica.test.ts',
  },
  {
    name: 'quorum-of-either-row',
    bug: 'B25: while a slot moves, its next owners and those of today make up one quorum together',
    edits: [
      {
        file: 'packages/replication/src/quorum.ts',
        find: '    if (this.#rows === ONE_ROW) return',
        replace: '    if (this.#rows.length > 0) return',
      },
    ],
    test: 'packages/replication/test/quorum.test.ts',
  },
  {
    name: 'half-is-a-majority',
    bug: 'B26: two halves of the members decide on two next rings',
    edits: [
      {
        file: 'packages/replication/src/consensus/ring-decision.ts',
        find: '  return Math.floor(voters.length / 2) + 1;\n',
        replace: '  return Math.ceil(voters.length / 2);\n',
      },
    ],
    test: 'packages/replication/test/consensus/ring-decision',
  },
  {
    name: 'vote-forgotten-with-its-disk',
    bug: 'B26: a member with a new disk votes again in an epoch in which it has voted before',
    edits: [
      {
        file: 'packages/node/src/cluster/consensus/ring-votes.ts',
        find: "named === undefined ? this.#directory.standing === 'first' : named === this.#directory.number",
        replace: 'true',
      },
      {
        file: 'packages/node/src/cluster/consensus/ring-votes.ts',
        find: "named === undefined ? this.#directory.standing === 'later' : named !== this.#directory.number",
        replace: 'false',
      },
    ],
    test: 'test/simulation/scenarios/cluster/ring-changes.slow.test.ts',
    only: 'lost its vote with its disk',
  },
  {
    name: 'tombstone-before-hint',
    bug: 'B18: a tombstone is removed while a hint holds an older value',
    edits: [
      {
        file: 'packages/node/src/cluster/replicas/stable-time.ts',
        find: 'isSettled && keeping().length === 0',
        replace: 'isSettled',
      },
    ],
    test: 'packages/node/test/cluster/replicas/stable-time.test.ts',
  },
  {
    name: 'tombstone-before-request',
    bug: 'B18: a tombstone is removed while an older request may be under way',
    edits: [
      {
        file: 'packages/replication/src/membership/stability.ts',
        find: ' && now >= toSettle.sinceMs + this.#deps.underWayMs',
        replace: '',
      },
    ],
    test: 'packages/replication/test/membership/stability.test.ts',
  },
  {
    name: 'tombstone-before-left-copy',
    bug: 'B18: a tombstone is removed while a former owner still has its copy',
    edits: [
      {
        file: 'packages/node/src/cluster/replicas/stable-time.ts',
        find: ' && copies.leaving === 0',
        replace: '',
      },
    ],
    test: 'packages/node/test/cluster/replicas/stable-time.test.ts',
  },
];
