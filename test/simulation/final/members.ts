/** Of the nodes themselves: one ring (I14), nobody taken for dead who lives (I17), and nothing piled up (I18). */
import type { Cluster } from '../world/cluster.ts';
import { examined } from '../observers/examined.ts';
import { InvariantViolation } from '../invariant.ts';
import type { FinalState } from './state.ts';

/** I14: every node has the same ring, and each slot has N distinct owners in it. */
export function ringsAreEqual({ machines, replicas }: FinalState): void {
  const rings = machines.map(({ machine }) => machine.node?.services.ring());
  const first = rings[0];
  if (first === undefined) return;
  const bytes = Buffer.from(first.encode());
  rings.forEach((ring, node) => {
    examined('I14 rings');
    if (ring !== undefined && bytes.equals(ring.encode())) return;
    throw new InvariantViolation('I14 ring', `n${node} has another ring than n0`);
  });
  for (let slot = 0; slot < 16_384; slot += 97) {
    const owners = first.row(slot).slice(0, replicas);
    if (new Set(owners).size === replicas) continue;
    throw new InvariantViolation('I14 ring', `slot ${slot} has the owners ${owners.join(', ')}, not ${replicas} nodes`);
  }
}

/** I17: who lives and can be heard is alive for all, as it is now. Needs time after a heal: undefined once it is so. */
export function unheard(cluster: Cluster): string | undefined {
  const incarnations = new Map(cluster.up.map(({ id, node }) => [id, node?.services.stats().incarnation]));
  for (const { id, node } of cluster.up) {
    for (const member of node?.services.members() ?? []) {
      if (!incarnations.has(member.id)) continue;
      examined('I17 members');
      if (member.state !== 'alive') return `I17 membership: ${member.id} is ${member.state} for ${id}`;
      const now = incarnations.get(member.id);
      if (member.incarnation === now) continue;
      return `I17 membership: ${member.id} runs as incarnation ${now}, ${id} knows ${member.incarnation}`;
    }
  }
  return undefined;
}

/** I18: at rest nobody has more files and connections than its work needs. */
export function nothingPilesUp({ machines }: FinalState): void {
  const connectionsMax = CONNECTIONS_PER_PEER_MAX * (machines.length - 1);
  for (const { machine } of machines) {
    examined('I18 nodes');
    const files = machine.disk.openFiles;
    // Some seeds have tables of 1 KiB, so a node can need hundreds of them.
    const tables = machine.engine?.stats().levels.reduce((sum, level) => sum + level.tables, 0) ?? 0;
    if (files > Math.max(OPEN_FILES_MAX, tables + OTHER_FILES_MAX))
      throw new InvariantViolation('I18 bounds', `${machine.id} has ${files} open files, and ${tables} tables`);
    const connections = machine.connections();
    if (connections <= connectionsMax) continue;
    throw new InvariantViolation(
      'I18 bounds',
      `${machine.id} has ${connections} connections to ${machines.length - 1} peers`,
    );
  }
}

/** One each way, and as many that are being replaced. */
const CONNECTIONS_PER_PEER_MAX = 4;
/** Tables of a seed's few records, logs, MANIFEST. */
const OPEN_FILES_MAX = 600;
const OTHER_FILES_MAX = 16;
