/** Bugs of always-writable databases that few seeds catch. Each has a scripted test. */
import type { TestMutant } from './ring-mutants.ts';

const RARE = 'test/simulation/scenarios/cluster/rare-moments.medium.test.ts';

export const RARE_MUTANTS: readonly TestMutant[] = [
  {
    name: 'late-entry-is-skipped',
    bug: 'XREADGROUP: an entry that arrives with an ID below the position of the group is never delivered',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/store/streams/deliveries.ts',
        find: 'if (last > after) holes.push({ writer, after, last, beforeMs });',
        replace: '',
      },
    ],
    test: RARE,
    only: 'late entry',
  },
  {
    name: 'backup-read-repairs-deleted',
    bug: 'B18: a restored node finishes the requests that it began before it knew that it is outdated',
    edits: [
      {
        file: 'packages/node/src/cluster/replicas/stable-time.ts',
        find: 'return stable > this.said && !this.#deps.isNew;',
        replace: 'return stable < 0;',
      },
    ],
    test: RARE,
    only: 'a restored node',
  },
  {
    name: 'hint-overwrites',
    bug: 'B19: a delivered hint takes the place of what the owner holds, instead of being merged',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/replica-merge.ts',
        find: '  /** Keeps a hint for an owner',
        replace: '  #isHandoff = false;\n\n  /** Keeps a hint for an owner',
      },
      {
        file: 'packages/node/src/always-writable/replica/replica-merge.ts',
        find: '      this.#isOvertaken = false;\n',
        replace: "      this.#isOvertaken = false;\n      this.#isHandoff = purpose === 'handoff';\n",
      },
      {
        file: 'packages/node/src/always-writable/replica/replica-merge.ts',
        find: '    if (!isHolder) this.#checkHint(batch, address, record);\n',
        replace:
          '    if (isHolder && this.#isHandoff) this.#deps.keeper.put(batch, address, this.#store.read(address), Buffer.from(record));\n' +
          '    else if (!isHolder) this.#checkHint(batch, address, record);\n',
      },
    ],
    test: RARE,
    only: 'a hint',
  },
  {
    name: 'quorum-counts-twice',
    bug: 'B23: a reply that comes twice counts twice for W',
    edits: [
      {
        file: 'packages/replication/src/quorum.ts',
        find: '  acknowledge(node: NodeId): boolean {\n    const mark = this.#roll.markOf(node);\n    if (mark === undefined || (mark & YES) !== 0) return false;\n',
        replace:
          '  acknowledge(node: NodeId): boolean {\n    const mark = this.#roll.markOf(node);\n    if (mark === undefined) return false;\n    if ((mark & YES) !== 0) return this.#roll.add(node + " again", (mark & 255) | (15 << PLACE_SHIFT));\n',
      },
      {
        file: 'packages/replication/src/coordinator/writes/write-entry.ts',
        find: "    if (state !== 'sent' && state !== 'lost') return false;\n",
        replace: '',
      },
      // Each reply comes twice: harmless by itself.
      {
        file: 'packages/replication/src/coordinator/writes/write-groups.ts',
        find: '      first += member.count;\n',
        replace:
          '      this.#deps.told(from, member.stream, replyFor(member, first, reply));\n      first += member.count;\n',
      },
    ],
    test: 'packages/replication/test/quorum.test.ts',
  },
  {
    name: 'leaf-not-in-the-batch',
    bug: 'B21: a record is stored, and the change of its leaf only remembered: after a crash the tree is another',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/records/slot-sums.ts',
        find: '    if (batch !== undefined) addLanes(batch,',
        replace: '    if (batch !== undefined && addition.readInt32LE(2 + KEYS_LANE * 4) > 0) addLanes(batch,',
      },
    ],
    test: RARE,
    only: 'leaves',
  },
  {
    name: 'timeouts-by-the-wall-clock',
    bug: 'B29: timeouts are counted by a clock that may jump',
    edits: [
      {
        file: 'packages/node/src/cluster/driver/driver.ts',
        find: 'this.#runtime.clock.monotonicMs()',
        replace: 'this.#runtime.clock.wallMs()',
      },
    ],
    test: RARE,
    only: 'a timeout',
  },
  {
    name: 'damage-stays',
    bug: 'B33: damaged tables are found, and nobody mends them: their keys cannot be read on that node for ever',
    edits: [
      {
        file: 'packages/node/src/always-writable/maintenance/scrub/corruption-repair.ts',
        find: '    if (!this.#isRepairing && !this.#nextRepair.isDue) this.#nextRepair.after(delayMs);\n',
        replace: '    if (delayMs >= 0) return;\n',
      },
    ],
    test: RARE,
    only: 'corrupt table',
  },
  {
    name: 'script-reads-the-future',
    bug: 'SHARDS: a script reads what was written after its time',
    edits: [
      { file: 'packages/node/src/consistent/transactions/coordinator.ts', find: 'time.isBehind', replace: 'false' },
    ],
    test: 'test/simulation/scenarios/consistent/one-moment.slow.test.ts',
    only: 'not before a write',
  },
  {
    name: 'deadline-lost-after-outage',
    bug: 'ZINCRBY: a coordinator that has none of the elements takes the collection for empty, and drops its deadline',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/transactions/transaction.ts',
        find: 'this.#isEmpty(this.#withoutEmptied(name));',
        replace: 'this.#isEmpty(key);',
      },
    ],
    test: 'test/simulation/scenarios/commands/after-outage.medium.test.ts',
    only: 'keeps its deadline',
  },
];
