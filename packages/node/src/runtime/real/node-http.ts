/** HTTP for the admin port: node:http with small bounds. */
import http from 'node:http';
import type { Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { TLSSocket } from 'node:tls';
import { addressText } from '../address.ts';
import type { NodeTls } from './node-tls.ts';

export interface HttpRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<http.IncomingHttpHeaders>;
  /** `host:port` of the client. */
  readonly remoteAddress: string;
  readonly isSecure: boolean;
  /** Reads the whole body. The caller must check its declared length first. */
  text(): Promise<string>;
}

export interface HttpAnswer {
  readonly status: number;
  readonly contentType: string;
  readonly body: string;
  readonly headers?: Readonly<Record<string, string>>;
}

export type Answerer = (request: HttpRequest) => Promise<HttpAnswer>;

export interface HttpListener {
  /** Closes at once: a client can repeat its request elsewhere. */
  close(): Promise<void>;
}

const CONNECTIONS_MAX = 64;
const HEADER_BYTES_MAX = 8 * 1024;
const REQUEST_TIMEOUT_MS = 5000;

/** With `tls`, the port takes both TLS and plain text. Rejects with the system's error, `code` EADDRINUSE among them. */
export function listenHttp(host: string, port: number, answerer: Answerer, tls?: NodeTls): Promise<HttpListener> {
  const server = http.createServer(
    { maxHeaderSize: HEADER_BYTES_MAX, requestTimeout: REQUEST_TIMEOUT_MS, headersTimeout: REQUEST_TIMEOUT_MS },
    (request, response) => void respond(request, response, answerer),
  );
  server.maxConnections = CONNECTIONS_MAX;
  if (tls !== undefined) admitThrough(server, tls);
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen({ host, port }, () => {
      server.off('error', reject);
      // An error of accept concerns that connection only.
      server.on('error', () => {});
      resolve({ close: () => closed(server) });
    });
  });
}

/** The HTTP server stays the listener, because it enforces its timeouts only while it listens. */
function admitThrough(server: http.Server, tls: NodeTls): void {
  const listeners = server.listeners('connection');
  server.removeAllListeners('connection').on('connection', (socket: Socket) =>
    tls.admitToAdmin(socket, (admitted) => {
      for (const listener of listeners) listener.call(server, admitted);
    }),
  );
}

/** Undefined if there is no whole answer within `timeoutMs`. */
export function getHttp(host: string, port: number, path: string, timeoutMs: number): Promise<HttpAnswer | undefined> {
  return new Promise((resolve) => {
    const request = http.get({ host, port, path, agent: false, signal: AbortSignal.timeout(timeoutMs) }, (response) => {
      const head = { status: response.statusCode ?? 0, contentType: response.headers['content-type'] ?? '' };
      text(response).then(
        (body) => resolve({ ...head, body }),
        () => resolve(undefined),
      );
    });
    request.on('error', () => resolve(undefined));
  });
}

async function respond(
  request: http.IncomingMessage,
  response: http.ServerResponse,
  answerer: Answerer,
): Promise<void> {
  const { socket } = request;
  const method = request.method ?? '';
  const [path = ''] = (request.url ?? '').split('?', 1);
  const { status, contentType, body, headers } = await answerer({
    method,
    path,
    headers: request.headers,
    remoteAddress: addressText(socket.remoteAddress ?? '?', socket.remotePort ?? '?'),
    isSecure: socket instanceof TLSSocket,
    text: () => text(request),
  }).catch(failed);
  // An unread body is dropped, so that the connection stays in step.
  request.resume();
  response.writeHead(status, { 'content-type': contentType, 'cache-control': 'no-store', ...headers });
  response.end(method === 'HEAD' ? undefined : body);
}

function failed(error: Error): HttpAnswer {
  return { status: 500, contentType: 'text/plain; charset=utf-8', body: `${error.message}\n` };
}

function closed(server: http.Server): Promise<void> {
  return new Promise((resolve) => {
    server.close(() => resolve());
    server.closeAllConnections();
  });
}
