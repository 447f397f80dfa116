/**
 * Warms up a node that starts in a busy cluster. The node is not ready until it can take its share of the requests.
 * Until V8 has compiled the node's code, a request costs several times the usual CPU.
 *
 *   ask a member for its load ─► not busy: ready
 *                                └► busy: run a workload like that member's ─► catch up ─► take over ─► ready
 *
 * Until it takes over, the node stores its replicas and answers any client, but it asks the other members to skip it as
 * a coordinator and as a leader. When it takes over, the other members gradually send it requests again. It reports
 * that it is ready for clients once it has spare time. The load of members that have just started is ignored, so a
 * whole cluster starts without a warm-up.
 */
import { layoutOf } from '../cluster/databases/database-layout.ts';
import type { Messaging } from '../messaging/node-messaging.ts';
import type { WarmUpWork } from '../runtime/runtime.ts';
import { type NodeContext, pause, reportHealth, waitWhile } from './node-context.ts';
import type { NodeParts } from './node-parts.ts';

/**
 * The uptime from which a member's load counts when this node decides whether to warm up. A member with a shorter
 * uptime cannot serve better than this node.
 */
const ESTABLISHED_MS = 15_000;
const HEAR_MS_MAX = 1000;
const SAMPLE_MS = 300;
const MEMBERS_ASKED = 3;
/**
 * The rate, in requests per second per core, at which a member counts as busy. Below this rate, a node keeps up without
 * a warm-up: 500 requests per second take a fifth of a core.
 */
const BUSY_PER_CORE = 500;
const VALUE_BYTES = { least: 16, most: 1024 };
/** The fraction of the warm-up workload that must have run before the remaining time is estimated from its pace. */
const ESTIMATE_FROM = 0.1;
/**
 * Limits for the last phase of a warm-up, in which the node takes requests from other members again. The phase ends
 * when the fraction `spare` of the node's time is idle, but lasts at least `leastMs` and at most `mostMs`.
 */
const TAKE_OVER = { spare: 0.3, leastMs: 1500, mostMs: 4000 } as const;

/** The part of a member's report that shows its load and its hints. */
interface LoadReport {
  readonly uptimeMs: number;
  readonly hintsPending: Readonly<Record<string, number>>;
  readonly clients: {
    readonly bytesReceived: number;
    readonly latency: Readonly<Record<'reads' | 'writes', readonly number[]>>;
    readonly commands: Readonly<Record<string, number>>;
  };
}

interface Load {
  readonly perSecond: number;
  readonly commands: WarmUpWork['commands'];
  readonly valueBytes: number;
}

export class WarmUp {
  #state: 'asking' | 'running' | 'taking-over' | 'over' = 'asking';
  readonly #node: NodeContext;
  readonly #parts: NodeParts;
  readonly #reports: Messaging['reports'];
  #beganMs = 0;
  #share = 0;
  #ended: Promise<void> | undefined;

  constructor(node: NodeContext, parts: NodeParts, reports: Messaging['reports']) {
    this.#node = node;
    this.#parts = parts;
    this.#reports = reports;
  }

  get isAsking(): boolean {
    return this.#state === 'asking';
  }

  /** The estimated number of seconds until the warm-up ends. Undefined unless the node is warming up. */
  get secondsLeft(): number | undefined {
    if (this.#state === 'taking-over') return Math.ceil(TAKE_OVER.leastMs / 1000);
    if (this.#state !== 'running') return undefined;
    const elapsedMs = this.#nowMs - this.#beganMs;
    const estimateMs = this.#share < ESTIMATE_FROM ? Infinity : (elapsedMs * (1 - this.#share)) / this.#share;
    return Math.max(1, Math.ceil(Math.min(estimateMs, this.#node.config.warmUpMs - elapsedMs) / 1000));
  }

  start(): void {
    const { runtime, config } = this.#node;
    if (runtime.warmUp === undefined || config.warmUpMs === 0) this.#state = 'over';
    else
      this.#ended = this.#run(runtime.warmUp)
        .catch((error: Error) => runtime.log('warn', 'warm-up-failed', { error: error.message }))
        .finally(() => this.#enter('over'));
  }

  /** Ends the warm-up. Resolves once the sample workload has stopped. */
  async stop(): Promise<void> {
    const isRunning = this.#state === 'running';
    this.#state = 'over';
    if (isRunning) await this.#ended;
  }

  get #nowMs(): number {
    return this.#node.runtime.clock.monotonicMs();
  }

  async #run(warmUp: NonNullable<NodeContext['runtime']['warmUp']>): Promise<void> {
    const { runtime, config } = this.#node;
    const load = await this.#busiestLoad();
    const cores = Math.min(1, runtime.cpu?.limitCores() ?? 1);
    if (load === undefined || load.perSecond < BUSY_PER_CORE * cores || this.#state !== 'asking') return;
    this.#beganMs = this.#nowMs;
    this.#enter('running');
    runtime.log('info', 'warm-up-began', { requestsPerSecond: Math.round(load.perSecond), limitMs: config.warmUpMs });
    const isInTime = (): boolean => this.#state === 'running' && this.#nowMs < this.#beganMs + config.warmUpMs;
    let reportedMs = this.#beganMs;
    const goesOn = (share: number): boolean => {
      this.#share = share;
      if (this.#nowMs > reportedMs + 1000) [reportedMs] = [this.#nowMs, reportHealth(this.#node.running)];
      return isInTime();
    };
    const { requests } = await warmUp({ ...this.#kindsInUse(), ...load, goesOn });
    while (isInTime() && (await this.#isBehind())) await pause(this.#node, SAMPLE_MS);
    await this.#takeOver();
    runtime.log('info', 'warm-up-ended', {
      seconds: Math.round((this.#nowMs - this.#beganMs) / 100) / 10,
      requests,
    });
  }

  async #takeOver(): Promise<void> {
    if (this.#state === 'over') return;
    this.#enter('taking-over');
    const { clients } = this.#parts.scheduler;
    const beganMs = this.#nowMs;
    const isBusy = (): boolean =>
      this.#nowMs < beganMs + TAKE_OVER.leastMs || clients.spare(this.#nowMs) < TAKE_OVER.spare;
    await waitWhile(this.#node, TAKE_OVER.mostMs, () => this.#state === 'taking-over' && isBusy());
  }

  #enter(state: 'running' | 'taking-over' | 'over'): void {
    this.#state = state;
    const { parts, cluster } = this.#node.running;
    if (parts !== this.#parts) return;
    cluster?.driver.run(() => {
      if (state === 'taking-over') cluster.primaries.takeOver();
      cluster.status.slow.setAvoided(state === 'running');
    });
    reportHealth(this.#node.running);
  }

  /** Whether others still have writes for this node, as hints or in a Raft log. */
  async #isBehind(): Promise<boolean> {
    const { currentSlots, consistent, self } = this.#parts;
    if (consistent.isBehind) return true;
    // Ask the members directly whether they hold hints for this node. Gossip cannot tell: it also lists this node as
    // behind while writes bypass it, which they do throughout the warm-up.
    const reports = await Promise.all(currentSlots.keepers.map((member) => this.#reportOf(member)));
    return reports.some((report) => report?.hintsPending[self] !== undefined);
  }

  #kindsInUse(): Pick<WarmUpWork, 'isAlwaysWritable' | 'shards'> {
    const { keyspaces, databases, consistent } = this.#parts;
    const shards = Math.max(
      0,
      ...consistent.numbers.map((database) => layoutOf(keyspaces.generationOf(database)).shards),
    );
    const hasRecords = databases.list.some(
      (database) => layoutOf(keyspaces.generationOf(database)).kind !== 'consistent',
    );
    return { shards, isAlwaysWritable: hasRecords || shards === 0 };
  }

  /**
   * Returns the highest load among a few members that have been up for `ESTABLISHED_MS`. Undefined if none of them
   * serves clients.
   */
  async #busiestLoad(): Promise<Load | undefined> {
    const { placement, self, transport, config } = this.#parts;
    const others = placement.near.members.map(({ id }) => id).filter((id) => id !== self);
    const heartbeatOf = (id: string): number =>
      transport.reachable(id) ? (this.#node.running.cluster?.membership.member(id)?.heartbeat ?? 0) : 0;
    const isUnheard = (id: string): boolean => heartbeatOf(id) === 0 && !transport.hasFailed(id);
    await waitWhile(this.#node, HEAR_MS_MAX, () => this.isAsking && others.some(isUnheard));
    // Ask only members that have been up for a while, because a member that is still starting would not answer.
    const established = others.filter((id) => (heartbeatOf(id) + 1) * config.gossipIntervalMs >= ESTABLISHED_MS);
    const loads = await Promise.all(established.slice(0, MEMBERS_ASKED).map((id) => this.#loadOf(id)));
    return loads.filter((load) => load !== undefined).sort((a, b) => b.perSecond - a.perSecond)[0];
  }

  async #loadOf(member: string): Promise<Load | undefined> {
    const first = await this.#reportOf(member);
    if (first === undefined || first.uptimeMs < ESTABLISHED_MS || requestsOf(first) < BUSY_PER_CORE) return undefined;
    await pause(this.#node, SAMPLE_MS);
    const second = await this.#reportOf(member);
    return second && loadBetween(first, second);
  }

  #reportOf(member: string): Promise<LoadReport | undefined> {
    if (this.#state === 'over') return Promise.resolve(undefined);
    return new Promise((resolve) =>
      this.#reports.fetch(member, (report) => resolve(report === undefined ? undefined : JSON.parse(report))),
    );
  }
}

function requestsOf({ clients: { latency } }: LoadReport, kinds = [latency.reads, latency.writes]): number {
  return kinds.flat().reduce((sum, count) => sum + count, 0);
}

function loadBetween(first: LoadReport, second: LoadReport): Load {
  const rise = (countOf: (report: LoadReport) => number): number => Math.max(0, countOf(second) - countOf(first));
  const get = rise((report) => requestsOf(report, [report.clients.latency.reads]));
  const set = rise((report) => requestsOf(report, [report.clients.latency.writes]));
  const named = Object.keys(second.clients.commands).map(
    (name) => [name, rise(({ clients }) => clients.commands[name] ?? 0)] as const,
  );
  const bytes = Math.round(rise(({ clients }) => clients.bytesReceived) / Math.max(1, set));
  return {
    perSecond: (1000 * (get + set)) / Math.max(SAMPLE_MS, second.uptimeMs - first.uptimeMs),
    commands: Object.fromEntries(named),
    valueBytes: Math.min(VALUE_BYTES.most, Math.max(VALUE_BYTES.least, bytes)),
  };
}
