/** Bugs of replication that few seeds meet. Scripted tests find them. */
import type { TestMutant } from './ring-mutants.ts';

export const REPLICATION_MUTANTS: readonly TestMutant[] = [
  {
    name: 'tenure-kept-after-loss',
    bug: 'B16: a node that has lost the end of its log goes on writing as the same actor',
    edits: [
      {
        file: 'packages/replication/src/clocks/tenure.ts',
        find: '    if (reason !== undefined) this.retire(slot, reason);\n',
        replace: '',
      },
      {
        file: 'packages/replication/src/clocks/tenure.ts',
        find: '    if (era < this.#era) this.retire(slot, this.#eraReason);\n',
        replace: '',
      },
    ],
    test: 'packages/replication/test/clocks/tenure.test.ts',
  },
  {
    name: 'counted-twice',
    bug: 'ONCE: the same of an INCR, run again when the counter remembers it no more, it counts twice',
    edits: [
      {
        file: 'packages/replication/src/retries/repeated-write.ts',
        find: "    if (isNamed) return 'new';\n",
        replace: "    return 'new';\n",
      },
      {
        file: 'packages/node/src/always-writable/retries/unread-answers.ts',
        find: 'Math.max(open, this.#since(slot, nowMs))',
        replace: 'open',
      },
    ],
    test: 'packages/replication/test/retries/repeated-write.test.ts',
  },
  {
    name: 'replaced-value-returns',
    bug: 'ONCE: a node stood still while others answered it, and has its SET run again: what was read and replaced meanwhile is there again',
    edits: [
      {
        file: 'packages/replication/src/retries/repeated-write.ts',
        find: "  if (record === undefined || newestTimeOf(record) < since) return 'new';\n",
        replace:
          "  if (record === undefined || newestTimeOf(record) < since || operation.type === 'put') return 'new';\n",
      },
    ],
    test: 'packages/replication/test/retries/repeated-write.test.ts',
  },
  {
    name: 'watch-wins-twice',
    bug: 'EXEC: owners report a conflict only to the write with the earlier timestamp',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/conflicts.ts',
        find: '!hasChanged(held, seen, writer) &&',
        replace: `!held.values.some((value) =>
          incoming.values.every(({ hybridTime }) => hybridTime < value.hybridTime) &&
          isUnseen(value, seen, writer)) &&`,
      },
      {
        file: 'packages/node/src/always-writable/replica/conflicts.ts',
        find: 'return held.values.some((value) => isUnseen(value, seen, writer));',
        replace: 'return false;',
      },
    ],
    test: 'packages/node/test/always-writable/replica/conflicts.test.ts',
  },
  {
    name: 'script-runs-twice',
    bug: 'EVAL: a script whose coordinator fell silent is run again at the next one',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/commands/coordinated-commands.ts',
        find: 'if (store.records.isRepeated) throw',
        replace: 'if (store.records.commands < 0) throw',
      },
    ],
    test: 'test/simulation/scenarios/cluster/lost-coordinator.slow.test.ts',
    only: 'a script',
  },
];
