/**
 * `kvd start --cores N`: one node of N processes, since each works on one core. To the cluster each is a member; to clients and operators they are one
 * node, with one port and one process to stop. With `--direct-port`, each core also has a client port of its own.
 *
 *   kvd start --cores 2 ─► core 1: a, data DIR             ─► its slots
 *     accepts clients   └► core 2: a.2, data DIR/core-2
 */
import { join } from 'node:path';
import { formatAddress } from '../address.ts';
import { CliError } from '../errors.ts';
import { EXIT_CODES } from '../exit-codes.ts';
import { plainFlags } from '../settings/secrets.ts';
import type { NodeSettings } from '../settings/settings.ts';
import type { Terminal } from '../terminal.ts';
import { ClientPort } from './client-port.ts';
import { type CoreProcess, spawnNode } from './node-process.ts';
import { refuseNewerFormat } from './format-check.ts';
import { hasLeftLine, putAsideOrTell } from './growth.ts';
import { removePidFile, writePidFile, writePidFileToJoin } from './pid-file.ts';
import { adminPortOf, peerPortOf, PORT_MAX } from './ports.ts';
import { describeStartError } from './start-error.ts';
import type { NodeMessage } from './start.ts';
import { listenForStop } from './stop-signals.ts';
import { startTimer, Supervisor } from './supervisor.ts';

const RESTART_DELAY_MS = 1000;
const STOP_TIMEOUT_MS = 10_000;
/** No process takes a lower limit (docs/manual/reference/configuration.md). */
const LINK_BYTES_PER_SECOND_LEAST = 64 * 1024;

export interface PlannedCore {
  readonly id: string;
  /** The client port of this core alone. */
  readonly directPort: number | undefined;
  /** Flags of `kvd start`. */
  readonly flags: readonly string[];
}

/** The member list includes the cores: `a=host:7379x4` for four. Throws CliError if the list has another number. */
export function refuseOtherCores({ id, cores, 'initial-members': members }: NodeSettings): void {
  const entry = members?.split(',').find((each) => each.trim().startsWith(`${id}=`));
  if (entry === undefined) return;
  const listed = Number(/:\d+(?:@\d+)?x(\d+)/.exec(entry)?.[1] ?? 1);
  if (listed === cores) return;
  const what = `--initial-members gives '${id}' ${listed === 1 ? 'one core' : `${listed} cores`}, and --cores is ${cores}`;
  const list = `write ${id}=host:port${cores === 1 ? '' : `x${cores}`} in the list of every node, or change --cores`;
  const others = Array.from({ length: Math.max(0, listed - cores) }, (_, i) => `${id}.${cores + i + 1}`).join(' ');
  const fewer = `; data that was created with ${listed} needs kvctl cluster leave ${others} first, and commit`;
  throw new CliError('CLI_BAD_CONFIG', `${what}: ${list}${cores < listed ? fewer : ''}`);
}

/** `--weight` applies only to a node that joins. Throws CliError if it would have no effect. */
export function refuseIdleWeight({ id, weight, join: joins, 'initial-members': members }: NodeSettings): void {
  const entry = members?.split(',').find((each) => each.trim().startsWith(`${id}=`));
  if (weight === 1 || joins !== undefined || entry === undefined) return;
  const listed = entry.trim().replace(/\+.*$/, '');
  if (Number(/\/([\d.]+)$/.exec(listed)?.[1] ?? 1) === weight) return;
  const list = `write ${listed.replace(/\/.*$/, '')}/${weight} in the list of every node`;
  throw new CliError(
    'CLI_BAD_CONFIG',
    `--weight is for a node that joins a cluster: ${list}; for an existing member: kvctl cluster weight ${id} ${weight}`,
  );
}

/** Throws CliError if `--direct-port` would have no effect, or gives a core a port that it cannot have. */
export function refuseBadDirectPort(settings: NodeSettings): void {
  const { 'direct-port': first, cores, port } = settings;
  if (first === undefined) return;
  if (cores === 1) {
    const why = 'with one core, cluster clients reach it directly at --port';
    throw new CliError('CLI_BAD_CONFIG', `--direct-port needs --cores 2 or more: ${why}`);
  }
  const last = first + cores - 1;
  const refuse = (why: string): never => {
    const what = `--direct-port ${first} gives the ${cores} cores the ports ${first} to ${last}`;
    throw new CliError('CLI_BAD_CONFIG', `${what}, ${why}: choose another`);
  };
  const overlaps = (from: number): boolean => Math.abs(from - first) < cores;
  if (last > PORT_MAX) refuse(`but the highest port is ${PORT_MAX}`);
  if (first <= port && port <= last) refuse('which include --port');
  if (overlaps(peerPortOf(settings))) refuse('which overlap their peer ports');
  if (adminPortOf(settings) !== 0 && overlaps(adminPortOf(settings))) refuse('which overlap their admin ports');
}

/** Throws CliError if `--sentinel-port` is a port of a later core. The first core checks its own ports. */
function refuseBadSentinelPort(settings: NodeSettings): void {
  const { 'sentinel-port': port = 0, cores } = settings;
  const firstPorts = { peer: peerPortOf(settings), admin: adminPortOf(settings), direct: settings['direct-port'] ?? 0 };
  for (const [kind, first] of Object.entries(firstPorts)) {
    if (first === 0 || port <= first || port >= first + cores) continue;
    const what = `--sentinel-port ${port} is one of the cores' ${kind} ports, ${first} to ${first + cores - 1}`;
    throw new CliError('CLI_BAD_CONFIG', `${what}: choose another`);
  }
}

/** The names of the cores, as `xCORES` in a member list gives them. */
export function coreNames(node: string, cores: number): readonly string[] {
  return Array.from({ length: cores }, (_, i) => (i === 0 ? node : `${node}.${i + 1}`));
}

/** The cores get the peer ports that `xCORES` in a member list gives them. */
export function planCores(settings: NodeSettings): readonly PlannedCore[] {
  const { id: node, data, host, port, cores, 'direct-port': firstDirectPort } = settings;
  const adminPort = adminPortOf(settings);
  const members =
    settings['initial-members'] ?? `${node}=${formatAddress(host, port)}@${peerPortOf(settings)}x${cores}`;
  return coreNames(node, cores).map((id, i) => {
    const directPort = firstDirectPort === undefined ? undefined : firstDirectPort + i;
    const flags = plainFlags({
      ...settings,
      cores: undefined,
      id,
      'peer-port': peerPortOf(settings) + i,
      'admin-port': adminPort === 0 ? 0 : adminPort + i,
      'direct-port': directPort,
      // A sentinel has little to do, so the first core serves it alone.
      'sentinel-port': i === 0 ? settings['sentinel-port'] : undefined,
      data: coreDirectory(data, i),
      'initial-members': settings.join === undefined ? members : undefined,
      advertise: advertised(settings.advertise, i),
      'link-bytes-per-second': linkShare(settings['link-bytes-per-second'], cores),
    });
    return { id, directPort, flags: [...flags, '--handed', String(cores)] };
  });
}

function coreDirectory(data: string, i: number): string {
  return i === 0 ? data : join(data, `core-${i + 1}`);
}

/**
 * Divides the node's rate limit for other data centres among its processes. No limit (0), or a limit too low for one
 * process, is left unchanged.
 */
function linkShare(bytesPerSecond: number, cores: number): number {
  return Math.min(bytesPerSecond, Math.max(LINK_BYTES_PER_SECOND_LEAST, Math.floor(bytesPerSecond / cores)));
}

/** Other nodes reach core `i` at `i` ports above the first core, as they do without `advertise`. */
function advertised(address: string | undefined, i: number): string | undefined {
  if (address === undefined || i === 0) return address;
  const [clients = '', peerPort] = address.split('@');
  const port = Number(clients.slice(clients.lastIndexOf(':') + 1));
  return `${clients}@${Number(peerPort ?? peerPortOf({ port })) + i}`;
}

/** Wraps a line that is not from a core's JSON log as an event of the node. */
export function jsonLine(node: string, line: string): string {
  if (line.startsWith('{')) return line;
  return JSON.stringify({ level: 'info', time: new Date().toISOString(), event: 'cores', text: line, node });
}

/** Runs until told to stop. Answers the exit code. Throws CliError when a port for clients is taken. */
export async function startCores(
  settings: NodeSettings,
  { supervised }: { readonly supervised: boolean },
  terminal: Terminal,
): Promise<number> {
  const { id: node, host, port, data, cores: count } = settings;
  refuseBadSentinelPort(settings);
  const cores = planCores(settings);
  const clients = new ClientPort();
  await clients.listen(host, port, cores);
  let removeEarlyPidFile: () => void;
  try {
    // Check all cores first: otherwise some would write to their directories while another refuses its own.
    for (let i = 0; i < count; i++) refuseNewerFormat(coreDirectory(data, i));
    removeEarlyPidFile = writePidFileToJoin(settings);
  } catch (error) {
    clients.close();
    throw describeStartError(error, settings);
  }
  const tell = (message: NodeMessage, line: string): void => {
    if (process.send === undefined) terminal.out(line);
    else process.send(message);
  };
  return new Promise((resolve) => {
    let exitCode: number = EXIT_CODES.ok;
    let isStopping = false;
    const left = new Set<string>();
    const ids = cores.map(({ id }) => id);
    const running = new Map<string, CoreProcess>();
    /** What CONFIG SET has changed since the start, for cores that are started again. */
    let changed: Readonly<Record<string, string>> = {};
    const delays = { restartDelayMs: RESTART_DELAY_MS, stopTimeoutMs: STOP_TIMEOUT_MS };
    const options = { ids, first: node, isOneNode: true, ...delays };
    const supervisor = new Supervisor(options, {
      spawn: (id, events) => {
        const flags = cores.find((core) => core.id === id)?.flags ?? [];
        const core = spawnNode(flags, settings, {
          ...events,
          ready: (line) => {
            running.set(id, core);
            // One of this node's processes holds the lock on the data now.
            writePidFile(data);
            core.tell({ kvd: 'settings', settings: changed });
            clients.add(id, core.give);
            events.ready(line);
          },
          clientLeft: () => clients.left(id),
          // Before a core is ready, it only tests whether it could listen.
          takesClients: () => {
            if (running.get(id) === core) clients.add(id, core.give);
          },
          notTaken: (socket) => {
            clients.remove(id);
            clients.deal(socket);
          },
          // Connections use the same channel as these messages, so later clients arrive after the settings.
          settingsChanged: (settings) => {
            changed = { ...changed, ...settings };
            for (const [other, process] of running) if (other !== id) process.tell({ kvd: 'settings', settings });
            core.tell({ kvd: 'settings-told' });
          },
          exited: (death) => {
            clients.remove(id);
            running.delete(id);
            // The core was killed before it finished its work.
            if (isStopping && death.exitCode !== EXIT_CODES.ok) exitCode ||= EXIT_CODES.failed;
            events.exited(death);
          },
        });
        return core;
      },
      after: startTimer,
      report: (line) => terminal.err(settings['log-format'] === 'json' ? jsonLine(node, line) : line),
      allReady: () => {
        const first = settings['direct-port'];
        const direct = first === undefined ? '' : ` at ports ${first} to ${first + count - 1}`;
        const line = `${node} ready: RESP ${formatAddress(host, port)}, ${count} cores${direct}, peers ${formatAddress(host, peerPortOf(settings))} and up, data ${data}`;
        tell({ kvd: 'ready', line }, line);
      },
      left: (id) => {
        left.add(id);
        if (left.size < ids.length) return;
        const line = hasLeftLine(settings);
        tell({ kvd: 'refused', message: line }, line);
        stop();
      },
      failed: (death) => {
        exitCode = death.exitCode || EXIT_CODES.failed;
        if (process.send !== undefined)
          process.send({ kvd: 'refused', message: death.reason ?? 'a core does not start' });
        stop();
      },
    });
    const stop = (): void => {
      if (isStopping) return;
      isStopping = true;
      clients.close();
      supervisor.stop(() => {
        removeEarlyPidFile();
        removePidFile(data);
        if (!supervised && left.size === ids.length) putAsideOrTell(settings, terminal);
        resolve(exitCode);
      });
    };
    listenForStop({ stop, stopNow: () => supervisor.killAll() }, supervised);
    supervisor.start();
  });
}
