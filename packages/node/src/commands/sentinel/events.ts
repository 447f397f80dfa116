/** The events of Sentinel. Each node publishes them to its own subscribers, from its own view of the cluster. */
import { Buffer } from 'node:buffer';
import type { SentinelState } from '../../messaging/sentinel-state.ts';
import type { Subscriber, Subscriptions } from '../../messaging/subscriptions.ts';
import type { Granted } from '../grants.ts';
import { type Master, mastersOf, otherSentinels } from './masters.ts';

type Services = Granted<'membership'>;

export const CHECK_MS = 100;
export const SWITCH_MASTER = '+switch-master';
/**
 * The event that reports an instance as down. It is also published when a master changes, because node-redis listens
 * only to this event.
 */
const DOWN = '+sdown';

type Publish = (channel: string, message: string) => void;

/** Publishes events when a master name points to another node. */
export class MasterEvents {
  readonly #publish: Publish;
  /** Maps each master name to the addresses that clients may have received since the last event, oldest first. */
  readonly #given: Map<string, Set<string>>;

  constructor(services: Services, publish: Publish) {
    this.#publish = publish;
    this.#given = new Map(mastersOf(services).map((master) => [master.name, new Set([addressOf(master)])]));
  }

  check(masters: readonly Master[]): void {
    for (const master of masters) {
      if (master.isDown) continue;
      const [{ name }, address] = [master, addressOf(master)];
      const given = (this.#given.get(name) as Set<string>).add(address);
      // Publish nothing for a temporary master. Clients may reconnect at each event, so an election should cause only
      // one event.
      if (master.isInterim || given.size === 1) continue;
      const old = [...given].find((each) => each !== address);
      this.#given.set(name, new Set([address]));
      this.#publish(DOWN, `master ${name} ${old}`);
      this.#publish(SWITCH_MASTER, `${name} ${old} ${address}`);
    }
  }
}

/**
 * Publishes events when another sentinel is new, down or back. As in Redis, there is one event for each master name.
 */
export class SentinelEvents {
  readonly #services: Services;
  readonly #state: SentinelState;
  readonly #publish: Publish;
  readonly #wasReachable = new Map<string, boolean>();

  constructor(services: Services, state: SentinelState, publish: Publish) {
    this.#services = services;
    this.#state = state;
    this.#publish = publish;
  }

  check(masters: readonly Master[]): void {
    for (const sentinel of otherSentinels(this.#services, this.#state)) {
      const described = `sentinel ${sentinel.runId} ${addressOf(sentinel)}`;
      const was = this.#wasReachable.get(described);
      if (was === sentinel.isReachable) continue;
      this.#wasReachable.set(described, sentinel.isReachable);
      const channel = !sentinel.isReachable ? DOWN : was === undefined ? '+sentinel' : '-sdown';
      for (const master of masters) this.#publish(channel, `${described} @ ${master.name} ${addressOf(master)}`);
    }
  }
}

export function addressOf({ host, port }: Pick<Master, 'host' | 'port'>): string {
  return `${host} ${port}`;
}

interface Audience {
  readonly accepts?: (topic: string) => boolean;
  readonly except?: (topic: string) => ReadonlySet<Subscriber>;
}

/** Publishes to this node's subscribers of the topics that `accepts` returns true for. */
export function publishTo(subscriptions: Subscriptions, { accepts = () => true, except }: Audience): Publish {
  return (channel, message) => {
    const args = [Buffer.from(channel), Buffer.from(message)] as const;
    for (const topic of subscriptions.topicsOf(args[0]).filter(accepts))
      subscriptions.deliver(topic, args, except?.(topic));
  };
}

const WATCHED = new WeakSet<Subscriptions>();

/**
 * Publishes master events on the client port for as long as a subscriber wants them. Call it with the channels or
 * patterns of each new subscription on that port.
 */
export function watchMasters(services: Services, names: readonly string[]): void {
  const { subscriptions, runtime, config } = services;
  // An application that subscribes to `*` expects only its own messages, so a pattern must contain `+`.
  const accepts = (topic: string): boolean => topic.includes('+') && subscriptions.interestedIn(topic).has(config.id);
  const isWanted = (): boolean =>
    [SWITCH_MASTER, DOWN].some((channel) => subscriptions.topicsOf(Buffer.from(channel)).some(accepts));
  if (config.clientPortSentinel === 'no' || WATCHED.has(subscriptions)) return;
  if (!names.some((name) => name.includes('+')) || !isWanted()) return;
  WATCHED.add(subscriptions);
  const events = new MasterEvents(services, publishTo(subscriptions, { accepts }));
  const check = (): void => {
    if (!isWanted()) return void WATCHED.delete(subscriptions);
    events.check(mastersOf(services));
    runtime.timers.set(CHECK_MS, check);
  };
  runtime.timers.set(CHECK_MS, check);
}
