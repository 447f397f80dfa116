/**
 * The HTTP endpoints of a node: /metrics, /healthz, /readyz. Pure: it maps a path to an answer; the socket is in
 * runtime/node-http.ts. The real entry starts it before the node opens its data and keeps it until the data is closed,
 * so that it can report "not ready" all that time.
 */
import type { HttpAnswer } from '../runtime/node-http.ts';

/** Where a node is in its life. */
export type Phase = 'starting' | 'ready' | 'stopping' | 'stopped';

export interface AdminSources {
  phase(): Phase;
  /** Why the engine takes no more writes; `undefined` while it does. */
  failure(): Error | undefined;
  /** Why a started node is not ready: its copies are being filled. `undefined` if they are not. */
  filling(): string | undefined;
  readonly metrics: { readonly contentType: string; text(): Promise<string> };
}

const METHODS: readonly string[] = ['GET', 'HEAD'];

export async function answer(sources: AdminSources, method: string, path: string): Promise<HttpAnswer> {
  if (!METHODS.includes(method)) return text(405, `${method} is not answered here: GET and HEAD are`);
  switch (path) {
    case '/metrics':
      return { status: 200, contentType: sources.metrics.contentType, body: await sources.metrics.text() };
    case '/healthz':
      return health(sources);
    case '/readyz':
      return readiness(sources);
    default:
      return text(404, 'there are /metrics, /healthz and /readyz');
  }
}

/** Only a failed engine makes the node unhealthy. A start may take long and must not be cut short. */
function health(sources: AdminSources): HttpAnswer {
  const failure = sources.failure();
  return failure === undefined ? text(200, 'ok') : text(503, `failed: ${failure.message}`);
}

function readiness(sources: AdminSources): HttpAnswer {
  const failure = sources.failure();
  if (failure !== undefined) return text(503, `failed: ${failure.message}`);
  const phase = sources.phase();
  const filling = phase === 'ready' ? sources.filling() : undefined;
  if (filling !== undefined) return text(503, filling);
  return text(phase === 'ready' ? 200 : 503, phase);
}

function text(status: number, body: string): HttpAnswer {
  return { status, contentType: 'text/plain; charset=utf-8', body: `${body}\n` };
}
