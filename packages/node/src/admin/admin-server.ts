/** The admin port of a node: metrics and health without authentication, and the console. Started by the real entry only. */
import type { Ring } from '@kvd/ring';
import { NodeError } from '../errors.ts';
import {
  getHttp,
  type HttpAnswer,
  type HttpListener,
  type HttpRequest,
  listenHttp,
} from '../runtime/real/node-http.ts';
import { connectInProcess } from '../runtime/real/node-network.ts';
import type { NodeTls } from '../runtime/real/node-tls.ts';
import type { Socket } from '../runtime/runtime.ts';
import type { TimeHistogram } from '../stats/histograms.ts';
import { type CoreAnswer, metricsOfAll, otherCores, readinessOfAll } from './all-cores.ts';
import { answer, type NodeState } from './http.ts';
import { type MetricSources, Metrics } from './metrics.ts';

const LOOPBACK = '127.0.0.1';
const ANY_ADDRESS = ['0.0.0.0', '::'];
/** How long the first core waits for the admin port of another. */
const CORE_MS = 2000;
/** The console's client IDs start here, far above those that the port of several cores deals out. */
const CONSOLE_IDS_FROM = 900_000_000;
const CONSOLE_IDS = 50_000_000;
const CONSOLE_OFF: HttpAnswer = {
  status: 404,
  contentType: 'text/plain; charset=utf-8',
  body: 'the console is switched off on this node; start it with --console yes\n',
};
const OF_ALL_CORES = new Map([
  ['/metrics', metricsOfAll],
  ['/readyz', readinessOfAll],
]);

/** What the port asks of the node. */
export interface Administered extends NodeState {
  readonly config: { readonly id: string; readonly adminHost?: string; readonly console?: 'yes' | 'no' };
  /** May be used while the node is ready. */
  readonly services: { ring(): Ring };
  metricSources(): MetricSources | undefined;
  acceptClient(socket: Socket): void;
}

export interface ConsoleRequest extends HttpRequest {
  /** Opens a RESP connection with the browser's address, so protected mode and login limits apply to the browser. */
  connect(): ReturnType<typeof connectInProcess>;
}

/** Answers the requests for `/` and below `/console/`. */
export type ConsoleHandler = (request: ConsoleRequest) => Promise<HttpAnswer>;

export interface AdminDependencies {
  readonly turns: TimeHistogram;
  readonly tls: NodeTls | undefined;
  readonly webConsole: ConsoleHandler | undefined;
}

/** Rejects with NODE_PORT_IN_USE or NODE_LISTEN. */
export async function startAdmin(
  node: Administered,
  port: number,
  { turns, tls, webConsole }: AdminDependencies,
): Promise<HttpListener> {
  const { adminHost: host = LOOPBACK } = node.config;
  const hostOfCores = ANY_ADDRESS.includes(host) ? LOOPBACK : host;
  const metrics = new Metrics(() => node.metricSources(), turns);
  const answerForAll = async (method: string, path: string): Promise<HttpAnswer> => {
    const { id } = node.config;
    const join = method === 'GET' || method === 'HEAD' ? OF_ALL_CORES.get(path) : undefined;
    const others = join !== undefined && node.phase === 'ready' ? otherCores(node.services.ring(), id) : [];
    const asked = others.map(
      async (other): Promise<CoreAnswer> => [
        other.id,
        await getHttp(hostOfCores, port + other.portOffset, path, CORE_MS),
      ],
    );
    const own = await answer(node, metrics, method, path);
    return join === undefined || others.length === 0 ? own : join(own, [[id, own], ...(await Promise.all(asked))]);
  };
  let connections = 0;
  const route = (request: HttpRequest): Promise<HttpAnswer> => {
    const { method, path, remoteAddress } = request;
    if (webConsole === undefined || (path !== '/' && !path.startsWith('/console/'))) return answerForAll(method, path);
    if (node.config.console === 'no') return Promise.resolve(CONSOLE_OFF);
    const connect = () => {
      const number = CONSOLE_IDS_FROM + (connections++ % CONSOLE_IDS);
      return connectInProcess({ remoteAddress, number }, (socket) => node.acceptClient(socket));
    };
    return webConsole({ ...request, connect });
  };
  try {
    return await listenHttp(host, port, route, tls);
  } catch (cause) {
    if ((cause as { code?: unknown }).code === 'EADDRINUSE') {
      const text = `admin port ${host}:${port} is in use; choose another with --admin-port (0: none), and its default follows --port`;
      throw new NodeError('NODE_PORT_IN_USE', text, { cause });
    }
    throw new NodeError('NODE_LISTEN', `cannot listen on ${host}:${port}: ${(cause as Error).message}`, { cause });
  }
}
