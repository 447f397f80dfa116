/** Runs `kvd start` as a child process, and reports the child's output, messages and exit as events. */
import { type ChildProcess, spawn } from 'node:child_process';
import { extname } from 'node:path';
import type { Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { secretVariables } from '../settings/secrets.ts';
import type { SettingsOf, SettingsSchema } from '../settings/settings.ts';
import { heapFlagsOf, processVariables } from './heap-limit.ts';
import type { CoreMessage, NodeMessage } from './start.ts';
import type { NodeProcess, NodeProcessEvents } from './supervisor.ts';

/** The path of the kvd program: `kvd.ts` when run from the sources, `kvd.js` when run from dist. */
const program = fileURLToPath(new URL(`../bin/kvd${extname(import.meta.url)}`, import.meta.url));

type StartRefusal = Extract<NodeMessage, { readonly kvd: 'refused' }>;

/** The events of a core, in addition to those of every node. */
interface CoreEvents extends NodeProcessEvents {
  clientLeft?(): void;
  /** Called when the core starts to accept client connections. */
  takesClients?(): void;
  /** The core did not accept this connection, because it has exited or accepts no clients at the moment. */
  notTaken?(socket: Socket): void;
  /** CONFIG SET has changed these settings at the core. */
  settingsChanged?(settings: Readonly<Record<string, string>>): void;
}

/** Counts the connections that were passed to this node's cores. CLIENT KILL finds a connection by its number. */
let given = 0;

export interface CoreProcess {
  give(socket: Socket): void;
  tell(message: CoreMessage): void;
}

/**
 * Starts a node as a child process. The child has its own process group, so that Ctrl-C in a terminal reaches only the
 * supervisor, which chooses the order in which nodes stop. The IPC channel ensures that the child cannot outlive the
 * supervisor (`--supervised`).
 */
export function spawnNode(
  flags: readonly string[],
  settings: SettingsOf<SettingsSchema>,
  events: CoreEvents,
): NodeProcess & CoreProcess {
  const maxMemoryBytes = settings['max-memory-bytes'];
  const child = spawn(
    process.execPath,
    [...heapFlagsOf(settings), ...process.execArgv, program, 'start', '--supervised', ...flags],
    {
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
      detached: true,
      env: { ...processVariables(maxMemoryBytes), ...withoutSettings(process.env), ...secretVariables(settings) },
    },
  );
  /**
   * The client connections that are being passed to the core, by number. Each stays open in this process until the core
   * has taken it. Otherwise the client would wait for ever if the core died first.
   */
  const onTheirWay = new Map<number, Socket>();
  watch(child, events);
  child.on('message', (message: NodeMessage) => {
    if (message.kvd !== 'client-taken' && message.kvd !== 'client-not-taken') return;
    const { number } = message;
    const socket = onTheirWay.get(number);
    onTheirWay.delete(number);
    if (message.kvd === 'client-taken') socket?.destroy();
    else if (socket !== undefined) events.notTaken?.(socket);
  });
  const give = (socket: Socket): void => {
    onTheirWay.set(++given, socket);
    child.send({ kvd: 'client', number: given }, socket, { keepOpen: true }, () => {});
  };
  child.on('close', () => {
    for (const socket of onTheirWay.values()) events.notTaken?.(socket);
    onTheirWay.clear();
  });
  // Ignore send errors. A core that has exited gets the same information when it restarts.
  const tell = (message: CoreMessage): void => void child.send(message, () => {});
  return { kill: (signal) => void child.kill(signal), give, tell };
}

/**
 * Removes the `KVD_` variables, because the supervisor's values would mean something else to a node. All settings
 * except secrets are passed as flags.
 */
function withoutSettings(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(environment).filter(([name]) => !name.startsWith('KVD_')));
}

function watch(child: ChildProcess, events: CoreEvents): void {
  let refusal: StartRefusal | undefined;
  let spawnError: string | undefined;
  for (const input of [child.stdout, child.stderr]) {
    if (input !== null) createInterface({ input }).on('line', (line) => events.output(line));
  }
  child.on('message', (message: NodeMessage) => {
    if (message.kvd === 'ready') events.ready(message.line);
    if (message.kvd === 'refused') refusal = message;
    if (message.kvd === 'waits-to-join') events.waitsToJoin();
    if (message.kvd === 'client-left') events.clientLeft?.();
    if (message.kvd === 'takes-clients') events.takesClients?.();
    if (message.kvd === 'settings') events.settingsChanged?.(message.settings);
  });
  child.on('error', (error) => {
    spawnError = error.message;
    // If the spawn failed, there is no process whose `close` event to wait for, so report the exit now.
    if (child.pid === undefined) events.exited({ exitCode: null, signal: null, reason: spawnError });
  });
  // Wait for `close` rather than `exit`, because by then all output of the child has been read.
  child.on('close', (exitCode, signal) => {
    if (child.pid !== undefined) events.exited({ exitCode, signal, reason: reasonOf(refusal) ?? spawnError });
  });
}

/**
 * The advice that replaces a node's own advice when the node refuses to start. It names the flags of the whole cluster,
 * because the user types those, and each node's flags are derived from them.
 */
const ADVICE = 'give --nodes, --cores, --zones, --host and --port as when this cluster was made, or another --data';

function reasonOf(refusal: StartRefusal | undefined): string | undefined {
  if (refusal?.advice === undefined) return refusal?.message;
  const what = refusal.message.slice(0, -refusal.advice.length);
  return what.replace(/ --(host|port|peer-port) /g, ' $1 ') + ADVICE;
}
