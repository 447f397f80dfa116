/** Implements PUBLISH and SPUBLISH: checks a message, and sends it to the subscriptions that match its channel. */
import { Refused, type RespValue, refuse, spells, valueTooLarge } from '@kvd/redis';
import { type Publishing, SHARD_CHANNEL } from '../../messaging/subscriptions.ts';
import { KEY_BYTES_MAX } from '../../settings/config.ts';
import type { Call, CommandSpec, DatabaseServices } from '../database.ts';
import { replyOfError } from '../reply-errors.ts';

/** For each client, the nodes that may not have received its latest messages yet. */
const UNCONFIRMED = new WeakMap<Call['session'], Set<string>>();

/** Returns the name in latin1. Throws Refused if it is too long. */
export function channelName(channel: Buffer): string {
  if (channel.length <= KEY_BYTES_MAX) return channel.toString('latin1');
  throw new Refused(`ERR kvd: a channel name has at most ${KEY_BYTES_MAX} bytes`);
}

export function isPublish({ name }: CommandSpec): boolean {
  return name === 'publish' || name === 'spublish';
}

export function isPublishCommand([name]: readonly Uint8Array[]): boolean {
  return spells(name as Uint8Array, 'publish') || spells(name as Uint8Array, 'spublish');
}

/**
 * Checks the sizes of a PUBLISH command's channel and message, and returns `args`. Throws Refused if either is too
 * long.
 */
export function checkedPublish({ config }: DatabaseServices, args: readonly Buffer[]): readonly Buffer[] {
  const { length } = args[2] as Buffer;
  channelName(args[1] as Buffer);
  return length > config.maxValueBytes ? refuse(valueTooLarge(length, config.maxValueBytes)) : args;
}

/** Runs a PUBLISH or SPUBLISH command, and returns the number of receivers. */
export function publish(
  services: Pick<DatabaseServices, 'subscriptions'>,
  args: readonly Buffer[],
  publishing: Publishing,
): number {
  return services.subscriptions.publish(topicsOf(services, args), args[1] as Buffer, args[2] as Buffer, publishing);
}

/**
 * Runs a PUBLISH or SPUBLISH command at the entry node, and records which nodes the message was sent to, for
 * `afterEarlierMessages`.
 */
export function publishAtEntry({ services, session }: Call, args: readonly Buffer[]): number {
  const sentTo = UNCONFIRMED.get(session) ?? new Set<string>();
  UNCONFIRMED.set(session, sentTo);
  return publish(services, args, { sentTo });
}

/**
 * Calls back once the client's earlier messages are delivered, so that a message that a coordinator publishes for the
 * client cannot overtake them.
 */
export function afterEarlierMessages({ services, session }: Call, done: () => void): void {
  const sentTo = UNCONFIRMED.get(session);
  if (sentTo === undefined) return done();
  services.subscriptions.whenDelivered(sentTo, () => {
    UNCONFIRMED.delete(session);
    done();
  });
}

/** Whether `afterEarlierMessages` would wait. */
export function hasEarlierMessages({ session }: Call): boolean {
  return UNCONFIRMED.has(session);
}

/**
 * Queues a PUBLISH of a transaction or a script, to be published later. Returns the number of receivers that the
 * message would have now.
 */
export function deferPublish(
  args: readonly Buffer[],
  transaction: { readonly services: DatabaseServices; publishLater(args: readonly Buffer[]): void },
): RespValue {
  const { services } = transaction;
  try {
    checkedPublish(services, args);
  } catch (error) {
    return replyOfError(error);
  }
  transaction.publishLater(args);
  return topicsOf(services, args).reduce((sum, topic) => sum + services.subscriptions.count(topic), 0);
}

function topicsOf(
  { subscriptions }: Pick<DatabaseServices, 'subscriptions'>,
  args: readonly Buffer[],
): readonly string[] {
  const [command, channel] = args as readonly [Buffer, Buffer];
  if (spells(command, 'spublish')) return [SHARD_CHANNEL + channel.toString('latin1')];
  return subscriptions.topicsOf(channel);
}
