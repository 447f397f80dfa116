/**
 * The node that Sentinel clients are sent to for each database. Any node serves any database, so the choice only saves a
 * hop, and avoids failed nodes. Nodes with the same view choose alike.
 */
import { DATABASES } from '@kvd/replication';
import type { Member } from '@kvd/ring';
import type { NodeServices } from '../../driver/services.ts';
import { SLOT_OF_DATABASE } from '../../keyspaces/database-layout.ts';
import { takesWrites } from '../../maintenance/bootstrap/rebuild-progress.ts';
import { directPortOf } from '../cluster/cluster-ports.ts';
import { isReachable } from '../cluster/cluster-view.ts';

export interface Master {
  readonly name: string;
  readonly id: string;
  readonly host: string;
  readonly port: number;
  /** This node may be cut off, so clients should ask another one. */
  readonly isDown: boolean;
  /** The node stands in while a consistent database has no leader. */
  readonly isInterim: boolean;
}

/** By the number of the database. */
export function mastersOf(services: NodeServices): readonly Master[] {
  const { id: self } = services.config;
  const ring = services.ring();
  const near = ring.near(self);
  const up = services.members().filter(({ id, state }) => state === 'alive' && isReachable(services, id));
  const staying = near.change === undefined || near.change.state === 'staged' ? near.members : near.change.members;
  const usable = staying.filter(({ id }) => up.some((each) => each.id === id && takesWrites(each.health)));
  const reached = near.members.filter(({ id }) => isReachable(services, id)).length;
  const consistency = services.consistency({});
  const lacksQuorum = typeof consistency !== 'string' && reached < Math.min(consistency.r, consistency.w);
  return Array.from({ length: DATABASES }, (_, database) => {
    const group = services.consistent.group(database);
    const leader = group?.forwarder.leader?.node;
    const owners = near.row(SLOT_OF_DATABASE[database] as number);
    const [member = usable[0] ?? (near.members[0] as Member)] = [
      ...ring.members.filter(({ id }) => id === leader && isReachable(services, id)),
      ...owners.flatMap((owner) => usable.filter(({ id }) => id === owner)),
    ];
    const isInterim = group !== undefined && leader === undefined;
    const isDown = group === undefined ? lacksQuorum : isInterim && 2 * reached <= near.members.length;
    const port = directPortOf(services, member) ?? member.port;
    return { name: `db${database}`, id: member.id, host: member.host, port, isDown, isInterim };
  });
}
