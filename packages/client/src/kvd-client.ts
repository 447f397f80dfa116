/**
 * The commands of kvd and of Redis with request ids, retries, typed errors and a lasting session. They wrap a client,
 * because a node-redis module can only describe commands, and sees neither errors nor connections.
 */

import { type RequestOptions, withWords } from './consistency.ts';
import { type SessionChange, singleChanges } from './consistency-commands.ts';
import { HeldSession } from './held-session.ts';
import type { KvdError } from './kvd-error.ts';
import { kvdModule } from './kvd-module.ts';
import { checkOptions } from './option-rules.ts';
import type { CommandName, CommandSignature } from './redis-client.ts';
import { RETRY_RULES, type RetryOptions, resolveRetries } from './retries.ts';
import { type AnyClient, type Invocation, type RunOptions, Sender } from './sender.ts';

/** The client's own methods for Redis commands, with their arguments and reply types. */
export type RedisCommands<Client> = Pick<Client, keyof Client & CommandName>;

/** Each command is added to the transaction, and returns it. A command that fails within it has a KvdError in place of its reply. */
export type Transaction<Client, Replies extends readonly unknown[] = []> = {
  readonly [Name in keyof RedisCommands<Client>]: Client[Name] extends (...args: infer Args) => Promise<infer Reply>
    ? (...args: Args) => Transaction<Client, [...Replies, Reply | KvdError]>
    : never;
} & { exec(): Promise<Replies> };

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
  /** Begins a transaction: `await kvd.multi().decrBy('{a}:1', 5).incrBy('{a}:2', 5).exec()`. */
  multi(options?: RequestOptions): Transaction<Client>;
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
    multi: (request: RequestOptions = {}) => transaction(sender, request),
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
  const options = runOptionsOf(request);
  return anyMethod((name, args) => sender.run(name, args, options));
}

function transaction(sender: Sender, request: RequestOptions): object {
  const options = runOptionsOf(request);
  const calls: Invocation[] = [];
  const self = anyMethod((name, args) => {
    // node-redis also has `execTyped` and `execAsPipeline`. Neither may pass for a command.
    if (/^exec/i.test(name)) return sender.runTransaction(calls, options);
    calls.push([name, args]);
    return self;
  });
  return self;
}

function runOptionsOf(request: RequestOptions): RunOptions {
  return { before: withWords(request), hasId: request.requestId !== undefined };
}

function anyMethod(call: (name: string, args: readonly unknown[]) => unknown): object {
  // With a method named `then`, the object would pass for a promise.
  const get = (_: object, name: string | symbol) =>
    typeof name === 'string' && name !== 'then' ? (...args: readonly unknown[]) => call(name, args) : undefined;
  return new Proxy({}, { get });
}
