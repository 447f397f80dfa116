/**
 * Membership: the table of members that every node keeps, and the gossip that brings all tables together.
 *
 *   each second:  own heartbeat + 1;  gossip(table) ──► a random live member ──► gossip-reply(its table);  both join
 *
 * Every few rounds the node also contacts a seed and a silent member, so that partitions merge and returning members
 * are found. Invariants:
 * - only this node raises its own heartbeat, and never lowers it; the caller supplies a durable incarnation that grows
 *   with each start;
 * - a node that hears that it is suspected answers with a newer heartbeat at once;
 * - names that are not allowed (not in the ring) never enter the table, and the table is bounded;
 * - time in which this node did not run is no evidence against others.
 * Gossip is never used to route a request.
 */
import type { BackgroundDependencies } from '../background.ts';
import type { Millis } from '../effects.ts';
import type { GossipMessage, GossipReplyMessage, MemberDigest, NodeId } from '../wire/messages.ts';
import { PauseDetector } from '../pause-detector.ts';
import { below } from '../random.ts';
import { confirmationsNeeded, judge, patience } from './failure-detector.ts';
import {
  compareAge,
  digestOf,
  type Evidence,
  isOfOtherLife,
  joinMember,
  type MemberAddress,
  type MemberView,
  unheardMember,
  vetted,
} from './member.ts';
import { type MembershipOptions, resolveMembershipOptions } from './options.ts';
import type { ReportedStability } from './stability.ts';

export interface MembershipDependencies extends BackgroundDependencies {
  readonly self: MemberAddress & {
    readonly incarnation: number;
    /** The random number that identifies this start of the node: see MemberDigest. Default: a new random number. */
    readonly life?: number;
    readonly health?: string;
  };
  /** The members of the ring; this node may be among them. */
  readonly members: readonly MemberAddress[];
  /** The members that this node keeps contacting, even if they seem dead. Default: all of `members`. */
  readonly seeds?: readonly NodeId[];
  /** Whether a node may be added to the membership table. By default, only the nodes in `members` may. */
  readonly allowed?: (id: NodeId) => boolean;
  /** Called when a member's state, incarnation, address or health has changed, but not for a new heartbeat alone. */
  readonly onChange?: (member: MemberView, before: MemberView | undefined) => void;
  /**
   * Called when another member knows a later incarnation of this node, or another start (`life`) with the same
   * incarnation. Then this node's directory is an old copy, or another process runs under its name. Also called when a
   * member reports that this node has left in its current incarnation. The other members ignore this node until it
   * takes a greater incarnation.
   */
  readonly onNewerSelf?: (incarnation: number, life: number) => void;
  /**
   * Returns a member's latest incarnation and `life` (the random id of its start), as this node knew them before this
   * node started. Gossip reports both to all members, including that member itself.
   */
  readonly knownLife?: (id: NodeId) => Pick<MemberDigest, 'incarnation' | 'life'> | undefined;
  /** Returns the nodes for which this node keeps hints. Each gossip message carries the list; `to` is the receiver. */
  readonly keeping?: (to: NodeId) => readonly NodeId[];
  /** Called when the member `from` reports the nodes for which it keeps hints. */
  readonly onKeeping?: (from: NodeId, keeping: readonly NodeId[], now: Millis) => void;
  /** Returns the members to gossip with in each round, in addition to the randomly chosen members. */
  readonly curious?: () => readonly NodeId[];
  /** The digest of this node's keyspace table. Sent with each message. */
  readonly keyspaces?: () => string;
  /**
   * Returns this node's ring epoch, its stable time, and its progress in advancing that time. Sent with each message.
   */
  readonly stability?: () => ReportedStability;
  readonly options?: MembershipOptions;
}

const LIVES = 0xffff_ffff;
const UNTOLD: ReportedStability = { ringEpoch: 0, steps: [], stable: 0 };

export class Membership {
  readonly counters = { rounds: 0, received: 0, ignored: 0, refutations: 0, suspicions: 0, deaths: 0, returns: 0 };
  readonly #deps: MembershipDependencies;
  readonly #options: Required<MembershipOptions>;
  /** The other members, by name. */
  readonly #table = new Map<NodeId, MemberView>();
  #seeds: readonly NodeId[] = [];
  #allowed: (id: NodeId) => boolean = () => false;
  /** The members that were told, in this node's last message to them, that this node keeps hints for them. */
  readonly #told = new Set<NodeId>();
  #self: MemberView;
  #evidence: Evidence;
  readonly #pauses: PauseDetector;
  #nextRoundMs: Millis = 0;

  constructor(dependencies: MembershipDependencies) {
    const { self, members } = dependencies;
    this.#deps = dependencies;
    this.#options = resolveMembershipOptions(dependencies.options);
    this.#pauses = new PauseDetector(2 * this.#options.gossipIntervalMs);
    this.#self = {
      ...unheardMember(self, 0),
      incarnation: self.incarnation,
      life: self.life ?? 1 + below(dependencies.random, LIVES),
      heartbeat: 1,
      health: self.health ?? 'OK',
    };
    this.#evidence = this.#weighEvidence();
    this.membersChanged(members, 0);
  }

  /** Call this when the ring's members change. New members start as unknown, and removed ones are forgotten. */
  membersChanged(members: readonly MemberAddress[], now: Millis): void {
    const { seeds, allowed, knownLife } = this.#deps;
    const ids = new Set(members.map((member) => member.id));
    this.#allowed = allowed ?? ((id) => ids.has(id));
    this.#seeds = (seeds ?? [...ids]).filter((id) => id !== this.#self.id);
    for (const id of [...this.#table.keys()]) if (!this.#allowed(id)) this.#table.delete(id);
    for (const member of members) {
      if (member.id === this.#self.id || this.#table.has(member.id)) continue;
      this.#table.set(member.id, { ...unheardMember(member, now), ...knownLife?.(member.id) });
    }
    this.#evidence = this.#weighEvidence();
  }

  /** All members as seen from here, this node first. */
  members(): readonly MemberView[] {
    return [this.#self, ...this.#table.values()];
  }

  member(id: NodeId): MemberView | undefined {
    return id === this.#self.id ? this.#self : this.#table.get(id);
  }

  /** Sets this node's own health, which gossip then reports to the other members. */
  setHealth(health: string): void {
    if (health === this.#self.health) return;
    const before = this.#self;
    // Raise the heartbeat so that other members adopt the new health. They assume that two digests with the same
    // incarnation and heartbeat differ only in whether the member is considered alive.
    this.#self = { ...before, health, heartbeat: before.heartbeat + 1 };
    this.#deps.onChange?.(this.#self, before);
  }

  /**
   * Runs a gossip round if one is due. The first call starts the rounds, and each round schedules the next by `wakeAt`.
   */
  tick(now: Millis): void {
    this.#forgivePause(now);
    this.#pauses.running(now);
    if (now < this.#nextRoundMs) return;
    this.#nextRoundMs = now + this.#options.gossipIntervalMs;
    this.#judgeAll(now);
    this.#round(now);
    this.#deps.out.wakeAt(this.#nextRoundMs);
  }

  receive(from: NodeId, message: GossipMessage | GossipReplyMessage, now: Millis): void {
    if (from === this.#self.id || !this.#allowed(from)) {
      this.counters.ignored++;
      return;
    }
    this.counters.received++;
    for (const digest of message.members) this.#absorb(digest, now);
    this.#deps.onKeeping?.(from, message.keeping, now);
    if (message.kind !== 'gossip') return;
    this.#deps.out.send(from, { kind: 'gossip-reply', stream: message.stream, ...this.#account(from) });
  }

  /** Call this when a connection to the member opens. The node gossips with the member at once. */
  reachable(member: NodeId): void {
    if (member !== this.#self.id && this.#allowed(member)) this.#greet(member);
  }

  /** Tells a reachable member that this node keeps hints for it, unless the last message to the member said so. */
  keepsFor(member: NodeId): void {
    if (!this.#told.has(member)) this.reachable(member);
  }

  #round(now: Millis): void {
    this.#self = { ...this.#self, heartbeat: this.#self.heartbeat + 1, movedAtMs: now };
    const round = ++this.counters.rounds;
    const targets = new Set<NodeId>();
    // Always gossip with a live member, and contact suspect or dead members only in addition. Otherwise live members
    // would hear less from each other when a member dies.
    this.#pick(this.#inState('alive'), targets);
    if (round % this.#options.seedEveryRounds === 0) this.#pick(this.#seeds, targets);
    if (targets.size === 0 || round % this.#options.silentEveryRounds === 0) {
      this.#pick(this.#inState('suspect', 'dead'), targets);
    }
    for (const target of this.#deps.curious?.() ?? []) targets.add(target);
    for (const target of targets) this.#greet(target);
  }

  #greet(target: NodeId): void {
    this.#deps.out.send(target, { kind: 'gossip', stream: this.#deps.nextStream(), ...this.#account(target) });
  }

  /** Builds the content of a gossip message to the member. */
  #account(to: NodeId): Omit<GossipMessage, 'kind' | 'stream'> {
    const members = this.members().map(digestOf);
    const keeping = this.#deps.keeping?.(to) ?? [];
    if (keeping.includes(to)) this.#told.add(to);
    else this.#told.delete(to);
    const { keyspaces, stability } = this.#deps;
    return { members, keeping, keyspaces: keyspaces?.() ?? '', ...(stability?.() ?? UNTOLD) };
  }

  #inState(...states: readonly MemberView['state'][]): readonly NodeId[] {
    return [...this.#table.values()].filter(({ state }) => states.includes(state)).map(({ id }) => id);
  }

  #pick(names: readonly NodeId[], into: Set<NodeId>): void {
    const name = names[below(this.#deps.random, names.length)];
    if (name !== undefined) into.add(name);
  }

  #absorb(digest: MemberDigest, now: Millis): void {
    if (digest.id === this.#self.id) return this.#hearOfSelf(digest);
    const held = this.#table.get(digest.id);
    if (held === undefined && (!this.#allowed(digest.id) || this.#table.size >= this.#options.membersMax - 1)) {
      this.counters.ignored++;
      return;
    }
    const heard = vetted(digest, this.#evidence);
    this.#put(held === undefined ? { ...heard, movedAtMs: now } : joinMember(held, heard, now, this.#evidence));
  }

  /**
   * Handles what another member reports about this node. If that member suspects this node, this node raises its
   * heartbeat above the suspected one, so that its next message refutes the suspicion.
   */
  #hearOfSelf(heard: MemberDigest): void {
    const age = compareAge(heard, this.#self);
    const saidToHaveLeft = age > 0 && heard.state === 'left';
    const isNewer = heard.incarnation > this.#self.incarnation;
    if (isNewer || saidToHaveLeft || isOfOtherLife(heard, this.#self)) {
      return this.#deps.onNewerSelf?.(heard.incarnation, heard.life);
    }
    const accused = heard.state !== 'alive' || heard.suspectedBy.length > 0;
    if (age < 0 || (age === 0 && !accused)) return;
    this.counters.refutations++;
    this.#self = { ...this.#self, heartbeat: Math.max(this.#self.heartbeat, heard.heartbeat) + 1 };
  }

  #put(member: MemberView): void {
    const before = this.#table.get(member.id);
    if (before === member) return;
    this.#table.set(member.id, member);
    if (before === undefined || before.state === 'left' || member.state === 'left')
      this.#evidence = this.#weighEvidence();
    if (before !== undefined && !differsInSubstance(before, member)) return;
    this.#count(before, member);
    this.#deps.onChange?.(member, before);
  }

  #count(before: MemberView | undefined, member: MemberView): void {
    if (before?.state === member.state) return;
    if (member.state === 'suspect') this.counters.suspicions++;
    if (member.state === 'dead') this.counters.deaths++;
    if (member.state === 'alive' && before !== undefined) this.counters.returns++;
  }

  #judgeAll(now: Millis): void {
    const judgement = {
      now,
      self: this.#self.id,
      ...patience(this.#table.size + 1, this.#options),
      evidence: this.#evidence,
    };
    for (const member of this.#table.values()) this.#put(judge(member, judgement));
  }

  /**
   * Subtracts the time in which this node was not running from the time for which each member has been silent. This
   * applies at the first tick, and after a pause of the process.
   */
  #forgivePause(now: Millis): void {
    const pauseMs = this.#pauses.check(now, -Infinity);
    if (pauseMs === 0) return;
    for (const member of this.#table.values())
      this.#table.set(member.id, { ...member, movedAtMs: Math.min(now, member.movedAtMs + pauseMs) });
  }

  #weighEvidence(): Evidence {
    let members = 1;
    for (const member of this.#table.values()) if (member.state !== 'left') members++;
    return {
      confirmations: confirmationsNeeded(members),
      suspectedByMax: this.#options.suspectedByMax,
      known: (id) => id === this.#self.id || this.#table.has(id),
    };
  }
}

function differsInSubstance(a: MemberView, b: MemberView): boolean {
  return (
    a.state !== b.state ||
    a.incarnation !== b.incarnation ||
    a.health !== b.health ||
    a.host !== b.host ||
    a.port !== b.port ||
    a.peerPort !== b.peerPort
  );
}
