/** Decides which members of the ring should be the voters of a database. */
import type { Member, Ring } from '@kvd/ring';
import { placeShards } from '@kvd/ring/internal';
import { SLOT_OF_DATABASE } from '../../cluster/databases/database-layout.ts';

/** With this many data centres, a majority survives the loss of one. */
const SPREAD_OVER = 3;
const RECENT_MAX = 16;

/** Whether an operator has removed the node, or declared it lost. */
export function isGone(ring: Ring, node: string): boolean {
  const member = ring.member(node);
  return member === undefined || member.isLost === true;
}

type Rows = readonly (readonly string[])[];

export class WantedVoters {
  readonly #database: Record<'database' | 'shards', number>;
  /** By the ring of a data centre. */
  readonly #rows = new WeakMap<Ring, Rows>();
  /** By their inputs. A ring change has many epochs with the same members. */
  readonly #recent = new Map<string, Rows>();

  constructor(database: Record<'database' | 'shards', number>) {
    this.#database = database;
  }

  /** The preferred leader is first. */
  of(ring: Ring, shard: number, leader?: string): readonly string[] {
    const { database, shards } = this.#database;
    if (shards === 1) return wantedVoters(ring, SLOT_OF_DATABASE[database] as number, leader);
    return acrossDatacenters(ring, leader, (part) => (this.#rows.get(part) ?? this.#place(part))[shard] ?? []);
  }

  #place(ring: Ring): Rows {
    const [{ database: seed, shards }, members] = [this.#database, stayingMembers(ring)];
    const { replicas } = ring.change === undefined || ring.change.state === 'staged' ? ring : ring.change;
    const inputs = JSON.stringify([replicas, members]);
    const rows = this.#recent.get(inputs) ?? placeShards(members, { shards, replicas, seed });
    if (this.#recent.size > RECENT_MAX) this.#recent.clear();
    this.#recent.set(inputs, rows);
    this.#rows.set(ring, rows);
    return rows;
  }
}

/** The voters of a database with one shard are the owners of its slot. */
export function wantedVoters(ring: Ring, slot: number, leader?: string): readonly string[] {
  return acrossDatacenters(ring, leader, (part) => {
    const { row, move } = part.run(slot);
    const owners = (move?.phase === 'filling' ? move.row : row).filter((node) => !isGone(ring, node));
    return onDistinctNodes(owners, part, slot);
  });
}

/** With two data centres the voters are in that of the leader, and with more they are the first owners in three. */
function acrossDatacenters(
  ring: Ring,
  leader: string | undefined,
  ownersIn: (part: Ring) => readonly string[],
): readonly string[] {
  const settled = [...ring.datacenters].flatMap(([name, part]) =>
    ring.standings.has(name) || ownersIn(part).length === 0 ? [] : part,
  );
  if (settled.length >= SPREAD_OVER) return settled.slice(0, SPREAD_OVER).map((part) => ownersIn(part)[0] as string);
  return ownersIn(settled.find((part) => part.member(leader ?? '') !== undefined) ?? settled[0] ?? ring);
}

/** Where nodes share a host, two owners may be cores of one node. A member of another node then replaces the second. */
function onDistinctNodes(owners: readonly string[], ring: Ring, slot: number): readonly string[] {
  const { cores } = ring;
  if (cores.size === 0) return owners;
  const spares = stayingMembers(ring).map(({ id }) => id);
  const chosen: string[] = [];
  for (const id of [...owners, ...spares.slice(slot % spares.length), ...spares]) {
    if (chosen.length === owners.length) break;
    if (!chosen.some((other) => other === id || cores.get(id)?.includes(other))) chosen.push(id);
  }
  return chosen;
}

/** The members at the end of the change that is under way. */
function stayingMembers(ring: Ring): readonly Member[] {
  const { members } = ring.change === undefined || ring.change.state === 'staged' ? ring : ring.change;
  return members.filter(({ id }) => !isGone(ring, id));
}
