/**
 * One seed, from boot to the last check: boot, calm, chaos, a healed core that must serve, all healed, quiesce, verify, restart of
 * every node from its disk, quiesce, verify again, read everything. Real time does not matter for anything.
 */
import { areDecisionsExact, readDecided } from './final/decisions.ts';
import { CacheLoad } from './cache-load.ts';
import { checkFinal, unrest } from './checkers.ts';
import { Clients } from './clients.ts';
import { installMessageTap } from './consistent/message-tap.ts';
import { SeedChecks } from './consistent/seed-checks.ts';
import { withLink } from './consistent/simulated-link.ts';
import { DATABASE } from './consistent/workload.ts';
import type { DrillWorld } from './drills/drill.ts';
import { DRILLS } from './drills/index.ts';
import { FaultPlan } from './fault-plan.ts';
import type { FaultCounters } from './faults/kind.ts';
import { areHarmless } from './final/appends.ts';
import { lostWakeUp } from './final/blocked-clients.ts';
import { checkCollectionSizes } from './final/collection-sizes.ts';
import { unequalTables } from './final/databases.ts';
import { overSince } from './final/deletes.ts';
import { checkReads, checkSilence, type Reads, type ReadsOptions, workOfExchange } from './final/silence.ts';
import { finalState } from './final/state.ts';
import { drainStreams } from './final/streams.ts';
import { InvariantViolation } from './invariant.ts';
import { checkLiveness } from './liveness.ts';
import { latestRing, MembersEnding } from './members.ts';
import { History } from './models/history.ts';
import { Acknowledgements } from './observers/acknowledgements.ts';
import { installCacheTap } from './observers/cache-tap.ts';
import { installEngineTap } from './observers/engine-tap.ts';
import { takeExamined } from './observers/examined.ts';
import { collectCounters } from './observers/probes.ts';
import { installTap, StoreTap } from './observers/store-tap.ts';
import { Operator } from './operator.ts';
import { READ_ALL, SETUP } from './replay/commands.ts';
import type { Follower } from './replay/follower.ts';
import { Timeline, type TimelineEvent } from './runner/timeline.ts';
import { drawSchedule, type Schedule } from './schedule.ts';
import type { Settings, SettingsOverrides } from './swarm.ts';
import { PREPARATIONS } from './workloads/index.ts';
import { isOk } from './workloads/kind.ts';
import { withReplayClient } from './workloads/replay.ts';
import { Cluster, type Machine, machinesOf } from './world/cluster.ts';
import { allowGlobals, forbidGlobals } from './world/forbidden-globals.ts';
import { type RandomStream, SeedRandom } from './world/random.ts';
import { EVENT, Scheduler } from './world/scheduler.ts';
import { type NetworkCounters, SimulatedNetwork } from './world/simulated-network.ts';
import { BEGINNING_MS } from './world/simulated-runtime.ts';

export interface SimulationOptions extends SettingsOverrides {
  readonly seed: number;
  /** Executed instead of the one that the seed draws. */
  readonly schedule?: Schedule;
  /** Keeps a timeline, see the report. @default false */
  readonly trace?: boolean;
  /** Runs the slow final checks that only some seeds draw. @default false */
  readonly checksAll?: boolean;
}

export interface SimulationReport {
  readonly seed: number;
  readonly settings: Settings;
  readonly traceHash: string;
  readonly events: number;
  readonly simulatedMs: number;
  readonly operations: Readonly<Record<string, number>>;
  readonly kinds: Readonly<Record<string, number>>;
  readonly writes: Readonly<Record<string, number>>;
  readonly faults: FaultCounters;
  readonly network: NetworkCounters;
  readonly starts: number;
  readonly failedStarts: number;
  readonly engineFailures: number;
  readonly probes: Readonly<Record<string, number>>;
  /** By checker. */
  readonly examined: Readonly<Record<string, number>>;
  readonly violation: Violation | undefined;
  /** Empty unless asked for. */
  readonly timeline: readonly TimelineEvent[];
}

export interface Violation {
  readonly invariant: string;
  readonly message: string;
  readonly key: string | undefined;
  /** Of that key. */
  readonly history: string;
  /** The last lines of the nodes' logs. */
  readonly logs: string;
  readonly stack: string | undefined;
}

const BOOT_LIMIT_MS = 60_000;
/** I11: the bound of convergence after the faults have ended. */
const QUIESCE_LIMIT_MS = 600_000;
const LOOK_EVERY_MS = 500;
const LIVENESS_LIMIT_MS = 60_000;
/** I41: longer than the broker takes to notice a lost message. */
const WAKE_LIMIT_MS = 30_000;

/** Runs a seed. Resolves also when an invariant is broken: see `violation`. */
export function simulate(options: SimulationOptions): Promise<SimulationReport> {
  const { seed, trace = false, checksAll = false, schedule = drawSchedule(seed, options) } = options;
  return new Simulation(schedule, { trace, checksAll }).run();
}

class Simulation {
  readonly #schedule: Schedule;
  readonly #scheduler: Scheduler;
  readonly #network: SimulatedNetwork;
  readonly #history = new History();
  readonly #tap: StoreTap;
  readonly #cluster: Cluster;
  readonly #clients: Clients;
  readonly #acknowledgements: Acknowledgements;
  readonly #faults: FaultPlan;
  readonly #random: RandomStream;
  readonly #timeline: Timeline;
  readonly #checksAll: boolean;
  readonly #cache: CacheLoad | undefined;

  constructor(schedule: Schedule, { trace, checksAll }: { readonly trace: boolean; readonly checksAll: boolean }) {
    const { seed, settings } = schedule;
    const random = new SeedRandom(seed);
    const scheduler = new Scheduler({ random: random.stream('ties'), enter: forbidGlobals, leave: allowGlobals });
    const network = new SimulatedNetwork(scheduler, random.stream('network'));
    const timeline = new Timeline(trace, () => scheduler.nowMs);
    const history = this.#history;
    this.#schedule = schedule;
    this.#checksAll = checksAll;
    this.#random = random.stream('end');
    this.#scheduler = scheduler;
    this.#network = network;
    this.#timeline = timeline;
    history.forgotten.graceMs = settings.deleteGraceMs ?? Number.POSITIVE_INFINITY;
    const tap = new StoreTap(history, machinesOf(settings), () => BEGINNING_MS + scheduler.nowMs);
    this.#tap = tap;
    const cluster = new Cluster({ scheduler, network, tap, random, settings, timeline });
    this.#cluster = cluster;
    const acknowledgements = new Acknowledgements(history, tap, scheduler);
    this.#acknowledgements = acknowledgements;
    cluster.onLeft = ({ index }) => {
      try {
        acknowledgements.diskLost(index, 'left');
      } catch (error) {
        tap.violation ??= error as InvariantViolation;
      }
    };
    const shared = { cluster, network, scheduler, history, acknowledgements, tap, timeline, schedule };
    this.#clients = new Clients(shared);
    this.#faults = new FaultPlan({ ...shared, clients: this.#clients });
    const later = (delayMs: number, callback: () => void) =>
      scheduler.after(delayMs, { node: -1, kind: EVENT.harness }, callback);
    this.#cache = settings.evicts ? new CacheLoad(this.#drillWorld(), later) : undefined;
    if (trace) network.onSegment = (from, to, bytes, at) => timeline.message(hostNode(from), hostNode(to), bytes, at);
  }

  async run(): Promise<SimulationReport> {
    // Scenarios count too.
    takeExamined();
    const { consistent, replay } = this.#schedule.settings;
    // The tap accepts only values that are in the history, and the replay's commands are not recorded there.
    const uninstall = replay && !consistent ? () => {} : installTap(this.#tap);
    const uninstallEngineTap = installEngineTap((found) => {
      this.#tap.violation ??= found;
    });
    const uninstallCacheTap = installCacheTap(this.#tap);
    let violation: Violation | undefined;
    try {
      await (consistent ? this.#consistentPhases() : this.#phases());
    } catch (error) {
      violation = this.#describe(error as Error);
      this.#timeline.add('phase', -1, `${violation.invariant}: ${violation.message}`);
    } finally {
      uninstall();
      uninstallEngineTap();
      uninstallCacheTap();
    }
    return this.#report(violation);
  }

  async #chaos(): Promise<void> {
    const { chaosEndMs } = this.#schedule.settings;
    if (this.#cache) await this.#cache.start();
    this.#phase('calm and chaos');
    this.#clients.start();
    this.#faults.start();
    const endMs = this.#scheduler.nowMs + chaosEndMs;
    await this.#until('chaos', () => this.#scheduler.nowMs >= endMs, chaosEndMs + LIVENESS_LIMIT_MS);
    this.#clients.stop();
    this.#cache?.stop();
  }

  async #consistentPhases(): Promise<void> {
    const checks = new SeedChecks({
      ...{ cluster: this.#cluster, clients: this.#clients, scheduler: this.#scheduler, tap: this.#tap },
      workload: this.#history.consistent,
      until: (...args) => this.#until(...args),
    });
    const uninstall = installMessageTap((_, envelope, { database, shard }) => {
      if (database === DATABASE) checks.see(envelope, shard);
      return true;
    });
    try {
      await this.#boot();
      await checks.settle();
      const follower = this.#schedule.settings.keepsChanges
        ? await checks.startFollower(this.#random.uint32())
        : undefined;
      if (this.#schedule.settings.replay) return await this.#replayPhases(checks, follower);
      await this.#chaos();
      await this.#serveAsCore((core) => checks.serve(core));
      checks.startOperator();
      await this.#healAll();
      await checks.verify();
      if (follower) await checks.endFollower((link, services) => follower.checkEnd(services, link));
      if (this.#cache) await this.#cache.verify();
      if (!this.#random.chance(0.3)) return;
      await this.#restartAll();
      await checks.verify();
    } finally {
      uninstall();
    }
  }

  async #replayPhases(checks: SeedChecks, follower: Follower | undefined): Promise<void> {
    const [cluster, { replay }] = [this.#cluster, this.#history];
    const uninstall = replay.moments.install();
    const uninstallFollower = follower?.install(replay.moments);
    try {
      await checks.withConnection('the scripts are loaded', (setup) => withLink(setup, (link) => link.send(SETUP)));
      // A handover makes EXEC fail, which only faults excuse.
      if (follower) follower.movesLeaders = cluster.settings.faults.length > 0;
      await this.#chaos();
      if (follower) follower.movesLeaders = false;
      await this.#healAll();
      await checks.settle();
      await checks.withConnection('the last read', (setup) =>
        withReplayClient({ ...setup, replay, cluster, chance: 0 }, (client) =>
          client.send([{ commands: [['EVAL', READ_ALL, '0']] }]),
        ),
      );
      if (follower) await checks.endFollower((link) => follower.catchUp(link));
      replay.check(cluster.up[0].node.services.inDatabase(DATABASE), follower);
    } finally {
      uninstallFollower?.();
      uninstall();
    }
  }

  /** The clients check their keys themselves. Nothing is promised to them before the new replicas are in sync. */
  async #ownKeysPhases(): Promise<void> {
    const isInSync = ({ node }: Machine): boolean =>
      node?.services.members().every(({ health }) => health === 'OK') === true;
    await this.#until('in sync', () => this.#cluster.machines.every(isInSync), BOOT_LIMIT_MS);
    await this.#chaos();
    await this.#healAll();
  }

  async #phases(): Promise<void> {
    await this.#boot();
    await this.#prepare();
    if (this.#schedule.settings.replay) return await this.#ownKeysPhases();
    await this.#chaos();
    // Cutting off the core wakes every blocked client, which would hide a wake-up that was lost before.
    if (areHarmless(this.#schedule.settings.faults)) await this.#serveBlockedClients();
    await this.#serveAsCore();
    await this.#healAll();
    await this.#quiesce('after the faults');
    if (this.#cache) await this.#cache.verify();
    await this.#serveBlockedClients();
    await this.#drainStreams();
    await this.#checkDecisions();
    checkFinal(this.#cluster, this.#history, this.#acknowledgements, this.#schedule.settings.faults);
    await this.#forgetDeletes();
    await this.#replaceDisks();
    await this.#drill();
    await this.#restartAll();
    await this.#quiesce('after the restart of all');
    checkFinal(this.#cluster, this.#history, this.#acknowledgements, this.#schedule.settings.faults);
    if (this.#cache) await this.#cache.verify();
    await this.#readAll();
    await this.#staySilent();
  }

  async #healAll(): Promise<void> {
    this.#phase('all healed');
    this.#faults.heal();
    await this.#until('last replies', () => this.#clients.isQuiet, LIVENESS_LIMIT_MS);
    await this.#settleMembers();
  }

  #phase(name: string): void {
    this.#timeline.add('phase', -1, name);
  }

  async #boot(): Promise<void> {
    this.#phase('boot');
    this.#cluster.startAll();
    await this.#until('boot', () => this.#cluster.up.length === this.#cluster.machines.length, BOOT_LIMIT_MS);
  }

  /** What some kinds of work need to be set, at all members. */
  async #prepare(): Promise<void> {
    for (const name of this.#schedule.settings.workloads) {
      for (const words of PREPARATIONS[name] ?? []) {
        let isAnswered = false;
        // A node refuses some commands until it has connected to the other members.
        const send = (): void =>
          this.#clients.command(this.#cluster.machines[0] as Machine, words, (reply) => {
            isAnswered = isOk(reply);
            if (!isAnswered) this.#scheduler.after(100, { node: -1, kind: EVENT.harness }, send);
          });
        send();
        await this.#until(name, () => isAnswered && unequalTables(this.#cluster) === undefined, BOOT_LIMIT_MS);
      }
    }
  }

  /** I19 of a majority: the others are down or cannot be heard, and what can be answered without them is. */
  async #serveAsCore(serve?: (core: readonly Machine[]) => Promise<void>): Promise<void> {
    const machines = this.#cluster.machines.filter(({ hasJoined }) => hasJoined);
    if (machines.length < 3) return;
    const size = Math.floor(machines.length / 2) + 1 + this.#random.below(Math.ceil(machines.length / 2) - 1 || 1);
    const shuffled = this.#random.shuffled(machines);
    // Of several data centres, one is left alone.
    const alone = shuffled[0]?.datacenter;
    const isInCore = (machine: Machine, i: number): boolean =>
      alone === undefined ? i < size : machine.datacenter === alone;
    const core = shuffled.filter(isInCore);
    const rest = shuffled
      .filter((machine) => !core.includes(machine))
      .map((machine) => ({ machine, isCut: this.#random.chance(0.5) }));
    const isEnough = this.#isEnough(core);
    this.#phase(`core of ${core.map(({ id }) => id).join(', ')}`);
    this.#history.cutAtMs = this.#scheduler.nowMs;
    this.#faults.healCore(core, rest);
    if (serve !== undefined) await serve(core);
    else if (isEnough) await this.#live(core, alone === undefined && this.#schedule.settings.n <= rest.length);
  }

  /** For any quorum. While members change, what could not be served before or could not after need not be served. */
  #isEnough(core: readonly Machine[]): boolean {
    const { r, w } = this.#schedule.settings;
    const ring = latestRing(this.#cluster);
    if (ring === undefined) return false;
    const { before, members } = ring.change ?? { before: ring.members, members: ring.members };
    const isInCore = ({ id }: { readonly id: string }): boolean => core.some((machine) => machine.id === id);
    return [before, members].every((those) => those.filter(isInCore).length >= Math.max(r, w));
  }

  async #live(core: readonly Machine[], mayLackOwners: boolean): Promise<void> {
    const [clients, scheduler, random] = [this.#clients, this.#scheduler, this.#random];
    const check = checkLiveness({ core, clients, scheduler, random, mayLackOwners });
    // What one of them has lost and only the others have cannot be there before they are.
    const lacksMs = this.#scheduler.nowMs + LIVENESS_LIMIT_MS / 2;
    // So it is with who they are, of a member that was killed in its first moment: it asks the one that it was to join by.
    const lacks = ({ isUp, node }: Machine): boolean => !isUp || (node?.services.stats().copies.missing ?? 0) > 0;
    await this.#until(
      `a core of ${core.length} serves`,
      () => check.isDone || (this.#scheduler.nowMs > lacksMs && core.some(lacks)),
      LIVENESS_LIMIT_MS,
      () => check.state,
    );
  }

  async #settleMembers(): Promise<void> {
    this.#phase('the members are settled');
    const ending = new MembersEnding(this.#cluster, this.#clients, () => this.#scheduler.nowMs);
    await this.#until(
      'the members are settled',
      () => ending.isDone(),
      QUIESCE_LIMIT_MS,
      () => ending.state,
    );
  }

  async #quiesce(when: string): Promise<void> {
    this.#phase(`quiesce ${when}`);
    const limitMs = this.#scheduler.nowMs + QUIESCE_LIMIT_MS;
    let reason: string | undefined = 'not looked yet';
    let lookAtMs = this.#scheduler.nowMs + LOOK_EVERY_MS;
    const atRest = (): boolean => {
      if (this.#scheduler.nowMs < lookAtMs) return false;
      lookAtMs = this.#scheduler.nowMs + LOOK_EVERY_MS;
      reason = unrest(this.#cluster, this.#history);
      return reason === undefined || this.#scheduler.nowMs > limitMs;
    };
    await this.#until(`quiesce ${when}`, atRest, QUIESCE_LIMIT_MS * 2);
    if (reason === undefined) return;
    const message = `${when}, not at rest in ${QUIESCE_LIMIT_MS / 60_000} minutes: ${reason}`;
    throw new InvariantViolation('I11 convergence', message, keyIn(reason));
  }

  /** I41. A client may still be on its way to an element, so only a lasting violation counts. */
  async #serveBlockedClients(): Promise<void> {
    if (this.#history.blocked.pops.length === 0) return;
    await this.#until('last pushes', () => this.#clients.isQuiet, LIVENESS_LIMIT_MS);
    let sinceMs: number | undefined;
    for (;;) {
      await this.#quiesce('for the blocked clients');
      const violation = lostWakeUp(this.#history, finalState(this.#cluster, this.#history));
      if (violation === undefined) return;
      sinceMs ??= this.#scheduler.nowMs;
      if (this.#scheduler.nowMs - sinceMs > WAKE_LIMIT_MS) throw violation;
    }
  }

  async #drainStreams(): Promise<void> {
    if (this.#history.streams.added.length === 0) return;
    await this.#read('the last consumer', drainStreams);
    await this.#quiesce('after the last consumer');
  }

  async #checkDecisions(): Promise<void> {
    const { settings } = this.#schedule;
    if (!settings.workloads.includes('decisions') || !areDecisionsExact(settings)) return;
    await this.#read('what was decided', readDecided);
    await this.#quiesce('after the last decision');
  }

  /** I32: nobody keeps what was over before; waited for in some of the seeds. */
  async #forgetDeletes(): Promise<void> {
    if (this.#schedule.settings.deleteGraceMs === undefined || !(this.#checksAll || this.#random.chance(0.5))) return;
    // Where half of the clocks are wrong, the time of all may go back by an hour: what was over is over an hour later.
    if (!this.#cluster.areClocksKept) return;
    this.#phase('deletes are forgotten');
    const sinceMs = Math.min(...this.#cluster.machines.map(({ node }) => node?.services.nowMs() ?? 0));
    let lookAtMs = this.#scheduler.nowMs + LOOK_EVERY_MS;
    let left: string | undefined;
    const isDone = (): boolean => {
      if (this.#scheduler.nowMs < lookAtMs) return false;
      lookAtMs = this.#scheduler.nowMs + LOOK_EVERY_MS;
      left = overSince(this.#cluster, sinceMs);
      return left === undefined;
    };
    // After a clock has jumped ahead, the time that has passed beyond doubt stands still for ten minutes.
    await this.#until('deletes are forgotten', isDone, 2 * QUIESCE_LIMIT_MS, () => left ?? '');
    await this.#quiesce('after the deletes were forgotten');
    checkFinal(this.#cluster, this.#history, this.#acknowledgements, this.#schedule.settings.faults);
  }

  /** I30, where there is more than one copy. */
  async #replaceDisks(): Promise<void> {
    const { replacesDisks, n } = this.#schedule.settings;
    if (!replacesDisks || n < 2) return;
    this.#phase('disks are replaced');
    for (const { index, engine, disk } of this.#cluster.machines) {
      if (engine !== undefined && !disk.isRotten) this.#tap.mended(index, engine);
    }
    const operator = new Operator({
      cluster: this.#cluster,
      clients: this.#clients,
      network: this.#network,
      acknowledgements: this.#acknowledgements,
      random: this.#random,
      nowMs: () => this.#scheduler.nowMs,
    });
    await this.#until(
      'the disks are replaced',
      () => operator.isDone(),
      // One after the other.
      QUIESCE_LIMIT_MS * 2,
      () => operator.state,
    );
    await this.#quiesce('after the disks were replaced');
    checkFinal(this.#cluster, this.#history, this.#acknowledgements, this.#schedule.settings.faults);
  }

  async #drill(): Promise<void> {
    const { drills = [], faults } = this.#schedule.settings;
    for (const name of drills) {
      this.#phase(`drill ${name}`);
      await DRILLS[name]?.run(this.#drillWorld());
      checkFinal(this.#cluster, this.#history, this.#acknowledgements, faults);
    }
  }

  #drillWorld(): DrillWorld {
    return {
      cluster: this.#cluster,
      clients: this.#clients,
      network: this.#network,
      acknowledgements: this.#acknowledgements,
      random: this.#random,
      // After a clock has jumped ahead, no tombstone is dropped for ten minutes.
      until: (what, condition) => this.#until(what, condition, 2 * QUIESCE_LIMIT_MS),
      quiesce: (when) => this.#quiesce(when),
    };
  }

  /** The power goes everywhere at the same moment, or every process is killed; whatever was not synced may be gone. */
  async #restartAll(): Promise<void> {
    for (const machine of this.#cluster.machines) {
      this.#cluster.crash(machine, this.#random.pick(['drop-all', 'random', 'keep-all'] as const), false);
    }
    await this.#boot();
  }

  /** I19: every key can be read through every node, and is as the stores have it. */
  async #readAll(): Promise<void> {
    this.#phase('reads');
    for (const check of [checkReads, checkCollectionSizes]) await this.#read('reads at the end', check);
  }

  #read(phase: string, begin: (options: ReadsOptions) => Reads): Promise<void> {
    const reads = begin({
      cluster: this.#cluster,
      history: this.#history,
      clients: this.#clients,
      random: this.#random,
      scheduler: this.#scheduler,
    });
    return this.#until(
      phase,
      () => reads.isDone,
      LIVENESS_LIMIT_MS,
      () => reads.failure,
    );
  }

  /** I12, in some of the seeds: the comparisons that follow find nothing to do. */
  async #staySilent(): Promise<void> {
    if (!(this.#checksAll || this.#random.chance(0.15))) return;
    this.#phase('silence');
    const before = workOfExchange(this.#cluster);
    const endMs = this.#scheduler.nowMs + 2.5 * this.#schedule.settings.antiEntropyIntervalMs;
    await this.#until('silence', () => this.#scheduler.nowMs >= endMs, QUIESCE_LIMIT_MS);
    checkSilence(before, workOfExchange(this.#cluster));
  }

  /** A violation that a node has swallowed ends the run all the same. */
  async #until(phase: string, condition: () => boolean, limitMs: number, state?: () => string): Promise<void> {
    const reached = await this.#scheduler.run(() => this.#tap.violation !== undefined || condition(), limitMs);
    if (this.#tap.violation !== undefined) throw this.#tap.violation;
    if (reached) return;
    const states = state?.() ?? this.#cluster.machines.map(({ id, state: now }) => `${id} ${now}`).join(', ');
    const message = `${phase}: not reached in ${limitMs / 1000} s of virtual time; ${states}`;
    throw new InvariantViolation('I19 liveness', message);
  }

  #describe(error: Error): Violation {
    const known = error instanceof InvariantViolation ? error : undefined;
    const logs = this.#cluster.machines.flatMap(({ id, runtime }) =>
      (runtime?.logged.slice(-8) ?? []).map((line) => `  ${id} ${line}`),
    );
    return {
      invariant: known?.invariant ?? 'a node threw',
      message: error.message,
      key: known?.key,
      history: known?.key === undefined ? '' : this.#history.describe(known.key),
      logs: logs.join('\n'),
      stack: known === undefined ? error.stack : undefined,
    };
  }

  #report(violation: Violation | undefined): SimulationReport {
    const { counters } = this.#acknowledgements;
    for (const machine of this.#cluster.machines) collectCounters(machine, this.#cluster.probes);
    return {
      seed: this.#schedule.seed,
      settings: this.#schedule.settings,
      traceHash: this.#scheduler.trace.toString(),
      events: this.#scheduler.trace.count,
      simulatedMs: this.#scheduler.nowMs,
      operations: this.#clients.counters.operations,
      kinds: this.#clients.counters.kinds,
      writes: counters,
      faults: this.#faults.counters,
      network: this.#network.counters,
      ...this.#cluster.counters,
      probes: Object.fromEntries([...this.#cluster.probes].sort()),
      examined: takeExamined(),
      violation,
      timeline: this.#timeline.events,
    };
  }
}

/** Hosts are 10.0.0.1 and so on. */
function hostNode(host: string): number {
  return Number(host.slice(host.lastIndexOf('.') + 1)) - 1;
}

function keyIn(reason: string): string | undefined {
  return /key (\S+)$/.exec(reason)?.[1];
}
