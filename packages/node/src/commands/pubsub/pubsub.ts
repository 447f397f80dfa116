/** The commands of pub/sub. They work through any node, and see the subscribers of the whole cluster (messaging/). */
import { Buffer } from 'node:buffer';
import { checkedPattern, encodeReply, failure, Glob, nameOf, type RespValue, wrongUse } from '@kvd/redis';
import type { Call, CommandSpec, Handler, DatabaseServices } from '../../database/database.ts';
import { channelName, checkedPublish, publishAtEntry } from '../../database/messages/publish.ts';
import { currentPermissions } from '../../database/rights/permissions.ts';
import {
  bytesOfTopic,
  CHANNEL,
  PATTERN,
  SHARD_CHANNEL,
  Subscriber,
  type SubscriptionKind,
  type Subscriptions,
} from '../../messaging/subscriptions.ts';
import { memoryPlan } from '../../resources/memory-plan.ts';
import type { Session } from '../../sessions/session.ts';
import type { Granted } from '../grants.ts';
import { watchMasters } from '../sentinel/events.ts';
import { container, family } from '../spec-builders.ts';

type Services = Granted<'membership'>;

const TOO_MANY = failure(
  'ERR kvd: the subscriptions of this node take an eighth of --max-memory-bytes; unsubscribe, or use another node',
);
const SUBSCRIBE_TO: Readonly<Record<SubscriptionKind, Buffer>> = {
  [CHANNEL]: Buffer.from('subscribe'),
  [PATTERN]: Buffer.from('psubscribe'),
  [SHARD_CHANNEL]: Buffer.from('ssubscribe'),
};
const ALLOWED_WHILE_SUBSCRIBED = /^([ps]?(un)?subscribe|ping|quit|reset)$/;

/**
 * Returns the error for a command that a RESP2 subscriber may not send, or undefined. Such a client may send only a few
 * commands, because it cannot distinguish messages from replies.
 */
export function whyNotWhileSubscribed(session: Session, name: string): RespValue | undefined {
  if (!session.isOnlyListening || ALLOWED_WHILE_SUBSCRIBED.test(name)) return undefined;
  return failure(
    `ERR Can't execute '${name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`,
  );
}

/** Returns the subscriptions of the client's port. The Sentinel port has channels of its own. */
function subscriptionsOf({ services, session }: Call): Subscriptions {
  return session.sentinel?.events ?? services.subscriptions;
}

function subscribe(kind: SubscriptionKind): Handler<Services> {
  return (call) => {
    const { session, services } = call;
    const { config } = services;
    const subscriptions = subscriptionsOf(call);
    const names = call.args.slice(1).map((name) => channelName(kind === PATTERN ? checkedPattern(name) : name));
    const bytes = names.reduce((sum, name) => sum + bytesOfTopic(kind + name), subscriptions.bytes);
    if (bytes > memoryPlan(config).subscriptionBytes) return call.reply(TOO_MANY);
    if (session.isClientGone) return call.reply(null);
    const subscriber = (session.subscriber ??= new Subscriber(subscriptions, (message, topic) => {
      if (mayReceive(services, session, topic)) session.push(message);
    }));
    confirm(call, kind, names, (name) => subscriber.add(kind, name));
    if (session.sentinel === undefined) watchMasters(services, names);
  };
}

/**
 * Whether the user may still receive messages of the topic. Disconnecting a subscriber that has lost a right can take
 * seconds, and no message may reach the subscriber in that time.
 */
function mayReceive(services: DatabaseServices, { user }: Session, topic: string): boolean {
  if (user === undefined) return true;
  const permissions = currentPermissions(services.keyspaces(), user);
  const args = [SUBSCRIBE_TO[topic[0] as SubscriptionKind], Buffer.from(topic.slice(1), 'latin1')];
  return (
    permissions !== undefined && permissions.denialOf(services.commandTable, args, services.database) === undefined
  );
}

function unsubscribe(kind: SubscriptionKind): Handler {
  return (call) => {
    const { subscriber } = call.session;
    const given = call.args.slice(1).map(channelName);
    const names = given.length > 0 ? given : [...(subscriber?.names[kind] ?? [])];
    confirm(call, kind, names.length > 0 ? names : [undefined], (name) => subscriber?.remove(kind, name));
  };
}

/**
 * Applies the change to each name, and sends one confirmation for each. The confirmations wait until the other nodes
 * know the change, so that a later PUBLISH through any node reaches the subscriber.
 */
function confirm(
  call: Call,
  kind: SubscriptionKind,
  names: readonly (string | undefined)[],
  change: (name: string) => void,
): void {
  const { args, session, protocol, reply } = call;
  const counted: readonly SubscriptionKind[] = kind === SHARD_CHANNEL ? [kind] : [CHANNEL, PATTERN];
  const confirmations = names.map((name) => {
    if (name !== undefined) change(name);
    const count = counted.reduce((sum, each) => sum + (session.subscriber?.names[each].size ?? 0), 0);
    const items = [nameOf(args[0]), name === undefined ? null : Buffer.from(name, 'latin1'), count];
    return encodeReply({ kind: 'push', items }, protocol);
  });
  subscriptionsOf(call).whenKnown(() => reply({ kind: 'encoded', bytes: Buffer.concat(confirmations) }));
}

function channels(kind: SubscriptionKind): Handler {
  return ({ args, services, reply }) => {
    if (args.length > 3) return reply(wrongUse('pubsub', args[1] as Buffer));
    const glob = args[2] && new Glob(checkedPattern(args[2]));
    const all = Array.from(services.subscriptions.topics(kind).keys(), (topic) =>
      Buffer.from(topic.slice(1), 'latin1'),
    );
    reply(glob === undefined ? all : all.filter((name) => glob.matches(name)));
  };
}

function subscriberCounts(kind: SubscriptionKind): Handler {
  return ({ args, services, reply }) =>
    reply(args.slice(2).flatMap((name) => [name, services.subscriptions.count(kind + channelName(name))]));
}

const subscribes = family({ group: 'pubsub', flags: ['pubsub', 'noscript', 'loading', 'stale'], alone: true });
const inspects = family({ group: 'pubsub', flags: ['pubsub', 'loading', 'stale'] });
// A publish waits for the connection's earlier commands on keys, because a subscriber that gets the message expects to
// see the publisher's earlier writes.
const publishes = family({ group: 'pubsub', flags: ['pubsub', 'loading', 'stale', 'fast'], alone: 'behind-keys' });
const publishNow: Handler = (call) => call.reply(publishAtEntry(call, checkedPublish(call.services, call.args)));

export const SUBSCRIBE_COMMANDS: readonly CommandSpec<Services>[] = [
  subscribes('subscribe', -2, subscribe(CHANNEL)),
  subscribes('psubscribe', -2, subscribe(PATTERN)),
  subscribes('ssubscribe', -2, subscribe(SHARD_CHANNEL)),
];

export const PUBSUB_COMMANDS: readonly CommandSpec[] = [
  subscribes('unsubscribe', -1, unsubscribe(CHANNEL)),
  subscribes('punsubscribe', -1, unsubscribe(PATTERN)),
  subscribes('sunsubscribe', -1, unsubscribe(SHARD_CHANNEL)),
  publishes('publish', 3, publishNow),
  publishes('spublish', 3, publishNow),
  container('pubsub', [
    inspects('channels', -2, channels(CHANNEL)),
    inspects('shardchannels', -2, channels(SHARD_CHANNEL)),
    inspects('numsub', -2, subscriberCounts(CHANNEL)),
    inspects('shardnumsub', -2, subscriberCounts(SHARD_CHANNEL)),
    inspects('numpat', 2, ({ services, reply }) => reply(services.subscriptions.topics(PATTERN).size)),
  ]),
];
