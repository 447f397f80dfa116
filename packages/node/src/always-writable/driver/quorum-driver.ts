/**
 * The always-writable databases as a participant of the node's driver. It passes each event to the machines that need it.
 *
 *   messages ──► inbox ───┐             ┌─► outbox ─► transport
 *   requests ──► routers  ├─► machine ──┼─► the local replica, by a direct call
 *   replica  ──► results ─┘             └─► the outcomes of requests
 */

import { type HealthMessage, hintTargetOf, type Message } from '@kvd/replication';
import type { Cluster } from '../../cluster/cluster.ts';
import type { Driver, Participant } from '../../cluster/driver/driver.ts';
import type { PlacementChanged } from '../../cluster/placement.ts';
import type { Messaging } from '../../messaging/node-messaging.ts';
import { TIMEOUT_MS_MAX } from '../../settings/config.ts';
import { failed, IN_FLIGHT_MAX, NEW_AND_ALONE, OVERLOADED, type Refusal, STOPPING } from '../requests/refusals.ts';
import type { RequestEffects } from '../requests/stages.ts';
import { isBackgroundWork } from './background-machines.ts';
import type { DriverParts } from './driver-parts.ts';
import { Inbox, MESSAGE_KINDS } from './inbox.ts';
import { type DriverHooks, Machines } from './machines.ts';
import { Outbox } from './outbox.ts';

/** After a pause, this node has its connections back within this time. */
const RECONNECT_MS = 3000;
/** After long work, a member answers what has waited within this time. */
const CATCH_UP_MS = 3000;
/** Logging this much between two measurements is load. Short commands that rewrite large strings can queue for seconds. */
const HEAVY_BYTES = 4 * 1024 * 1024;
const MEASURE_MS = 250;
/** A node with a smaller share of spare time is saturated, and its peers probably are too. */
const SPARE_MIN = 0.1;

export class QuorumDriver implements Participant {
  readonly parts: DriverParts;
  readonly machines: Machines;
  readonly memberChanged: NonNullable<Participant['memberChanged']>;
  readonly keeping: NonNullable<Participant['keeping']>;
  readonly #cluster: Cluster;
  readonly #driver: Driver;
  readonly #inbox: Inbox;
  #takesRequests = true;
  #measuredMs = -Infinity;
  #heavyWritesMs = -Infinity;
  #loggedBytes = 0;
  /** When this node last got records to store. */
  #replicatedMs = -Infinity;

  constructor(parts: DriverParts, cluster: Cluster, messaging: Messaging) {
    const { driver } = cluster;
    this.parts = parts;
    this.#cluster = cluster;
    this.#driver = driver;
    const effects: RequestEffects & DriverHooks = {
      ...driver,
      send: (to, message) => outbox.send(to, message),
      reply: (to, reply) => outbox.reply(to, reply),
      transmit: (to, message) => outbox.transmit(to, message),
      deliver: (from, message) => this.#inbox.dispatch(from, message),
      inBackground: (event) => this.#inBackground(event),
      refusal: this.#refusal,
      mayOverrun: (deadline, timeoutMs, now) =>
        now < Math.min(deadline + TIMEOUT_MS_MAX, this.busyMs(timeoutMs) + CATCH_UP_MS),
    };
    this.machines = new Machines(parts, cluster, messaging, effects);
    const outbox = new Outbox(parts, cluster, this.machines, effects);
    this.#inbox = new Inbox(parts, cluster.changes, this.machines, effects);
    ({ memberChanged: this.memberChanged, keeping: this.keeping } = this.machines.repair);
    driver.participants.push(this);
    driver.handle(MESSAGE_KINDS, this.#receive);
    this.machines.decisions.deciders.start();
  }

  readonly #refusal = (): Refusal | undefined => {
    if (!this.#takesRequests) return STOPPING;
    const { obstacle } = this.parts.clusterState;
    // Once all members are connected, their answers are a matter of moments, so the request is tried again.
    if (obstacle !== undefined) return failed(this.#areAllUp ? 'outdated' : 'unreachable', obstacle);
    return this.machines.inFlight >= IN_FLIGHT_MAX ? OVERLOADED : undefined;
  };

  /** Runs a request on many keys, unless it is refused. `isAlone`: this node's own copy may be all that answers it. */
  admit(isAlone: boolean, refuse: (refusal: Refusal) => void, start: (now: number) => void): void {
    const { keyspaces } = this.#cluster;
    const refusal = this.#refusal() ?? (isAlone && keyspaces.mayHaveMissedFlush() ? NEW_AND_ALONE : undefined);
    this.#driver.run(() => {
      if (refusal === NEW_AND_ALONE) keyspaces.exchangeWithAll();
      if (refusal === undefined) start(this.#driver.now());
      else refuse(refusal);
    });
  }

  /** Call it when local copies are no longer in sync. */
  rebuild(): void {
    this.#driver.run(() => this.machines.repair.antiEntropy.fill(this.#driver.now()));
  }

  readonly #receive = (from: string, message: Message, sentAt: number, now: number): void => {
    const { scheduler, placement } = this.parts;
    this.machines.local.writes.additions.heard(from);
    const handle = (): void => this.#inbox.receive(from, message, sentAt);
    if (message.kind === 'replicate' && message.purpose === 'handoff') scheduler.catchUp.noteBacklog('repair');
    if (isBackgroundWork(message, placement.ring.change?.state === 'moving')) return this.#inBackground(handle);
    if (message.kind === 'replicate' || message.kind === 'decide') this.#replicatedMs = now;
    if ('header' in message) scheduler.clients.noteRequest(now);
    this.#driver.run(handle);
  };

  #inBackground(event: (now: number) => void): void {
    this.parts.scheduler.catchUp.run(() => {
      if (this.#driver.isStopped) return;
      this.parts.runtime.doing?.('handoff and anti-entropy');
      this.#driver.run(() => event(this.#driver.now()));
      this.parts.runtime.doing?.('');
    });
  }

  /** See `Pauses`. */
  busyMs(timeoutMs: number, isComparing = false): number {
    const [{ config }, { slow }, driver] = [this.parts, this.machines.status, this.#driver];
    if (2 * timeoutMs < (config.consistency.timeoutMs ?? 0)) return -Infinity;
    if (isComparing) return driver.now();
    // Among connected members, pauses and changes of coordinator come from load.
    const loadMs = this.#areAllUp ? Math.max(slow.changedMs, driver.resumedMs, this.#backlogMs()) : -Infinity;
    return Math.max(driver.longWorkMs, slow.longWorkMs(driver.now()), loadMs);
  }

  get #areAllUp(): boolean {
    const { placement, transport } = this.parts;
    return placement.near.members.every(({ id }) => transport.reachable(id));
  }

  /** When requests were last seen to queue up, here or at a replica. */
  #backlogMs(): number {
    const now = this.#driver.now();
    if (this.parts.scheduler.clients.spare(now) < SPARE_MIN) return now;
    return Math.max(this.#heavyWritesMs, Math.min(now, this.machines.writes.backlogUntil));
  }

  get resumedMs(): number {
    return this.#driver.noticePause(this.#driver.now());
  }

  /** Whether owners may seem unreachable only because this node has just resumed, or one of them is busy. */
  get isShortageBrief(): boolean {
    return this.#driver.now() - this.resumedMs < RECONNECT_MS || this.machines.status.slow.isAnyBusy;
  }

  connected(node: string, now: number): void {
    const [{ handoff, antiEntropy }, datacenter] = [
      this.machines.repair,
      this.parts.placement.remoteDatacenterOf(node),
    ];
    handoff.reachable(node, now);
    this.machines.decisions.deciders.connected(node, now);
    antiEntropy.memberReturned(node, now);
    if (datacenter !== undefined) handoff.reachable(hintTargetOf(datacenter), now);
  }

  calledBy(node: string, isThere: boolean, now: number): void {
    if (isThere) this.machines.decisions.deciders.connected(node, now);
  }

  disconnected(node: string, now: number): void {
    const { traces, groups, across, repair, writes, local, reads, preReads, router, scans, keys } = this.machines;
    const datacenter = this.parts.placement.remoteDatacenterOf(node);
    traces.lost(node);
    groups.unreachable(node);
    across.unreachable(node);
    if (datacenter !== undefined && !across.isReachable(datacenter))
      repair.handoff.unreachable(hintTargetOf(datacenter), now);
    for (const machine of [writes, local.writes.leases, reads, preReads, router, scans, keys, repair.handoff])
      machine.unreachable(node, now);
    this.machines.collectionSync.unreachable(node);
    this.machines.decisions.unreachable(node, now);
  }

  ringChanged(change: PlacementChanged, now: number): void {
    this.parts.transferMeter.ringChanged(change);
    this.machines.writes.ringChanged(now);
    this.machines.collectionSync.forget();
    this.machines.decisions.deciders.ringChanged(now);
    this.machines.repair.antiEntropy.fill(now);
    this.#inbox.ringChanged(change.after.epoch);
  }

  slowed(members: readonly string[], now: number): void {
    const { writes, preReads, collectionSync, router } = this.machines;
    writes.slowed(now);
    preReads.slowed(now);
    collectionSync.tick(now);
    for (const node of members) router.slowed(node, now);
  }

  probed(from: string, probe: HealthMessage): void {
    this.machines.replicaRequests.probe(from, probe);
  }

  keepingReported(from: string, keeping: readonly string[], now: number): void {
    this.machines.local.writes.additions.heard(from);
    this.machines.repair.keepingReported(from, keeping, now);
  }

  resumed(now: number): void {
    this.machines.writes.stoodStill(now);
  }

  tick(now: number): void {
    const { machines } = this;
    machines.watch.hints.tick(now);
    if (now - this.#measuredMs >= MEASURE_MS) this.#measureWrites(now);
    machines.repair.tick(now);
    this.parts.runtime.doing?.('requests that are due');
    const { groups, across, writes, local, reads, preReads, scans, keys, copies, collectionSync } = machines;
    for (const machine of [groups, across, writes, local.writes.leases, reads, preReads, scans, keys, copies])
      machine.tick(now);
    collectionSync.tick(now);
    machines.decisions.tick(now);
    // Tick the router after it has received the local coordinator's latest outcomes: they say more than "no answer".
    this.#driver.run(() => machines.router.tick(now));
  }

  #measureWrites(now: number): void {
    this.#measuredMs = now;
    if (this.machines.inFlight === 0 && now - this.#replicatedMs > TIMEOUT_MS_MAX) return;
    const { waitingWrites, log } = this.parts.engine.stats();
    // A flush that holds writes up is long work too. Other members wait for these writes, and may not be flushing.
    if (waitingWrites > 0) {
      this.#driver.longWorkMs = now;
      this.parts.transport.announceLongWrite();
    }
    if (this.machines.inFlight > 0 && log.bytesWritten - this.#loggedBytes >= HEAVY_BYTES) this.#heavyWritesMs = now;
    this.#loggedBytes = log.bytesWritten;
  }

  /** Starts the batches of this turn. Their messages leave in a second event, after all that the first has caused. */
  endTurn(now: number): void {
    if (this.machines.inFlight > 0) this.parts.scheduler.clients.noteRequest(now);
    this.#driver.run(this.#startBatches);
    this.#driver.run(this.#startDecisions);
    this.#driver.run(this.#sendBatches);
  }

  readonly #startDecisions = (): void => this.machines.decisions.start();

  readonly #startBatches = (): void => {
    const { router, forwarded, local, readRouter } = this.machines;
    router.flush();
    forwarded.start();
    local.writes.leases.start(this.#driver.now());
    readRouter.flush();
  };

  readonly #sendBatches = (): void => {
    const { local, forwarded, groups, across } = this.machines;
    const now = this.#driver.now();
    local.writes.leases.flush(now);
    local.writes.decisions.deciders.flush();
    forwarded.flush();
    groups.flush(now);
    across.writes.flush(now);
  };

  stopRequests(): void {
    const { router, waitingMerges, across, collectionSync, writes, preReads, readRouter, ...machines } = this.machines;
    const now = this.#driver.now();
    this.#takesRequests = false;
    // The router is first, so that a write that fails here is not sent to another node.
    for (const machine of [router, waitingMerges, across, collectionSync, writes, preReads, readRouter])
      machine.stop(now);
    machines.forwarded.start();
    machines.local.stop();
    machines.forwarded.flush();
    for (const machine of [machines.scans, machines.keys, machines.copies]) machine.stop();
  }

  stop(): void {
    this.machines.watch.hints.stop();
    this.machines.bulkLoads.stop();
  }
}
