/**
 * One consistent database on one node. It has a `Group` for each shard, and owns what they share: the tick, the end of the
 * turn, the messages to each peer, the storage and the memory. An idle shard gets no ticks (group/group.ts).
 */
import type { Buffer } from 'node:buffer';
import type { EngineStats } from '@kvd/lsm';
import type { ByteReader } from '@kvd/replication/internal';
import type { Ring } from '@kvd/ring';
import type { DatabaseStatus } from '../../database/node-stats.ts';
import { NextStep } from '../../runtime/next-step.ts';
import type { ConsistentShares } from '../../settings/memory-shares.ts';
import { type DatabaseContext, randomId, TICK_MS, type TransactionTotals } from '../context.ts';
import { LedSizes } from '../eviction/led-sizes.ts';
import { Group, type SharedParts } from '../group/group.ts';
import { WantedVoters } from '../group/wanted-voters.ts';
import { Watches } from '../leader/watches.ts';
import { FolderStorage } from '../log/folder-storage.ts';
import type { ReplicaStorage } from '../log/replica-storage.ts';
import { SharedStorage } from '../log/shared-storage.ts';
import { ENVELOPE } from '../protocol.ts';
import { isReadsBody } from '../reads/messages.ts';
import { OptimisticReads } from '../reads/optimistic-reads.ts';
import { GroupCommit } from './group-commit.ts';
import { encodeLeaderships, HEARTBEAT_TICKS, Heartbeats } from './heartbeats.ts';
import { HandOverRamp } from '../../resources/hand-over-ramp.ts';
import { OpenPipelines } from './open-pipelines.ts';
import { Outbox } from './outbox.ts';
import { SharedStep } from './shared-step.ts';
import { summaryOf } from './shard-summary.ts';

const MOVES_MAX = { outgoing: 2, incoming: 3 };
/**
 * The number of ticks between wake-ups of the shards, one shard at a time in rotation. The wake-ups keep the announced
 * state of idle shards from becoming stale.
 */
const REFRESH_TICKS = 20;
/** A node is busy if less than this share of its time is spare. */
const BUSY_BELOW_SPARE = 0.5;
const LEADER_BYTES_MIN = 256 * 1024;

export class Host {
  readonly generation: number;
  /** The groups, indexed by shard. */
  readonly groups: readonly Group[];
  readonly totals: TransactionTotals = { transactions: 0, retries: 0, preparedBytes: 0 };
  /** Runs optimistic reads across shards. Set only if there are several shards. */
  readonly reads: OptimisticReads | undefined;
  readonly pipelines: OpenPipelines;
  readonly #context: DatabaseContext;
  readonly #storage: ReplicaStorage;
  readonly #outbox: Outbox;
  readonly #groupCommit: GroupCommit;
  readonly #step: SharedStep;
  readonly #heartbeats = new Heartbeats((shard) =>
    shard === undefined ? this.#wakeAll() : this.groups[shard]?.wake(),
  );
  readonly #ticks: NextStep;
  #tickCount = 0;
  #isTurnEndDue = false;
  /**
   * The encoded list of the shards that this node leads, cached for heartbeats. Undefined if the list may have changed.
   */
  #led: Buffer | undefined;
  /** The values that idle shards assume to be constant. All shards are woken when one of them changes. */
  #surroundings: readonly unknown[] = [];
  #placement: { readonly ring: Ring; readonly text: string } | undefined;

  /** The host accesses the disk only after `earlier` has resolved, when the previous generation is closed. */
  constructor(context: DatabaseContext, ofNode: Pick<SharedParts, 'network' | 'earlier' | 'onOutdated'>) {
    const { shards, log, runtime } = context;
    this.generation = context.generation;
    this.#context = context;
    this.pipelines = new OpenPipelines(shards);
    this.#storage = shards === 1 ? new FolderStorage(context) : new SharedStorage(context);
    this.#outbox = new Outbox(context, ofNode.network, {
      onQueued: () => this.#endTurnSoon(),
      onLost: () => this.#wakeAll(),
    });
    this.#groupCommit = new GroupCommit(runtime, {
      soon: () => this.#endTurnSoon(),
      isBusy: (nowMs) => shards > 1 && context.scheduler.clients.spare(nowMs) < BUSY_BELOW_SPARE,
      isBacklogged: () => this.pipelines.isBacklogged,
    });
    this.#step = new SharedStep(context);
    this.reads = shards === 1 ? undefined : this.#newReads(ofNode.network);
    const [voters, sizes] = [new WantedVoters(context), new LedSizes(shards)];
    const shared = {
      ...{ ...ofNode, storage: this.#storage, outbox: this.#outbox, heartbeats: this.#heartbeats },
      soon: (group: Group): void => {
        this.#step.add(group);
        this.#endTurnSoon();
      },
    };
    const ofAll = {
      ...{ ...context, sizes, shares: () => this.#sharesOfLeader() },
      watches: new Watches(randomId(runtime), () => this.#watchBytes),
      versions: this.reads?.versions,
      totals: this.totals,
      groupCommit: this.#groupCommit,
      step: this.#step,
      leaderRamp: new HandOverRamp(runtime.clock, context.scheduler.clients, shards),
      forwarderOf: (shard: number) => (this.groups[shard] as Group).forwarder,
      maySendSnapshot: () =>
        shards === 1 || this.#sum(({ replica }) => replica.member?.outgoingSnapshots ?? 0) < MOVES_MAX.outgoing,
      mayRebuildReplica: () => this.#sum(({ isRebuilding }) => Number(isRebuilding)) < MOVES_MAX.incoming,
    };
    this.groups = Array.from(
      { length: shards },
      (_, shard) =>
        new Group(
          {
            ...{ ...ofAll, shard },
            log: shards === 1 ? log : (level, event, more) => log(level, event, { shard, ...more }),
            wanted: (leader, ring = context.ring()) => voters.of(ring, shard, leader),
          },
          shared,
        ),
    );
    this.#ticks = new NextStep(runtime.timers, () => this.#tick());
    this.#ticks.after(TICK_MS);
  }

  get status(): DatabaseStatus {
    return summaryOf(
      this.groups.map(({ status }) => status),
      {
        transactions: this.totals.transactions,
        retries: this.totals.retries,
        inDoubt: this.groups.flatMap(({ replica }) => replica.member?.doubts ?? []),
      },
    );
  }

  get engineStats(): readonly EngineStats[] {
    return this.#storage.guards.map(({ engine }) => engine.stats());
  }

  /** Counts the keys of the selected shards, as their leaders have last announced them. */
  countKeys(isCounted: (group: Group) => boolean): Record<'keys' | 'expiring', number> {
    const counts = { keys: 0, expiring: 0 };
    for (const { announcement } of this.groups.filter(isCounted)) {
      counts.keys += announcement?.keys ?? 0;
      counts.expiring += announcement?.expiring ?? 0;
    }
    return counts;
  }

  /**
   * Decodes a peer's messages, and passes each one to its receiver. Throws ReplicationError if a message is malformed.
   */
  receive(from: string, reader: ByteReader): void {
    while (reader.remaining > 0) {
      const shard = this.groups.length > 1 ? reader.uint8() : 0;
      const envelope = ENVELOPE.read(reader);
      if (this.groups.length === 1) reader.end();
      if (envelope.body.type === 'host-heartbeat') this.#heartbeats.receive(from, envelope.body.led);
      else if (isReadsBody(envelope.body)) this.reads?.receive(from, envelope.body);
      else this.groups[shard]?.receive(from, envelope);
    }
  }

  disconnected(node: string): void {
    this.#heartbeats.forget(node);
    for (const group of this.groups) group.disconnected(node);
    this.reads?.disconnected(node);
  }

  /**
   * Closes all shards. Requests in flight get an error made of `prefix` and `why`. The storage stays open until
   * `released` resolves.
   */
  async close(prefix: string, why: string, released: Promise<unknown>): Promise<void> {
    this.#ticks.stop();
    this.#groupCommit.stop();
    this.reads?.stop(`${prefix} kvd: ${why}`);
    await Promise.all(this.groups.map((group) => group.close(prefix, why, released)));
  }

  #newReads(network: SharedParts['network']): OptimisticReads {
    const { self } = this.#context;
    return new OptimisticReads(this.#context, {
      leaderOf: (shard) => {
        const leader = this.groups[shard]?.forwarder.leader;
        if (leader?.announcement.isServing !== true) return undefined;
        return leader.node === self || this.#heartbeats.hears(leader.node) ? leader.node : undefined;
      },
      readerOf: (shard) => (network.isSuspect() ? undefined : this.groups[shard]?.replica.member?.reader),
      supportOf: (shard) => this.groups[shard]?.replica.member?.support,
      send: (to, body) => this.#outbox.send(to, 0, { epoch: 0, body }),
      soon: () => this.#endTurnSoon(),
    });
  }

  #tick(): void {
    this.#ticks.after(TICK_MS);
    this.#tickCount++;
    this.#storage.tick(this.groups.some(({ replica }) => replica.isAnyDiskFull));
    const nowMs = this.groups.length === 1 ? 0 : this.#wakeIfNeeded();
    for (const group of this.groups) {
      if (group.idleUntilMs > nowMs) continue;
      group.tick();
      this.#led = undefined;
    }
    this.reads?.tick();
    this.pipelines.tick();
    if (this.groups.length > 1 && this.#tickCount % HEARTBEAT_TICKS === 0) this.#sendHeartbeats();
  }

  /** Wakes the idle shards that need a tick. Returns the time on which the members agree. */
  #wakeIfNeeded(): number {
    const { ring, caches, database, nowMs } = this.#context;
    const cache = caches[database];
    const isFull = this.#storage.guards.some(({ space }) => space.spareBytes <= 0);
    const surroundings = [this.#placementIn(ring()), isFull, cache, cache?.limit, cache?.isConfirmed];
    const mustEvict = cache?.evicts === true && cache.eviction === 'running' && cache.excessBytes > 0;
    if (mustEvict || surroundings.some((each, i) => each !== this.#surroundings[i])) this.#wakeAll();
    this.#surroundings = surroundings;
    this.#heartbeats.tick();
    if (this.#tickCount % REFRESH_TICKS === 0)
      this.groups[(this.#tickCount / REFRESH_TICKS) % this.groups.length]?.wake();
    return nowMs();
  }

  /**
   * Returns the ring's members and each shard's wanted voters, as text to compare. Comparing rings would wake the
   * shards too often: a membership change goes through many epochs, and most of them only move slots.
   */
  #placementIn(ring: Ring): string {
    if (this.#placement?.ring !== ring)
      this.#placement = {
        ring,
        text: JSON.stringify([ring.members, this.groups.map((group) => group.votersIn(ring))]),
      };
    return this.#placement.text;
  }

  #wakeAll(): void {
    for (const group of this.groups) group.wake();
  }

  #sendHeartbeats(): void {
    const { ring, self } = this.#context;
    this.#led ??= encodeLeaderships(this.groups.flatMap(({ leadership }) => leadership ?? []));
    const envelope = { epoch: 0, body: { type: 'host-heartbeat', led: this.#led } } as const;
    for (const { id } of ring().members) if (id !== self) this.#outbox.send(id, 0, envelope);
  }

  #endTurnSoon(): void {
    if (this.#isTurnEndDue) return;
    this.#isTurnEndDue = true;
    this.#context.scheduler.consensus(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    this.reads?.endTurn();
    this.#step.run();
    const isGathering = this.#groupCommit.endTurn();
    this.#isTurnEndDue = false;
    if (isGathering || this.#step.hasWork || this.reads?.hasWork) this.#endTurnSoon();
    if (!this.#ticks.isStopped) this.#outbox.flush();
  };

  /**
   * Returns the memory limits of one shard's leader. The total is divided by the number of shards that this node would
   * lead with one other member down.
   */
  #sharesOfLeader(): ConsistentShares {
    const [all, led] = [this.#context.shares(), this.#ledShardsMax];
    const part = (bytes: number): number => Math.max(Math.min(bytes, LEADER_BYTES_MIN), Math.floor(bytes / led));
    return { ...all, cacheBytes: part(all.cacheBytes), pendingBytes: part(all.pendingBytes) };
  }

  /** The number of shards that this node would lead with one other member down. */
  get #ledShardsMax(): number {
    const { shards, ring, self } = this.#context;
    return Math.ceil(shards / Math.max(1, ring().near(self).members.length - 1));
  }

  /** The memory limit for watched keys: half of the total cache size of this database's leaders on this node. */
  get #watchBytes(): number {
    return (this.#sharesOfLeader().cacheBytes * this.#ledShardsMax) / 2;
  }

  #sum(countOf: (group: Group) => number): number {
    return this.groups.reduce((sum, group) => sum + countOf(group), 0);
  }
}
