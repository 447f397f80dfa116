/** The long work: what `npm run test:full` runs completely, and `npm run test:sample` in part. */
import { CAMPAIGNS } from '../../packages/lsm/test/faults/run/campaigns.ts';

/** Seeds 1 to `seeds` of a program that takes `--first-seed`, `--seeds`, `--minutes` and `--workers`. */
export interface SeedRange {
  readonly script: string;
  readonly flags: readonly string[];
  readonly seeds: number;
}

export const SIMULATIONS: readonly SeedRange[] = [
  // Members join, leave or are replaced while everything else goes wrong.
  { script: 'sim', flags: ['--operations', '120'], seeds: 400 },
  { script: 'sim', flags: ['--same-members'], seeds: 60 },
  { script: 'sim', flags: ['--datacenters', '2'], seeds: 20 },
  { script: 'sim', flags: ['--datacenters', '3'], seeds: 10 },
  // Every bootstrap ingests tables.
  { script: 'sim', flags: ['--small-tables', '--replace-disks'], seeds: 20 },
  // Values are in blob files, which also rot and fail.
  { script: 'sim', flags: ['--blobs', '--operations', '120'], seeds: 40 },
  { script: 'sim', flags: ['--blobs', '--consistent'], seeds: 20 },
  { script: 'sim', flags: ['--evicts', '--operations', '300'], seeds: 40 },
  { script: 'sim', flags: ['--evicts', '--consistent'], seeds: 30 },
  // Writes of a few elements run in steps, as long ones do.
  {
    script: 'sim',
    flags: '--tiny-steps --workloads owned,collections,pops,streams --operations 200'.split(' '),
    seeds: 40,
  },
  // Commands wait for the disk, and are run again.
  { script: 'sim', flags: ['--cold-reads', '--operations', '120'], seeds: 20 },
  { script: 'sim', flags: ['--cold-reads', '--blobs', '--decisions', '--operations', '150'], seeds: 20 },
  { script: 'sim', flags: ['--cold-reads', '--blobs', '--consistent'], seeds: 20 },
  { script: 'sim', flags: ['--cold-reads', '--blobs', '--replay'], seeds: 20 },
  { script: 'sim', flags: ['--cold-reads', '--blobs', '--replay', '--always-writable'], seeds: 20 },
  // Locks, queues, balances and ids of an always-writable database are linearizable under all faults.
  { script: 'sim', flags: ['--request-ids', '--operations', '150'], seeds: 200 },
  { script: 'sim', flags: ['--decisions', '--nodes', '3', '--operations', '150'], seeds: 300 },
  { script: 'sim', flags: ['--decisions', '--nodes', '5', '--operations', '150'], seeds: 300 },
  { script: 'sim', flags: ['--decisions', '--datacenters', '2', '--operations', '150'], seeds: 100 },
  // A consistent database is strictly serializable under all faults.
  { script: 'sim', flags: ['--consistent'], seeds: 500 },
  { script: 'sim', flags: ['--consistent', '--shards', '3'], seeds: 200 },
  { script: 'sim', flags: ['--consistent', '--shards', '16'], seeds: 100 },
  { script: 'sim', flags: ['--consistent', '--shards', '16', '--nodes', '9'], seeds: 10 },
  { script: 'sim', flags: ['--consistent', '--shards', '3', '--evicts', '--blobs'], seeds: 10 },
  // Shards give the replies of a single store, for every command.
  { script: 'sim', flags: ['--replay'], seeds: 100 },
  { script: 'sim', flags: ['--replay', '--shards', '2'], seeds: 20 },
  // A standby and a restore that are made from their change log equal them.
  { script: 'sim', flags: ['--replay', '--changes'], seeds: 20 },
  // An always-writable database gives those replies to a key's only client, while its nodes fail one at a time.
  { script: 'sim', flags: ['--replay', '--always-writable'], seeds: 300 },
  // Workers compete for jobs and values while nodes pause.
  {
    script: 'sim',
    flags:
      '--local-decisions --workloads pops,swaps,numbers --faults pause,standstill,slow-host --operations 300'.split(
        ' ',
      ),
    seeds: 20,
  },
  // Pipelines on one slot are watched from other nodes while coordinators pause.
  {
    script: 'sim',
    flags: '--workloads pipelines --faults pause,standstill,slow-host --same-members --operations 100'.split(' '),
    seeds: 20,
  },
  // Scripts run once and see their undeclared keys, whatever goes wrong; their queues hand out no job twice.
  { script: 'sim', flags: '--workloads scripts --operations 200'.split(' '), seeds: 40 },
  {
    script: 'sim',
    flags: '--workloads script-queues --faults pause,standstill,slow-host --operations 200'.split(' '),
    seeds: 10,
  },
  // Blocked clients are woken and lose no element, whatever goes wrong; under pauses they get none twice.
  { script: 'sim', flags: '--workloads blocked-clients --operations 100'.split(' '), seeds: 20 },
  {
    script: 'sim',
    flags: '--workloads blocked-clients --faults pause,standstill,slow-host --same-members --operations 100'.split(' '),
    seeds: 10,
  },
  // A consumer group gets every entry of a stream.
  { script: 'sim', flags: '--workloads streams --operations 200'.split(' '), seeds: 20 },
  // Each client has keys of its own, and gets the same replies as from Redis.
  { script: 'sim', flags: ['--same-members', '--nodes', '3', '--workloads', 'owned,registers'], seeds: 40 },
];

export const ENGINE_CAMPAIGNS: readonly SeedRange[] = Object.values(CAMPAIGNS).map(({ name, seeds }) => {
  return { script: 'campaign', flags: [name], seeds: seeds.ci };
});
