/** Methods of consistent hashing side by side: how evenly they spread copies over nodes, and how many copies they move. */
import { type Member, Ring } from '@kvd/ring';
import { type ConsistentHash, JumpHash, RendezvousHash, SlotRing, TokenRing } from '@kvd/ring/consistent-hashing';
import { KeySequence } from '../../shared/entries.ts';

export const REPLICAS = 3;
export const NODE_COUNTS = [3, 6, 12, 25, 50, 100] as const;
export const KEYS_PER_NODE = 10_000;
/** So many nodes there are before one joins or leaves. */
export const MOVE_NODES = 10;
const MOVE_KEYS = 1_000_000;
/** Random tokens are lucky or not. Their results are means of this many clusters, each with tokens of its own. */
const CLUSTERS = { balance: 5, moves: 100 } as const;

export interface Moves {
  /** The share of all copies that nodes get which did not have them. */
  readonly join: number;
  readonly leave: number;
}

export interface MethodResult {
  readonly method: string;
  /** For each of `NODE_COUNTS`, the mean load of a node by the highest load: 1 if all nodes have equally many copies. */
  readonly balance: readonly number[];
  readonly moved: Moves;
}

/** No method can move less if the nodes are to have equal loads before and after. */
export const LEAST_MOVED: Moves = { join: 1 / (MOVE_NODES + 1), leave: 1 / MOVE_NODES };

interface Method {
  readonly name: string;
  readonly hasRandomTokens: boolean;
  create(members: readonly Member[]): ConsistentHash;
}

const METHODS: readonly Method[] = [
  {
    name: 'kvd: fixed slots',
    hasRandomTokens: false,
    create: (members) => new SlotRing(Ring.initial(members, { replicas: REPLICAS })),
  },
  {
    name: 'rendezvous hashing',
    hasRandomTokens: false,
    create: (members) => new RendezvousHash(members, { replicas: REPLICAS }),
  },
  {
    name: 'jump hashing',
    hasRandomTokens: false,
    create: (members) => new JumpHash(members, { replicas: REPLICAS }),
  },
  ...[256, 64, 16].map((virtualNodesPerNode) => ({
    name: `token ring, ${virtualNodesPerNode} tokens`,
    hasRandomTokens: true,
    create: (members: readonly Member[]) => new TokenRing(members, { replicas: REPLICAS, virtualNodesPerNode }),
  })),
];

export function measureMethods(): MethodResult[] {
  const keys = KeySequence.drawn(Math.max(MOVE_KEYS, KEYS_PER_NODE * Math.max(...NODE_COUNTS)), 2 ** 31);
  return METHODS.map((method) => ({
    method: method.name,
    balance: measureBalance(method, keys),
    moved: measureMoves(method, keys),
  }));
}

/** Clusters grow from the first of `NODE_COUNTS` to the last, as a running one would. */
function measureBalance({ hasRandomTokens, create }: Method, keys: KeySequence): number[] {
  const clusters = Array.from({ length: hasRandomTokens ? CLUSTERS.balance : 1 }, (_, cluster) => {
    let hash = create(membersOf(cluster, NODE_COUNTS[0]));
    return NODE_COUNTS.map((count) => {
      hash = hash.withMembers(membersOf(cluster, count));
      return balanceOf(hash, keys, count * KEYS_PER_NODE);
    });
  });
  return NODE_COUNTS.map((_, i) => mean(clusters.map((balances) => balances[i] as number)));
}

function balanceOf(hash: ConsistentHash, keys: KeySequence, keyCount: number): number {
  const loads = new Map(hash.members.map(({ id }) => [id, { copies: 0 }]));
  for (let i = 0; i < keyCount; i++) {
    for (const id of hash.owners(keys.at(i))) (loads.get(id) as { copies: number }).copies++;
  }
  const copies = [...loads.values()].map((load) => load.copies);
  return mean(copies) / Math.max(...copies);
}

function measureMoves({ hasRandomTokens, create }: Method, keys: KeySequence): Moves {
  const clusterCount = hasRandomTokens ? CLUSTERS.moves : 1;
  const keyCount = MOVE_KEYS / clusterCount;
  const moved = { join: 0, leave: 0 };
  for (let cluster = 0; cluster < clusterCount; cluster++) {
    const members = membersOf(cluster, MOVE_NODES);
    const hash = create(members);
    const joined = hash.withMembers(membersOf(cluster, MOVE_NODES + 1));
    const left = hash.withMembers(members.filter((_, i) => i !== MOVE_NODES / 2));
    for (let i = 0; i < keyCount; i++) {
      const key = keys.at(i);
      const owners = hash.owners(key);
      moved.join += countOthers(joined.owners(key), owners);
      moved.leave += countOthers(left.owners(key), owners);
    }
  }
  const copies = MOVE_KEYS * REPLICAS;
  return { join: moved.join / copies, leave: moved.leave / copies };
}

function countOthers(ids: readonly string[], known: readonly string[]): number {
  return ids.reduce((count, id) => count + (known.includes(id) ? 0 : 1), 0);
}

/** Tokens depend on a member's number: those of another cluster are others. */
function membersOf(cluster: number, count: number): Member[] {
  return Array.from({ length: count }, (_, i) => ({
    id: `n${i + 1}`,
    number: cluster * 200 + i + 1,
    host: `host-${i + 1}`,
    port: 7379,
    peerPort: 17379,
    weight: 1,
  }));
}

function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}
