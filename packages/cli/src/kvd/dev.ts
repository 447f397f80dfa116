/** `kvd dev`: a cluster of real processes on this machine, in the foreground. */
import { accessSync, constants, existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { parseDuration } from '../duration.ts';
import { tlsOfNode } from '../kvctl/tls-files.ts';
import { CliError } from '../errors.ts';
import { EXIT_CODES } from '../exit-codes.ts';
import type { DevSettings } from '../settings/settings.ts';
import type { Terminal } from '../terminal.ts';
import { coreNames } from './cores.ts';
import { consoleLines, nextSteps, type PlannedNode, planNodes, portUses, sentinelLines } from './dev-plan.ts';
import { forgetNode, type KnownNodes, knownNodes, noteNodes, putAside, takeIn } from './growth.ts';
import { spawnNode } from './node-process.ts';
import { removePidFile, writePidFile } from './pid-file.ts';
import { isFree, PORT_MAX, requireFreePorts, SENTINEL_PORT_OFFSET } from './ports.ts';
import { listenForStop } from './stop-signals.ts';
import { startTimer, Supervisor } from './supervisor.ts';

const STOP_TIMEOUT_MS = 10_000;
const CONNECT_TIMEOUT_MS = 2000;

/** Runs until told to stop. Answers the exit code. Throws CliError when a port is taken. */
export async function dev(
  settings: DevSettings,
  { supervised }: { readonly supervised: boolean },
  terminal: Terminal,
): Promise<number> {
  const known = knownNodes(settings.data);
  refuseTooFew(settings, known);
  const sentinelPort = settings['sentinel-port'] ?? settings.port + SENTINEL_PORT_OFFSET;
  const planned = planNodes({ ...settings, 'sentinel-port': sentinelPort }, known);
  const underNpm = process.env['npm_lifecycle_event'] !== undefined;
  const otherPort = settings.port + 100;
  await requireFreePorts(portUses(planned), underNpm ? `npm start -- --port ${otherPort}` : `--port ${otherPort}`);
  const problem = await sentinelPortProblem(planned);
  if (problem !== undefined && settings['sentinel-port'] !== undefined) throw new CliError('CLI_PORT_IN_USE', problem);
  // Most users of this command need no Sentinel, so its default ports must not keep the cluster from starting.
  const nodes = problem === undefined ? planned : planNodes({ ...settings, 'sentinel-port': 0 }, known);
  if (problem !== undefined) terminal.out(`starting without Sentinel ports: ${problem}`);
  terminal.out(`starting ${nodes.length} nodes, data in ${settings.data}`);
  return supervise(nodes, settings, supervised, terminal);
}

async function sentinelPortProblem(nodes: readonly PlannedNode[]): Promise<string | undefined> {
  const others = new Set(portUses(nodes).map(({ port }) => port));
  for (const { id, host, sentinelPort: port } of nodes) {
    if (port === 0 || (!others.has(port) && (await isFree({ host, port })))) continue;
    const why = port > PORT_MAX ? `is above ${PORT_MAX}` : 'is taken';
    return `port ${port} (Sentinel of ${id}) ${why}; choose others with --sentinel-port`;
  }
  return undefined;
}

/** Refuses fewer nodes than the cluster has: the missing ones would be considered dead. */
function refuseTooFew({ data, nodes, host }: DevSettings, known: KnownNodes | undefined): void {
  const most = Math.max(0, ...(known?.members ?? []));
  if (most > nodes) {
    const what = `the data in ${data} belongs to a cluster with node-${most}, and --nodes is ${nodes}`;
    throw new CliError(
      'CLI_BAD_CONFIG',
      `${what}: start it with --nodes ${most}, give another --data, or have members leave it first (kvctl cluster leave)`,
    );
  }
  const isGrowing = known !== undefined && known.members.length < nodes;
  if (!isGrowing || (host !== '0.0.0.0' && host !== '::')) return;
  const what = `${nodes - known.members.length} more nodes cannot join a cluster whose --host is ${host}`;
  throw new CliError('CLI_BAD_CONFIG', `${what}: give the address at which they reach each other`);
}

function supervise(
  nodes: readonly PlannedNode[],
  settings: DevSettings,
  supervised: boolean,
  terminal: Terminal,
): Promise<number> {
  return new Promise((resolve) => {
    let exitCode: number = EXIT_CODES.ok;
    let wasReady = false;
    const isRestart = nodes.some(({ data }) => existsSync(data));
    const restartDelayMs = parseDuration(settings['restart-delay']) ?? 0;
    const ids = nodes.map(({ id }) => id);
    const options = { ids, first: firstOf(nodes), restartDelayMs, stopTimeoutMs: STOP_TIMEOUT_MS };
    const report = (line: string): void => terminal.out(line);
    const supervisor = new Supervisor(options, {
      spawn: (id, events) => spawnNode(nodes.find((node) => node.id === id)?.flags ?? [], settings, events),
      after: startTimer,
      report,
      allReady: () => {
        wasReady = true;
        const { madeWith = settings.nodes } = knownNodes(settings.data) ?? {};
        const present = nodes.filter(({ id }) => !left.has(id));
        noteNodes(settings.data, { madeWith, members: present.map(({ number }) => number) });
        writePidFile(settings.data);
        announceReady(nodes, settings, { isRestart, terminal });
      },
      beginsAnew: (id) => {
        const node = nodes.find((each) => each.id === id);
        if (node?.joins !== true || wasReady) return false;
        putAside(node.data);
        return true;
      },
      left: (id) => {
        left.add(id);
        const number = nodes.find((node) => node.id === id)?.number;
        if (number !== undefined) forgetNode(settings.data, number);
      },
      failed: (death) => {
        exitCode = death.exitCode ?? EXIT_CODES.failed;
        stop('a node cannot start');
      },
    });
    const left = new Set<string>();
    let isStopping = false;
    const stop = (reason: string) => {
      if (isStopping) return;
      isStopping = true;
      terminal.out(`stopping all nodes (${reason})`);
      supervisor.stop(() => {
        if (wasReady) removePidFile(settings.data);
        terminal.out('all nodes have stopped');
        resolve(exitCode);
      });
    };
    listenForStop({ stop, stopNow: () => supervisor.killAll() }, supervised);
    supervisor.start();
    const newcomers = nodes.filter(({ joins }) => joins).flatMap(({ id }) => coreNames(id, settings.cores));
    const { host, port, requirepass: password } = settings;
    const at = {
      host: host === '0.0.0.0' ? '127.0.0.1' : host,
      port,
      password,
      tls: tlsOfNode(settings),
      timeoutMs: CONNECT_TIMEOUT_MS,
    };
    if (newcomers.length > 0) void takeIn(newcomers, at, () => isStopping, report);
  });
}

/** Prefers a node that has data, because it knows which cluster this is. */
function firstOf(nodes: readonly PlannedNode[]): string {
  return (nodes.find(({ data }) => existsSync(data)) ?? nodes[0])?.id ?? '';
}

function announceReady(
  nodes: readonly PlannedNode[],
  settings: DevSettings,
  { isRestart, terminal }: { readonly isRestart: boolean; readonly terminal: Terminal },
): void {
  const kvctl = process.env['npm_lifecycle_event'] === undefined ? 'kvctl' : 'npx kvctl';
  const needsPassword = settings.requirepass !== undefined;
  const consistent = settings['consistent-databases'];
  const context = {
    host: settings.host,
    hasRedisCli: isOnPath('redis-cli'),
    kvctl,
    needsPassword,
    consistent,
    isRestart,
  };
  terminal.out('kvd ready');
  for (const line of consoleLines(nodes, settings)) terminal.out(line);
  for (const line of sentinelLines(nodes)) terminal.out(line);
  for (const line of nextSteps(nodes, context)) terminal.out(line);
}

function isOnPath(program: string): boolean {
  return (process.env['PATH'] ?? '').split(delimiter).some((directory) => {
    try {
      accessSync(join(directory, program), constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}
