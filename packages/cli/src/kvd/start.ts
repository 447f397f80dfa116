/** `kvd start`: one node in this process, from its settings to its exit code. */
import { Socket } from 'node:net';
import { join } from 'node:path';
import type { HandedConnections, RunningNode, startNode } from '@kvd/node';
import type { ConsoleHandler } from '@kvd/node/internal';
import { formatAddress } from '../address.ts';
import { CliError } from '../errors.ts';
import { EXIT_CODES } from '../exit-codes.ts';
import { type NodeSettings, toNodeConfig } from '../settings/settings.ts';
import type { Terminal } from '../terminal.ts';
import { recordWhenFormed } from './cluster-state-file.ts';
import { refuseNewerFormat } from './format-check.ts';
import { hasLeftLine, putAsideOrTell } from './growth.ts';
import { removePidFile, writePidFile, writePidFileToJoin } from './pid-file.ts';
import { peerPortOf, PORT_MAX } from './ports.ts';
import { describeStartError } from './start-error.ts';
import { listenForStop } from './stop-signals.ts';

/** How long a node whose disk failed goes on answering reads, so that clients can move to others. */
const DRAIN_MS = 5000;

export interface StartDependencies {
  readonly startNode: typeof startNode;
  /**
   * Resolves when the process is asked to stop. It is created before the node starts, so that no stop request is lost.
   */
  readonly stopWish: Promise<void>;
  /** Set if the node is one of several cores. Their parent accepts the clients, and is the process that people stop. */
  readonly handed?: HandedConnections | undefined;
  /** True if the process that started the node cleans up after it. */
  readonly isSupervised?: boolean;
  /** A memory limit that the process cannot see in its cgroups, such as that of its ECS task. */
  readonly outerLimitBytes?: number | undefined;
  announce(line: string): void;
  /** The node asks to join its cluster, and waits. */
  waitsToJoin(): void;
  /** Tells why the node ends for good though nothing failed. */
  tellEnd(line: string): void;
  /** Tells why the node does not start, to whoever started it; answers the exit code. */
  refuse(error: CliError): Promise<number>;
  /** Resolves after the time that a failing node goes on answering reads. */
  drained(): Promise<void>;
}

/** Runs until told to stop, or reports why the node does not start. Returns the exit code. */
export async function start(
  settings: NodeSettings,
  dependencies: StartDependencies,
  terminal: Terminal,
): Promise<number> {
  const node = await startOrExplain(settings, dependencies);
  if (node === 'stopped') return EXIT_CODES.ok;
  if (node instanceof CliError) return dependencies.refuse(node);
  // A node whose name another node has taken must not apply again, now or after a restart.
  const mayAskAgain = (): boolean => dependencies.isSupervised !== true && !node.isReplaced;
  if (node.hadLeft && settings.join !== undefined && mayAskAgain()) {
    const isClean = await stopOrTell(node, settings, terminal, dependencies.handed === undefined);
    const asksAgain = isClean && putAsideOrTell(settings, terminal, 'asks');
    return asksAgain ? start(settings, dependencies, terminal) : EXIT_CODES.failed;
  }
  dependencies.announce(readyLine(settings));
  const stopRecording = recordWhenFormed(settings['cluster-state-file'], node, terminal);
  const end = await Promise.race([dependencies.stopWish, node.failed, node.left.then(() => 'left' as const)]);
  stopRecording();
  if (end === 'left')
    dependencies.tellEnd(dependencies.handed === undefined ? hasLeftLine(settings) : coreHasLeftLine(settings));
  const failure = end === 'left' ? undefined : end;
  if (failure !== undefined) {
    const what = 'a disk write failed, so no more writes are acknowledged';
    terminal.err(`${settings.id} stops: ${what}: ${failure.message}`);
    await Promise.race([dependencies.drained(), dependencies.stopWish]);
  }
  const isClean = await stopOrTell(node, settings, terminal, dependencies.handed === undefined);
  if (failure !== undefined) return EXIT_CODES.durabilityLost;
  if (end === 'left' && mayAskAgain()) putAsideOrTell(settings, terminal);
  return isClean ? EXIT_CODES.ok : EXIT_CODES.failed;
}

/** The first core's directory contains those of the others, so only its engine is named. */
function coreHasLeftLine({ id, data }: NodeSettings): string {
  return `${hasLeftLine({ id, data: join(data, 'engine') })}, and ${id} can join again only once that folder is removed`;
}

/** Failing to write the pid file also fails the start, because scripts could not find the node. */
async function startOrExplain(
  settings: NodeSettings,
  dependencies: StartDependencies,
): Promise<RunningNode | CliError | 'stopped'> {
  const { handed, stopWish: stopped } = dependencies;
  let node: RunningNode | undefined;
  let removeEarlyPidFile = (): void => {};
  try {
    requirePeerPort(settings);
    refuseNewerFormat(settings.data);
    if (handed === undefined) removeEarlyPidFile = writePidFileToJoin(settings);
    const config = { ...toNodeConfig(settings), peerPort: peerPortOf(settings) };
    node = await dependencies.startNode(config, {
      stopped,
      handed,
      outerLimitBytes: dependencies.outerLimitBytes,
      waitsToJoin: dependencies.waitsToJoin,
      webConsole: lazyConsole(settings),
    });
    if (handed === undefined) writePidFile(settings.data);
    return node;
  } catch (error) {
    await node?.stop();
    removeEarlyPidFile();
    if ((error as { readonly code?: unknown }).code === 'NODE_STOPPED') return 'stopped';
    return describeStartError(error, settings);
  }
}

/** The console takes no memory until somebody opens it. */
function lazyConsole(settings: NodeSettings): ConsoleHandler {
  let loaded: Promise<ConsoleHandler> | undefined;
  return async (request) => {
    loaded ??= import('../console/server.ts').then(({ createConsole }) => createConsole(settings));
    return (await loaded)(request);
  };
}

/** The user did not type a computed peer port, so the message names the port that was typed. */
function requirePeerPort(settings: NodeSettings): void {
  if (peerPortOf(settings) <= PORT_MAX) return;
  const reason = `port is ${settings.port}, so the default peer port, 10000 higher, is out of range; give --peer-port`;
  throw Object.assign(new Error(reason), { code: 'NODE_BAD_CONFIG' });
}

async function stopOrTell(
  node: RunningNode,
  { id, data }: NodeSettings,
  terminal: Terminal,
  hasPidFile: boolean,
): Promise<boolean> {
  try {
    await node.stop();
    if (hasPidFile) removePidFile(data);
    return true;
  } catch (error) {
    terminal.err(`${id} did not stop cleanly: ${error instanceof Error ? error.message : String(error)}`);
    return false;
  }
}

function readyLine(settings: NodeSettings): string {
  const { id, host, port, data } = settings;
  return `${id} ready: RESP ${formatAddress(host, port)}, peers ${formatAddress(host, peerPortOf(settings))}, data ${data}`;
}

type SharedPort = Pick<HandedConnections, 'port' | 'processes'>;

/**
 * The dependencies of a real process. People read the ready line; `kvd dev` gets a message, so that no wording is an
 * interface.
 */
export async function processDependencies(
  { supervised, handed }: { readonly supervised: boolean; readonly handed: SharedPort | undefined },
  terminal: Terminal,
): Promise<StartDependencies> {
  const stopWish = new Promise<void>((resolve) => {
    listenForStop({ stop: () => resolve(), stopNow: () => process.exit(130) }, supervised);
  });
  const { startNode } = await import('@kvd/node');
  const tell = (message: NodeMessage, line: string): void => {
    if (process.send === undefined) terminal.out(line);
    else process.send(message);
  };
  return {
    startNode,
    stopWish,
    handed: handed && clientsOfParent(handed),
    isSupervised: supervised,
    announce: (line) => tell({ kvd: 'ready', line }, line),
    waitsToJoin: () => void process.send?.({ kvd: 'waits-to-join' }),
    tellEnd: (line) => tell({ kvd: 'refused', message: line }, line),
    refuse: (error) => tellSupervisor({ kvd: 'refused', message: error.message, advice: error.advice }, error),
    drained: () => new Promise((resolve) => setTimeout(resolve, DRAIN_MS)),
  };
}

/** A message from a node process to the kvd process that started it. */
export type NodeMessage =
  | { readonly kvd: 'ready'; readonly line: string }
  /** Why the node does not start, or ends for good. `advice` is the end of the message, in flags of `kvd start`. */
  | { readonly kvd: 'refused'; readonly message: string; readonly advice?: string | undefined }
  | { readonly kvd: 'waits-to-join' | 'takes-clients' | 'client-left' }
  | { readonly kvd: 'client-taken' | 'client-not-taken'; readonly number: number }
  | { readonly kvd: 'settings'; readonly settings: Readonly<Record<string, string>> };

/** A message from cores.ts to one of its processes. */
export type CoreMessage =
  | { readonly kvd: 'client'; readonly number: number }
  | { readonly kvd: 'settings'; readonly settings: Readonly<Record<string, string>> }
  /** The settings that this process sent have reached all other processes. */
  | { readonly kvd: 'settings-told' };

/** Connections as client-port.ts deals them out. */
function clientsOfParent({ port, processes }: SharedPort): HandedConnections {
  let accept: ((socket: Socket, number: number) => void) | undefined;
  let apply: ((settings: Readonly<Record<string, string>>) => void) | undefined;
  const untold: (() => void)[] = [];
  const tell = (message: NodeMessage): void => void (process.connected && process.send?.(message));
  const left = (): void => tell({ kvd: 'client-left' });
  process.on('message', (message: CoreMessage, socket) => {
    if (message.kvd === 'settings') apply?.(message.settings);
    if (message.kvd === 'settings-told') untold.shift()?.();
    if (message.kvd !== 'client') return;
    const { number } = message;
    if (accept === undefined) {
      // This closes the connection here only: the parent still has it, and gives it to another core.
      if (socket instanceof Socket) socket.destroy();
      return tell({ kvd: 'client-not-taken', number });
    }
    tell({ kvd: 'client-taken', number });
    // The client may have disconnected in transit.
    if (!(socket instanceof Socket)) return left();
    socket.once('close', left);
    accept(socket, number);
  });
  return {
    port,
    processes,
    take: (next) => {
      accept = next;
      // Send this later, because the server is not listening yet while it calls this function.
      if (next !== undefined) setImmediate(tell, { kvd: 'takes-clients' });
    },
    settings: {
      tell: (settings, done) => {
        untold.push(done);
        process.send?.({ kvd: 'settings', settings });
      },
      take: (next) => {
        apply = next;
      },
    },
  };
}

/** Resolves once the message is on its way: the process ends next. Without a supervisor the terminal is told. */
function tellSupervisor(message: NodeMessage, error: CliError): Promise<number> {
  const { send } = process;
  if (send === undefined) throw error;
  return new Promise((resolve) => void send.call(process, message, () => resolve(error.exitCode)));
}
