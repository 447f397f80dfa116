/** INFO, PUBSUB and LOLWUT in a script. The node that runs the script answers them with their usual handlers. */
import type { Command, RespValue } from '@kvd/redis';
import { CHANNEL, SHARD_CHANNEL } from '../../messaging/subscriptions.ts';
import { ClientRegistry } from '../../sessions/client-registry.ts';
import { Session } from '../../sessions/session.ts';
import type { Call, DatabaseServices, ExecutorServices } from '../database.ts';
import { run } from '../run-command.ts';

/**
 * How many steps INFO, PUBSUB and LOLWUT count towards a script's step limit. These commands take longer than commands
 * on keys, so they cost more steps: a loop of them must reach the limit in about the same time.
 */
const CALL_STEPS = 2000;
const INFO_STEPS = 200_000;
const CHANNEL_STEPS = 100;

/** Whether the command is INFO, LOLWUT or a PUBSUB subcommand. `name` is a full name, such as `pubsub|channels`. */
export function isAboutNode(name: string): boolean {
  return name === 'info' || name === 'lolwut' || name.startsWith('pubsub|');
}

export function stepsOf({ subscriptions }: DatabaseServices, name: string): number {
  if (name === 'info') return INFO_STEPS;
  const channels = subscriptions.topics(CHANNEL).size + subscriptions.topics(SHARD_CHANNEL).size;
  return CALL_STEPS + (name.endsWith('channels') ? CHANNEL_STEPS * channels : 0);
}

/**
 * Runs INFO, PUBSUB or LOLWUT for a script. A starting node may run scripts before it serves clients. In that case the
 * command sees an empty client registry.
 */
export function askNode(services: ExecutorServices, args: Command): RespValue {
  return services.scriptBridge.inspect?.(services.database, args) ?? runDetached(services, new ClientRegistry(), args);
}

/**
 * Runs a command without a client connection, and returns its reply. The command's handler must reply synchronously.
 */
export function runDetached(services: DatabaseServices, clients: ClientRegistry<Session>, args: Command): RespValue {
  let result: RespValue = null;
  run(
    services.commandTable.resolve(args),
    detachedCall(services, clients, { args, reply: (value) => void (result = value) }),
  );
  return result;
}

/** Creates the `Call` for a command that the node itself issues, without a client connection. */
export function detachedCall(
  services: DatabaseServices,
  clients: ClientRegistry<Session>,
  { args, reply }: Pick<Call, 'args' | 'reply'>,
): Call {
  const session = new Session({ id: 0, clients, nowMs: services.runtime.clock.monotonicMs() });
  session.authenticated = true;
  session.database = services.database;
  return { services, session, protocol: 2, args, overrides: undefined, local: false, reply };
}
