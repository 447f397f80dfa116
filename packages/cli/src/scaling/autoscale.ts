/**
 * `kvd autoscale`: measures the load, and adds or removes nodes. All its state is in the cluster: member names show
 * which members are its own, and the ring shows what is in progress. So it can be stopped and restarted at any moment.
 */
import { formatAddress, splitAddress } from '../address.ts';
import { formatDuration, parseDuration } from '../duration.ts';
import { type ClusterState, clusterStateOf, movingShardsLine } from '../kvctl/commands/cluster/cluster-state.ts';
import { membersOf } from '../kvctl/member-connections.ts';
import { tlsOfNode } from '../kvctl/tls-files.ts';
import { CliError } from '../errors.ts';
import { EXIT_CODES } from '../exit-codes.ts';
import type { Connection } from '../kvctl/connection.ts';
import { listenForStop } from '../kvd/stop-signals.ts';
import type { AutoscaleSettings } from '../settings/settings.ts';
import type { Terminal } from '../terminal.ts';
import { type Advice, advise, type Limits, memberToLeave } from './advice.ts';
import { capacityOf } from './capacity.ts';
import { type MemberLoad, measureLoad, REAL_RUNTIME, type ScalingRuntime } from './load.ts';
import { CommandProvisioner, LocalNodes, numberOf, type Provisioner } from './provisioners.ts';

const CONNECT_TIMEOUT_MS = 5000;
const LOOK_EVERY_MS = 1000;
/** How long a node may take until it asks to join. */
const START_MS_MAX = 600_000;
/** Shards that make no progress for this long may be waiting for space, so nodes may be added again. */
const SHARD_MOVE_MS_MAX = 1_800_000;

export async function autoscale(
  settings: AutoscaleSettings,
  { supervised }: { readonly supervised: boolean },
  terminal: Terminal,
): Promise<number> {
  if (settings['nodes-min'] > settings['nodes-max']) {
    const text = `nodes-min is ${settings['nodes-min']} and nodes-max ${settings['nodes-max']}: the minimum must not exceed the maximum`;
    throw new CliError('CLI_BAD_CONFIG', text);
  }
  const stopping = new AbortController();
  const report = (line: string) => terminal.out(line);
  const { provisioner: command } = settings;
  const provisioner =
    command === undefined ? new LocalNodes(settings, report) : new CommandProvisioner(command, report);
  const stop = (reason: string) => {
    report(stoppingLine(reason, provisioner instanceof LocalNodes ? provisioner.running : []));
    stopping.abort();
  };
  listenForStop({ stop, stopNow: () => provisioner.killAll() }, supervised);
  await new Autoscaler(settings, provisioner, report, stopping.signal).run();
  await provisioner.stop();
  return EXIT_CODES.ok;
}

/** The nodes do not leave the cluster, so the operator must know that members are about to be down. */
export function stoppingLine(reason: string, running: readonly string[]): string {
  if (running.length === 0) return `stopping (${reason})`;
  const advice = 'run kvd autoscale again with the same --data to start them';
  return `stopping (${reason}), and with it its nodes: ${running.join(', ')}. They stay members of the cluster and keep their data; ${advice}`;
}

export class Autoscaler {
  readonly #settings: AutoscaleSettings;
  readonly #provisioner: Provisioner;
  readonly #report: (line: string) => void;
  readonly #stopping: AbortSignal;
  readonly #runtime: ScalingRuntime;
  readonly #limits: Limits;
  /** Members that may be asked, as host and port. */
  #ways: readonly { readonly host: string; readonly port: number }[];
  /** Nodes that were started and have not asked to join yet, by the time of their start. */
  readonly #coming = new Map<string, number>();
  /** Nodes that the provisioner must remove once they are no longer members. */
  readonly #leaving = new Set<string>();
  #changedMs = Number.NEGATIVE_INFINITY;
  /** True if the autoscaler may have staged a change without starting it, in this run or in one that was killed. */
  #mayHaveStaged = true;
  /** The cluster when nodes were last started. It is forgotten once the load is within its limit. */
  #grown: Readonly<Record<'fromNodes' | 'requestsPerSecond', number>> | undefined;
  #lastAction: Advice['action'] = 'none';
  #told = '';
  #moving = { shards: 0, sinceMs: 0 };

  constructor(
    settings: AutoscaleSettings,
    provisioner: Provisioner,
    report: (line: string) => void,
    stopping: AbortSignal,
    runtime: ScalingRuntime = REAL_RUNTIME,
  ) {
    this.#runtime = runtime;
    this.#settings = settings;
    this.#provisioner = provisioner;
    this.#report = report;
    this.#stopping = stopping;
    const { host, port } = splitAddress(settings.join);
    this.#ways = [{ host, port: Number(port) }];
    this.#limits = {
      nodesMin: settings['nodes-min'],
      nodesMax: settings['nodes-max'],
      loadPercent: settings['load-percent'],
      cpuPercent: settings['cpu-percent'],
      // All nodes on this machine share its disk.
      diskPercent: settings.provisioner === undefined ? undefined : settings['disk-percent'],
      p99Ms: settings.p99 === undefined ? undefined : parseDuration(settings.p99),
    };
  }

  async run(): Promise<void> {
    const signal = this.#stopping;
    const { provisioner, 'dry-run': isDryRun } = this.#settings;
    const nodes = provisioner === undefined && !isDryRun ? ', and stops the nodes that it has started' : '';
    this.#report(`measuring in periods of ${this.#settings.interval}; Ctrl-C ends it${nodes}`);
    while (!signal.aborted) {
      try {
        await this.#round();
        await this.#runtime.sleep(LOOK_EVERY_MS, signal);
      } catch (error) {
        if (signal.aborted) return;
        this.#tell((error as Error).message);
        await this.#runtime.sleep(LOOK_EVERY_MS, signal).catch(() => {});
      }
    }
  }

  /** Prints a message once, however long the condition lasts. */
  #tell(line: string): void {
    if (line !== this.#told) this.#report(line);
    this.#told = line;
  }

  async #round(): Promise<void> {
    using connection = await this.#connect();
    const state = await clusterStateOf(connection);
    // The autoscaler's own nodes may leave at any moment, so ask them last.
    this.#ways = [...state.members].sort((a, b) => Number(this.#isOurs(a.id)) - Number(this.#isOurs(b.id)));
    if (state.change !== undefined) {
      if (this.#isOwnChange(state)) return await this.#withdraw(connection);
      // The cool-down begins at the end of a change, because the work that it leaves behind raises the load.
      if (state.change.state === 'moving') this.#changedMs = this.#runtime.nowMs();
      const what = state.change.state === 'staged' ? 'staged: commit or abort it' : state.change.state;
      return this.#tell(`a membership change is ${what}`);
    }
    this.#mayHaveStaged = false;
    await this.#seeOff(state);
    if (await this.#takeIn(connection, state)) return;
    const problem = (await problemOf(connection)) ?? this.#awaitedShards(state);
    if (problem !== undefined) return this.#tell(`nothing is changed: ${problem}`);
    const loads = await measureLoad(state.members, this.#access(), parseDuration(this.#settings.interval) ?? 0, {
      signal: this.#stopping,
      runtime: this.#runtime,
    });
    await this.#follow(connection, state, loads);
  }

  /** The load says little until the shards have reached their members. */
  #awaitedShards({ movingShards: shards = 0 }: ClusterState): string | undefined {
    if (shards !== this.#moving.shards) this.#moving = { shards, sinceMs: this.#runtime.nowMs() };
    const isAwaited = shards > 0 && this.#runtime.nowMs() - this.#moving.sinceMs < SHARD_MOVE_MS_MAX;
    return isAwaited ? movingShardsLine(shards) : undefined;
  }

  /** Whether the autoscaler seems to have staged the change: only its own nodes would join or leave. */
  #isOwnChange({ members, change }: ClusterState): boolean {
    if (change?.state !== 'staged' || !this.#mayHaveStaged || this.#settings['dry-run']) return false;
    const wanted = new Map(change.members.map((member) => [member.id, member]));
    const known = new Set(members.map(({ id }) => id));
    const isAsBefore = ({ id, weight, zone, isLost }: ClusterState['members'][number]): boolean => {
      const next = wanted.get(id);
      return isLost === true || (next !== undefined && next.weight === weight && next.zone === zone);
    };
    const changed = members.filter((member) => !isAsBefore(member)).map(({ id }) => id);
    const joining = [...wanted.keys()].filter((id) => !known.has(id));
    return [...changed, ...joining].every((id) => this.#isOurs(id));
  }

  /** Withdraws the staged change. The next round decides again who joins or leaves. */
  async #withdraw(connection: Connection): Promise<void> {
    await connection.command('KVD.CLUSTER', 'ABORT');
    this.#report('a change that it had staged, and not begun, is withdrawn');
  }

  #access() {
    return { password: this.#settings.requirepass, tls: tlsOfNode(this.#settings), timeoutMs: CONNECT_TIMEOUT_MS };
  }

  /** Connects to the first member that answers. */
  async #connect(): Promise<Connection> {
    const problems: string[] = [];
    for (const way of this.#ways) {
      try {
        return await this.#runtime.connect({ ...way, ...this.#access() });
      } catch (error) {
        if ((error as CliError).code !== 'CLI_CANNOT_CONNECT') throw error;
        problems.push(formatAddress(way.host, way.port));
      }
    }
    throw new CliError('CLI_CANNOT_CONNECT', `no member answers at ${problems.join(', ')}; --join names one that runs`);
  }

  /** True while nodes that were started are awaited; they join together. */
  async #takeIn(connection: Connection, { members, applicants }: ClusterState): Promise<boolean> {
    for (const { id } of members) this.#coming.delete(id);
    const ours = applicants.map(({ id }) => id).filter((id) => this.#isOurs(id));
    const missing = [...this.#coming.keys()].filter((id) => !ours.includes(id));
    for (const id of missing) {
      if (this.#runtime.nowMs() - (this.#coming.get(id) ?? 0) < START_MS_MAX) continue;
      this.#coming.delete(id);
      this.#leaving.add(id);
      this.#report(`${id} has not asked to join within ${formatDuration(START_MS_MAX)}: giving up on it`);
    }
    if (missing.length > 0) {
      this.#tell(`waiting for ${missing.join(', ')} to start`);
      return true;
    }
    if (ours.length === 0 || this.#settings['dry-run']) return false;
    this.#mayHaveStaged = true;
    for (const id of ours) await connection.command('KVD.CLUSTER', 'JOIN', id);
    await this.#commit(connection, `${ours.join(' and ')} join${ours.length === 1 ? 's' : ''}`);
    return true;
  }

  async #commit(connection: Connection, what: string): Promise<void> {
    await connection.command('KVD.CLUSTER', 'COMMIT');
    this.#changedMs = this.#runtime.nowMs();
    this.#report(`${what}; kvctl cluster watch shows how the data moves`);
  }

  /** A node that the provisioner could not remove is tried again in the next round. */
  async #seeOff({ members }: ClusterState): Promise<void> {
    for (const id of this.#leaving) {
      if (members.some((member) => member.id === id)) continue;
      try {
        await this.#provisioner.remove(id);
        this.#leaving.delete(id);
      } catch (error) {
        this.#report(`${(error as Error).message}; retrying`);
      }
    }
  }

  #isOurs(id: string): boolean {
    return numberOf(id, this.#settings.name) !== undefined;
  }

  async #follow(connection: Connection, state: ClusterState, loads: readonly MemberLoad[]): Promise<void> {
    const limits = { ...this.#limits, nodesMin: Math.max(this.#limits.nodesMin, state.replicas) };
    const { used, requestsPerSecond } = capacityOf(loads);
    if (100 * used <= limits.loadPercent) this.#grown = undefined;
    const grown = this.#grown !== undefined && loads.length > this.#grown.fromNodes ? this.#grown : undefined;
    const advice = advise(loads, { ...limits, grownAtRequestsPerSecond: grown?.requestsPerSecond });
    // The first period above the limit may hold only the start of a rise, so the second one decides.
    const isFirstToJoin = advice.action === 'join' && this.#lastAction !== 'join';
    this.#lastAction = advice.action;
    if (isFirstToJoin) return;
    const leaver = memberToLeave(loads, (id) => this.#isOurs(id));
    const why = advice.reasons.join('; ');
    if (advice.action === 'none' || (advice.action === 'leave' && leaver === undefined)) {
      if (!this.#told.startsWith('well: ')) this.#tell(`well: ${loads.length} nodes; ${why}`);
      return;
    }
    const what = advice.action === 'leave' ? `${leaver} can leave` : `${countOf(advice)} wanted`;
    const restMs = (parseDuration(this.#settings['cool-down']) ?? 0) - (this.#runtime.nowMs() - this.#changedMs);
    if (this.#settings['dry-run'] || restMs > 0) {
      const when = this.#settings['dry-run'] ? 'nothing is done: dry run' : 'it waits for the cool-down';
      if (!this.#told.startsWith(what)) this.#tell(`${what}: ${why}; ${when}`);
      return;
    }
    this.#report(`${what}: ${why}`);
    if (advice.action === 'join') {
      this.#grown = { fromNodes: loads.length, requestsPerSecond };
      return this.#start(state, advice.nodes);
    }
    // An operator may have staged a change while the load was measured: it is not committed with this one.
    const { change, movingShards } = await clusterStateOf(connection);
    if (change !== undefined || movingShards !== undefined) return;
    this.#mayHaveStaged = true;
    await connection.command('KVD.CLUSTER', 'LEAVE', leaver as string);
    this.#leaving.add(leaver as string);
    await this.#commit(connection, `${leaver} leaves`);
  }

  async #start({ members }: ClusterState, count: number): Promise<void> {
    const { name } = this.#settings;
    const taken = new Set([...members.map(({ id }) => id), ...this.#leaving]);
    const { host = '', port = 0 } = this.#ways[0] ?? {};
    for (let number = 1, left = count; left > 0; number++) {
      const id = `${name}-${number}`;
      if (taken.has(id)) continue;
      left--;
      this.#coming.set(id, this.#runtime.nowMs());
      try {
        await this.#provisioner.add(id, formatAddress(host, port));
      } catch (error) {
        this.#coming.delete(id);
        // Do not retry at once: the problem is likely to last.
        this.#changedMs = this.#runtime.nowMs();
        throw error;
      }
    }
  }
}

function countOf({ nodes }: Advice): string {
  return nodes === 1 ? 'one more node is' : `${nodes} more nodes are`;
}

/** Members do not change while one is away or being rebuilt: each has a part of the data that may be needed. */
async function problemOf(connection: Connection): Promise<string | undefined> {
  for (const { id, reachable, health } of await membersOf(connection)) {
    if (reachable === false) return `${id} cannot be reached`;
    // A full disk does not block a change, because more nodes help with it.
    if (health !== 'OK' && health !== 'READ_ONLY') return `${id} says: ${health}`;
  }
  return undefined;
}
