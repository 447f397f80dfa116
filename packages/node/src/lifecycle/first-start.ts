/** Decides which cluster a new data directory belongs to, and refuses a start that would disturb a member. */
import { Buffer } from 'node:buffer';
import { type Consistency, DATABASES, KeyspaceTable, leafBytes, type MemberAddress, murmur3 } from '@kvd/replication';
import { parseInitialMembers, Ring } from '@kvd/ring';
import { nextGeneration } from '../cluster/databases/database-layout.ts';
import { placeOf } from '../cluster/applicants.ts';
import { advertisedAddress, databasesOf, type NodeConfig, replicasOf } from '../settings/config.ts';
import { NodeError } from '../errors.ts';
import type { FirstStart, Outgrown, StartOfNode } from '../cluster/directory/local-state.ts';
import { parseClientAddress, ringWithMember, waitToJoin } from './join.ts';
import { isReplaced } from '../cluster/placement.ts';
import type { Identity } from '../cluster/identity.ts';
import { newDirectoryNumber } from '../cluster/consensus/ring-votes.ts';
import { REFUSAL } from '../peers/handshake/hello.ts';
import { notAMember, runsAlready, refuseOtherConfigThanStored, refuseOtherPlaceThanGiven } from './stored-ring.ts';
import { refusedByAll } from '../peers/handshake/membership-check.ts';
import type { NodeContext } from './node-context.ts';

/**
 * Another process that runs as this node answers within this time. If nothing listens, the connection usually fails at
 * once.
 */
const TWIN_MS = 1000;

export class FirstStarts {
  /** True if this process has created the data directory, with the directory number that the ring names. */
  hasNewDirectory = false;
  readonly #node: NodeContext;
  readonly #config: Required<NodeConfig>;

  constructor(node: NodeContext) {
    this.#node = node;
    this.#config = node.config;
  }

  /** Asks the cluster for the initial state of a new directory. */
  ofNewDirectory(): Promise<FirstStart> {
    const first = this.asBefore();
    return first === undefined ? this.#waitToJoin() : this.#checkedBeforeMaking(first);
  }

  asBefore(): FirstStart | undefined {
    return this.#config.join === '' ? this.#firstStart(this.#firstRing()) : undefined;
  }

  startOf(given: FirstStart | undefined, outgrown: Outgrown | undefined): StartOfNode {
    return {
      outgrown,
      first: async () => {
        // The node was killed at the very start, or corruption destroyed its identity. The members know who it is.
        if (given === undefined) this.#node.runtime.probe?.('identity-asked-again');
        const first = given ?? (await this.#waitToJoin());
        refuseOtherPlaceThanGiven(first.ring, this.#config);
        return first;
      },
      check: (stored) => {
        // The address stored under this node's name belongs to another node.
        const { engine } = this.#node.running;
        if (engine !== undefined && isReplaced(engine)) return;
        refuseOtherConfigThanStored(stored, this.#config, given?.ring.members ?? stored.members);
      },
    };
  }

  #firstRing(): Ring {
    const members = parseInitialMembers(this.#config.initialMembers);
    if (!members.some((member) => member.id === this.#config.id)) {
      const names = members.map((member) => member.id).join(', ');
      throw new NodeError('NODE_BAD_CONFIG', `--id '${this.#config.id}' is not among --initial-members (${names})`);
    }
    const { replicas, consistency } = this.#config;
    return Ring.initial(members, { replicas: (consistency as Consistency).n, ...replicasOf(replicas) });
  }

  /**
   * The cluster's id comes from its first ring and the layouts of its databases, so nodes that disagree on either do not
   * join each other.
   */
  #firstStart(ring: Ring): FirstStart {
    const singleSlot = databasesOf(this.#config.singleSlotDatabases);
    const consistent = databasesOf(this.#config.consistentDatabases);
    const { shards } = this.#config;
    const table = [...singleSlot, ...consistent].reduce(
      (all, each) =>
        all.withGeneration(
          each,
          singleSlot.includes(each) ? nextGeneration(0, 'single-slot') : nextGeneration(0, 'consistent', shards),
        ),
      KeyspaceTable.EMPTY,
    );
    const keyspaces = table === KeyspaceTable.EMPTY ? undefined : table;
    const encoded = Buffer.concat([
      ring.encode(),
      Buffer.from([...singleSlot, ...consistent.map((each) => DATABASES + each)]),
      Buffer.from(shards > 1 ? `shards ${shards}` : ''),
    ]);
    const clusterId = leafBytes(murmur3(encoded, encoded.length, 0));
    const awaitsCluster = this.#config.clusterState === 'existing' || ring.members.length > 1;
    return { identity: { nodeId: this.#config.id, clusterId, generation: 1 }, ring, awaitsCluster, keyspaces };
  }

  /**
   * Asks the other members before any data is created, so that a refused start creates none. The ring is fetched from a
   * cluster that was forced, and from one that began with another member list: all members may have moved since, which
   * changes the list.
   */
  async #checkedBeforeMaking(first: FirstStart): Promise<FirstStart> {
    const { ring: given, identity } = first;
    const { clusterId, generation } = identity;
    refuseOtherPlaceThanGiven(given, this.#config);
    const { id, peerSecret } = this.#config;
    const turned = await refusedByAll({
      self: { id, incarnation: 0, clusterId, generation },
      others: given.members.filter((member) => member.id !== id),
      peerSecret,
      runtime: this.#node.runtime,
    });
    if (turned === undefined) return first;
    const place = given.member(id);
    if (turned.code === REFUSAL.generation) return this.#waitToJoin(turned.by, place);
    if (turned.code === REFUSAL.cluster) {
      const known = await this.#waitToJoin(turned.by, place, ringWithMember).catch(() => undefined);
      // The first ring was made of the first list, which the next start would ask for.
      if (known !== undefined && known.ring.epoch > 1) return known;
      this.hasNewDirectory = false;
    }
    throw notAMember(id, turned);
  }

  /** `place`: where the others find this node, unless `advertise` says it. */
  async #waitToJoin(
    at = parseClientAddress(this.#config.join),
    place: MemberAddress = this.#config,
    ask = waitToJoin,
  ): Promise<FirstStart> {
    const { id, weight, requirepass, advertise } = this.#config;
    const { host, port, peerPort } = advertise === '' ? place : advertisedAddress(this.#config);
    await this.#node.runtime.tls?.verify?.(() => host);
    const directory = newDirectoryNumber(this.#node.runtime.random);
    const { clusterId, generation, ring, keyspaces } = await ask({
      applicant: { id, host, port, peerPort, weight, directory, ...placeOf(this.#config) },
      hasMoved: advertise !== '',
      at,
      password: requirepass,
      runtime: this.#node.runtime,
      isStopped: () => !this.#node.isStarting(),
    });
    this.hasNewDirectory = true;
    return { identity: { nodeId: id, clusterId, generation }, ring, directory, keyspaces };
  }
}

/**
 * Refuses to start if another process answers as this member at its address in the ring. Then this directory is a
 * copy, and starting would displace that process. If this node listens on that address itself, no check is needed:
 * the port is either free or in use.
 */
export async function refuseTwin(node: NodeContext, { clusterId, generation }: Identity, ring: Ring): Promise<void> {
  const { id, host, peerPort, peerSecret, dataDirectory } = node.config;
  const member = ring.member(id);
  if (member === undefined || (member.host === host && member.peerPort === peerPort)) return;
  const self = { id, incarnation: 0, clusterId, generation };
  const question = { self, others: [member], peerSecret, runtime: node.runtime, patienceMs: TWIN_MS };
  const refusal = await refusedByAll(question);
  if (refusal?.code === REFUSAL.self) throw runsAlready(member, dataDirectory);
}
