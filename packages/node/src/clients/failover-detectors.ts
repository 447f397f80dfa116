/**
 * Decides which `+switch-master` events ioredis gets. Its failover detector drops the data connection at any such event,
 * whatever name it is for, and then resends the unanswered commands. A restart of any node moves some names, and moves
 * them back later. But every node serves every database, so a client has to leave only when its own node is lost.
 */
import { directPortOf } from '../commands/cluster/cluster-ports.ts';
import type { Granted } from '../commands/grants.ts';
import { addressOf, SWITCH_MASTER } from '../commands/sentinel/events.ts';
import { type Master, usableMembers } from '../commands/sentinel/masters.ts';
import { clientHostOf, isIoredis, type Referral, type SentinelState } from '../messaging/sentinel-state.ts';
import { CHANNEL, type Subscriber } from '../messaging/subscriptions.ts';
import type { ClientRegistry } from '../sessions/client-registry.ts';
import type { Session } from '../sessions/session.ts';

type Services = Granted<'membership'>;

const TOPIC = CHANNEL + SWITCH_MASTER;
/**
 * How often this node withdraws the referrals of client hosts that have no connection to it. A referral records that an
 * ioredis client on a host was sent to a member for a master name.
 */
const PRUNE_MS = 5000;

export class FailoverDetectors {
  readonly #services: Services;
  readonly #clients: ClientRegistry<Session>;
  readonly #state: SentinelState;
  /** Maps each member to the address and the referrals that it had when it was last usable. */
  readonly #known = new Map<string, { readonly address: string; readonly referrals: readonly Referral[] }>();
  #prunedMs = 0;

  constructor(services: Services, clients: ClientRegistry<Session>, state: SentinelState) {
    this.#services = services;
    this.#clients = clients;
    this.#state = state;
  }

  /** Returns the ioredis failover detectors among the topic's subscribers. They get their events only from `check`. */
  subscribersOf(topic: string): ReadonlySet<Subscriber> {
    const referrals = topic === TOPIC ? [...this.#known.values()].flatMap((each) => each.referrals) : [];
    return new Set(this.#detectorsOf(referrals).map(({ subscriber }) => subscriber as Subscriber));
  }

  /**
   * Sends `+switch-master` to the clients that were referred to a member which is no longer usable. The event is sent
   * once their master name points to another node.
   */
  check(masters: readonly Master[]): void {
    const usable = usableMembers(this.#services);
    for (const member of usable) {
      const address = addressOf({ host: member.host, port: directPortOf(this.#services, member) ?? member.port });
      this.#known.set(member.id, { address, referrals: this.#state.referralsTo(member.id) });
    }
    for (const [id, { address, referrals }] of this.#known) {
      if (usable.some((member) => member.id === id)) continue;
      const moved = masters.filter((master) => !master.isDown && !master.isInterim && master.id !== id);
      for (const master of moved) {
        const items = ['message', SWITCH_MASTER, `${master.name} ${address} ${addressOf(master)}`];
        for (const { subscriber } of this.#detectorsOf(referrals.filter(({ name }) => name === master.name)))
          subscriber?.push({ kind: 'push', items }, TOPIC);
      }
      const left = referrals.filter(({ name }) => !moved.some((master) => master.name === name));
      if (left.length === 0) this.#known.delete(id);
      else this.#known.set(id, { address, referrals: left });
    }
    this.#prune();
  }

  #detectorsOf(referrals: readonly Referral[]): readonly Session[] {
    if (referrals.length === 0) return [];
    const hosts = new Set(referrals.map(({ host }) => host));
    return [...this.#clients.sessions()].filter(
      (session) =>
        session.sentinel !== undefined &&
        session.subscriber?.names[CHANNEL].has(SWITCH_MASTER) &&
        isIoredis(session) &&
        hosts.has(clientHostOf(session)),
    );
  }

  #prune(): void {
    const { runtime, config } = this.#services;
    const nowMs = runtime.clock.monotonicMs();
    if (nowMs - this.#prunedMs < PRUNE_MS || this.#state.referralsTo(config.id).length === 0) return;
    this.#prunedMs = nowMs;
    const sessions = [...this.#clients.sessions()].filter(({ sentinel }) => sentinel === undefined);
    this.#state.keepReferralsOf(new Set(sessions.map(clientHostOf)));
  }
}
