/** One consistent database on one node. It passes each event to the part that handles it. */
import type { Engine } from '@kvd/lsm';
import { nodeOf } from '@kvd/replication/internal';
import type { Ring } from '@kvd/ring';
import { NextStep } from '../../runtime/next-step.ts';
import { type GroupContext, TICK_MS } from '../context.ts';
import { Forwarder } from '../forwarder.ts';
import type { Announcement, Body, Envelope } from '../protocol.ts';
import { LocalReplica } from './local-replica.ts';
import { Routes } from './routes.ts';
import { type DatabaseStatus, type Outage, outageOf, statusOf } from './status.ts';
import { Survey } from './survey.ts';
import { wantedVoters } from './wanted-voters.ts';

export interface Network {
  send(to: string, envelope: Envelope): boolean;
  /** Writes the queued messages now. */
  flush(): void;
  /** While true, this node must not act alone either. */
  isSuspect(): boolean;
  /** A peer that went on without this node after `kvctl cluster force`. This node is suspect then. */
  leftBehindBy(): string | undefined;
}

export class Group {
  readonly generation: number;
  readonly forwarder: Forwarder;
  readonly replica: LocalReplica;
  readonly #context: GroupContext;
  readonly #network: Network;
  readonly #routes: Routes;
  readonly #survey: Survey;
  readonly #ticks: NextStep;
  /** Messages from this node to itself. */
  #local: Envelope[] = [];
  #isInEvent = false;
  #isTurnEndDue = false;

  constructor(setup: Omit<GroupContext, 'send' | 'soon'>, network: Network, earlier: Promise<void>) {
    const context: GroupContext = { ...setup, send: (to, body) => this.#send(to, body), soon: () => this.#soon() };
    this.generation = setup.generation;
    this.#context = context;
    this.#network = network;
    this.#routes = new Routes(context, network.send);
    this.#survey = new Survey(context);
    this.forwarder = new Forwarder(context, () => this.#outage().problem);
    const hooks = {
      enter: (event: () => void) => this.#enter(event),
      onSteppedDown: () => this.forwarder.lost(context.self),
      onEpoch: () => {
        this.forwarder.reset();
        this.#survey.reset();
      },
      onIdle: () => this.#followLeader(),
    };
    this.replica = new LocalReplica(context, hooks, earlier);
    this.#ticks = new NextStep(context.runtime.timers, () => this.#enter(() => this.#tick()));
    this.#ticks.after(TICK_MS);
  }

  get status(): DatabaseStatus {
    const { leader, last } = this.forwarder;
    return statusOf(this.#context.database, {
      announcement: this.replica.member?.steering?.announcement() ?? last?.announcement,
      leader: leader?.node,
      outage: leader?.announcement.isServing ? undefined : this.#outage(),
      setAside: this.replica.setAside,
      replica: this.replica.failure ?? (this.replica.mayHoldData ? this.replica.condition : undefined),
    });
  }

  /** The voters as this node last knew them. If it never did, those that the ring suggests. */
  get voters(): readonly string[] {
    const announced = this.status.replicas.flatMap(({ node, isVoter }) => (isVoter ? node : []));
    if (announced.length > 0) return announced;
    return this.replica.report(0)?.stored?.voters.map(nodeOf) ?? this.votersIn(this.#context.ring());
  }

  votersIn(ring: Ring): readonly string[] {
    return wantedVoters(ring, this.#context.slot, this.forwarder.last?.node);
  }

  /** This node's engine, once it has applied the log up to the index, and no batch in part. */
  engineAt(index: number): Engine | undefined {
    const log = this.replica.member?.log;
    return log !== undefined && log.appliedIndex >= index && !log.isTorn ? log.engine : undefined;
  }

  /** Why a recovery cannot succeed now, if that is known. */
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
    this.#enter(() => this.replica.member?.busy(node));
  }

  /** Requests in flight get an error with this prefix and text. */
  close(prefix: string, why: string): Promise<void> {
    this.#ticks.stop();
    this.forwarder.stop(prefix, why);
    return this.replica.close();
  }

  #dispatch(from: string, { epoch, body }: Envelope): void {
    const { replica, forwarder } = this;
    if (epoch > replica.epoch) replica.learnEpoch(epoch);
    if (body.type === 'survey') this.#report(from, body.round);
    // The report's epoch deposes the leader of a replaced group.
    else if (epoch < replica.epoch && body.type === 'announcement') this.#report(from, 0);
    else if (epoch < replica.epoch) return;
    else if (body.type === 'answers') forwarder.receive(body);
    else if (body.type === 'announcement') this.#announced(from, body);
    else if (body.type === 'disk-full') replica.diskFull(from);
    else if (body.type === 'chunk') replica.receiveChunk(from, body);
    else if (body.type === 'recover') this.#survey.permitRecovery(body.mayBeEmpty);
    else if (body.type !== 'report' || body.round === 0) replica.member?.receive(from, body);
    else if (this.#survey.reported(from, body, epoch === 0)) replica.found();
  }

  #announced(from: string, announcement: Announcement): void {
    if (!this.forwarder.announced(from, announcement)) return;
    this.#survey.reset();
    this.#followLeader();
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

  #tick(): void {
    this.#ticks.after(TICK_MS);
    this.#routes.tick();
    this.replica.tick();
    this.forwarder.tick();
    if (this.forwarder.leader === undefined) this.#survey.tick(this.replica.epoch === 0);
  }

  #outage(): Outage {
    const [{ database, self }, { silent, loss }] = [this.#context, this.#survey];
    const { epoch, failure, fullNodes } = this.replica;
    const [isServing, leftBehindBy] = [this.forwarder.leader?.announcement.isServing, this.#network.leftBehindBy()];
    return outageOf({ database, self, isServing, leftBehindBy, silent, loss, failure, fullNodes, isNew: epoch === 0 });
  }

  #send(to: string, body: Body): boolean {
    const { database, generation, self } = this.#context;
    const envelope = { database, generation, epoch: this.replica.epoch, body };
    if (to !== self) return this.#routes.send(to, envelope);
    if (this.#network.isSuspect()) return false;
    this.#local.push(envelope);
    if (!this.#isInEvent) this.#soon();
    return true;
  }

  #enter(event: () => void): void {
    if (this.#ticks.isStopped) return;
    if (this.#isInEvent) return event();
    const { runtime, self } = this.#context;
    this.#isInEvent = true;
    runtime.doing?.('consistent database');
    try {
      event();
      for (let next = this.#local.shift(); next !== undefined; next = this.#local.shift()) this.#dispatch(self, next);
    } catch (error) {
      // Only this database fails. Its replica starts again from its disk, and lost requests are sent again.
      this.#local = [];
      this.replica.fail(error);
    }
    runtime.doing?.('');
    this.#isInEvent = false;
  }

  #soon(): void {
    if (this.#isTurnEndDue) return;
    this.#isTurnEndDue = true;
    this.#context.runtime.timers.defer(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    this.#enter(() => this.forwarder.flush());
    this.#isTurnEndDue = false;
    this.#enter(() => {
      this.forwarder.flush();
      this.replica.member?.endTurn();
    });
    if (!this.#ticks.isStopped) this.#network.flush();
  };
}
