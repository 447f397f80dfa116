/**
 * `kvctl cluster force`: lets the remaining members continue alone, when the others are gone for good and too few are
 * left to agree on a ring without them.
 *
 *   force(generation, ring) ─► all who can be reached ─► each: ring and generation in one batch ─► connections anew, to that generation alone
 *
 * Members of different generations refuse each other (peers/handshake/handshake.ts). So if the others still run somewhere, they
 * neither bring a ring that they have decided meanwhile, nor adopt this one, in which they are not members.
 */
import type { WriteBatch } from '@kvd/lsm';
import type { ForceMessage, Millis } from '@kvd/replication';
import { forceMembers, Ring } from '@kvd/ring';
import type { Random, Timers } from '../../runtime/runtime.ts';
import { type Identity, saveIdentity } from '../identity.ts';
import type { Placement, RingChanged } from '../placement.ts';

/** The low bits of a generation are random, so that two sides that are both forced get different numbers. */
const CHANCE = 2 ** 20;
/** A member that was heard within this time is not gone. */
const SILENT_MS = 15_000;
/** The time allowed for the message to reach the other members. */
const REPORT_MS = 500;

export interface ForcedRingDependencies {
  readonly identity: Identity;
  readonly placement: Placement;
  readonly random: Random;
  readonly timers: Timers;
  /** Called when this node enters the generation. Nodes of other generations are unreachable from now on. */
  readonly began: (generation: number) => void;
}

/** What is known of the members when somebody wants to go on without some. */
export interface Presence {
  readonly reachable: (id: string) => boolean;
  /** For how long nobody has heard of the member. */
  readonly silentMs: (id: string) => Millis;
  /** Whether the member votes on the next ring (ring-votes.ts). */
  readonly mayVote: (id: string) => boolean;
}

/** What forcing the ring would do. */
export interface ForcedPlan {
  readonly staying: readonly string[];
  readonly lost: readonly string[];
  /** The number of slots of which no remaining member has a copy. Their keys are lost. */
  readonly slotsLost: number;
}

export class ForcedRing {
  readonly #deps: ForcedRingDependencies;
  #identity: Identity;
  /** The generation that is about to take effect. It may be on its way to the disk. */
  #next: { readonly generation: number; readonly epoch: number } | undefined;
  /** The generation that this node has last asked the others to enter. They do so before it. */
  #proposed = 0;
  /** The latest other generation that a peer has proved. */
  #other: { readonly peer: string; readonly generation: number } | undefined;

  constructor(dependencies: ForcedRingDependencies) {
    this.#deps = dependencies;
    this.#identity = dependencies.identity;
  }

  /** The identity as it is on disk. */
  get identity(): Identity {
    return this.#identity;
  }

  /** A peer that went on without this node, if one is known. Of two sides that were both forced, neither is left behind. */
  get leftBehindBy(): string | undefined {
    if (this.#other === undefined) return undefined;
    const own = Math.max(this.#identity.generation, this.#next?.generation ?? 0, this.#proposed);
    return Math.floor(this.#other.generation / CHANCE) > Math.floor(own / CHANCE) ? this.#other.peer : undefined;
  }

  noteGeneration(peer: string, generation: number): void {
    if (generation > (this.#other?.generation ?? 0)) this.#other = { peer, generation };
  }

  /** Throws if the ring must not be forced. */
  plan({ reachable, silentMs, mayVote }: Presence): ForcedPlan {
    const { self, ring } = this.#deps.placement;
    const ids = ring.members.map(({ id }) => id);
    const staying = ids.filter((id) => id === self || reachable(id));
    const lost = ids.filter((id) => !staying.includes(id));
    if (lost.length === 0 || staying.filter(mayVote).length * 2 > ids.length) {
      const todo = 'they can agree on a change: kvctl cluster lost NAME, for a member that is gone for good';
      throw new Error(`${staying.length} of ${ids.length} members can be reached from ${self}, and ${todo}`);
    }
    const present = lost.filter((id) => silentMs(id) < SILENT_MS);
    if (present.length > 0) {
      const who = `${present.join(', ')} ${present.length === 1 ? 'was' : 'were'}`;
      throw new Error(`${who} heard of within the last ${SILENT_MS / 1000} s: try again if it is really gone`);
    }
    let slotsLost = 0;
    for (const { from, to } of ring.runs())
      if (!ring.holders(from).some((id) => staying.includes(id))) slotsLost += to - from + 1;
    return { staying, lost, slotsLost };
  }

  /** `send` gives the message to a member. */
  force(
    { staying }: ForcedPlan,
    encode: (next: Ring) => Uint8Array,
    send: (to: string, message: Omit<ForceMessage, 'stream'>) => void,
  ): void {
    const { placement, random, timers } = this.#deps;
    const ring = encode(forceMembers(placement.ring, (id) => staying.includes(id)));
    const earlier = Math.floor(this.#identity.generation / CHANCE);
    const generation = (earlier + 1) * CHANCE + (random.uint32() % CHANCE);
    this.#proposed = generation;
    const message = { kind: 'force', generation, ring } as const;
    for (const id of staying) if (id !== placement.self) send(id, message);
    timers.set(REPORT_MS, () => this.take(message));
  }

  take({ generation, ring: bytes }: Pick<ForceMessage, 'generation' | 'ring'>): void {
    if (generation <= this.#identity.generation) return;
    const ring = Ring.decode(bytes);
    this.#next = { generation, epoch: ring.epoch };
    this.#deps.placement.adopt(ring);
  }

  /** Saves the new generation in the batch that stores the ring. */
  prepare({ after }: RingChanged, batch: WriteBatch): void {
    if (after.epoch === this.#next?.epoch) saveIdentity(this.#nextIdentity(this.#next.generation), batch);
  }

  /** Call this before all other listeners: no node of the previous generation may hear of the ring. */
  ringChanged({ after }: RingChanged): void {
    if (after.epoch !== this.#next?.epoch) return;
    const { generation } = this.#next;
    this.#next = undefined;
    this.#identity = this.#nextIdentity(generation);
    this.#deps.began(generation);
  }

  #nextIdentity(generation: number): Identity {
    return { ...this.#identity, generation };
  }
}
