/** Bugs of consistent databases. Scenarios with whole nodes find them. */
import type { Edit } from './edit.ts';
import { RAFT_MUTANTS } from './raft-mutants.ts';
import type { TestMutant } from './ring-mutants.ts';

const SRC = 'packages/node/src/consistent';
const test = 'test/simulation/scenarios/consistent/safety.medium.test.ts';
const shardsTest = 'test/simulation/scenarios/consistent/shards.medium.test.ts';
const shortcutsTest = 'test/simulation/scenarios/consistent/shortcuts.medium.test.ts';
const commandsTest = 'test/commands-across-shards.slow.test.ts';
const commitTest = 'test/simulation/scenarios/consistent/two-phase-commit.slow.test.ts';

function editsOf(raftMutant: string): readonly Edit[] {
  return (RAFT_MUTANTS.find(({ name }) => name === raftMutant) as TestMutant).edits;
}

export const CONSISTENT_MUTANTS: readonly TestMutant[] = [
  {
    name: 'consistent-ahead-kept',
    bug: 'CONSISTENT: the parts of a long write outlast its leader',
    edits: [{ file: `${SRC}/log/log-store.ts`, find: 'this.#ahead = [];', replace: '' }],
    test: 'test/simulation/scenarios/consistent/long-work.medium.test.ts',
    only: 'all nodes die',
  },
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
      {
        file: `${SRC}/leader/transaction-runner.ts`,
        find: 'new RecordCache(',
        replace: 'engine.keptCache ??= new RecordCache(',
      },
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
  {
    name: 'consistent-later-receipt-below-earlier',
    bug: 'CONSISTENT: the second receipt of a pipeline reuses an old key, so the next leader takes the first one',
    edits: [{ file: `${SRC}/leader/sessions.ts`, find: 'options.replacesEarlier = true;', replace: '' }],
    test: 'packages/node/test/consistent/sessions.test.ts',
    only: 'the latest receipt',
  },
  {
    name: 'shards-wait-for-stuck-round',
    bug: 'CONSISTENT: all shards of a node wait for the batch of one that has no majority',
    edits: [{ file: `${SRC}/host/group-commit.ts`, find: 'this.#wait.after(ROUND_WAIT_MS)', replace: 'return false' }],
    test: 'packages/node/test/consistent/group-commit.test.ts',
    only: 'without a majority',
  },
  {
    name: 'shards-rest-as-long-as-stall',
    bug: 'SHARDS: after a round that has stalled, a busy node rests for as long again',
    edits: [{ file: `${SRC}/host/group-commit.ts`, find: 'Math.min(REST_MS.max, ', replace: '(' }],
    test: 'packages/node/test/consistent/group-commit.test.ts',
    only: 'is bounded',
  },
  {
    name: 'shards-step-never-ends',
    bug: 'SHARDS: a shard that always has work keeps the shared step running',
    edits: [{ file: `${SRC}/host/shared-step.ts`, find: 'passes < PASSES_MAX && ', replace: '' }],
    test: 'packages/node/test/consistent/shared-step.test.ts',
    only: 'always has work',
  },
  {
    name: 'consistent-last-entries-forgotten',
    bug: 'CONSISTENT: a reopened log ends at its stored index, before entries that it has acknowledged',
    edits: [{ file: `${SRC}/log/log-store.ts`, find: '!== undefined) this.lastIndex++;', replace: '=== null);' }],
    test: 'packages/node/test/consistent/log-store.test.ts',
    only: 'a reopened log',
  },
  {
    name: 'consistent-last-index-beyond-log',
    bug: 'CONSISTENT: the stored last index stays after the log has become shorter',
    edits: [{ file: `${SRC}/log/log-store.ts`, find: 'replaces || this.lastIndex >=', replace: 'this.lastIndex >=' }],
    test: 'packages/node/test/consistent/log-store.test.ts',
    only: 'a reopened log',
  },
  {
    name: 'consistent-time-of-receipts-ignored',
    bug: "CONSISTENT: a new leader's time begins before that of the last batch",
    edits: [
      {
        file: `${SRC}/leader/receipts.ts`,
        find: 'Math.max(this.stamp.nowMs, ',
        replace: 'Math.min(this.stamp.nowMs, ',
      },
    ],
    test: 'packages/node/test/consistent/sessions.test.ts',
    only: 'the latest receipt',
  },
  {
    name: 'commit-own-lock-outlasts-abort',
    bug: "TWO-PHASE COMMIT: an abort leaves the locks in the coordinator's own shard",
    edits: [{ file: `${SRC}/transactions/across-shards.ts`, find: "participant.end(step.id, 'abort');", replace: '' }],
    test: commitTest,
    only: 'its own keys',
  },
  {
    name: 'shards-half-installed-snapshot',
    bug: 'SHARDS: a snapshot is received over what a crash has left of an earlier one',
    edits: [
      {
        file: `${SRC}/log/shared-storage.ts`,
        find: 'await deleteUnder(partition.engine, partition.prefix);',
        replace: '',
      },
      {
        file: `${SRC}/log/shared-storage.ts`,
        find: 'if (engine !== undefined) await deleteUnder(',
        replace: 'if (false) await deleteUnder(',
      },
    ],
    test: shardsTest,
    only: 'half installed',
  },
  {
    name: 'shards-range-delete-hits-neighbour',
    bug: 'SHARDS: the range delete of a removed replica reaches into the next shard',
    edits: [
      {
        file: `${SRC}/log/shared-storage.ts`,
        find: 'deleteRange(gte, lt)',
        replace: 'deleteRange(gte, Buffer.of(gte[0] + 1, 97, 101))',
      },
    ],
    test: shardsTest,
    only: 'a join',
  },
  {
    name: 'shards-leader-of-wrong-shard',
    bug: 'SHARDS: a leader is announced for the wrong shard',
    edits: [
      {
        file: `${SRC}/host/outbox.ts`,
        find: 'writer.uint8(shard)',
        replace: "writer.uint8(envelope.body.type === 'announcement' && envelope.body.term > 2 ? 0 : shard)",
      },
    ],
    test: shardsTest,
    only: 'killed',
  },
  {
    name: 'shards-pipeline-reordered',
    bug: "SHARDS: a connection's commands on different shards run side by side",
    edits: [
      {
        file: 'packages/node/src/clients/running-command.ts',
        find: 'this.session.isOrdered === false',
        replace: '!this.session.isOrdered',
      },
    ],
    test: shardsTest,
    only: 'keeps its order',
  },
  {
    name: 'commit-prepared-aborts-alone',
    bug: 'TWO-PHASE COMMIT: a prepared shard aborts by itself',
    edits: [
      {
        file: `${SRC}/transactions/participant.ts`,
        find: 'if (part.prepared === undefined) return this.#release(part);',
        replace: 'if (true) return this.#release(part);',
      },
    ],
    test: commitTest,
    only: 'hears nothing',
  },
  {
    name: 'commit-lock-forgotten-in-failover',
    bug: 'TWO-PHASE COMMIT: a new leader does not lock the keys of a prepared transaction',
    edits: [{ file: `${SRC}/transactions/participant.ts`, find: 'this.locks.grant(part, names);', replace: '' }],
    test: commitTest,
    only: 'outlasts',
  },
  {
    name: 'commit-lock-not-in-snapshot',
    bug: 'TWO-PHASE COMMIT: a snapshot lacks the prepared transactions',
    edits: [
      { file: `${SRC}/transactions/participant.ts`, find: "PREPARED_FAMILY = 'p'", replace: "PREPARED_FAMILY = 'y'" },
    ],
    test: commitTest,
    only: 'outlasts',
  },
  {
    name: 'commit-read-not-confirmed',
    bug: 'TWO-PHASE COMMIT: a shard that was only read is not confirmed',
    edits: [
      {
        file: `${SRC}/transactions/coordinator.ts`,
        find: 'if (shard === context.shard) continue;',
        replace: 'if (shard === context.shard || !writes.has(shard)) continue;',
      },
    ],
    test: commitTest,
    only: 'only read',
  },
  {
    name: 'commit-late-hits-later-attempt',
    bug: 'TWO-PHASE COMMIT: a late commit hits a later attempt',
    edits: [{ file: `${SRC}/transactions/across-shards.ts`, find: 'serial: ++serial', replace: 'serial' }],
    test: commitTest,
    only: 'late commit',
  },
  {
    name: 'commit-decision-dropped-early',
    bug: 'TWO-PHASE COMMIT: a decision is dropped before all participants have it',
    edits: [{ file: `${SRC}/transactions/decisions.ts`, find: '--left === 0', replace: '--left >= 0' }],
    test: commitTest,
    only: 'decision stays',
  },
  {
    name: 'shards-reads-not-validated',
    bug: 'SHARDS: a read of several nodes overlooks a write between its rounds',
    edits: [
      {
        file: `${SRC}/leader/transaction-runner.ts`,
        find: 'this.#context.versions?.committed(store.keys);',
        replace: '',
      },
    ],
    test: shortcutsTest,
    only: 'second of two',
  },
  {
    name: 'shards-reads-pass-lock',
    bug: 'SHARDS: a read overlooks a lock that was taken between its rounds',
    edits: [
      {
        file: `${SRC}/transactions/participant.ts`,
        find: 'if (!part.isShared) this.#inv',
        replace: 'if (false) this.#inv',
      },
    ],
    test: shortcutsTest,
    only: 'only one shard',
  },
  {
    name: 'shards-reads-two-times',
    bug: 'SHARDS: a read shows a key that has expired by its time',
    edits: [{ file: `${SRC}/reads/read-client.ts`, find: 'validUntilMs <= nowMs', replace: 'false' }],
    test: shortcutsTest,
    only: 'expire together',
  },
  {
    name: 'shards-watched-key-returns',
    bug: 'SHARDS: EXEC fails because a watched key has expired, and its shard still shows the key afterwards',
    edits: [
      {
        file: `${SRC}/transactions/coordinator.ts`,
        find: 'this.#watchedKeyExpired()',
        replace: 'this.#giveUp(CHANGED)',
      },
    ],
    test: 'test/simulation/scenarios/consistent/one-moment.slow.test.ts',
    only: 'stays expired',
  },
  {
    name: 'shards-reads-uncommitted',
    bug: 'SHARDS: an optimistic read does not wait for the commit',
    edits: [
      {
        file: `${SRC}/reads/read-server.ts`,
        find: 'reader.leader.whenCommitted(buckets, count);',
        replace: 'count();',
      },
    ],
    test: shortcutsTest,
    only: 'uncommitted',
  },
  {
    name: 'shards-reads-any-term',
    bug: "SHARDS: a node's confirmation ignores the term of a shard",
    edits: [{ file: `${SRC}/group/member.ts`, find: 'support.term === term && ', replace: '' }],
    test: shortcutsTest,
    only: 'deposed in one',
  },
  {
    name: 'shards-reads-entry-always-confirms',
    bug: 'SHARDS: an entry node confirms a leader of an earlier term',
    edits: [{ file: `${SRC}/reads/shard-reader.ts`, find: ' && this.leader.accepts(support)', replace: '' }],
    test: shortcutsTest,
    only: 'old route',
  },
  {
    name: 'shards-joined-error-spreads',
    bug: "SHARDS: a script's error in a joined pipeline goes to another command",
    edits: [{ file: `${SRC}/transactions/coordinator.ts`, find: '? ONE_BY_ONE', replace: '? result' }],
    test: commandsTest,
    only: 'break up',
  },
  {
    name: 'shards-whole-lock-waits',
    bug: 'SHARDS: DBSIZE waits while it holds the other shards',
    edits: [{ file: `${SRC}/transactions/participant.ts`, find: '!isWhole || endsSoon', replace: 'true' }],
    test: shortcutsTest,
    only: 'holds no shard',
  },
  {
    name: 'shards-cut-passed',
    bug: 'SHARDS: a replica applies later writes during its checkpoint',
    edits: [
      { file: `${SRC}/log/log-store.ts`, find: 'this.#awaitsFlush || this.isAtCut', replace: 'this.#awaitsFlush' },
    ],
    test: shortcutsTest,
    only: 'writes go on',
  },
  {
    name: 'shards-fetch-missed-run-counts',
    bug: 'SHARDS: a run counts although it has missed a page',
    edits: [{ file: `${SRC}/transactions/overlay.ts`, find: ' || this.#pages?.hasMissed === true', replace: '' }],
    test: commandsTest,
    only: 'of 100 el',
  },
  {
    name: 'shards-fetch-scan-skips-keys',
    bug: 'SHARDS: the cursor of a scan passes over the keys that were read ahead',
    edits: [
      {
        file: `${SRC}/transactions/spanning-store.ts`,
        find: 'hasMore ? earlier :',
        replace: 'hasMore ? { ...earlier, taken: earlier.keys.length } :',
      },
    ],
    test: commandsTest,
    only: 'scans all keys',
  },
  {
    name: 'shards-fetch-scan-skips-page',
    bug: 'SHARDS: the scan of a collection loses a page between two blocks of page numbers',
    edits: [
      {
        file: `${SRC}/transactions/overlay.ts`,
        find: 'Math.floor(page.number / NUMBERS_AT_ONCE)',
        replace: 'Math.floor((page.number + 8) / NUMBERS_AT_ONCE)',
      },
    ],
    test: commandsTest,
    only: 'scans a large collection',
  },
  {
    name: 'shards-fetch-lookalike-counts',
    bug: 'SHARDS: a lookalike takes the place of its key for good',
    edits: [
      {
        file: `${SRC}/transactions/overlay.ts`,
        find: 'this.needKey(bufferOf(key));',
        replace: 'if (!this.#lookalikes?.recordFor(String(this.command), key)) this.needKey(bufferOf(key));',
      },
    ],
    test: commandsTest,
    only: 'follows links',
  },
  {
    name: 'shards-fetch-heads-for-values',
    bug: 'SHARDS: a command that needs values gets only heads',
    edits: [{ file: `${SRC}/transactions/coordinator.ts`, find: "needsValues ? 'key' : 'head'", replace: "'head'" }],
    test: commandsTest,
    only: 'of 100 el',
  },
  {
    name: 'shards-grant-changes-cache',
    bug: "SHARDS: a coordinator changes a record in the cache of its own node's leader",
    edits: [
      {
        file: `${SRC}/transactions/overlay.ts`,
        find: 'record = { ...record, objectId: obj',
        replace: 'record = { ...record, objectId: record.objectId = obj',
      },
    ],
    test: commandsTest,
    only: 'granted records',
  },
];
