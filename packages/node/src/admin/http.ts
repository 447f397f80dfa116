/**
 * The HTTP endpoints of a node: /metrics, /healthz, /readyz. Pure: it maps a path to an answer; the socket is in
 * runtime/real/node-http.ts. The real entry starts it before the node opens its data and keeps it until the data is closed,
 * so that it can report "not ready" all that time.
 */
import type { HttpAnswer } from '../runtime/real/node-http.ts';
import type { Metrics } from './metrics.ts';

/** Where a node is in its life. */
export type Phase = 'starting' | 'ready' | 'stopping' | 'stopped';

/** The state of the node, as it is at each request. */
export interface NodeState {
  readonly phase: Phase;
  /** Why the engine takes no more writes; `undefined` while it does. */
  readonly failure: Error | undefined;
  /** Why a started node is not ready: its copies are being rebuilt. `undefined` if they are not. */
  readonly filling: string | undefined;
  /** Why it turns all clients away, if it does. */
  readonly unprotected?: string | undefined;
  /** Why a node that has just started cannot serve a consistent database yet. */
  readonly awaitedDatabase: string | undefined;
  /** Why a node that serves should get no clients yet. */
  readonly warmingUp?: string | undefined;
}

const METHODS: readonly string[] = ['GET', 'HEAD'];

export async function answer(node: NodeState, metrics: Metrics, method: string, path: string): Promise<HttpAnswer> {
  if (!METHODS.includes(method)) return text(405, `${method} is not supported; use GET or HEAD`);
  switch (path) {
    case '/metrics':
      return { status: 200, contentType: metrics.contentType, body: await metrics.text() };
    case '/healthz':
      // Only a failed engine makes the node unhealthy. A start may take long and must not be cut short.
      return failed(node) ?? text(200, 'ok');
    case '/readyz':
      return failed(node) ?? readiness(node);
    default:
      return text(404, 'the routes are /metrics, /healthz and /readyz');
  }
}

function failed({ failure }: NodeState): HttpAnswer | undefined {
  return failure && text(503, `failed: ${failure.message}`);
}

function readiness(node: NodeState): HttpAnswer {
  if (node.phase !== 'ready') return text(503, node.phase);
  const obstacle = node.filling ?? node.unprotected ?? node.awaitedDatabase ?? node.warmingUp;
  return obstacle === undefined ? text(200, 'ready') : text(503, obstacle);
}

function text(status: number, body: string): HttpAnswer {
  return { status, contentType: 'text/plain; charset=utf-8', body: `${body}\n` };
}
