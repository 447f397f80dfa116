/** INFO, PUBSUB and LOLWUT in a script. The node that runs the script answers them with their usual handlers. */
import type { Command, RespValue } from '@kvd/redis';
import { CHANNEL, SHARD_CHANNEL } from '../../messaging/subscriptions.ts';
import { ClientRegistry } from '../../sessions/client-registry.ts';
import { Session } from '../../sessions/session.ts';
import type { Call, DatabaseServices, ExecutorServices } from '../database.ts';
import { run } from '../run-command.ts';

/**
 * The script steps that these commands cost. They take longer than commands on keys, and a loop that calls them must
 * reach the step limit just as quickly.
 */
const CALL_STEPS = 2000;
const INFO_STEPS = 200_000;
const CHANNEL_STEPS = 100;

/** `name`: the full name of a command. */
export function isAboutNode(name: string): boolean {
  return name === 'info' || name === 'lolwut' || name.startsWith('pubsub|');
}

export function stepsOf({ subscriptions }: DatabaseServices, name: string): number {
  if (name === 'info') return INFO_STEPS;
  const channels = subscriptions.topics(CHANNEL).size + subscriptions.topics(SHARD_CHANNEL).size;
  return CALL_STEPS + (name.endsWith('channels') ? CHANNEL_STEPS * channels : 0);
}

/**
 * Runs a command about the node. A starting node may run scripts before it serves clients, and then uses an empty
 * client registry.
 */
export function askNode(services: ExecutorServices, args: Command): RespValue {
  return services.scriptBridge.inspect?.(services.database, args) ?? runDetached(services, new ClientRegistry(), args);
}

/** Runs a command without a connection. Its handler must reply within the call. */
export function runDetached(services: DatabaseServices, clients: ClientRegistry<Session>, args: Command): RespValue {
  let result: RespValue = null;
  run(
    services.commandTable.resolve(args),
    detachedCall(services, clients, { args, reply: (value) => void (result = value) }),
  );
  return result;
}

/** A call of the node itself, which has no connection. */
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
