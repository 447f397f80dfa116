/** Tells this node's subscribers when the master of a database changes. It runs only while there is such a subscriber. */
import { Buffer } from 'node:buffer';
import type { NodeServices } from '../../driver/services.ts';
import type { Subscriptions } from '../../messaging/subscriptions.ts';
import { type Master, mastersOf } from './masters.ts';

const CHECK_MS = 100;
const SWITCH_MASTER = Buffer.from('+switch-master');
/** node-redis listens to this one only. */
const DOWN = Buffer.from('+sdown');

const WATCHED = new WeakSet<Subscriptions>();

/** Call it with the channels or patterns of each subscription. */
export function watchMasters(services: NodeServices, names: readonly string[]): void {
  const { subscriptions, runtime } = services;
  const isWanted = (): boolean => [SWITCH_MASTER, DOWN].some((channel) => topicsOf(services, channel).length > 0);
  if (WATCHED.has(subscriptions) || !names.some((name) => name.includes('+')) || !isWanted()) return;
  WATCHED.add(subscriptions);
  const announced = [...mastersOf(services)];
  const check = (): void => {
    if (!isWanted()) return void WATCHED.delete(subscriptions);
    for (const [database, master] of mastersOf(services).entries()) {
      const old = announced[database] as Master;
      // Clients may reconnect at each event, so an election makes only one.
      if (master.isDown || master.isInterim || addressOf(master) === addressOf(old)) continue;
      announced[database] = master;
      publishHere(services, DOWN, `master ${master.name} ${addressOf(old)}`);
      publishHere(services, SWITCH_MASTER, `${master.name} ${addressOf(old)} ${addressOf(master)}`);
    }
    runtime.timers.set(CHECK_MS, check);
  };
  runtime.timers.set(CHECK_MS, check);
}

function addressOf({ host, port }: Master): string {
  return `${host} ${port}`;
}

/** An application that subscribes to `*` expects only its own messages, so a pattern must contain `+`. */
function topicsOf({ subscriptions, config }: NodeServices, channel: Buffer): readonly string[] {
  return subscriptions
    .topicsOf(channel)
    .filter((topic) => topic.includes('+') && subscriptions.interestedIn(topic).has(config.id));
}

function publishHere(services: NodeServices, channel: Buffer, message: string): void {
  for (const topic of topicsOf(services, channel))
    services.subscriptions.deliver(topic, [channel, Buffer.from(message)]);
}
