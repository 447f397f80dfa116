/**
 * Joins the machines to the world: an event comes in, a machine decides, and its effects are carried out.
 *
 *   transport ──► inbox ───┐                    ┌─► outbox ─► transport
 *   entry     ──► routers  ├─► machine ─► sink ─┼─► replica (own share, by direct call)
 *   alarm     ──► tick     │                    ├─► the outcomes of requests
 *   replica   ──► merged…  ┘                    └─► alarm.at
 *
 * One event runs to its end before the next. What a machine sends to this very node waits in `#events` until the
 * machine has returned, so that none is entered twice.
 */
import type { Message } from '@kvd/replication';
import { PauseDetector } from '@kvd/replication/internal';
import type { RequestEffects } from '../../cluster/driver/effects.ts';
import { Inbox } from './inbox.ts';
import { Links } from './links.ts';
import { type DriverHooks, Machines } from './machines.ts';
import { Outbox } from './outbox.ts';
import { WakeTimer } from '../../cluster/driver/wake-timer.ts';
import type { PlacementChanged } from '../../cluster/placement.ts';
import { isBackgroundWork } from './background-machines.ts';
import { EventQueue } from '../../cluster/driver/event-queue.ts';
import type { DriverParts } from './driver-parts.ts';
import {
  IN_FLIGHT_MAX,
  OVERLOADED,
  NEW_AND_ALONE,
  NO_CLUSTER,
  STOPPING,
  type Refusal,
  COMPARING,
} from '../requests/refusals.ts';
import { StreamIds } from '../../cluster/driver/stream-ids.ts';
import { LONG_WORK_MS } from '../../peers/peer-health.ts';
import { TIMEOUT_MS_MAX } from '../../settings/config.ts';

/** The most turns of the event loop by which a tick is postponed. */
const TICKS_PUT_OFF_MAX = 200;

/** After a pause of this length, writes meant for this node may have gone to others. */
const PAUSE_MS = 500;
/** The alarm is always due within this time, so every pause that outlasts an entry node's timeout is noticed. */
const BEAT_MS = 250;
/** After a pause, this node has its connections back within this time. */
const RECONNECT_MS = 3000;
/** After long work, a member answers what has waited within this time. */
const CATCH_UP_MS = 3000;
/** Logging this much between two beats is load. Short commands that rewrite large strings can queue for seconds. */
const HEAVY_BYTES = 4 * 1024 * 1024;

export class Driver {
  readonly parts: DriverParts;
  readonly machines: Machines;
  readonly links: Links;
  readonly #inbox: Inbox;
  readonly #alarm: WakeTimer;
  readonly #events = new EventQueue();
  readonly #pauses = new PauseDetector(PAUSE_MS);
  /** Only the pauses in which peers heard nothing of this node. It announces its long work. */
  readonly #silences = new PauseDetector(PAUSE_MS);
  #stopped = false;
  #takesRequests = true;
  #nextBeatMs = 0;
  #ticksPutOff = 0;
  #isFlushAsked = false;
  #longWorkMs = -Infinity;
  #heavyWritesMs = -Infinity;
  #loggedBytes = 0;

  constructor(parts: DriverParts) {
    this.parts = parts;
    this.#alarm = new WakeTimer(parts.runtime.clock, parts.runtime.timers, (dueMs) => {
      if (!this.#stopped) this.noticePause(this.now(), dueMs);
      this.tick();
    });
    const streams = new StreamIds();
    const effects: RequestEffects = {
      now: () => this.now(),
      run: (event) => this.run(event),
      wakeAt: (at) => this.#alarm.at(at),
      flushSoon: () => this.flushSoon(),
      nextStream: (kind) => streams.next(kind),
      send: (to, message) => outbox.send(to, message),
      reply: (to, reply) => outbox.reply(to, reply),
      refusal: () => this.refusal(),
      mayOverrun: (deadline, timeoutMs, now) =>
        now < Math.min(deadline + TIMEOUT_MS_MAX, this.busyMs(timeoutMs) + CATCH_UP_MS),
      noticePause: (now) => this.noticePause(now),
      noticeSilence: (now) => this.#noticeSilence(now),
    };
    const hooks: DriverHooks = {
      transmit: (to, message) => outbox.transmit(to, message),
      deliver: (from, message) => this.#inbox.dispatch(from, message),
      inBackground: (event) => this.#inBackground(event),
    };
    this.machines = new Machines(parts, effects, hooks);
    const outbox = new Outbox(parts, this.machines, { ...effects, deliver: hooks.deliver });
    this.#inbox = new Inbox(parts, this.machines, { ...effects, stopRequests: () => this.#stopRequests() });
    this.links = new Links(parts, this.machines, effects);
  }

  run(event: () => void): void {
    this.#events.run(event);
  }

  /** Monotonic ms. */
  now(): number {
    return this.parts.runtime.clock.monotonicMs();
  }

  refusal(): Refusal | undefined {
    if (this.#stopped || !this.#takesRequests) return STOPPING;
    if (this.parts.clusterState.isWaiting) return NO_CLUSTER;
    return this.machines.inFlight >= IN_FLIGHT_MAX ? OVERLOADED : undefined;
  }

  /** Runs a request on many keys, unless it is refused. `isAlone`: this node's own copy may be all that answers it. */
  admit(isAlone: boolean, refuse: (refusal: Refusal) => void, start: (now: number) => void): void {
    const refusal =
      this.refusal() ?? (isAlone && this.machines.keyspaces.mayHaveMissedFlush() ? NEW_AND_ALONE : undefined);
    this.run(() => {
      if (refusal === NEW_AND_ALONE) this.machines.keyspaces.exchangeWithAll();
      if (refusal === undefined) start(this.now());
      else refuse(refusal);
    });
  }

  /** Called when local copies are no longer in sync. */
  rebuild(): void {
    this.#events.run(() => this.machines.antiEntropy.fill(this.now()));
  }

  /** A message from another node, sent at that hybrid time. */
  receive(from: string, received: Message, sentAt: number): void {
    if (this.#stopped) return;
    const now = this.now();
    this.parts.runtime.doing?.(received.kind, now);
    this.machines.local.writes.additions.heard(from);
    const handle = (): void => this.#inbox.receive(from, received, sentAt);
    if (received.kind === 'replicate' && received.purpose === 'handoff')
      this.parts.scheduler.catchUp.noteBacklog('repair');
    if (isBackgroundWork(received)) this.#inBackground(handle);
    else {
      if ('header' in received) this.parts.scheduler.clients.noteRequest(now);
      this.#events.run(handle);
    }
    this.parts.runtime.doing?.('');
  }

  #inBackground(event: (now: number) => void): void {
    this.parts.scheduler.catchUp.run(() => {
      if (this.#stopped) return;
      this.parts.runtime.doing?.('handoff and anti-entropy');
      this.#events.run(() => event(this.now()));
      this.parts.runtime.doing?.('');
    });
  }

  /** Called when this node has adopted a new ring. */
  ringChanged(change: PlacementChanged): void {
    const { machines } = this;
    if (this.#stopped) return;
    this.#events.run(() => {
      const now = this.now();
      const { transport, currentSlots, transferMeter } = this.parts;
      currentSlots.ringChanged(change.near, now);
      transferMeter.ringChanged(change);
      machines.membership.membersChanged(change.after.members, now);
      // Before the links to those that have left are closed: they are told as well.
      machines.changes.ringChanged(change, now);
      transport.refresh();
      machines.writes.ringChanged(now);
      machines.collectionSync.forget();
      machines.antiEntropy.fill(now);
      machines.messaging.waitingClients.wakeAll();
      this.#inbox.ringChanged(change.after.epoch);
    });
  }

  /** The node has announced long work. */
  busy(node: string): void {
    if (!this.#stopped) this.#events.run(() => this.machines.status.slow.busy(node));
  }

  /** This node or another one runs a long write in steps. It answers meanwhile, but not for that slot. */
  noteLongWrite(): void {
    this.#longWorkMs = this.now();
  }

  busyMs(timeoutMs: number, failureDetail?: string): number {
    if (2 * timeoutMs < (this.parts.config.consistency.timeoutMs ?? 0)) return -Infinity;
    if (failureDetail === COMPARING.detail) return this.now();
    const { slow } = this.machines.status;
    // Among connected members, pauses and changes of coordinator come from load.
    const areAllUp = this.parts.placement.near.members.every(({ id }) => this.parts.transport.reachable(id));
    const loadMs = areAllUp ? Math.max(slow.changedMs, this.#pauses.resumedMs, this.#heavyWritesMs) : -Infinity;
    return Math.max(this.#longWorkMs, slow.longWorkMs(this.now()), loadMs);
  }

  /** Call it now and then while one request holds the event loop. */
  working(isAnnounced: boolean): void {
    if (isAnnounced) this.#noticeSilence(this.now());
    this.parts.runtime.relieveMemory?.();
    if ((this.parts.runtime.workedMs?.() ?? 0) >= LONG_WORK_MS) this.#longWorkMs = this.now();
  }

  get resumedMs(): number {
    return this.noticePause(this.now());
  }

  /** Whether owners may seem unreachable only because this node has just resumed, or one of them is busy. */
  get isShortageBrief(): boolean {
    const now = this.now();
    return now - this.noticePause(now) < RECONNECT_MS || this.machines.status.slow.isAnyBusy;
  }

  /**
   * Incoming messages are handled first, so that no peer counts as silent while its answer waits here. A flood of
   * messages postpones the tick only up to a limit.
   */
  tick(): void {
    const { machines } = this;
    if (this.#stopped) return;
    if (this.parts.transport.isBehind && this.#ticksPutOff < TICKS_PUT_OFF_MAX) {
      this.#ticksPutOff++;
      return this.parts.runtime.timers.defer(() => this.tick());
    }
    this.#ticksPutOff = 0;
    this.#events.run(() => {
      const now = this.now();
      this.parts.runtime.doing?.('membership');
      machines.membership.tick(now);
      machines.watch.hints.tick(now);
      if (now >= this.#nextBeatMs) this.#beat(now);
      machines.tickInBackground(now);
      machines.settle(now);
      this.parts.runtime.doing?.('requests that are due');
      machines.groups.tick(now);
      machines.across.tick(now);
      machines.writes.tick(now);
      machines.local.writes.leases.tick(now);
      machines.reads.tick(now);
      machines.preReads.tick(now);
      machines.scans.tick(now);
      machines.keys.tick(now);
      machines.copies.tick(now);
      machines.keyspaces.tick(now);
      machines.scripts.tick(now);
      machines.collectionSync.tick(now);
      machines.changes.tick(now);
      machines.messaging.broker.tick(now);
      // Tick the router after it has received the local coordinator's latest outcomes: they say more than "no answer".
      this.#events.run(() => machines.router.tick(now));
    });
    this.parts.runtime.doing?.('');
  }

  #beat(now: number): void {
    this.#alarm.at((this.#nextBeatMs = now + BEAT_MS));
    if (this.machines.inFlight === 0) return;
    const { waitingWrites, log } = this.parts.engine.stats();
    // A flush that holds writes up is long work too.
    if (waitingWrites > 0) this.#longWorkMs = now;
    if (log.bytesWritten - this.#loggedBytes >= HEAVY_BYTES) this.#heavyWritesMs = now;
    this.#loggedBytes = log.bytesWritten;
  }

  noticePause(now: number, dueMs: number = this.#alarm.dueMs): number {
    const { machines } = this;
    this.#noticeSilence(now, dueMs);
    const pauseMs = this.#pauses.check(now, dueMs);
    this.#pauses.running(now);
    if (pauseMs === 0) return this.#pauses.resumedMs;
    this.parts.currentSlots.paused();
    this.#events.run(() => {
      for (const peer of this.parts.currentSlots.toAsk()) machines.membership.reachable(peer);
      machines.writes.stoodStill(now);
    });
    return now;
  }

  #noticeSilence(now: number, dueMs: number = this.#alarm.dueMs): number {
    this.#silences.check(now, dueMs);
    this.#silences.running(now);
    return this.#silences.resumedMs;
  }

  stop(): void {
    const { machines } = this;
    if (this.#stopped) return;
    this.#events.run(() => {
      this.#stopRequests();
      machines.keyspaces.stop();
      machines.changes.stop();
      machines.messaging.broker.stop();
    });
    machines.watch.hints.stop();
    machines.ringAdmin.stop();
    machines.bulkLoads.stop();
    machines.status.stop();
    this.#stopped = true;
    this.#alarm.stop();
  }

  /** Ends all requests in flight, and refuses later ones. */
  #stopRequests(): void {
    const { machines } = this;
    this.#takesRequests = false;
    // First, so that a write that fails here is not sent to another node.
    machines.router.stop();
    machines.prefetches.stop();
    machines.across.stop();
    machines.collectionSync.stop();
    machines.writes.stop(this.now());
    machines.preReads.stop();
    machines.readRouter.stop(this.now());
    machines.forwarded.start();
    machines.local.stop();
    machines.forwarded.flush();
    machines.scans.stop();
    machines.keys.stop();
    machines.copies.stop();
    machines.scripts.stop();
  }

  flushSoon(): void {
    if (this.#isFlushAsked) return;
    this.#isFlushAsked = true;
    this.parts.runtime.timers.defer(this.#flush);
  }

  readonly #flush = (): void => {
    this.endTurn();
    if (!this.#stopped) this.parts.transport.flush();
  };

  /** Starts the batches of this turn, and hands their messages to the transport, which is about to write. */
  endTurn(): void {
    const { machines } = this;
    if (!this.#isFlushAsked || this.#stopped) return;
    this.#isFlushAsked = false;
    const begunMs = this.now();
    this.parts.runtime.doing?.('requests', begunMs);
    if (this.machines.inFlight > 0) this.parts.scheduler.clients.noteRequest(begunMs);
    this.#events.run(() => {
      machines.router.flush();
      machines.forwarded.start();
      machines.local.writes.leases.start(this.now());
      machines.readRouter.flush();
    });
    // A second event: it must come after all that the first has caused.
    this.#events.run(() => {
      const now = this.now();
      machines.local.writes.leases.flush(now);
      machines.forwarded.flush();
      machines.groups.flush(now);
      machines.across.writes.flush(now);
      machines.messaging.broker.flush();
    });
    this.parts.runtime.doing?.('');
  }
}
