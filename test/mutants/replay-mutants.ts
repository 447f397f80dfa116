/** Bugs with which a database answers differently from one store. The serial replay finds them. */
import type { Mutant } from './mutants.ts';

const TRANSACTIONS = 'packages/node/src/consistent/transactions';
const HISTORY = 'packages/node/src/consistent/history';
const CHANGES = { foundBy: ['I56'], flags: ['--replay', '--changes', '--faults', ''] };
const REPLAY = { foundBy: ['I53'], flags: ['--replay', '--faults', ''] };

export const REPLAY_MUTANTS: readonly Mutant[] = [
  {
    name: 'replay-expired-watch',
    bug: 'SHARDS: EXEC runs although a watched key has expired since it was locked',
    edits: [{ file: `${TRANSACTIONS}/coordinator.ts`, find: 'nowMs >= overlay.watchedUntilMs', replace: 'false' }],
    ...REPLAY,
    seed: 1,
  },
  {
    name: 'replay-stale-scan',
    bug: 'SHARDS: counts and scans are kept when the time of their transaction advances',
    edits: [{ file: `${TRANSACTIONS}/coordinator.ts`, find: 'overlay.advanceTo(nowMs);', replace: '' }],
    ...REPLAY,
    seed: 2,
  },
  {
    name: 'replay-discarded-run-stays',
    bug: "SHARDS: a library's local variables keep what a discarded run has done to them",
    edits: [{ file: 'packages/redis/src/lua/interpreter.ts', find: 'known?.fate?.isKept === false', replace: 'false' }],
    ...REPLAY,
    seed: 1,
  },
  {
    name: 'replay-pop-skips-first-key',
    bug: 'SHARDS: a blocked client tries only the key that has woken it',
    edits: [
      {
        file: 'packages/node/src/consistent/commands/blocking.ts',
        find: '[[onAll], wait]',
        replace: '[[attempts.find(({ key }) => reply?.equals(key))?.command], wait]',
      },
    ],
    ...REPLAY,
    seed: 1,
  },
  {
    name: 'replay-skips-read-after-outage',
    bug: 'OUTAGE: a coordinator that may have missed writes builds on its own copy, without reading the others',
    edits: [
      {
        file: 'packages/node/src/always-writable/quorum/routing/planner.ts',
        find: "const mayLack = replicas.freshness !== 'current' || isBehind ||",
        replace: 'const mayLack = isBehind ||',
      },
    ],
    foundBy: ['I55'],
    flags: ['--replay', '--always-writable'],
    seed: 41,
  },
  {
    name: 'changes-have-a-gap',
    bug: 'CHANGES: a reader is moved past the records that a shard has not sent yet',
    edits: [{ file: `${HISTORY}/merge.ts`, find: 'if (hasMore && ', replace: 'if (false && ' }],
    ...CHANGES,
    seed: 1,
  },
  {
    name: 'changes-repeat',
    bug: 'CHANGES: a reader gets the earlier entries of a record again',
    edits: [{ file: `${HISTORY}/merge.ts`, find: 'comparePositions(position, after) > 0 && ', replace: '' }],
    ...CHANGES,
    seed: 2,
  },
  {
    name: 'changes-split-transaction',
    bug: 'CHANGES: each piece of a large transaction counts as a whole one',
    edits: [
      { file: 'packages/node/src/consistent/commands/changes.ts', find: 'Number(entry.isLast)', replace: '1' },
      { file: `${HISTORY}/change-list.ts`, find: '32 * 1024', replace: '32' },
    ],
    ...CHANGES,
    seed: 1,
  },
  {
    name: 'changes-early-mark',
    bug: 'CHANGES: a transaction across shards does not hold the mark back until it is decided',
    edits: [{ file: `${HISTORY}/change-log.ts`, find: 'of this.#reserved)', replace: 'of [])' }],
    ...CHANGES,
    seed: 2,
  },
];
