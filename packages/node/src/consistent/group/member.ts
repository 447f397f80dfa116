/**
 * Drives the Raft machine of an open replica: it passes events in, applies what is committed, cuts the log, and keeps a
 * `Leader` while the machine leads. After any error it does nothing more, and the replica has to be reopened.
 */
import {
  type DataLoser,
  type MemberId,
  nodeOf,
  Raft,
  type RaftEffects,
  type RaftMessage,
  type SnapshotRequest,
} from '@kvd/replication/internal';
import { hasCode, isCausedBy } from '../../errors.ts';
import { AFTER_DEATH_MS } from '../../resources/request-budget.ts';
import { type GroupContext, TICK_MS } from '../context.ts';
import { Leader } from '../leader/leader.ts';
import type { Space } from '../log/disk-space.ts';
import { type LogStore, PIECE_BYTES, piecesOf } from '../log/log-store.ts';
import { OutgoingSnapshots } from '../log/outgoing-snapshots.ts';
import type { Partition } from '../log/replica-storage.ts';
import type { SpaceGuard } from '../log/space-guard.ts';
import type { Body, RaftBody, Report, SendSnapshot } from '../protocol.ts';
import type { Support } from '../reads/messages.ts';
import { ShardReader } from '../reads/shard-reader.ts';
import { RaftClock } from './raft-clock.ts';
import { Steering } from './steering.ts';

/** The transport keeps the order only of messages that fit one frame. */
const APPEND_BYTES_MAX = 2.5 * PIECE_BYTES;
/** Entries are kept for a member that lacks them, until the log is larger than both this and the data, or space is short. */
const KEPT_LOG_BYTES = 256 * 1024 * 1024;
const DROPPED_AT_ONCE = 16;
/** Measuring the log reads the indexes of its tables. */
const LOG_CHECK_TICKS = 5;
const UNREADABLE = ['LSM_CORRUPTION', 'LSM_MERGE', 'LSM_IO'];
const STALLED_MS = 2000;

export interface MemberSetup {
  readonly id: MemberId;
  readonly epoch: number;
  readonly log: LogStore;
  /** Runs an event of a timer or the disk. */
  readonly enter: (event: () => void) => void;
  readonly onSteppedDown: () => void;
  /** `own`: the log lacks entries that this member has acknowledged. `leader`: the leader lacks committed ones. */
  readonly onDataLost: (whose: DataLoser) => void;
  readonly onFailure: (error: unknown) => void;
  /** An exception that has ended only one transaction or snapshot. */
  readonly onError: (error: unknown) => void;
}

export class Member {
  readonly id: MemberId;
  readonly log: LogStore;
  readonly clock: RaftClock;
  steering: Steering | undefined;
  reader: ShardReader | undefined;
  readonly #context: GroupContext;
  readonly #setup: MemberSetup;
  readonly #raft: Raft;
  readonly #snapshots: OutgoingSnapshots;
  #leader: Leader | undefined;
  #snapshotRequests: SnapshotRequest[] = [];
  #applyIndex: number;
  /** This member leads, and may serve once it has applied this entry. */
  #readyIndex = Infinity;
  #confirmedReadId = 0;
  #leadersBaseIndex = 0;
  #isSynced = false;
  #isApplyPlanned = false;
  /** True within the step that was planned. */
  #isApplyDue = false;
  /** True from the installation of a snapshot until its engine is durably the replica. No sync counts meanwhile. */
  #isSwitching = false;
  #unappliedMs = 0;
  #writtenBytesAtTick = 0;
  /** The last other leader, unless it has handed over. */
  #predecessor: MemberId | undefined;
  /** The measurement that the leader's limit comes from. */
  #limitedBy: Space | undefined;
  /** By node, from its last message. */
  readonly #othersSpareBytes = new Map<string, number>();
  #isRunning = false;
  #ticks = 0;

  constructor(context: GroupContext, setup: MemberSetup) {
    const { id, log, enter } = setup;
    const { random } = context.runtime;
    this.id = id;
    this.log = log;
    this.#context = context;
    this.#setup = setup;
    this.#applyIndex = log.appliedIndex;
    this.clock = new RaftClock(context.runtime, () => enter(() => this.#run((now) => this.#wake(now))));
    this.#snapshots = new OutgoingSnapshots(context, {
      enter: (event) => enter(() => this.#run(event)),
      onEnded: (request) => this.#raft.snapshotEnded(request),
      // The leader goes on serving.
      onError: setup.onError,
    });
    const dependencies = { self: id, storage: log, appliedIndex: log.appliedIndex, random, effects: this.#effects() };
    this.#raft = new Raft(dependencies, { appendBytesMax: APPEND_BYTES_MAX });
    const { keepFlushed, database, generation, shard } = context;
    log.keepFlushed = keepFlushed && ((pages, done) => keepFlushed({ ...pages, database, generation, shard }, done));
    log.onUnapplied = () => this.#applyLater();
    log.onSynced = (error) => {
      if (error !== undefined) return this.#fail(error);
      this.#isSynced = true;
      if (this.#isRunning) context.soon();
      else enter(() => this.#run(() => {}));
    };
  }

  get term(): number {
    return this.#raft.term;
  }

  /** The node of the leader, as Raft knows it. */
  get leaderNode(): string | undefined {
    const { leader } = this.#raft;
    return leader && nodeOf(leader);
  }

  get doubts(): readonly string[] {
    return this.#leader?.across?.doubts ?? [];
  }

  /** Undefined unless it leads a standby that follows a source. */
  get standbyLagMs(): number | undefined {
    const state = this.#leader?.runner.history.state;
    if (state === undefined || state.progress.position === '' || state.progress.timeMs === 0) return undefined;
    return Math.max(0, Math.floor(this.#context.nowMs()) - state.progress.timeMs);
  }

  get outgoingSnapshots(): number {
    return this.#snapshots.count;
  }

  get #disk(): SpaceGuard {
    return this.log.partition.guard;
  }

  /** Whether ticks would change nothing, as long as the same hosts are heard and no key expires. */
  isIdle(hears: (node: string) => boolean): boolean {
    if (this.log.appliedIndex < this.log.lastIndex || !this.clock.isPaused) return false;
    if (this.#leader === undefined) return true;
    return (
      this.#raft.isReady && this.#leader.isIdle && this.#snapshots.count === 0 && this.steering?.isIdle(hears) === true
    );
  }

  get support(): Support | undefined {
    if (this.clock.isStopped) return undefined;
    const { id: voter, term, log } = this;
    return { shard: this.#context.shard, epoch: this.#setup.epoch, term, voter, lastIndex: log.lastIndex };
  }

  nextExpiryMs(): number {
    return this.#leader?.runner.nextDueMs() ?? Infinity;
  }

  get condition(): 'ok' | 'stalled' | 'full' {
    if (this.#disk.space.spareBytes <= 0) return 'full';
    return this.#unappliedMs > STALLED_MS ? 'stalled' : 'ok';
  }

  /** Whether it lacks the space for entries, or for the snapshot of this size that it needs. */
  lacksSpace(snapshotBytes: number): boolean {
    const { isExhausted, spareBytes } = this.#disk.space;
    return isExhausted || (this.#leadersBaseIndex > this.log.lastIndex && spareBytes <= snapshotBytes);
  }

  start(): void {
    this.#run((now) => this.#raft.start(now));
  }

  stop(): void {
    this.clock.stop();
    this.#stepDown();
  }

  receive(from: string, body: Body): void {
    if (body.type === 'requests' || body.type === 'open') this.#leader?.receive(from, body);
    else if (body.type === 'report') this.steering?.reported(from, body);
    else if (body.type === 'chunk-stored') this.#run(() => this.#snapshots.sendNext(body.transfer));
    else if (body.type === 'send-snapshot') this.#run(() => this.#sendSnapshotFor(body));
    else if (body.type === 'snapshot-progress') this.#run(() => this.#snapshots.progressed(body.transfer, body.isOver));
    else if (body.type === 'disk-full') this.#snapshots.abort(from);
    else if (body.type === 'raft' && (!this.#disk.space.isExhausted || isEssential(body))) {
      if (body.message.to === this.id && body.heldIndex > this.log.lastIndex) return this.#dataLost('own');
      if (this.#othersSpareBytes.get(from) !== body.spareBytes) {
        this.#othersSpareBytes.set(from, body.spareBytes);
        this.#limitWrites();
      }
      if (body.message.from === this.#raft.leader) this.#leadersBaseIndex = body.baseIndex;
      this.#run((now) => this.#raft.receive(body.message, now));
      if (body.message.body.type === 'timeout-now') this.#predecessor = undefined;
    }
  }

  disconnected(node: string): void {
    this.#leader?.disconnected(node);
    this.#snapshots.abort(node);
    this.#run((now) => this.#raft.peerDisconnected(node, now));
  }

  /** It only moves timeouts, so there is nothing to settle. */
  busy(node: string): void {
    if (!this.clock.isStopped) this.#raft.peerBusy(node, this.clock.nowMs);
  }

  endTurn(): void {
    this.#run(() => this.#raft.isReady && this.#leader?.work());
  }

  /** `condition` is what this node reports. */
  tick(condition: Report['condition']): void {
    // The heartbeats of all shards then leave together.
    if (this.#context.shards > 1 && this.#leader !== undefined)
      this.#run(() => this.#raft.tick(this.clock.skipToAlarm()));
    this.#run((now) => {
      // A follower in the middle of a large batch could not serve at once, so it must not take over.
      const isBehind = this.#applyIndex < this.#raft.commitIndex || (this.log.isTorn && this.#leader === undefined);
      this.#unappliedMs = isBehind ? this.#unappliedMs + TICK_MS : 0;
      this.#snapshots.tick();
      this.#leader?.tick(this.log.writtenBytes > this.#writtenBytesAtTick);
      this.#writtenBytesAtTick = this.log.writtenBytes;
      this.steering?.tick(condition, now);
      if (this.#ticks++ % LOG_CHECK_TICKS === 0) this.#limitLog();
      if (this.#context.shards > 1 && this.log.appliedIndex === this.log.lastIndex) this.log.trim();
    });
  }

  /** Offers a complete snapshot. If that returns true, the log uses its partition, and `switched` must follow. */
  install(partition: Partition, message: RaftMessage): boolean {
    // A transfer for the leader reads the partition that is about to be replaced.
    this.#snapshots.abort();
    this.log.received = partition;
    this.#run((now) => {
      this.#raft.receive(message, now);
      this.#isSwitching = this.log.partition === partition;
    });
    return this.#isSwitching && !this.clock.isStopped;
  }

  switched(): void {
    this.#isSwitching = false;
    this.#context.soon();
  }

  /** A timer may fire a little early, and the machine would not ask again. */
  #wake(now: number): void {
    this.#raft.tick(Math.max(now, this.clock.wakeAtMs));
  }

  #effects(): RaftEffects {
    const { send, soon } = this.#context;
    return {
      send: (message) => {
        if (this.clock.isStopped) return;
        const spareBytes = Math.max(0, (this.#leader?.runner ?? this.#disk.space).spareBytes);
        const [baseIndex, heldIndex] = [this.log.base.index, this.log.heldBy(message.to)];
        send(nodeOf(message.to), { type: 'raft', baseIndex, spareBytes, heldIndex, message });
      },
      wakeAt: (atMs) => this.clock.wakeAt(atMs),
      sendSnapshot: (request) => void this.#snapshotRequests.push(request),
      leaderChanged: (leader) => {
        if (this.#leader !== undefined) this.#predecessor = undefined;
        if (leader !== undefined && leader !== this.id) this.#predecessor = leader;
        this.clock.resume();
        this.#stepDown();
      },
      ready: (index) => {
        this.#readyIndex = index;
        soon();
      },
      // `#settle` reads the commit index after every event.
      committed: () => {},
      apply: (index) => {
        this.#applyIndex = index;
        this.#unappliedMs = 0;
      },
      readConfirmed: (id) => {
        this.#confirmedReadId = id;
      },
      dataLost: (whose) => this.#dataLost(whose),
    };
  }

  #run(event: (now: number) => unknown): void {
    if (this.clock.isStopped) return;
    const now = this.clock.nowMs;
    this.#isRunning = true;
    try {
      event(now);
      if (!this.clock.isStopped) this.#settle(now);
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#isRunning = false;
    }
  }

  /** Does what the machine has asked for during the last event. */
  #settle(now: number): void {
    const [raft, { log }] = [this.#raft, this];
    if (this.#isSynced && !this.#isSwitching && !this.#disk.isThrottled(this.#context.soon)) {
      this.#isSynced = false;
      raft.synced(now);
    }
    // Answers and acknowledgements do not need the engine, so they go first in a busy turn.
    if (log.appliedIndex < this.#applyIndex && !this.#isApplyDue && this.#context.scheduler.isSpent) this.#applyLater();
    if (!this.#isApplyPlanned) log.apply(this.#applyIndex, this.#applied);
    if (log.isTorn) this.#context.keepAlive();
    if (this.#leader === undefined && log.appliedIndex >= this.#readyIndex) this.#lead();
    this.#leader?.release({ commitIndex: raft.commitIndex, readId: this.#confirmedReadId });
    this.steering?.announceIfDue();
    this.#disk.throttle();
    if (this.#limitedBy !== this.#disk.space) this.#limitWrites();
    if (this.#snapshotRequests.length > 0 && !log.isTorn) this.#startSnapshots();
    if (log.appliedIndex >= log.base.index + DROPPED_AT_ONCE) this.#dropReplicated();
  }

  /** No answer waits for the engine, so a backlog of entries takes turns with the large requests. */
  #applyLater(): void {
    if (this.#isApplyPlanned) return;
    this.#isApplyPlanned = true;
    this.#context.scheduler.laterBriefly(() => {
      [this.#isApplyPlanned, this.#isApplyDue] = [false, true];
      this.#setup.enter(() => this.#run(() => {}));
      this.#isApplyDue = false;
    });
  }

  readonly #applied = (): void => {
    const { scheduler, runtime } = this.#context;
    if (this.#leader === undefined) scheduler.clients.noteRequest(runtime.clock.monotonicMs());
    else this.#leader.applied();
    this.#context.keepAlive();
  };

  #limitWrites(): void {
    this.#limitedBy = this.#disk.space;
    if (this.#leader === undefined || this.steering === undefined) return;
    this.#leader.runner.spareBytes = this.steering.spareBytes(this.#disk.space.spareBytes, this.#othersSpareBytes);
  }

  /** A snapshot waits until it fits. A futile transfer would keep deleted tables on this disk. */
  #startSnapshots(): void {
    const [raft, { log }] = [this.#raft, this];
    const dataBytes = this.steering?.dataBytes ?? log.dataBytes;
    for (const request of this.#snapshotRequests.splice(0)) {
      if (!raft.progress.some(({ member }) => member === request.to)) continue;
      const fits = (this.#othersSpareBytes.get(nodeOf(request.to)) ?? 0) > dataBytes;
      const delegate = this.steering?.delegate;
      if (!fits || !this.#context.maySendSnapshot()) this.#snapshotRequests.push(request);
      else if (delegate === undefined || !this.#snapshots.delegate(request, delegate, log.base.index))
        this.#snapshots.start(
          request,
          log.partition,
          raft.snapshotPoint(log.appliedIndex),
          this.#hasAllVotersBut(request.to),
        );
    }
  }

  #sendSnapshotFor(order: SendSnapshot): void {
    const [raft, { log }] = [this.#raft, this];
    const isAble =
      raft.leader === order.from && log.appliedIndex >= order.baseIndex && !log.isTorn && !this.#isSwitching;
    this.#snapshots.startFor(order, log.partition, isAble ? raft.snapshotPoint(log.appliedIndex) : undefined);
  }

  #hasAllVotersBut(member: MemberId): boolean {
    const { progress, membership } = this.#raft;
    const others = progress.filter(
      (each) => each.isResponsive && each.member !== member && membership.voters.includes(each.member),
    );
    return others.length + 1 >= this.#context.wanted(this.#context.self).length;
  }

  #lead(): void {
    const [raft, { id, log }, { epoch }] = [this.#raft, this, this.#setup];
    const { runtime, keepAlive } = this.#context;
    const { term } = raft;
    const cautiousUntilMs = runtime.clock.monotonicMs() + AFTER_DEATH_MS;
    const leader: Leader = new Leader(this.#context, {
      ...{ ...log.partition, epoch, term },
      onError: (error) => this.#transactionFailed(error),
      takesMore: (uncommittedMax) => raft.isReady && log.lastIndex < this.#applyIndex + uncommittedMax,
      enter: (event) => this.#setup.enter(() => this.#run(() => this.#leader === leader && raft.isReady && event())),
      failedPredecessor: () => {
        const silent = raft.progress.find(({ member, isResponsive }) => member === this.#predecessor && !isResponsive);
        return silent && runtime.clock.monotonicMs() < cautiousUntilMs ? nodeOf(silent.member) : undefined;
      },
      propose: (bytes, kind) => {
        keepAlive();
        return raft.propose(piecesOf(bytes, kind), this.clock.nowMs) as number;
      },
      voters: () => raft.membership.voters.map(nodeOf),
      read: (readId) => void raft.read(readId, this.clock.nowMs),
    });
    this.#leader = leader;
    this.reader = new ShardReader(this.#context, {
      runner: leader.runner,
      engine: log.engine,
      isReady: () => this.#leader === leader && raft.isReady,
      otherVoters: () => raft.membership.voters.filter((voter) => voter !== id),
      accepts: (support) =>
        support.epoch === epoch && support.term === term && support.lastIndex >= log.heldBy(support.voter),
      prefetch: (commands, done) => leader.prefetch(commands, done),
      whenCommitted: (buckets, done) => leader.whenCommitted(buckets, done),
    });
    this.#confirmedReadId = 0;
    this.steering = new Steering(this.#context, { self: id, raft, log, leader });
    this.#limitWrites();
    this.#context.log('info', 'database-leader-elected', { term });
  }

  /**
   * If another voter can read what this one cannot, the error is thrown on and stops this member. The request is then
   * unanswered, so its entry node sends it to the successor.
   */
  #transactionFailed(error: unknown): void {
    const successor = hasCode(error) && isCausedBy(error, UNREADABLE) ? this.steering?.successors[0] : undefined;
    if (successor === undefined) return this.#setup.onError(error);
    this.#raft.transferLeadership(successor, this.clock.nowMs);
    throw error;
  }

  #stepDown(): void {
    if (this.#leader !== undefined) this.#setup.onSteppedDown();
    this.#leader?.stop();
    this.#leader = undefined;
    this.steering = undefined;
    this.reader = undefined;
    this.#readyIndex = Infinity;
    this.#snapshotRequests = [];
    this.#snapshots.abort();
  }

  /** A follower keeps what its leader keeps, because it may be the next one. */
  #dropReplicated(): void {
    const [raft, { log }] = [this.#raft, this];
    const needed =
      raft.leader === this.id ? raft.progress.map(({ matchIndex }) => matchIndex) : [this.#leadersBaseIndex];
    const index = Math.min(log.appliedIndex, ...needed);
    if (index >= log.base.index + DROPPED_AT_ONCE) raft.compact(index);
  }

  #limitLog(): void {
    const { base, appliedIndex } = this.log;
    if (appliedIndex < base.index + DROPPED_AT_ONCE) return;
    const { spareBytes, reserveBytes } = this.#disk.space;
    // Even a nearly full disk keeps some, because a voter that is only a little behind has no space for a snapshot.
    const affordableBytes = Math.max(spareBytes, reserveBytes) / 2 / this.#context.shards;
    const logBytes = this.log.bytesUpTo(appliedIndex);
    if (
      logBytes > affordableBytes ||
      (logBytes > KEPT_LOG_BYTES / this.#context.shards && logBytes > this.log.dataBytes)
    )
      this.#raft.compact(base.index + Math.ceil((appliedIndex - base.index) / 2));
  }

  #dataLost(whose: DataLoser): void {
    this.stop();
    this.#setup.onDataLost(whose);
  }

  #fail(error: unknown): void {
    if (this.clock.isStopped) return;
    this.stop();
    this.#setup.onFailure(error);
  }
}

/**
 * Whether a member accepts the message on an exhausted disk. Once the leader refuses new data, its uncommitted entries
 * are deletes or the last few writes, and all reads wait for them.
 */
function isEssential({ spareBytes, message: { body } }: RaftBody): boolean {
  if (body.type !== 'append' || body.entries.every(({ type }) => type !== 'data')) return true;
  return spareBytes === 0 && body.previous.index + body.entries.length > body.commitIndex;
}
