/**
 * Bugs that a first implementation is likely to have, as changes to the source. The simulator must find each of them; one that it
 * does not find means that it is weaker than it claims. They are applied to copies only (run-mutant.ts).
 */

import { SEEDED_COLLECTION_MUTANTS } from './collection-mutants.ts';
import type { Edit } from './edit.ts';
import { QUEUE_MUTANTS } from './queue-mutants.ts';
import { RECOVERY_MUTANTS } from './recovery-mutants.ts';
import { REPLAY_MUTANTS } from './replay-mutants.ts';
import { SCRIPT_MUTANTS } from './script-mutants.ts';

export interface Mutant {
  readonly name: string;
  /** The label of the bug, and what goes wrong. */
  readonly bug: string;
  readonly edits: readonly Edit[];
  /** The invariants that may find it, by their first word: a mutant that breaks anything else is a broken mutant. */
  readonly foundBy: readonly string[];
  /** It is tried first. If a change of timing makes it miss the bug, a short range of seeds follows. */
  readonly seed: number;
  /** Settings of the seeds: what is rare in the usual mix is found in few of them. */
  readonly flags?: readonly string[];
  /** It shows only where members join and leave. Elsewhere they stay the same. */
  readonly changesRing?: boolean;
}

export const MUTANTS: readonly Mutant[] = [
  ...SEEDED_COLLECTION_MUTANTS,
  ...RECOVERY_MUTANTS,
  ...SCRIPT_MUTANTS,
  ...QUEUE_MUTANTS,
  ...REPLAY_MUTANTS,
  {
    name: 'remote-header-trusted',
    bug: 'DC: a list is taken for emptied when the header from another data centre has overtaken its elements',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/transactions/working-set.ts',
        find: 'newestTimeOf(found as DottedRecord) < stable',
        replace: 'true',
      },
    ],
    foundBy: ['I57'],
    seed: 12,
    flags: ['--decisions', '--datacenters', '2', '--operations', '150'],
    changesRing: true,
  },
  {
    name: 'fsync-error-ignored',
    bug: 'B5: a sync that failed is taken for one that succeeded, and the write is acknowledged',
    edits: [
      {
        file: 'packages/lsm/src/wal/log-queue.ts',
        find: "    if (error !== undefined && error !== null) {\n      this.#fail(error, 'the sync of the log failed');\n      return;\n    }\n",
        replace: '',
      },
    ],
    foundBy: ['P', 'I1', 'I4'],
    seed: 1,
  },
  {
    name: 'no-anti-entropy',
    bug: 'AE: replicas that no hint and no read brings together stay apart',
    edits: [
      {
        file: 'packages/node/src/always-writable/driver/background-machines.ts',
        find: '(now) => antiEntropy.tick(now)',
        replace: '() => {}',
      },
      {
        file: 'packages/node/src/always-writable/driver/quorum-driver.ts',
        find: '    antiEntropy.memberReturned(node, now);\n',
        replace: '',
      },
    ],
    foundBy: ['I11'],
    seed: 2,
  },
  {
    name: 'tombstone-taken-for-nothing',
    bug: 'B20: a read passes over answers that only say "deleted", and shows what an owner that is behind still has',
    edits: [
      {
        file: 'packages/replication/src/coordinator/reads/merge-answers.ts',
        find: '  const present = answers.filter((answer) => answer.record !== undefined);\n',
        replace:
          '  const isDeleted = (bytes: Uint8Array): boolean => {\n    try {\n      return decodeRecord(bytes).values.every(({ tombstone }) => tombstone);\n    } catch {\n      return false;\n    }\n  };\n' +
          '  const present = answers.filter(({ record }) => record !== undefined && !isDeleted(record));\n',
      },
    ],
    foundBy: ['I8', 'I7', 'I4', 'I13'],
    seed: 7,
  },
  {
    name: 'context-ignored',
    bug: 'B22: a write does not supersede what its context has seen, and siblings pile up',
    edits: [
      {
        file: 'packages/replication/src/records/record.ts',
        find: "  const superseded = write.supersedes === 'nothing' ? VersionVector.EMPTY : write.supersedes;\n",
        replace: '  const superseded = VersionVector.EMPTY;\n',
      },
    ],
    foundBy: ['I5'],
    seed: 2,
  },
  {
    name: 'strict-counts-fallbacks',
    bug: 'B24: a strict quorum is met by fallbacks, and a strict read misses what was acknowledged',
    edits: [
      {
        file: 'packages/replication/src/quorum.ts',
        find: '    this.#demand = demand;\n    this.#rows = rows;\n',
        replace: "    this.#demand = { ...demand, mode: 'sloppy' };\n    this.#rows = rows;\n",
      },
      {
        file: 'packages/replication/src/quorum.ts',
        find: '    this.#demand = demand;\n    this.#roll.clear();\n  }\n\n  /** The node will be asked. False',
        replace:
          "    this.#demand = { ...demand, mode: 'sloppy' };\n    this.#roll.clear();\n  }\n\n  /** The node will be asked. False",
      },
      {
        file: 'packages/replication/src/coordinator/writes/write-entry.ts',
        find: "    return this.request.consistency.mode === 'sloppy';\n",
        replace: '    return true;\n',
      },
      {
        file: 'packages/replication/src/coordinator/reads/read-entry.ts',
        find: "    return this.request.consistency.mode === 'sloppy';\n",
        replace: '    return true;\n',
      },
    ],
    foundBy: ['I8'],
    seed: 5,
  },
  {
    name: 'dead-stays-dead',
    bug: 'B27: a verdict on a member outlives the news that clears it, and who lives stays dead',
    edits: [
      {
        file: 'packages/replication/src/membership/member.ts',
        find: '  if (age > 0) return { ...heard, movedAtMs: now };\n',
        replace:
          '  const isGraver = GRAVITY[held.state] > GRAVITY[heard.state];\n  if (age > 0) return { ...heard, state: isGraver ? held.state : heard.state, movedAtMs: now };\n',
      },
    ],
    foundBy: ['I11', 'I17', 'I19'],
    seed: 2,
  },
  {
    name: 'timeout-told-as-failure',
    bug: 'B28: a write that was in time for some replicas and not for its client is told to have failed for certain',
    edits: [
      {
        file: 'packages/replication/src/coordinator/writes/write-batches.ts',
        find: "    this.#report(entry.takeUnanswered(), { status: 'indeterminate', reason, detail });\n",
        replace: "    this.#report(entry.takeUnanswered(), { status: 'failed', reason, detail });\n",
      },
    ],
    foundBy: ['I9'],
    seed: 4,
  },
  {
    name: 'retry-adds-again',
    bug: 'B28: an addition that its client tries again is made again',
    edits: [
      {
        file: 'packages/replication/src/crdt/counter.ts',
        find: '    (value) => value.delta && value.bytes !== undefined && remembers(decodeDelta(value.bytes), id),\n',
        replace:
          '    (value) => value.delta && id.length === 0 && value.bytes !== undefined && remembers(decodeDelta(value.bytes), id),\n',
      },
    ],
    foundBy: ['I16'],
    seed: 2,
  },
  {
    name: 'hints-forgotten-by-a-restart',
    bug: 'B30: hints that were kept before a restart are never delivered after it',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/hint-store.ts',
        find: "      this.#note(key.toString('latin1', MARKERS.length, end), key.readUInt16BE(end));\n",
        replace: "      if (end < 0) this.#note(key.toString('latin1', MARKERS.length, end), key.readUInt16BE(end));\n",
      },
    ],
    foundBy: ['I11', 'I13', 'I19'],
    seed: 2,
    flags: [
      ...'--nodes 3 --workloads registers --operations 60 --faults'.split(' '),
      'crash-dropping,crash-process,crash-loop,crash-all',
    ],
  },
  {
    name: 'lww-by-the-wall-clock',
    bug: "B29: a write bears the time of its coordinator's clock, also where that is behind what the write replaces",
    edits: [
      {
        file: 'packages/replication/src/clocks/hybrid-clock.ts',
        find: '    const next = wall > this.#last || this.#last > wall + hybridTimeOf(this.#maxDriftMs) ? wall : this.#last + 1;\n',
        replace: '    const next = wall;\n',
      },
      {
        file: 'packages/node/src/always-writable/replica/dot-issuer.ts',
        find: 'Math.max(now, after + 1)',
        replace: 'now',
      },
      {
        file: 'packages/node/src/lifecycle/wiring.ts',
        find: '    clock,\n    secrets: runtime.secrets,\n',
        replace: '    clock: runtime.clock,\n    secrets: runtime.secrets,\n',
      },
    ],
    foundBy: ['I26'],
    seed: 1,
    flags: '--workloads latest --faults clock-jump,clock-drift,partition --nodes 3 --operations 400'.split(' '),
  },
  {
    name: 'one-clock-moves-all',
    bug: 'B35: a clock that is ahead moves the time of all members',
    edits: [
      {
        file: 'packages/node/src/peers/agreed-clock.ts',
        find: '    if (!this.#isAgreed || (isMajority && (!isNew || haveShownItTogether(agreeing)))) this.#follow(middle);\n',
        replace: '    this.#follow(Math.max(...clocks.map(({ distance }) => distance)));\n',
      },
    ],
    foundBy: ['I22'],
    seed: 1,
    flags: '--workloads expiry --faults clock-days-off --nodes 3 --operations 300'.split(' '),
  },
  {
    name: 'flush-without-all',
    bug: 'B18: a member that has not heard of a flush is taken for one that has, and what was emptied comes back from it',
    edits: [
      {
        file: 'packages/node/src/cluster/databases/flush.ts',
        find: "      else if (missing.length > 0) done({ status: 'failed', detail: notAllAnswer(missing) });\n",
        replace: '',
      },
      {
        file: 'packages/node/src/cluster/databases/flush.ts',
        find: '  if (missing.length === 0) return',
        replace: '  if (missing.length >= 0) return',
      },
    ],
    foundBy: ['I24'],
    seed: 4,
  },
  {
    name: 'emptied-data-taken-again',
    bug: 'B18: a hint or a repair of before a flush is taken after it',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/records/known-address.ts',
        find: "  return generationOfAddress(address) === generations.generationOf(database) ? '' : 'generation';\n",
        replace: "  return '';\n",
      },
    ],
    foundBy: ['I24', 'I11'],
    seed: 6,
    flags: '--workloads registers,flushes --nodes 4 --drills='.split(' '),
  },
  {
    name: 'append-run-again',
    bug: 'B28: an APPEND whose coordinator is silent is run by another one too',
    edits: [
      {
        file: 'packages/replication/src/retries/repeated-write.ts',
        find: "    default:\n      return 'unclear';\n",
        replace: "    default:\n      return 'new';\n",
      },
    ],
    foundBy: ['I16', 'I4'],
    seed: 3,
    flags: '--workloads cells --faults pause,partition --nodes 3 --operations 600 --local-decisions'.split(' '),
  },
  {
    name: 'well-while-being-filled',
    bug: 'FILL: a node with a new disk says that it is well before it holds what it should: its operator replaces the next disk',
    edits: [
      {
        file: 'packages/node/src/lifecycle/node-context.ts',
        find: 'healthOf(engine?.stats(), ofData ?? ofClients)',
        replace: 'healthOf(engine?.stats(), undefined)',
      },
    ],
    foundBy: ['I30'],
    seed: 4,
    flags: ['--replace-disks'],
  },
  {
    name: 'info-walks',
    bug: 'LOOP: INFO counts the keys by looking at each: when many clients connect, the node stands still',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/records/record-keeper.ts',
        find: '    const { expiry, summaries } = this.stores;\n',
        replace:
          '    const { expiry, summaries, engine } = this.stores;\n    using cursor = engine.cursor();\n    while (cursor.next());\n',
      },
    ],
    foundBy: ['I31'],
    seed: 5,
  },
  {
    name: 'keyspaces-overwritten',
    bug: 'B19: the keyspace table of another member takes the place of what was set here, instead of being merged',
    edits: [
      {
        file: 'packages/node/src/cluster/keyspaces/registry.ts',
        find: '    this.change((table) => table.merge(other), done);\n',
        replace: '    this.change(() => other, done);\n',
      },
    ],
    foundBy: ['I25'],
    seed: 2,
  },
];

/** Known kinds of bugs that are not planted, since the feature does not exist, or the seeds of CI are too few to find them. */
export const NOT_APPLICABLE: readonly { readonly bug: string; readonly why: string }[] = [
  {
    bug: 'B18',
    why: 'of deletes: few seeds meet it: tests that hold an older value back find it, ring-mutants.ts',
  },
  { bug: 'B17', why: 'counters of a node never begin again, so that no new write can have an old name' },
  { bug: 'B25', why: 'few seeds meet it: tests that change the members find it, ring-mutants.ts' },
  { bug: 'B26', why: 'the same' },
];
