/** Bugs of hashes, sets, sorted sets and lists. */
import type { Mutant } from './mutants.ts';
import type { TestMutant } from './ring-mutants.ts';

const TEST = 'test/simulation/scenarios/commands/collections.slow.test.ts';

/** A seed of the simulator finds each of these. */
export const SEEDED_COLLECTION_MUTANTS: readonly Mutant[] = [
  {
    name: 'length-counts-other-type',
    bug: 'LLEN: a key that two nodes created with different types counts the elements of both',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/collections/summaries.ts',
        find: '    if (live === undefined || live === 0) return live;\n',
        replace: '    if (live === undefined || live >= 0) return live;\n',
      },
    ],
    foundBy: ['I33'],
    seed: 5,
    flags: '--workloads mixed-collections --faults partition --nodes 4 --datacenters 2 --operations 400'.split(' '),
  },
  {
    name: 'cache-outlives-delete',
    bug: 'collections: the cached elements stay when the key is deleted',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/collections/summaries.ts',
        find: '    known.removed = removed;\n    known.cached = undefined;\n',
        replace: '    known.removed = removed;\n',
      },
    ],
    foundBy: ['I54'],
    seed: 1,
    flags: '--workloads mixed-collections --faults partition --nodes 3 --operations 400'.split(' '),
  },
  {
    name: 'order-by-key',
    bug: 'pipelines: a command waits only for earlier ones on its own key, and overtakes others of its slot',
    edits: [
      {
        file: 'packages/node/src/clients/running-command.ts',
        find: 'ONLY_QUEUE : this.slot;',
        replace: 'ONLY_QUEUE : slotOf(Buffer.from(String(this.keys[0]).replace(/[{}]/g, "")));',
      },
    ],
    foundBy: ['I37'],
    seed: 1,
    flags: '--workloads pipelines --faults slow-host --nodes 3 --operations 60'.split(' '),
  },
  {
    name: 'mget-reads-key-by-key',
    bug: 'MGET: the keys of one slot are read separately, and show half of a transaction',
    edits: [
      {
        file: 'packages/node/src/always-writable/commands/at-entry.ts',
        find: 'if (call.local || spansDatacenters(services, consistency)) return',
        replace: 'if (keys.length > 1) return',
      },
      // Requests of one turn share a batch, which would hide the bug.
      {
        file: 'packages/node/src/always-writable/driver/entry.ts',
        find: 'this.#machines.readRouter.read(read);',
        replace:
          'this.#parts.runtime.timers.set(this.#parts.runtime.random.uint32() % 4, () => this.#machines.readRouter.read(read));',
      },
    ],
    foundBy: ['I38'],
    seed: 1,
    flags: '--workloads pipelines --faults slow-host --nodes 3 --operations 60'.split(' '),
  },
  {
    name: 'mset-writes-key-by-key',
    bug: 'MSET, DEL: the keys of one slot are written separately, and a reader sees only some of them',
    edits: [
      {
        file: 'packages/node/src/always-writable/commands/across-slots/atomic-writes.ts',
        find: 'if (isTooLarge || areOneKey(keys) || spansDatacenters(services, consistency)) return',
        replace: 'if (keys.length > 0) return',
      },
      // Requests of one turn share a batch, which would hide the bug.
      {
        file: 'packages/node/src/always-writable/driver/entry.ts',
        find: '    else router.route(request);',
        replace:
          '    else this.#parts.runtime.timers.set(this.#parts.runtime.random.uint32() % 4, () => router.route(request));',
      },
    ],
    foundBy: ['I38'],
    seed: 1,
    flags: '--workloads pipelines --faults slow-host --nodes 3 --operations 60'.split(' '),
  },
];

/** A scripted test finds each of these. */
export const COLLECTION_MUTANTS: readonly TestMutant[] = [
  {
    name: 'remove-takes-unseen-add',
    bug: 'OR-set: a remove takes a member away that was added again without its knowing',
    edits: [
      {
        file: 'packages/replication/src/records/record.ts',
        find: '    if (isKept && value.tombstone) continue;\n',
        replace: '',
      },
    ],
    test: TEST,
    only: 'a set: what is added stays',
  },
  {
    name: 'batch-half-stored',
    bug: 'MULTI: of what was written as one an owner keeps the first record alone',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/replica-merge.ts',
        find: "      if (refused !== '') return refused;\n",
        replace: '      return refused;\n',
      },
    ],
    test: TEST,
    only: 'what was written as one',
  },
  {
    name: 'expired-parts-return',
    bug: 'TTL: what was in a hash that has expired is there again with the next write',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/collections/visibility.ts',
        find: 'removedIn(stripExpired(header, nowMs))',
        replace: 'removedIn(header)',
      },
    ],
    test: TEST,
    only: 'has expired',
  },
  {
    name: 'pop-leaves-what-others-took',
    bug: 'LPOP: an element that both sides have taken away is there again, as if nobody had',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/store/list.ts',
        find: '    this.removeAll(taken.map(({ name }) => name));\n',
        replace: '',
      },
    ],
    test: TEST,
    only: 'a pop on both sides',
  },
  {
    name: 'first-run-returns',
    bug: 'RPUSH: the element that a lost coordinator had pushed is there beside that of the one which took its place',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/transactions/working-set.ts',
        find: 'rerun: this.isRepeated && !namesLater ? this.#rerun(key, stamp) : undefined',
        replace: 'rerun: undefined',
      },
    ],
    test: TEST,
    only: 'a write that two coordinators have run',
  },
];
