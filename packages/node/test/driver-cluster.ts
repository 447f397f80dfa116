/**
 * Drivers of several nodes, each over a real engine on a disk in memory, joined by a wire that encodes every message. Nothing
 * moves by itself: `settle` delivers, turns and syncs until all is quiet; `advance` moves time.
 */

import {
  type Consistency,
  decodeMessage,
  encodeMessage,
  hybridTimeOf,
  type Message,
  messageType,
  type ReadOutcome,
  type WriteOperation,
  type WriteOutcome,
} from '@kvd/replication';
import { preferenceList, slotOf } from '@kvd/ring';
import { entryOf } from '../src/always-writable/commands/key-requests.ts';
import { QuorumDriver } from '../src/always-writable/driver/quorum-driver.ts';
import { TransferMeter } from '../src/always-writable/maintenance/bootstrap/transfer-meter.ts';
import { TransactionMessages } from '../src/always-writable/quorum/writes/transaction-messages.ts';
import { Applicants } from '../src/cluster/applicants.ts';
import { Cluster } from '../src/cluster/cluster.ts';
import { ClusterState } from '../src/cluster/cluster-state.ts';
import { ForcedRing } from '../src/cluster/consensus/forced-ring.ts';
import type { Driver } from '../src/cluster/driver/driver.ts';
import { KnownIncarnations } from '../src/cluster/known-incarnations.ts';
import { CurrentSlots } from '../src/cluster/replicas/current-slots.ts';
import { StableTime } from '../src/cluster/replicas/stable-time.ts';
import { buildCommandTable } from '../src/commands/command-table.ts';
import { interpreterFor } from '../src/database/scripts/script-run.ts';
import type { NodeParts } from '../src/lifecycle/node-parts.ts';
import { buildServices } from '../src/lifecycle/services.ts';
import { Messaging } from '../src/messaging/node-messaging.ts';
import { MemoryAccount } from '../src/resources/memory-account.ts';
import { Scheduler } from '../src/resources/scheduler.ts';
import { nodeMac } from '../src/runtime/node-mac.ts';
import type { Runtime } from '../src/runtime/runtime.ts';
import { Access } from '../src/settings/access.ts';
import { DEFAULT_CONSISTENCY, resolveConfig } from '../src/settings/config.ts';
import { addressOf, LocalNode, type LocalNodeOptions } from './always-writable/replica/local-node.ts';
import { ManualTime } from './fakes/manual-time.ts';
import { ALL_CURRENT } from './fakes/member-versions.ts';
import { NO_CONSISTENT_DATABASES } from './fakes/no-consistent-databases.ts';

export interface Sent {
  readonly from: string;
  readonly to: string;
  readonly message: Message;
}

export class DriverNode {
  readonly local: LocalNode;
  readonly parts;
  readonly cluster: Cluster;
  readonly driver: Driver;
  readonly quorum: QuorumDriver;
  readonly machines;
  readonly stable: StableTime;
  readonly grants;
  readonly executorServices;
  /** The services of database 0, with the requests of its `Entry`. */
  readonly entry;
  readonly currentSlots: CurrentSlots;
  isFailed = false;
  #isGathering = false;
  newerSelf: number[] = [];

  constructor(local: LocalNode, cluster: DriverCluster) {
    this.local = local;
    const { self } = local;
    // The replica looks at deadlines that the driver has set.
    local.clock.monotonicMs = () => cluster.time.monotonicMs();
    this.currentSlots = new CurrentSlots(local.ring, self);
    const runtime = {
      clock: cluster.time,
      timers: cluster.time,
      random: { uint32: () => cluster.chance },
      secrets: { fill: (bytes: Uint8Array) => bytes.fill(local.state.incarnation) },
      mac: nodeMac,
      log: () => {},
    } as unknown as Runtime;
    const config = resolveConfig({ id: self, dataDirectory: '/data', initialMembers: 'as in the ring' });
    const transport = {
      hasUnread: () => false,
      send: (to: string, message: Message) => cluster.post(self, to, message),
      flush: () => {},
      reachable: (node: string) => cluster.isUp(self, node),
      counters: {},
      incarnation: () => undefined,
      roundTripMs: () => undefined,
      refresh: () => {},
    };
    this.stable = new StableTime({
      ...{ engine: local.engine, clock: local.clock, placement: local.placement, copies: local.copies },
      graceMs: config.deleteGraceMs,
      onOldDirectory: () => {},
      isNew: true,
    });
    const parts = {
      versions: ALL_CURRENT,
      consistent: NO_CONSISTENT_DATABASES,
      messages: new TransactionMessages(() => this.executorServices(0)),
      self,
      incarnation: local.state.incarnation,
      life: local.state.life,
      config,
      runtime,
      clock: local.clock,
      placement: local.placement,
      forced: new ForcedRing({
        ...{
          identity: local.state.identity,
          placement: local.placement,
          random: runtime.random,
          timers: runtime.timers,
        },
        began: () => {},
      }),
      votes: local.votes,
      applicants: new Applicants(cluster.time),
      formerSlots: local.formerSlots,
      commandTable: buildCommandTable(() => this.grants),
      replica: local.replica,
      holdsShards: () => false,
      isEnrolled: (slot) => local.replica.decisions.isEnrolled(slot),
      hasExactDecisions: () => cluster.isExact,
      leaders: () => [],
      holds: (database, key) => local.replica.mayHold(database, key),
      lua: interpreterFor(config),
      store: local.store,
      backgroundStore: local.store,
      background: new Scheduler(runtime).maintenance,
      copies: local.copies,
      keyspaces: local.keyspaces,
      rules: local.rules,
      hybridNow: (count) => local.dots.takeTimes(count),
      databases: local.databases,
      scheduler: new Scheduler(runtime),
      keeper: local.keeper,
      counting: local.counting,
      expiry: local.expiry,
      lateWrites: { pending: 0 },
      sweeper: local.sweeper,
      access: new Access(config, runtime),
      currentSlots: this.currentSlots,
      stable: this.stable,
      incarnations: new KnownIncarnations(local.engine),
      onAllHeard: () => local.dots.vouched(),
      caches: [],
      closers: [],
      transferMeter: new TransferMeter(runtime.clock),
      memory: new MemoryAccount(2 ** 26, runtime.timers),
      transport: transport as unknown as NodeParts['transport'],
      clusterId: local.state.identity.clusterId,
      engine: local.engine,
      hints: local.hints,
      failed: () => this.isFailed,
      onOutdated: () => {},
      clusterState: new ClusterState({
        engine: local.engine,
        setting: 'new',
        origin: { isCopy: () => false, claim: () => {} },
      }),
      onNewerSelf: (known: number) => void this.newerSelf.push(known),
    } satisfies NodeParts;
    this.parts = parts;
    this.cluster = new Cluster(parts);
    this.driver = this.cluster.driver;
    const messaging = new Messaging(parts, this.cluster);
    this.quorum = new QuorumDriver(parts, this.cluster, messaging);
    this.machines = this.quorum.machines;
    const { unrestricted, executorServices, grants } = buildServices(
      parts,
      { cluster: this.cluster, messaging, quorum: this.quorum },
      () => ({}) as never,
    );
    this.grants = grants;
    this.executorServices = executorServices;
    const entry = entryOf(unrestricted);
    const requests = ['countKeys', 'read', 'readLocal', 'scan', 'write'].map((name) => [name, entry[name].bind(entry)]);
    this.entry = { ...unrestricted, ...Object.fromEntries(requests) };
  }

  /** Both connections to the peer are there, or gone. */
  link(peer: string): void {
    this.cluster.callerChanged(peer, true);
    this.cluster.linkChanged(peer, true);
  }

  unlink(peer: string): void {
    this.cluster.callerChanged(peer, false);
    this.cluster.linkChanged(peer, false);
  }

  /** The outcomes that the client of a write is given; one, if all is well. */
  write(key: string, value: string, more: Partial<Consistency> = {}): WriteOutcome[] {
    return this.run(key, { type: 'put', value: Buffer.from(value), supersedes: 'held', answer: 'presence' }, more);
  }

  /** Any operation on a key. */
  run(key: string, operation: WriteOperation, more: Partial<Consistency> = {}): WriteOutcome[] {
    const outcomes: WriteOutcome[] = [];
    this.entry.write(Buffer.from(key), operation, this.#consistency(more), (outcome) => outcomes.push(outcome));
    this.#startBatches();
    return outcomes;
  }

  read(key: string, more: Partial<Consistency> = {}): ReadOutcome[] {
    const outcomes: ReadOutcome[] = [];
    this.entry.read(Buffer.from(key), this.#consistency(more), (outcome) => outcomes.push(outcome));
    this.#startBatches();
    return outcomes;
  }

  /** The requests that `make` issues share batches, like those of one turn. Others start at once. */
  together(make) {
    this.#isGathering = true;
    const made = make();
    this.#isGathering = false;
    this.#startBatches();
    return made;
  }

  #startBatches() {
    if (this.#isGathering) return;
    this.driver.run(() => this.machines.router.flush());
    this.driver.run(() => this.machines.readRouter.flush());
  }

  #consistency(more: Partial<Consistency>): Consistency {
    const consistency = this.entry.consistency(more);
    if (typeof consistency === 'string') throw new Error(consistency);
    return consistency;
  }
}

export class DriverCluster {
  readonly time = new ManualTime();
  /** What every draw of a node gives. At 0 each read is one that asks all owners. */
  chance = 7;
  readonly nodes = new Map<string, DriverNode>();
  /** All that was ever said. */
  readonly said: Sent[] = [];
  /** On its way. */
  wire: Sent[] = [];
  readonly #down = new Set<string>();
  readonly #cutLinks = new Set<string>();
  /** `from to`: so much waits that nothing more is taken. */
  readonly full = new Set<string>();
  /** What is true of messages that stay on their way. */
  isLate: (sent: Sent) => boolean = () => false;
  /** Of a split: to which side each node belongs. */
  #sides: ReadonlyMap<string, number> | undefined;

  versions = ALL_CURRENT;
  /** False: as in a cluster with a member of the previous release. */
  isExact = true;

  /** Every write is admitted at once, as it is when its lease has not come in time. */
  static async startWithoutLeases(members: number): Promise<DriverCluster> {
    const cluster = await DriverCluster.start(members);
    for (const { machines } of cluster.nodes.values()) machines.local.writes.leases.admits = () => true;
    return cluster;
  }

  static async start(members: number, options: LocalNodeOptions = {}): Promise<DriverCluster> {
    const cluster = new DriverCluster();
    for (let i = 1; i <= members; i++) {
      const local = await LocalNode.start({ members, time: cluster.time, ...options, self: `n${i}` });
      local.dots.whenReady(() => {});
      local.agree();
      local.settle();
      cluster.nodes.set(local.self, new DriverNode(local, cluster));
    }
    for (const node of cluster.nodes.values()) {
      for (const peer of cluster.nodes.keys()) if (peer !== node.local.self) node.link(peer);
    }
    cluster.settle();
    cluster.said.length = 0;
    return cluster;
  }

  /** All have compared all slots: a first owner then writes without asking first. */
  agree(): void {
    for (const a of this.nodes.values()) {
      for (const b of this.nodes.keys()) {
        a.local.copies.agreed(b, 0, 16383);
        a.currentSlots.agreed(b, 0, 16383, this.time.monotonicMs() + 0.5);
      }
    }
  }

  node(id: string): DriverNode {
    return this.nodes.get(id) as DriverNode;
  }

  /** The owners of a key, then everybody else. */
  rowOf(key: string): string[] {
    const { owners, fallbacks } = preferenceList(
      this.node('n1').local.ring,
      slotOf(Buffer.from(key)),
      DEFAULT_CONSISTENCY.n,
    );
    return [...owners, ...fallbacks];
  }

  isUp(a: string, b: string): boolean {
    const isWhole = this.#sides === undefined || this.#sides.get(a) === this.#sides.get(b);
    return isWhole && !this.#cutLinks.has(`${a} ${b}`) && !this.#down.has(a) && !this.#down.has(b);
  }

  /** The links between the sides are cut, and what is on its way over them is lost. No node is restarted. */
  split(...sides: (readonly string[])[]): void {
    this.#sides = new Map(sides.flatMap((side, number) => side.map((id) => [id, number] as const)));
    this.wire = this.wire.filter(({ from, to }) => this.isUp(from, to));
    this.#eachLink((a, b) => {
      if (!this.isUp(a.local.self, b.local.self)) a.unlink(b.local.self);
    });
  }

  /** One link is cut; both ends see it. */
  cutLink(a: string, b: string): void {
    this.#cutLinks.add(`${a} ${b}`).add(`${b} ${a}`);
    this.wire = this.wire.filter(({ from, to }) => this.isUp(from, to));
    this.node(a).unlink(b);
    this.node(b).unlink(a);
  }

  /** All links that the split had cut are there again. */
  heal(): void {
    const sides = this.#sides;
    this.#sides = undefined;
    this.#eachLink((a, b) => {
      if (sides?.get(a.local.self) !== sides?.get(b.local.self)) a.link(b.local.self);
    });
  }

  #eachLink(each: (a: DriverNode, b: DriverNode) => void): void {
    for (const a of this.nodes.values()) for (const b of this.nodes.values()) if (a !== b) each(a, b);
  }

  post(from: string, to: string, message: Message): boolean {
    if (!this.isUp(from, to) || this.full.has(`${from} ${to}`)) return false;
    const sent = { from, to, message };
    this.said.push(sent);
    if (!this.isLate(sent)) this.wire.push(sent);
    return true;
  }

  /** The node is cut off: what is on its way to or from it is lost. */
  cut(id: string): void {
    this.#down.add(id);
    this.wire = this.wire.filter(({ from, to }) => from !== id && to !== id);
    for (const [name, node] of this.nodes) if (name !== id) node.unlink(id);
    for (const name of this.nodes.keys()) if (name !== id) this.node(id).unlink(name);
  }

  join(id: string): void {
    this.#down.delete(id);
    for (const [name, node] of this.nodes) if (name !== id && this.isUp(name, id)) node.link(id);
    for (const name of this.nodes.keys()) if (name !== id && this.isUp(name, id)) this.node(id).link(name);
  }

  /** How old messages are when they come, by the receiver's clock. */
  ageMs = 0;

  /** Ends the turn of each node, and hands over what is on its way; true if there was anything. */
  deliver(): boolean {
    this.time.advance(0);
    const wire = this.wire;
    this.wire = [];
    for (const { from, to, message } of wire) {
      const { message: decoded } = decodeMessage(messageType(message), encodeMessage(message, 1));
      this.node(to).driver.receive(from, decoded, hybridTimeOf(this.node(to).local.wallMs - this.ageMs));
    }
    return wire.length > 0;
  }

  settle(): void {
    do {
      // Requests start at the end of their turn.
      this.time.advance(0);
      for (const { local } of this.nodes.values()) local.settle();
      // What the disks have answered leaves at the end of that turn.
      this.time.advance(0);
    } while (this.deliver());
  }

  /** The machines of all nodes begin. */
  tickAll(): void {
    for (const { driver } of this.nodes.values()) driver.tick();
    this.settle();
  }

  advance(ms: number): void {
    for (let i = 0; i < ms; i += 10) {
      this.time.advance(10);
      this.settle();
    }
  }
}

export { addressOf };
