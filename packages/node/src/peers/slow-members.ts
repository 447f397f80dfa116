/**
 * Shares which members are slow, so that all nodes choose the same coordinators (decision 0043). A member is slow while
 * any node finds it so (peer-health.ts). That node reports it to all others at once, and again every second.
 *
 * A node that has heard such a report also tells the slow member itself, before it sends it anything else. So a slow
 * primary that answers a pre-read of its substitute has already stopped coordinating, and starts again only after the
 * substitute has stopped. A node that is slow itself substitutes for no slow one. It passes no report on, because it
 * would withdraw it late.
 */
import type { HealthMessage, Message } from '@kvd/replication';
import { NextStep } from '../runtime/next-step.ts';
import type { Runtime } from '../runtime/runtime.ts';
import { PeerHealth, type PeerHealthDependencies, STEADY_MS } from './peer-health.ts';

const REPEAT_MS = 1000;
/** In multiples of the limit for slow replies: 20 and 800 ms on a quiet cluster. */
const LATE = 0.5;
const PATIENCE = 20;
/** Less than the 2 s after which a pre-read is useless. */
const LONG_WAIT_MAX_MS = 1800;

export interface SlowMembersDependencies
  extends Pick<PeerHealthDependencies, 'self' | 'limitMinMs' | 'cpu' | 'clock' | 'timers' | 'hasUnread' | 'sampled'> {
  readonly log: Runtime['log'];
  readonly send: (to: string, message: Message) => void;
  readonly nextStream: () => number;
  /** Called when `names` has changed, with the members that are new in it. */
  readonly changed: (slowed: readonly string[]) => void;
}

interface Report {
  readonly slow: readonly string[];
  readonly atMs: number;
}

export class SlowMembers {
  /** The slow members, sorted. This node may be one of them. */
  names: readonly string[] = [];
  /** When a report last differed from its sender's previous one, monotonic ms. */
  changedMs = -Infinity;
  readonly counters = { probes: 0, passedOver: 0 };
  readonly #deps: SlowMembersDependencies;
  readonly #health: PeerHealth;
  readonly #peers = new Set<string>();
  /** The incarnation with which each peer last connected. */
  readonly #incarnations = new Map<string, number | undefined>();
  readonly #reports = new Map<string, Report>();
  readonly #sinceMs = new Map<string, number>();
  readonly #repeat: NextStep;

  constructor(dependencies: SlowMembersDependencies) {
    this.#deps = dependencies;
    this.#repeat = new NextStep(dependencies.timers, () => this.#update(this.#health.slow.length > 0, true));
    this.#health = new PeerHealth({
      ...dependencies,
      probe: (member) => {
        this.counters.probes++;
        return this.#report(member);
      },
      changed: () => {
        this.changedMs = dependencies.clock.monotonicMs();
        this.#update(true);
      },
    });
  }

  isSlow(member: string): boolean {
    return this.names.length > 0 && this.names.includes(member);
  }

  /** Whether the member is measured, and answers as quickly as the others or has announced long work. */
  isResponsive(member: string): boolean {
    return this.#health.has(member) && !this.isSlow(member);
  }

  /** For how long each slow member has been so. */
  durationsMs(): Record<string, number> {
    const now = this.#deps.clock.monotonicMs();
    return Object.fromEntries([...this.#sinceMs].map(([member, sinceMs]) => [member, Math.round(now - sinceMs)]));
  }

  longWorkMs(now: number): number {
    return this.#health.longWorkMs(now);
  }

  get isAnyBusy(): boolean {
    return this.#health.isAnyBusy;
  }

  /** The silence after which a read asks one more owner. */
  get lateMs(): number {
    return LATE * this.#health.limitMs;
  }

  /** The silence after which a request gives up something to go on without a member. */
  get patienceMs(): number {
    return Math.min(PATIENCE * this.#health.limitMs, LONG_WAIT_MAX_MS);
  }

  /** For members of this data centre. */
  connected(peer: string, incarnation: number | undefined): void {
    const hasRestarted = (this.#incarnations.get(peer) ?? incarnation) !== incarnation;
    this.#incarnations.set(peer, incarnation);
    this.#peers.add(peer);
    this.#health.add(peer, hasRestarted);
    if (this.names.length > 0) this.#report(peer);
  }

  disconnected(peer: string): void {
    this.#peers.delete(peer);
    this.#health.remove(peer);
  }

  /** Call it for every message to another node. */
  sent(to: string, message: Message): void {
    const { kind } = message;
    const isSample = kind === 'fetch' || (kind === 'replicate' && message.purpose === 'write');
    if (isSample || kind === 'forward-batch' || kind === 'lease') this.asked(to, message.stream, isSample);
  }

  asked(member: string, stream: number, isSample: boolean): void {
    if (this.#peers.size > 0) this.#health.asked(member, stream, isSample);
  }

  answered(member: string, stream: number): void {
    this.#health.answered(member, stream);
  }

  /** While true, this node counts as slow, because it asks to be passed over. */
  setAvoided(isAvoided: boolean): void {
    this.#health.setAvoided(isAvoided);
  }

  busy(peer: string): void {
    this.#health.busy(peer);
  }

  receive(from: string, { slow }: HealthMessage): void {
    if (from === this.#deps.self) return;
    const now = this.#deps.clock.monotonicMs();
    const isNews = !areEqual(slow, this.#reports.get(from)?.slow ?? []);
    if (slow.length === 0) this.#reports.delete(from);
    else this.#reports.set(from, { slow, atMs: now });
    if (!isNews) return;
    this.changedMs = now;
    this.#update(false);
  }

  stop(): void {
    this.#health.stop();
    this.#repeat.stop();
  }

  /** Works out `names`, and reports to all peers or only to those whose state has changed. */
  #update(toAll: boolean, isRepeat = false): void {
    const { self, clock, changed, log } = this.#deps;
    const before = this.names;
    const now = clock.monotonicMs();
    // The sender of a report that is not repeated is gone.
    for (const [from, { atMs }] of this.#reports) if (now - atMs > STEADY_MS) this.#reports.delete(from);
    const names = [...new Set([...this.#reports.values(), this.#health].flatMap(({ slow }) => slow))].sort();
    this.names = names;
    const hasRecovered = before.includes(self) && !names.includes(self);
    for (const peer of this.#peers) {
      const isSlow = names.includes(peer);
      if (toAll || isSlow !== before.includes(peer) || ((isRepeat || hasRecovered) && isSlow)) this.#report(peer);
    }
    if (names.length > 0 && !this.#repeat.isDue) this.#repeat.after(REPEAT_MS);
    if (areEqual(names, before)) return;
    const slowed = names.filter((name) => !before.includes(name));
    this.counters.passedOver += slowed.length;
    for (const member of slowed) {
      this.#sinceMs.set(member, now);
      log('info', 'member-slow', { member });
    }
    for (const member of before.filter((name) => !names.includes(name))) {
      this.#sinceMs.delete(member);
      log('info', 'member-steady', { member });
    }
    this.changedMs = now;
    changed(slowed);
  }

  /** Returns the message's stream. */
  #report(to: string): number {
    const stream = this.#deps.nextStream();
    const own = this.#health.slow;
    const slow = this.isSlow(to) && !this.isSlow(this.#deps.self) && !own.includes(to) ? [...own, to] : own;
    this.#deps.send(to, { kind: 'health', stream, slow });
    return stream;
  }
}

function areEqual(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((name) => b.includes(name));
}
