/** I48: at rest all nodes know one leader, only the wanted nodes have replicas, and their applied states are equal. */
import { createHash } from 'node:crypto';
import { LsmError } from '@kvd/lsm';
import type { Group } from '../../../packages/node/src/consistent/group/group.ts';
import { under } from '../../../packages/node/src/consistent/leader/receipts.ts';
import { FIRST_LOCAL_KEY } from '../../../packages/node/src/consistent/log/log-store.ts';
import type { Partition } from '../../../packages/node/src/consistent/log/replica-storage.ts';
import { bufferOf } from '../../../packages/node/src/consistent/pages/binary.ts';
import { InvariantViolation } from '../invariant.ts';
import { examined } from '../observers/examined.ts';
import type { Cluster, Machine } from '../world/cluster.ts';
import { DATABASE } from './workload.ts';

export function groupOf(machine: Machine, shard = 0): Group | undefined {
  return machine.databases?.group(DATABASE, shard);
}

export function groupsOf(machine: Machine): readonly Group[] {
  return machine.databases?.host(DATABASE)?.groups ?? [];
}

/** Why the database is not at rest, or undefined. Throws InvariantViolation if replicas differ at the same index. */
export function unsettled({ machines, settings: { shards = 1 } }: Cluster): string | undefined {
  let why: string | undefined;
  for (let shard = 0; shard < shards; shard++) why ??= unsettledShard(machines, shard);
  return why;
}

function unsettledShard(machines: readonly Machine[], shard: number): string | undefined {
  const statuses = machines.map((machine) => groupOf(machine, shard)?.status);
  const isSettled = statuses.every((status, i) => {
    if (status?.problem !== null || !status.isSettled || status.term !== statuses[0].term) return false;
    if (!status.wanted.includes(machines[i].id)) return status.replica === null;
    const log = groupOf(machines[i], shard).replica.member?.log;
    return status.replica === 'ok' && log?.appliedIndex === statuses[0].commitIndex && !log.isTorn;
  });
  if (!isSettled) return describeReplicas(machines, shard);
  const voters = machines.filter(({ id }) => statuses[0].wanted.includes(id));
  const digests = voters.map((machine) => digestOf(groupOf(machine, shard).replica.member.log.partition));
  if (digests.includes(undefined)) return 'a replica is unreadable';
  const { partition } = groupOf(voters[0], shard).replica.member.log;
  if (['c', 'p'].some((family) => [...under(partition, family)].length > 0))
    return `shard ${shard} keeps a transaction`;
  examined('I48 replicas', voters.length);
  if (new Set(digests).size === 1) return undefined;
  throw new InvariantViolation('I48 equal replicas', voters.map(({ id }, i) => `${id} has ${digests[i]}`).join(', '));
}

export function describeReplicas(machines: readonly Machine[], shard = 0): string {
  const lines = machines.map((machine) => {
    const group = groupOf(machine, shard);
    if (group === undefined) return `${machine.id} is ${machine.state}`;
    const [{ leader, term, wanted, replica, problem }, { id, log } = {}] = [group.status, group.replica.member];
    const position =
      log && `applied ${log.appliedIndex} of ${log.lastIndex}, voters ${log.lastChange.membership.voters}`;
    return `${id ?? machine.id}: leader ${leader}, term ${term}, wanted ${wanted}, ${position}; ${replica}; ${problem}`;
  });
  return [shard === 0 ? '' : ` shard ${shard}:`, ...lines].join('\n  ');
}

function digestOf({ engine, prefix }: Partition): string | undefined {
  const hash = createHash('sha1');
  try {
    using cursor = engine.cursor({ gte: bufferOf(prefix), lt: bufferOf(prefix + FIRST_LOCAL_KEY) });
    while (cursor.next())
      hash
        .update(`${cursor.key.length} ${cursor.value.length}`)
        .update(cursor.key.subarray(prefix.length))
        .update(cursor.value);
    return hash.digest('hex');
  } catch (error) {
    if (!(error instanceof LsmError)) throw error;
    // The daily scrub would find it.
    engine.verify().catch(() => {});
    return undefined;
  }
}
