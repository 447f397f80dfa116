/** The admin port of a node: metrics and health over HTTP, on loopback. Started by the real entry only. */
import { NodeError } from '../errors.ts';
import { type HttpListener, listenHttp } from '../runtime/node-http.ts';
import type { TimeHistogram } from '../stats/histograms.ts';
import { type AdminSources, answer, type Phase } from './http.ts';
import { type MetricSources, Metrics } from './metrics.ts';

/** Other machines reach the port through a proxy or an agent on this machine, which also controls access. */
const HOST = '127.0.0.1';

/** What the port asks of the node. */
export interface Administered {
  readonly phase: Phase;
  readonly failure: Error | undefined;
  readonly filling: string | undefined;
  metricSources(): MetricSources | undefined;
}

/** Rejects with NODE_PORT_IN_USE or NODE_LISTEN. */
export async function startAdmin(node: Administered, port: number, turns: TimeHistogram): Promise<HttpListener> {
  const sources: AdminSources = {
    phase: () => node.phase,
    failure: () => node.failure,
    filling: () => node.filling,
    metrics: new Metrics(() => node.metricSources(), turns),
  };
  try {
    return await listenHttp(HOST, port, (method, path) => answer(sources, method, path));
  } catch (cause) {
    if ((cause as { code?: unknown }).code === 'EADDRINUSE') {
      const text = `admin port ${HOST}:${port} is in use; --admin-port chooses another (0: none), and --port moves it along`;
      throw new NodeError('NODE_PORT_IN_USE', text, { cause });
    }
    throw new NodeError('NODE_LISTEN', `cannot listen on ${HOST}:${port}: ${(cause as Error).message}`, { cause });
  }
}
