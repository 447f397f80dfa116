/** The public surface of @kvd/embedded. */
import type { Kvd, OpenOptions } from './api.ts';
import { DATABASES, HOST } from './messages.ts';
import { checkGroups, checkNode, checkWhole, planOf } from './plan.ts';
import { Thread } from './thread.ts';

export type { Kvd, OpenOptions } from './api.ts';
export { EmbeddedError, type EmbeddedErrorCode } from './errors.ts';

/** Starts kvd in a worker thread, and resolves once it serves. It keeps the process alive until `close`. */
export async function open(options: OpenOptions = {}): Promise<Kvd> {
  const plan = planOf(options);
  const thread = new Thread(plan, options.log);
  const { ports, password } = await thread.call('open').catch(async (error: Error) => {
    await thread.close().catch(() => {});
    throw error;
  });
  const login = password === '' ? '' : `default:${encodeURIComponent(password)}@`;
  const urls = Object.freeze(ports.map((port) => `redis://${login}${HOST}:${port}`));
  const close = (): Promise<void> => thread.close();
  return {
    url: urls[0] as string,
    urls,
    host: HOST,
    port: ports[0] as number,
    password: password === '' ? undefined : password,
    failed: thread.failed,
    reset: () => thread.call('reset'),
    advance: async (ms) => {
      checkWhole('the time in milliseconds', ms, 0);
      // Some clients write a command only in the next turn of the host's event loop. The first call lets that turn pass.
      await Promise.all([thread.call('settle'), thread.call('advance', ms)]);
    },
    restart: async (node) => {
      if (node !== undefined) checkNode(node, plan.nodes);
      await thread.call('restart', node);
    },
    kill: async (node) => {
      checkNode(node, plan.nodes);
      await thread.call('kill', node);
    },
    partition: async (...groups) => {
      checkGroups(groups, plan.nodes);
      await thread.call('partition', groups);
    },
    heal: () => thread.call('heal'),
    leader: async (database = 0) => {
      checkWhole('the database', database, 0, DATABASES - 1);
      return thread.call('leader', database);
    },
    close,
    [Symbol.asyncDispose]: close,
  };
}
