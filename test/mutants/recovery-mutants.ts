/** Bugs of restored and replaced disks, and of two coordinators that act at once. A seed of the simulator finds each. */
import type { Mutant } from './mutants.ts';

const RESTORE = '--forget-deletes --drills restore --operations 20 --faults slow-jobs'.split(' ');
const PAUSES = '--local-decisions --faults pause,standstill,slow-host --operations 400 --drills='.split(' ');
/**
 * Second owners coordinate their own clients' writes, and no lease holds them back. This makes two coordinators common,
 * and is harmless while conflicts are reported.
 */
const TWO_COORDINATORS: Mutant['edits'] = [
  {
    file: 'packages/node/src/always-writable/quorum/writes/slot-leases.ts',
    find: 'if (this.#needsLease(write, slot, owners, now)) {',
    replace: 'if (slot < 0) {',
  },
  {
    file: 'packages/node/src/always-writable/quorum/routing/planner.ts',
    find: 'const able = owners.toSorted((a, b) => rank(a) - rank(b));',
    replace: 'const able = owners[1] === self ? [self, ...owners.filter((node) => node !== self)] : owners;',
  },
];

export const RECOVERY_MUTANTS: readonly Mutant[] = [
  {
    name: 'backup-brings-counter-back',
    bug: 'B18: a deleted value stays in a restored record into which a newer write was merged',
    edits: [
      {
        file: 'packages/node/src/always-writable/maintenance/anti-entropy/local-replica-store.ts',
        find: 'if (left === held) continue;',
        replace: 'if (left !== undefined) continue;',
      },
    ],
    foundBy: ['I31'],
    seed: 3,
    flags: RESTORE,
  },
  {
    name: 'two-new-disks-say-absent',
    bug: 'B32: empty nodes found a new cluster although a member has not answered',
    edits: [
      {
        file: 'packages/node/src/cluster/cluster-state.ts',
        find: 'if (!hasData && !this.#haveAllAnswered) return;',
        replace: '',
      },
    ],
    foundBy: ['I36'],
    seed: 3,
    flags: '--nodes 3 --drills new-disks --operations 20 --faults slow-jobs'.split(' '),
  },
  {
    name: 'popped-twice',
    bug: 'LPOP: owners do not report that two coordinators have removed the same element',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/replica-merge.ts',
        find: 'writer !== undefined && isConflict(',
        replace: 'writer !== undefined && !isElement(address) && isConflict(',
      },
      ...TWO_COORDINATORS,
    ],
    foundBy: ['I35'],
    seed: 2,
    flags: ['--nodes', '3', '--workloads', 'pops', '--same-members', ...PAUSES],
  },
  {
    name: 'same-number-twice',
    bug: 'INCR: the coordinator ignores that an owner holds an increment that it has not seen',
    edits: [
      {
        file: 'packages/replication/src/records/operation.ts',
        find: "    case 'add':\n    case 'add-float':\n      return true;",
        replace: '      return true;',
      },
      ...TWO_COORDINATORS,
    ],
    foundBy: ['I35'],
    seed: 2,
    flags: ['--nodes', '3', '--workloads', 'numbers', '--same-members', ...PAUSES],
  },
];
