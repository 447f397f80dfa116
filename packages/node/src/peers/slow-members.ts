/**
 * Shares which members are slow, so that all nodes choose the same coordinators (decision 0043). A member is slow while
 * any node finds it so (peer-health.ts). That node reports it to all others at once, and again every second.
 *
 * A node that has heard such a report also tells the slow member itself, before it sends it anything else. So a slow
 * primary that answers a pre-read of its substitute has already stopped coordinating, and starts again only after the
 * substitute has stopped. A node that is slow itself substitutes for no slow one. It passes no report on, because it
 * would withdraw it late.
 *
 * A node can also cede some portions of the slots (cluster/primary-ramp.ts). All of this then holds for those slots alone.
 */
import { isDeepStrictEqual } from 'node:util';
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
/**
 * On the wire: docs/internals/protocol.md "Ceded portions". A power of two would coincide with the ranges of a new
 * ring.
 */
export const PORTIONS = 7;
const PORTION_BLOCK_SLOTS = 64;
/** A slow member is passed over in more portions than there are. */
const SLOW = Infinity;

/** By member, in how many portions it is passed over. */
type Verdicts = ReadonlyMap<string, number>;

/** A member that cedes `n` portions cedes those below `n`. */
export function portionOf(slot: number): number {
  return Math.floor(slot / PORTION_BLOCK_SLOTS) % PORTIONS;
}

export interface SlowMembersDependencies extends Omit<PeerHealthDependencies, 'probe' | 'changed'> {
  readonly log: Runtime['log'];
  readonly send: (to: string, message: Message) => void;
  readonly nextStream: () => number;
  /** Called when an answer of `portionsOf` has changed, with the members that have become slow. */
  readonly changed: (slowed: readonly string[]) => void;
}

interface Report {
  readonly verdicts: Verdicts;
  readonly atMs: number;
}

export class SlowMembers {
  /** When a report last differed from its sender's previous one, monotonic ms. */
  changedMs = -Infinity;
  /** Rises whenever an answer of `portionsOf` has changed. */
  version = 0;
  readonly counters = { probes: 0, passedOver: 0 };
  readonly #deps: SlowMembersDependencies;
  readonly #health: PeerHealth;
  readonly #peers = new Set<string>();
  /** The incarnation with which each peer last connected. */
  readonly #incarnations = new Map<string, number | undefined>();
  readonly #reports = new Map<string, Report>();
  readonly #sinceMs = new Map<string, number>();
  readonly #repeat: NextStep;
  /** This node may be among them. */
  #verdicts: Verdicts = new Map();
  #ceded = 0;

  constructor(dependencies: SlowMembersDependencies) {
    this.#deps = dependencies;
    this.#repeat = new NextStep(dependencies.timers, () => this.#update(this.#own().size > 0, true));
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
    return this.#verdicts.size > 0 && this.#verdicts.get(member) === SLOW;
  }

  /** In how many portions of the slots other owners substitute for the member. */
  portionsOf(member: string): number {
    return this.#verdicts.get(member) ?? 0;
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

  /** The names of the members that are passed over in the slot, as one string. */
  passedOverIn(slot: number): string {
    let names = '';
    for (const member of this.#verdicts.keys()) if (portionOf(slot) < this.portionsOf(member)) names += `${member},`;
    return names;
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
    if (this.#verdicts.size > 0) this.#report(peer);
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

  /** Asks all members to pass this node over in so many portions. */
  cede(portions: number): void {
    if (portions === this.#ceded) return;
    this.#ceded = portions;
    this.#update(true);
  }

  busy(peer: string): void {
    this.#health.busy(peer);
  }

  receive(from: string, { slow, ceded = [] }: HealthMessage): void {
    if (from === this.#deps.self) return;
    const now = this.#deps.clock.monotonicMs();
    const verdicts = verdictsOf(slow, ceded);
    const isNews = !isDeepStrictEqual(verdicts, this.#reports.get(from)?.verdicts ?? new Map());
    if (verdicts.size === 0) this.#reports.delete(from);
    else this.#reports.set(from, { verdicts, atMs: now });
    if (!isNews) return;
    this.changedMs = now;
    this.#update(false);
  }

  stop(): void {
    this.#health.stop();
    this.#repeat.stop();
  }

  /** Combines all reports, and reports to all peers or only to those whose state has changed. */
  #update(toAll: boolean, isRepeat = false): void {
    const { self, clock, changed, log } = this.#deps;
    const before = this.#verdicts;
    const now = clock.monotonicMs();
    // The sender of a report that is not repeated is gone.
    for (const [from, { atMs }] of this.#reports) if (now - atMs > STEADY_MS) this.#reports.delete(from);
    const verdicts = this.#own();
    for (const report of this.#reports.values())
      for (const [member, portions] of report.verdicts)
        verdicts.set(member, Math.max(portions, verdicts.get(member) ?? 0));
    this.#verdicts = verdicts;
    const hasRecovered = before.get(self) === SLOW && !this.isSlow(self);
    for (const peer of this.#peers) {
      const isDue = (isRepeat || hasRecovered) && verdicts.has(peer);
      if (toAll || isDue || verdicts.get(peer) !== before.get(peer)) this.#report(peer);
    }
    if (verdicts.size > 0 && !this.#repeat.isDue) this.#repeat.after(REPEAT_MS);
    if (isDeepStrictEqual(verdicts, before)) return;
    this.version++;
    const slowed = slowIn(verdicts).filter((member) => before.get(member) !== SLOW);
    this.counters.passedOver += slowed.length;
    for (const member of slowed) {
      this.#sinceMs.set(member, now);
      log('info', 'member-slow', { member });
    }
    for (const member of slowIn(before).filter((member) => !this.isSlow(member))) {
      this.#sinceMs.delete(member);
      log('info', 'member-steady', { member });
    }
    this.changedMs = now;
    changed(slowed);
  }

  #own(): Map<string, number> {
    return verdictsOf(this.#health.slow, this.#ceded > 0 ? [{ node: this.#deps.self, portions: this.#ceded }] : []);
  }

  /** Returns the message's stream. */
  #report(to: string): number {
    const stream = this.#deps.nextStream();
    const verdicts = this.#own();
    if (this.#verdicts.has(to) && !this.isSlow(this.#deps.self)) verdicts.set(to, this.portionsOf(to));
    const ceded = [...verdicts].flatMap(([node, portions]) => (portions === SLOW ? [] : { node, portions }));
    this.#deps.send(to, { kind: 'health', stream, slow: slowIn(verdicts), ...(ceded.length > 0 && { ceded }) });
    return stream;
  }
}

function verdictsOf(slow: readonly string[], ceded: NonNullable<HealthMessage['ceded']>): Map<string, number> {
  const verdicts = new Map(ceded.map(({ node, portions }) => [node, portions]));
  for (const member of slow) verdicts.set(member, SLOW);
  return verdicts;
}

function slowIn(verdicts: Verdicts): readonly string[] {
  return [...verdicts.keys()].filter((member) => verdicts.get(member) === SLOW).sort();
}
