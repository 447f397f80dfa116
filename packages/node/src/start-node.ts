/** A node on the real runtime, with its admin port. */
import { Buffer } from 'node:buffer';
import { type NodeConfig, resolveConfig } from './settings/config.ts';
import { isLoopback } from './runtime/address.ts';
import { KvdNode } from './node.ts';
import { memoryShares } from './settings/memory-shares.ts';
import { NODE_CONTEXTS, type NodeContext, waitWhile } from './lifecycle/node-context.ts';
import { checkPorts } from './lifecycle/port-check.ts';
import { memoryPlan } from './resources/memory-plan.ts';
import { mustCompilerWait } from './lifecycle/compiler-pause.ts';
import { NodeCompiler } from './runtime/real/node-compiler.ts';
import { NodeGarbage } from './runtime/real/node-garbage.ts';
import { NodeEventLoop } from './runtime/real/node-event-loop.ts';
import type { HandedConnections } from './runtime/real/node-network.ts';
import { createRealRuntime } from './runtime/real/real-runtime.ts';
import { PauseWatch } from './stats/pause-watch.ts';
import type { AdminDependencies, ConsoleHandler } from './admin/admin-server.ts';
import type { HttpListener } from './runtime/real/node-http.ts';
import type { Log, Runtime } from './runtime/runtime.ts';

/**
 * Small buffers are slices of a pool buffer, which lives as long as any slice. With Node's default size of 64 KiB, a
 * thousand waiting requests keep up to 64 MiB in memory, however small they are.
 */
const POOLED_BYTES = 8 * 1024;

export interface RunningNode {
  /** What clients connect to, `host:port`. */
  readonly address: string;
  /** Resolves when the engine can take no more writes: end the process, non-zero, after a short drain. */
  readonly failed: Promise<Error>;
  /** Resolves when the node is no member of its cluster any more: end the process. */
  readonly left: Promise<void>;
  /** True if the node had already left when it was started: its directory is from an earlier membership. */
  readonly hadLeft: boolean;
  /** Valid once the node has left: true if another node has its name. */
  readonly isReplaced: boolean;
  /** True while no replica of this node lacks data. In a new cluster, that needs the other owners to have started. */
  readonly hasAllData: boolean;
  /** Reports "not ready" from now on, ends the requests in flight, and closes the data. */
  stop(): Promise<void>;
}

export interface StartOptions {
  /** A memory limit that the process cannot see in its cgroups, such as that of its ECS task. */
  readonly outerLimitBytes?: number | undefined;
  /** Once it resolves, a node that has not started yet is stopped, and `startNode` rejects with NODE_STOPPED. */
  readonly stopped?: Promise<unknown>;
  /** Clients come from another process, which listens in place of this one. */
  readonly handed?: HandedConnections | undefined;
  /** Called as long as the node waits to be taken in by its cluster, again and again. */
  readonly waitsToJoin?: () => void;
  /** Serves the web console on the admin port. The program `kvd` supplies it. */
  readonly webConsole?: ConsoleHandler;
}

/** How long other members are still served normally after the last client. */
const OTHERS_MS = 150;
const HAND_OVER_MS_MAX = 2000;
const POLL_MS = 20;

/**
 * Starts a node of this process. One that is to join a cluster waits until it is taken in. Rejects with NodeError (NODE_BAD_CONFIG, NODE_PORT_IN_USE, NODE_WRONG_DIRECTORY, …) or
 * LsmError (LSM_LOCKED, LSM_INCOMPATIBLE_FORMAT, …).
 */
export async function startNode(
  config: NodeConfig,
  { stopped, handed, outerLimitBytes, waitsToJoin, webConsole }: StartOptions = {},
): Promise<RunningNode> {
  const resolved = resolveConfig(config);
  Buffer.poolSize = POOLED_BYTES;
  const real = createRealRuntime({
    logLevel: resolved.logLevel,
    logForm: resolved.logFormat,
    // Like the main heap, the thread's ends only at twice its share. A job that reaches the limit would fail each time.
    threadHeapBytes: 2 * memoryShares(resolved.maxMemoryBytes).threadHeapBytes,
    handed,
    outerLimitBytes,
    tls: resolved.tlsCertFile === '' ? undefined : { ...resolved, clientMemory: memoryPlan(resolved).tlsClients },
  });
  const pauses = new PauseWatch(real);
  // Pauses do not count before the node has started, because no client waits for it yet.
  let isReady = false;
  const garbage = new NodeGarbage(resolved.maxMemoryBytes, () => NODE_CONTEXTS.get(node)?.running.cacheBudget);
  const compiler = new NodeCompiler(() =>
    mustCompilerWait(NODE_CONTEXTS.get(node)?.running.parts, real.clock.monotonicMs()),
  );
  const turns = new NodeEventLoop((turn) => {
    garbage.worked(turn.busyMs);
    compiler.worked(turn.busyMs);
    if (isReady) pauses.turnEnded(turn);
  });
  const runtime: Runtime = {
    ...real,
    workedMs: () => turns.workedMs,
    relieveMemory: () => garbage.relieve(),
    idleMs: () => turns.idleMs,
    turns: () => turns.count,
    doing: pauses.doing.bind(pauses),
    warmUp: async (work) => (await import('./warm-up/scratch-cluster.ts')).runScratchCluster(runtime, work),
    ...(waitsToJoin !== undefined && { waitsToJoin }),
  };
  if (resolved.unsafeNoAuth) warnOfUnsafe(resolved, runtime.log);
  const node = new KvdNode(resolved, runtime);
  let admin: HttpListener | undefined;
  const close = async (): Promise<void> => {
    turns.stop();
    compiler.resume();
    real.tls?.stop();
    await admin?.close();
    await runtime.tasks.close();
  };
  try {
    await checkPorts(runtime.network, resolved);
    admin = await startAdminOf(node, resolved.adminPort, { turns: pauses.times, tls: real.tls, webConsole });
    void stopped?.then(() => {
      // What goes wrong then is logged by `start`.
      if (!isReady) node.stop().catch(() => {});
    });
    await node.start();
    isReady = true;
  } catch (error) {
    await close();
    throw error;
  }
  await untilDatabasesServe(node, runtime, stopped);
  const { id, host, port, peerPort, adminPort } = resolved;
  runtime.log('info', 'node-ready', { id, host, port, peerPort, adminPort });
  return {
    address: `${resolved.host}:${resolved.port}`,
    failed: node.failed,
    left: node.left,
    hadLeft: node.hadLeft,
    get isReplaced() {
      return node.isReplaced;
    },
    get hasAllData() {
      return node.hasAllData;
    },
    stop: async () => {
      runtime.log('info', 'node-stopping', { id });
      await node.dismissClients();
      // Where all members are stopped at once, the others may still need this one for what their clients have begun.
      await new Promise<void>((resolve) => void runtime.timers.set(OTHERS_MS, resolve));
      await handOverSlots(NODE_CONTEXTS.get(node) as NodeContext);
      await node.dismissOthers();
      await node.stop().finally(close);
      runtime.log('info', 'node-stopped', { id });
    },
  };
}

/** Passes the requests of other members' clients on to the other owners, in portions. A node without load skips that. */
async function handOverSlots(node: NodeContext): Promise<void> {
  const { cluster } = node.running;
  cluster?.driver.run(() => cluster.primaries.handOver());
  await waitWhile(node, HAND_OVER_MS_MAX, () => cluster?.primaries.isMoving === true);
}

/** The node already has clients, so it is left to the caller to stop it in order. */
async function untilDatabasesServe(
  node: KvdNode,
  { timers }: Pick<Runtime, 'timers'>,
  stopped: StartOptions['stopped'],
): Promise<void> {
  let hasEnded = false;
  for (const end of [stopped, node.failed, node.left]) void end?.then(() => (hasEnded = true));
  while (!hasEnded && (node.awaitedDatabase !== undefined || node.mayWarmUp))
    await new Promise<void>((resolve) => void timers.set(POLL_MS, resolve));
}

/** Loads the admin modules on demand; a simulated node never needs them. */
async function startAdminOf(
  node: KvdNode,
  port: number,
  dependencies: AdminDependencies,
): Promise<HttpListener | undefined> {
  if (port === 0) return undefined;
  const { startAdmin } = await import('./admin/admin-server.ts');
  return startAdmin(node, port, dependencies);
}

function warnOfUnsafe(config: Required<NodeConfig>, log: Log): void {
  const { host, requirepass, peerSecret } = config;
  if (isLoopback(host) || (requirepass !== '' && peerSecret !== '')) return;
  log('warn', 'unsafe-no-auth', {
    host,
    clients: requirepass === '' ? 'anybody' : 'by password',
    peers: peerSecret === '' ? 'anybody' : 'by secret',
  });
}
