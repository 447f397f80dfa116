/**
 * What a read coordinator knows of one request in flight: whom it has asked and what they said. Entries are reused: `begin`
 * fills one, `clear` lets go of the bytes it held.
 */
import type { Millis, Reachability } from '../effects.ts';
import type { ConflictRule } from '../keyspaces/settings.ts';
import type { Consistency, NodeId, ReadOutcome, RequestHeader } from '../messages.ts';
import { ReadTally, type ReplicaRole } from '../quorum.ts';
import type { VersionVector } from '../version-vector.ts';
import type { Answer } from './read-repair.ts';

export interface ReadRequest {
  /** Not 0, and not in use: the driver must not give one again while replies to its earlier use may still come. */
  readonly stream: number;
  readonly header: RequestHeader;
  readonly consistency: Consistency;
  readonly address: Uint8Array;
  /** The owners: the first N of the slot's row. */
  readonly row: readonly NodeId[];
  /** For a strict read while the slot moves: the two rows of its writers. W owners in each must hold the answer. */
  readonly rows?: readonly (readonly NodeId[])[] | undefined;
  /** The nodes that may answer in place of owners, nearest first. May include this node. Unused in strict mode. */
  readonly fallbacks: readonly NodeId[];
  /** This node is in the row: it asks itself first. */
  readonly isOwner: boolean;
  /** Ask all owners, to find those that are behind; the caller decides how often. */
  readonly repair: boolean;
  /**
   * What the answer must include. Replicas are asked until their merged records have seen all of it, or the read fails.
   */
  readonly includes?: VersionVector;
  /**
   * What becomes of concurrent values.
   * @default 'siblings'
   */
  readonly rule?: ConflictRule;
  /** Called once. */
  readonly done: (outcome: ReadOutcome) => void;
}

/** The request of a free entry. The entry must not keep its last request alive. */
const NO_REQUEST = Object.freeze({ stream: 0, row: [], fallbacks: [] }) as unknown as ReadRequest;

/** One node that was chosen. `given`: has been sent `record`, the answer of a strict read, and is
 * to say that it holds it. `answered` and `lost` are final, save that an answer may come from one believed lost. */
export interface Asked extends Answer {
  state: 'chosen' | 'sent' | 'answered' | 'given' | 'lost';
  askedMs: Millis;
  role: ReplicaRole;
  record: Uint8Array | undefined;
}

export class ReadEntry {
  request: ReadRequest = NO_REQUEST;
  startedAt: Millis = 0;
  deadline: Millis = 0;
  /** When the next owner is asked beside those that are late. */
  hedgeAt: Millis = Infinity;
  /** When fallbacks are asked in place of silent owners. Infinity if that is done or will never happen. */
  standInAt: Millis = Infinity;
  /** The one deadline that is in force; see DeadlineQueue. */
  wakeAt: Millis = Infinity;
  finished: boolean = false;
  /** Some node refused; tells a refused read from an unreachable one. */
  refused: boolean = false;
  /** Nodes that cannot read what they hold of the record, in words. */
  damagedAt: string = '';
  /** Some node is in another generation of the database, or uses another ring. */
  isOutdated: boolean = false;
  /** The number of owners that refused because they are being filled. */
  filling: number = 0;
  /** Bytes of the answers that it holds. */
  heldBytes: number = 0;
  /** An answer was dropped because there was no room. */
  isCrowdedOut: boolean = false;
  /** The answer given, updated by late answers. In a strict read, also the answer that owners are given first. */
  merged: Uint8Array | undefined;
  /** A strict read has its answer, and waits until W owners hold it. */
  isSettling: boolean = false;
  readonly tally = new ReadTally();
  asked: Asked[] = [];
  #nextOwner = 0;
  /** Owners that are being filled were passed over: they are asked when there is nobody else. */
  #hasPassedOver = false;
  #nextFallback = 0;

  /** `hedgeAfterMs`: silence after which one owner more is asked. */
  begin(request: ReadRequest, now: Millis, hedgeAfterMs: Millis, standInAfterMs: Millis): void {
    const { header, consistency, fallbacks } = request;
    const timeoutMs = Math.min(header.remainingMs, consistency.timeoutMs);
    this.request = request;
    this.startedAt = now;
    this.deadline = now + timeoutMs;
    this.hedgeAt = now + hedgeAfterMs;
    const mayStandIn = this.sloppy && fallbacks.length > 0;
    this.standInAt = mayStandIn ? now + Math.min(standInAfterMs, timeoutMs / 2) : Infinity;
    this.wakeAt = Infinity;
    this.finished = false;
    this.isSettling = false;
    this.refused = false;
    this.damagedAt = '';
    this.isOutdated = false;
    this.filling = 0;
    this.isCrowdedOut = false;
    this.#nextOwner = request.isOwner ? -1 : 0;
    this.#hasPassedOver = false;
    this.#nextFallback = 0;
    this.tally.reset(consistency);
  }

  clear(): void {
    this.request = NO_REQUEST;
    this.asked = [];
    this.merged = undefined;
    this.heldBytes = 0;
  }

  get stream(): number {
    return this.request.stream;
  }

  get sloppy(): boolean {
    return this.request.consistency.mode === 'sloppy';
  }

  /** All that were asked have answered or never will. */
  get settled(): boolean {
    return this.asked.every((asked) => asked.state === 'answered' || asked.state === 'lost');
  }

  get mayAskOwner(): boolean {
    return this.#nextOwner < this.request.row.length || this.#hasPassedOver;
  }

  answers(): readonly Asked[] {
    return this.asked.filter(({ state }) => state === 'answered' || state === 'given');
  }

  /** The nodes that hold the record or may still store it. */
  able(): readonly Asked[] {
    return this.asked.filter(({ state }) => state !== 'lost');
  }

  noteDamage(node: NodeId): void {
    this.damagedAt += this.damagedAt === '' ? node : `, ${node}`;
  }

  find(node: NodeId): Asked | undefined {
    return this.asked.find((asked) => asked.node === node);
  }

  /**
   * Chooses the next reachable owner: this node first, then in row order, and owners whose copies lack data last. False
   * if there is none.
   */
  chooseOwner(self: NodeId, reach: Reachability): boolean {
    const { row } = this.request;
    while (this.#nextOwner < row.length) {
      const index = this.#nextOwner++;
      const node = index < 0 ? self : (row[index] as NodeId);
      if (node !== self && reach.isFilling?.(node) === true) this.#hasPassedOver = true;
      else if ((node === self || reach.reachable(node)) && this.#choose(node, 'owner')) return true;
    }
    if (!this.#hasPassedOver) return false;
    for (const node of row) if (reach.reachable(node) && this.#choose(node, 'owner')) return true;
    this.#hasPassedOver = false;
    return false;
  }

  /** Any owner of that row that can be reached and has no part in the read yet. False if there is none. */
  chooseOwnerOf(row: readonly NodeId[], self: NodeId, reach: Reachability): boolean {
    return row.some((node) => (node === self || reach.reachable(node)) && this.#choose(node, 'owner'));
  }

  /** The next fallback that can be reached, in sloppy mode. False if there is none. */
  chooseFallback(self: NodeId, reach: Reachability): boolean {
    const { fallbacks, row } = this.request;
    while (this.sloppy && this.#nextFallback < fallbacks.length) {
      const node = fallbacks[this.#nextFallback++] as NodeId;
      if (row.includes(node) || (node !== self && !reach.reachable(node))) continue;
      if (this.#choose(node, 'fallback')) return true;
    }
    return false;
  }

  #choose(node: NodeId, role: ReplicaRole): boolean {
    if (!this.tally.expect(node, role)) return false;
    this.asked.push({ node, role, state: 'chosen', askedMs: 0, record: undefined });
    return true;
  }
}
