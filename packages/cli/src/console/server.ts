/**
 * The web console's HTTP side. It has no access to data of its own: each API request opens a RESP connection to the
 * node, logs in as the user, and runs ordinary commands on it.
 */
import type { ConsoleHandler, ConsoleRequest, HttpAnswer } from '@kvd/node/internal';
import { CliError } from '../errors.ts';
import { connect } from '../kvctl/connection.ts';
import { tlsOfNode } from '../kvctl/tls-files.ts';
import type { NodeSettings } from '../settings/settings.ts';
import { hot, slow } from './activity.ts';
import { asset } from './assets.ts';
import type { Call } from './call.ts';
import { consoles, databases, liveCluster, rings, shards } from './cluster.ts';
import { deleteElement, deleteKey, edit, editable, expire } from './edits.ts';
import { checkSource, needsTls, SECURITY_HEADERS } from './guards.ts';
import { HttpError, Input } from './input.ts';
import { Logins } from './logins.ts';
import { search } from './search.ts';
import { trace } from './trace.ts';
import { describe, groups, value } from './values.ts';
import { replicas, resolve, siblings } from './versions.ts';

const API_PATH = '/console/api/';
const COMMAND_TIMEOUT_MS = 10_000;

function createApi(node: string, logins: Logins) {
  return {
    session: async ({ credentials }: Call) => ({ node, user: credentials?.user }),
    login: async ({ input }: Call) => ({ token: logins.add(input.credentials()) }),
    cluster: liveCluster(),
    consoles,
    rings,
    databases,
    shards,
    hot,
    slow,
    search,
    describe,
    value,
    groups,
    editable,
    edit,
    expire,
    deleteKey,
    deleteElement,
    replicas,
    siblings,
    resolve,
    trace,
  };
}

/** The page takes the types of its replies from here. */
export type Api = ReturnType<typeof createApi> & Record<'logout' | 'pulse', () => Promise<object>>;

export function createConsole(settings: NodeSettings): ConsoleHandler {
  const logins = new Logins(() => performance.now(), settings['console-idle-ms']);
  const api = new Map<string, (call: Call) => Promise<object>>(Object.entries(createApi(settings.id, logins)));

  async function callApi(name: string, request: ConsoleRequest): Promise<object> {
    const input = await Input.read(request);
    const token = request.headers.authorization?.replace(/^Bearer /, '');
    if (name === 'logout') return { ended: logins.remove(token) };
    const credentials = name === 'login' ? input.credentials() : logins.find(token, input.integer('idleMs'));
    // The pulse shows that this process answers and that the login holds. It waits for no other member.
    if (name === 'pulse') return {};
    const run = api.get(name);
    if (run === undefined) throw new HttpError(404, 'this node does not know that request; reload the page');
    const { host, port } = settings;
    const target = { host, port, ...credentials, database: input.integer('database'), timeoutMs: COMMAND_TIMEOUT_MS };
    using connection = await connect({ ...target, open: request.connect });
    return await run({ connection, input, credentials, remote: () => ({ ...target, tls: tlsOfNode(settings) }) });
  }

  async function route(request: ConsoleRequest): Promise<HttpAnswer> {
    const { path, headers } = request;
    checkSource(request, settings);
    if (needsTls(request, settings)) {
      const location = `https://${headers.host}/`;
      return {
        ...plain(path === '/' ? 307 : 403, `the console requires TLS; open ${location}`),
        headers: { location },
      };
    }
    if (!path.startsWith(API_PATH)) return asset(request);
    const body = JSON.stringify(await callApi(path.slice(API_PATH.length), request));
    return { status: 200, contentType: 'application/json', body };
  }

  return async (request) => {
    const answer = await route(request).catch(refusal);
    return { ...answer, headers: { ...SECURITY_HEADERS, ...answer.headers } };
  };
}

/** kvctl's messages name its flags, so the node's own error is used. */
function refusal(error: unknown): HttpAnswer {
  if (error instanceof HttpError) return plain(error.status, error.message);
  if (!(error instanceof CliError)) throw error;
  const { message } = error.cause instanceof Error ? error.cause : error;
  if (error.code !== 'CLI_COMMAND_FAILED')
    return plain(503, `${message.split(';')[0]}; try again, or open the console of another node`);
  if (message.startsWith('NOAUTH')) return plain(401, 'this cluster requires a password; log in');
  if (message.startsWith('WRONGPASS')) return plain(401, 'the user name or password is wrong, or the user is disabled');
  if (message.startsWith('NOPERM'))
    return plain(403, `${message}; log in as another user, or ask an administrator for the right`);
  return plain(message.startsWith('DENIED') ? 403 : 422, message);
}

function plain(status: number, text: string): HttpAnswer {
  return { status, contentType: 'text/plain; charset=utf-8', body: `${text}\n` };
}
