/** Bugs of Lua scripts. */
import type { Mutant } from './mutants.ts';

export const SCRIPT_MUTANTS: readonly Mutant[] = [
  {
    name: 'script-reads-stale-key',
    bug: 'EVAL: a coordinator that has missed writes brings only the declared keys of a script up to date',
    edits: [
      {
        file: 'packages/node/src/always-writable/quorum/undeclared-keys.ts',
        find: 'search.isDiscarded = stale.length > 0;',
        replace: 'search.isDiscarded = false;',
      },
    ],
    foundBy: ['I40'],
    seed: 7,
    flags: '--workloads scripts --faults partition --nodes 3 --operations 300 --local-decisions'.split(' '),
  },
];
