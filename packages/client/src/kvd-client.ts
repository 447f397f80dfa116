/**
 * The commands of kvd and of Redis with request ids, retries, typed errors and a lasting session. They wrap a client,
 * because a node-redis module can only describe commands, and sees neither errors nor connections.
 */

import { type RequestOptions, withWords } from './consistency.ts';
import { type SessionChange, singleChanges } from './consistency-commands.ts';
import { HeldSession } from './held-session.ts';
import { kvdModule } from './kvd-module.ts';
import { checkOptions } from './option-rules.ts';
import type { CommandName, CommandSignature } from './redis-client.ts';
import { RETRY_RULES, type RetryOptions, resolveRetries } from './retries.ts';
import { type AnyClient, Sender } from './sender.ts';

/** The client's own methods for Redis commands, with their arguments and reply types. */
export type RedisCommands<Client> = Pick<Client, keyof Client & CommandName>;

/** The type mapping that `withTypeMapping` has given a client, as far as it affects the replies of kvd's commands. */
type MappingOf<Client> = Client extends { get(key: string): Promise<Buffer | null> }
  ? { 36: BufferConstructor }
  : Record<never, never>;

type OwnCommands<Client> = {
  readonly [Name in Exclude<keyof typeof kvdModule, 'with' | 'setSession'>]: CommandSignature<
    (typeof kvdModule)[Name],
    3,
    MappingOf<Client>
  >;
};

/** Every method rejects with KvdError, or with TypeError for wrong arguments. */
export type KvdClient<Client> = OwnCommands<Client> & {
  /** Returns the Redis commands, to be sent with these options: `kvd.with({ w: 3 }).set('invoice', 'paid')`. */
  with(options?: RequestOptions): RedisCommands<Client>;
  /** Changes the session on all connections of the client, including those that it opens later. */
  setSession(change: SessionChange): Promise<void>;
};

export function kvdClient<Client extends AnyClient>(client: Client, options: RetryOptions = {}): KvdClient<Client> {
  checkOptions(options, RETRY_RULES);
  const sender = new Sender(client, resolveRetries(options));
  const own = Object.entries(kvdModule).map(([name, command]) => {
    const run = (...args: readonly unknown[]): Promise<unknown> => {
      const hasId = (args.at(-1) as RequestOptions | undefined)?.requestId !== undefined;
      return sender.run(command, args, { hasId, takesNoId: command === kvdModule.explain });
    };
    return [name, run];
  });
  return {
    ...Object.fromEntries(own),
    with: (request: RequestOptions = {}) => redisCommands(sender, request),
    // Repeating a change of the session does no harm, so it is retried like a read.
    setSession: async (change: SessionChange) => {
      for (const part of singleChanges(change))
        await HeldSession.of(client).change(part, () =>
          sender.run({ ...kvdModule.setSession, IS_READ_ONLY: true }, [part]),
        );
    },
  };
}

function redisCommands(sender: Sender, request: RequestOptions): object {
  const options = { before: withWords(request), hasId: request.requestId !== undefined };
  return new Proxy(
    {},
    {
      // With a method named `then`, the object would pass for a promise.
      get: (_, name) =>
        typeof name === 'string' && name !== 'then'
          ? (...args: readonly unknown[]) => sender.run(name, args, options)
          : undefined,
    },
  );
}
