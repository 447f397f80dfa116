/** Bugs of consistent databases. Scenarios with whole nodes find them. */
import type { Edit } from './edit.ts';
import { RAFT_MUTANTS } from './raft-mutants.ts';
import type { TestMutant } from './ring-mutants.ts';

const SRC = 'packages/node/src/consistent';
const test = 'test/simulation/scenarios/consistent/safety.test.ts';

function editsOf(raftMutant: string): readonly Edit[] {
  return (RAFT_MUTANTS.find(({ name }) => name === raftMutant) as TestMutant).edits;
}

export const CONSISTENT_MUTANTS: readonly TestMutant[] = [
  {
    name: 'consistent-reply-before-commit',
    bug: "CONSISTENT: a write is answered once it is in the leader's log",
    edits: [
      { file: `${SRC}/group/member.ts`, find: 'commitIndex: raft.commitIndex', replace: 'commitIndex: log.lastIndex' },
    ],
    test,
    only: 'before its commit',
  },
  {
    name: 'consistent-deposed-leader-reads',
    bug: 'CONSISTENT: a read is answered without a heartbeat round',
    edits: [{ file: `${SRC}/group/member.ts`, find: 'readId: this.#confirmedReadId', replace: 'readId: Infinity' }],
    test,
    only: 'deposed leader',
  },
  {
    name: 'consistent-forgotten-vote',
    bug: 'CONSISTENT: the term is stored without the vote',
    edits: [{ file: `${SRC}/log/log-store.ts`, find: 'vote: this.vote,', replace: 'vote: { term: this.vote.term },' }],
    test,
    only: 'vote twice',
  },
  {
    name: 'consistent-earlier-term-counted',
    bug: 'CONSISTENT: an entry of an earlier term is committed by counting its copies',
    edits: editsOf('raft-earlier-term-counted'),
    test,
    only: 'earlier term',
  },
  {
    name: 'consistent-cache-kept',
    bug: 'CONSISTENT: a leader keeps its cache after stepping down',
    edits: [
      { file: `${SRC}/leader/executor.ts`, find: 'new RecordCache(', replace: 'engine.keptCache ??= new RecordCache(' },
    ],
    test,
    only: 'dropped its cache',
  },
  {
    name: 'consistent-snapshot-without-replies',
    bug: 'CONSISTENT: a snapshot lacks the receipts, so a resent write runs again',
    edits: [
      {
        file: `${SRC}/log/outgoing-snapshots.ts`,
        find: 'builder.put(',
        replace: "if (!key.toString().startsWith('r')) builder.put(",
      },
    ],
    test,
    only: 'filled by a snapshot',
  },
];
