/**
 * One shard on one node. A `Group` passes each event to the component that handles it.
 *
 * In a database with several shards, a shard that has nothing to wait for goes idle: it gets no ticks, and so sends no
 * heartbeats and no announcements. An idle shard still handles messages, and wakes when an event leaves it with work.
 */
import { nodeOf } from '@kvd/replication/internal';
import type { Ring } from '@kvd/ring';
import type { DatabaseStatus } from '../../database/node-stats.ts';
import type { GroupContext } from '../context.ts';
import { Forwarder } from '../forwarder.ts';
import { type Heartbeats, type Leadership, SILENCE_MS } from '../host/heartbeats.ts';
import type { Network, Outbox } from '../host/outbox.ts';
import type { Partition, ReplicaStorage } from '../log/replica-storage.ts';
import type { Announcement, Body, Envelope, Report } from '../protocol.ts';
import { LocalReplica } from './local-replica.ts';
import { LongestLog } from './longest-log.ts';
import { Routes } from './routes.ts';
import { type Outage, outageOf, statusOf } from './status.ts';
import { Survey } from './survey.ts';

/**
 * The number of ticks for which a shard stays awake after it is woken. This is long enough for the leader to announce
 * the shard's state, and for the other nodes to answer.
 */
const WOKEN_TICKS = 8;
/** The number of ticks between the `wake` messages that a node sends to keep the leader from going idle. */
const REMINDER_TICKS = 3;

/** The components and callbacks that all shards of one database share on this node. */
export interface SharedParts {
  readonly network: Network;
  readonly outbox: Outbox;
  readonly heartbeats: Heartbeats;
  readonly storage: ReplicaStorage;
  /** Resolves when the database's previous generation has been closed on this node. */
  readonly earlier: Promise<void>;
  /** Called when the group has found that this node's disk has lost writes that the node had acknowledged. */
  readonly onOutdated: (group: Group) => void;
  /** Requests a call of the group's `endTurn` at the end of this turn. */
  readonly soon: (group: Group) => void;
}

export class Group {
  readonly database: number;
  readonly shard: number;
  readonly forwarder: Forwarder;
  readonly replica: LocalReplica;
  /** The group needs no tick before this time, on the clock that expiry uses. 0 unless the group is idle. */
  idleUntilMs = 0;
  readonly #context: GroupContext;
  readonly #shared: SharedParts;
  readonly #routes: Routes;
  readonly #survey: Survey;
  readonly #longestLog = new LongestLog();
  /** Messages from this node to itself. */
  #local: Envelope[] = [];
  #isInEvent = false;
  #isTurnEndDue = false;
  #isClosed = false;
  #wokenTicks = 0;
  #unsettledTicks = 0;

  constructor(setup: Omit<GroupContext, 'send' | 'soon'>, shared: SharedParts) {
    const context: GroupContext = { ...setup, send: (to, body) => this.#send(to, body), soon: () => this.#soon() };
    this.database = setup.database;
    this.shard = setup.shard;
    this.#context = context;
    this.#shared = shared;
    this.#routes = new Routes(context, (to, envelope) => shared.outbox.send(to, this.shard, envelope));
    this.#survey = new Survey(context);
    this.forwarder = new Forwarder(context, () => this.#outage().problem);
    const hooks = {
      enter: (event: () => void) => this.#enter(event),
      onSteppedDown: () => this.forwarder.lost(context.self),
      onEpoch: () => {
        this.forwarder.reset();
        this.#endSurvey();
      },
      onIdle: () =>
        context.runtime.isAlone && this.replica.epoch === 0 ? this.#survey.tick(true) : this.#followLeader(),
      onOutdated: () => shared.onOutdated(this),
      onTrouble: () => this.wake(),
    };
    this.replica = new LocalReplica(context, hooks, shared);
  }

  get leaderNode(): string | undefined {
    return this.forwarder.leader?.node;
  }

  get dataBytes(): number | undefined {
    return this.announcement?.dataBytes;
  }

  /** The leader's latest announcement of the shard's state, as far as this node knows. */
  get announcement(): Announcement | undefined {
    return this.replica.member?.steering?.announcement() ?? this.forwarder.last?.announcement;
  }

  /** The shard, epoch and term of this node's leadership. Undefined unless this node leads the shard. */
  get leadership(): Leadership | undefined {
    const { member, epoch } = this.replica;
    return member?.steering && { shard: this.shard, epoch, term: member.term };
  }

  get isRebuilding(): boolean {
    return this.forwarder.leader !== undefined && this.replica.isRebuilding;
  }

  /** The shard number to show in statuses and error texts, or undefined if the database has only one shard. */
  get #namedShard(): number | undefined {
    return this.#context.shards > 1 ? this.shard : undefined;
  }

  get status(): DatabaseStatus {
    const { leader } = this.forwarder;
    return statusOf(this.database, {
      shard: this.#namedShard,
      announcement: this.announcement,
      leader: leader?.node,
      outage: this.outage,
      setAside: this.replica.setAside,
      standbyLagMs: this.replica.member?.standbyLagMs,
      replica: this.replica.failure ?? (this.replica.mayHoldData ? this.replica.condition : undefined),
    });
  }

  /** Why the shard does not serve. Undefined while it does. */
  get outage(): Outage | undefined {
    return this.forwarder.isServing ? undefined : this.#outage();
  }

  /** The last voters that this node knew. If it never knew any, returns the voters that the ring suggests. */
  get voters(): readonly string[] {
    const announced = this.status.replicas.flatMap(({ node, isVoter }) => (isVoter ? node : []));
    if (announced.length > 0) return announced;
    return this.replica.report(0)?.stored?.voters.map(nodeOf) ?? this.votersIn(this.#context.ring());
  }

  votersIn(ring: Ring): readonly string[] {
    return this.#context.wanted(this.forwarder.last?.node, ring);
  }

  /** Returns this node's replica if it has applied the log up to `index`, and has no partially applied batch. */
  partitionAt(index: number): Partition | undefined {
    const log = this.replica.member?.log;
    return log !== undefined && log.appliedIndex >= index && !log.isTorn ? log.partition : undefined;
  }

  /**
   * Returns the reason why the shard cannot recover from a lost majority now: a member does not answer, or no replica
   * is left. Undefined if no obstacle is known.
   */
  recoveryObstacle(mayBeEmpty: boolean): 'silence' | 'no-replica' | undefined {
    const { silent, loss } = this.#survey;
    if (silent.length > 0) return 'silence';
    return loss === 'all' && !mayBeEmpty ? 'no-replica' : undefined;
  }

  permitRecovery(mayBeEmpty: boolean): void {
    for (const { id } of this.#context.ring().members) this.#send(id, { type: 'recover', mayBeEmpty });
  }

  receive(peer: string, envelope: Envelope): void {
    const from = this.#routes.receive(peer, envelope, this.forwarder.leader?.node);
    if (from === undefined) return;
    this.#enter(() => this.#dispatch(from, envelope));
    if (this.#routes.needsAnnouncement(from, envelope)) this.connected(from);
  }

  connected(node: string): void {
    const announcement = this.replica.member?.steering?.announcement();
    if (announcement !== undefined) this.#send(node, announcement);
  }

  disconnected(node: string): void {
    for (const each of this.#routes.disconnected(node)) this.forwarder.lost(each);
    this.#enter(() => this.replica.member?.disconnected(node));
  }

  busy(node: string): void {
    this.forwarder.busy(node);
    this.replica.member?.busy(node);
  }

  /**
   * Keeps the shard from going idle for a few ticks. Call it after a change that the shard would not detect by itself.
   */
  wake(): void {
    this.idleUntilMs = 0;
    this.#wokenTicks = WOKEN_TICKS;
  }

  tick(): void {
    this.idleUntilMs = 0;
    this.#enter(() => {
      if (this.#context.shards > 1 && this.#tryIdling()) return;
      this.#routes.tick();
      this.replica.tick();
      this.forwarder.tick();
      this.#longestLog.tick();
      if (this.forwarder.leader === undefined) this.#survey.tick(this.forwarder.last === undefined);
    });
  }

  endTurn(): void {
    this.#enter(() => this.forwarder.flush());
    this.#isTurnEndDue = false;
    this.#enter(() => {
      this.forwarder.flush();
      this.replica.member?.endTurn();
    });
  }

  /** Closes the shard on this node. Requests in flight get an error made of `prefix` and `why`. */
  close(prefix: string, why: string, released: Promise<unknown>): Promise<void> {
    this.#isClosed = true;
    this.forwarder.stop(prefix, why);
    return this.replica.close(released);
  }

  #dispatch(from: string, { epoch, body }: Envelope): void {
    const { replica, forwarder } = this;
    if (epoch > replica.epoch) replica.learnEpoch(epoch);
    if (body.type === 'survey' || body.type === 'wake') this.wake();
    if (body.type === 'survey') this.#report(from, body.round);
    // An announcement with an older epoch comes from the leader of a group that has been replaced. Answer with a
    // report, whose newer epoch makes that leader step down.
    else if (epoch < replica.epoch && body.type === 'announcement') this.#report(from, 0);
    else if (epoch < replica.epoch) return;
    else if (body.type === 'answers') forwarder.receive(body);
    else if (body.type === 'announcement') this.#announced(from, body);
    else if (body.type === 'disk-full') replica.diskFull(from);
    else if (body.type === 'chunk') replica.receiveChunk(from, body);
    else if (body.type === 'recover') this.#survey.permitRecovery(body.mayBeEmpty);
    else if (body.type === 'report' && body.round > 0) this.#surveyed(from, body);
    else if (body.type !== 'raft' || !this.#longestLog.opposes(body.message, replica))
      replica.member?.receive(from, body);
  }

  #announced(from: string, announcement: Announcement): void {
    if (!this.forwarder.announced(from, announcement)) return;
    this.#endSurvey();
    this.#followLeader();
  }

  #surveyed(from: string, report: Report): void {
    if (this.forwarder.leader === undefined) this.#longestLog.reported(report);
    if (this.#survey.reported(from, report, this.replica.epoch === 0)) this.replica.found();
  }

  #endSurvey(): void {
    this.#survey.reset();
    this.#longestLog.reset();
  }

  #followLeader(): void {
    const { leader } = this.forwarder;
    if (leader === undefined) return;
    this.#report(leader.node, 0);
    this.replica.announced(leader.announcement);
  }

  #report(to: string, round: number): void {
    const report = this.replica.report(round);
    if (report !== undefined) this.#send(to, report);
  }

  /**
   * Checks whether the heartbeats of the leader's node confirm the leader and term that this node knows, and returns
   * the result. On a follower, also pauses the Raft clock for as long as the heartbeats confirm the leader.
   */
  #followHost(): boolean {
    const [{ member }, { leader }, { heartbeats }] = [this.replica, this.forwarder, this.#shared];
    if (member !== undefined && member.steering === undefined) {
      const { leaderNode = '', term, clock } = member;
      if (this.#isConfirmed(leaderNode, term)) clock.pause();
      else clock.resume(heartbeats.hears(leaderNode) ? 0 : SILENCE_MS);
    }
    const isConfirmed = leader !== undefined && this.#isConfirmed(leader.node, leader.announcement.term);
    if (isConfirmed) this.forwarder.confirm();
    return isConfirmed;
  }

  #isConfirmed(node: string, term: number): boolean {
    if (node === this.#context.self) return this.leadership?.term === term && !this.#shared.network.isSuspect();
    return this.#shared.heartbeats.confirms(node, { shard: this.shard, epoch: this.replica.epoch, term });
  }

  /**
   * Whether this node's replica is in a steady state, so that the node needs nothing from the leader except answers to
   * requests.
   */
  #isSettled(): boolean {
    const [{ replica }, announcement] = [this, this.#followHost() ? this.forwarder.leader?.announcement : undefined];
    if (announcement?.isServing !== true || !replica.isSettled(announcement)) return false;
    return replica.member?.isIdle((node) => this.#shared.heartbeats.hears(node)) !== false;
  }

  /** Lets the group go idle if possible. Returns true if it is idle. */
  #tryIdling(): boolean {
    const [isSettled, leader] = [this.#isSettled(), this.forwarder.leader?.node];
    this.#unsettledTicks = isSettled ? 0 : this.#unsettledTicks + 1;
    if (this.#unsettledTicks % REMINDER_TICKS === 1 && leader !== undefined && leader !== this.#context.self)
      this.#send(leader, { type: 'wake' });
    if (this.#wokenTicks-- > 0 || !isSettled || !this.forwarder.isIdle) return false;
    const expiryMs = this.replica.member?.nextExpiryMs() ?? Infinity;
    if (expiryMs <= this.#context.nowMs()) return false;
    this.idleUntilMs = expiryMs;
    this.forwarder.pause();
    return true;
  }

  #outage(): Outage {
    const [{ database, self }, { silent, loss }] = [this.#context, this.#survey];
    const { epoch, failure, fullNodes } = this.replica;
    const [isServing, leftBehindBy] = [
      this.forwarder.leader?.announcement.isServing,
      this.#shared.network.leftBehindBy(),
    ];
    return outageOf({
      database,
      shard: this.#namedShard,
      self,
      isServing,
      leftBehindBy,
      silent,
      loss,
      failure,
      fullNodes,
      isNew: epoch === 0,
    });
  }

  #send(to: string, body: Body): boolean {
    const { self } = this.#context;
    const envelope = { epoch: this.replica.epoch, body };
    if (to !== self) return this.#routes.send(to, envelope);
    if (this.#shared.network.isSuspect()) return false;
    this.#local.push(envelope);
    if (!this.#isInEvent) this.#soon();
    return true;
  }

  #enter(event: () => void): void {
    if (this.#isClosed) return;
    if (this.#isInEvent) return event();
    const { runtime, self } = this.#context;
    const wasIdle = this.idleUntilMs > 0;
    this.#isInEvent = true;
    runtime.doing?.('consistent database');
    try {
      event();
      for (let next = this.#local.shift(); next !== undefined; next = this.#local.shift()) this.#dispatch(self, next);
      if (wasIdle && !(this.forwarder.isIdle && this.#isSettled())) this.idleUntilMs = 0;
    } catch (error) {
      // Confine the error to this shard. The replica reloads its state from disk, and entry nodes resend lost requests.
      this.#local = [];
      this.replica.fail(error);
    }
    runtime.doing?.('');
    this.#isInEvent = false;
  }

  #soon(): void {
    if (this.#isTurnEndDue) return;
    this.#isTurnEndDue = true;
    this.#shared.soon(this);
  }
}
