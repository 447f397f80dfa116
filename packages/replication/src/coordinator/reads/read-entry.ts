/**
 * The read coordinator's state for one batch in flight: the nodes that it has asked, and their answers. Entries are
 * reused: `begin` initializes an entry, and `clear` releases the bytes that it held.
 */
import type { Millis, Reachability } from '../../effects.ts';
import type { ConflictRule } from '../../keyspaces/settings.ts';
import type { Consistency, NodeId, RequestHeader } from '../../wire/messages.ts';
import { ReadTally, type ReplicaRole } from '../../quorum.ts';
import type { VersionVector } from '../../clocks/version-vector.ts';

export interface BatchedRead {
  readonly address: Uint8Array;
  /** Addresses of elements of the key's collection. Each replica returns them with the key. They are never repaired. */
  readonly elements: readonly Uint8Array[] | undefined;
  /** How concurrent values are resolved. */
  readonly rule: ConflictRule;
}

/** Reads that ask the same replicas with the same consistency. */
export interface ReadBatchRequest<Read extends BatchedRead = BatchedRead> {
  /** Must not be 0 or in use. Replies to an earlier use of the stream must no longer be able to arrive. */
  readonly stream: number;
  readonly header: RequestHeader;
  readonly consistency: Consistency;
  /** The owners, in the order in which they are asked. */
  readonly row: readonly NodeId[];
  /** For strict reads while the slots move: both replica sets. W owners in each must hold the answers. */
  readonly rows?: readonly (readonly NodeId[])[] | undefined;
  /** The nodes that may answer in place of owners, nearest first. May include this node. Unused in strict mode. */
  readonly fallbacks: readonly NodeId[];
  /** This node is an owner, and asks itself first. */
  readonly isOwner: boolean;
  /** Ask all owners, to find those that are behind. */
  readonly repair: boolean;
  /**
   * The writes that the result must reflect. Replicas are asked until the merge of their records covers this version
   * vector, or the read fails. Only for a batch with one read.
   */
  readonly includes?: VersionVector | undefined;
  /**
   * Whether the outcomes may have outlines in place of records. An outline is a record without the bytes of its large
   * value. If the replicas' outlines differ, the full records are read.
   */
  readonly takesOutlines?: boolean;
  readonly reads: readonly Read[];
}

/** The request of a free entry. The entry must not keep its last request alive. */
const NO_REQUEST = Object.freeze({ stream: 0, row: [], fallbacks: [] }) as unknown as ReadBatchRequest<never>;
const NONE: readonly never[] = [];

/** One record for each address of a batch; undefined means absent. */
export type Records = readonly (Uint8Array | undefined)[];

/**
 * One node that was chosen. `given` means that the node has been sent the records of strict reads, and has not
 * acknowledged them yet. `answered` and `lost` are final, except that an answer may come from a node believed lost.
 */
export interface Asked {
  readonly node: NodeId;
  state: 'chosen' | 'sent' | 'answered' | 'given' | 'lost';
  /** `owner` only if the ring says so and the node says so itself. */
  role: ReplicaRole;
  records: Records;
}

export class ReadEntry<Read extends BatchedRead = BatchedRead> {
  request: ReadBatchRequest<Read> = NO_REQUEST;
  /** For each read: its key, then its elements. */
  addresses: readonly Uint8Array[] = NONE;
  startedAt: Millis = 0;
  deadline: Millis = 0;
  /** When the next owner is asked beside those that are late. */
  hedgeAt: Millis = Infinity;
  /** When fallbacks are asked in place of silent owners. Infinity if that is done or will never happen. */
  fallbackAt: Millis = Infinity;
  /** When the entry is next checked. Of its deadlines in the DeadlineQueue, only this one is valid. */
  wakeAt: Millis = Infinity;
  finished: boolean = false;
  /** Whether some node has refused. It distinguishes a refused read from one whose replicas are unreachable. */
  refused: boolean = false;
  /** The names of the nodes that cannot read their copy of the record, separated by commas. */
  corruptAt: string = '';
  /** Some node is in another generation of the database, or uses another ring. */
  isOutdated: boolean = false;
  /** The number of owners that refused because they are being rebuilt. */
  filling: number = 0;
  /** The bytes of the answers that this entry holds. */
  heldBytes: number = 0;
  /** The local replica's answer. `held` has the headers of its large records (version-checks.ts). */
  own: Records = NONE;
  held: Records | undefined;
  /** The merge of the answers, updated by late ones. Strict reads give it to the owners before they answer. */
  merged: Records = NONE;
  /** A strict read has its answer, and waits until W owners hold it. */
  isSettling: boolean = false;
  readonly tally = new ReadTally();
  asked: Asked[] = [];
  #nextOwner = 0;
  /** Whether owners that are slow or being rebuilt were skipped. They are asked when no other owner is left. */
  #hasPassedOver = false;
  #nextFallback = 0;

  /** `hedgeAfterMs` is how long to wait for an answer before one more owner is asked. */
  begin(request: ReadBatchRequest<Read>, now: Millis, hedgeAfterMs: Millis, standInAfterMs: Millis): void {
    const { header, consistency, fallbacks } = request;
    const timeoutMs = Math.min(header.remainingMs, consistency.timeoutMs);
    this.request = request;
    this.addresses = addressesOf(request.reads);
    this.startedAt = now;
    this.deadline = now + timeoutMs;
    this.hedgeAt = now + hedgeAfterMs;
    const mayBeFallback = this.sloppy && fallbacks.length > 0;
    this.fallbackAt = mayBeFallback ? now + Math.min(standInAfterMs, timeoutMs / 2) : Infinity;
    this.wakeAt = Infinity;
    this.finished = false;
    this.isSettling = false;
    this.refused = false;
    this.corruptAt = '';
    this.isOutdated = false;
    this.filling = 0;
    this.#nextOwner = request.isOwner ? -1 : 0;
    this.#hasPassedOver = false;
    this.#nextFallback = 0;
    this.tally.reset(consistency);
  }

  clear(): void {
    this.request = NO_REQUEST;
    this.asked = [];
    this.addresses = NONE;
    this.own = NONE;
    this.held = undefined;
    this.merged = NONE;
    this.heldBytes = 0;
  }

  get stream(): number {
    return this.request.stream;
  }

  get sloppy(): boolean {
    return this.request.consistency.mode === 'sloppy';
  }

  /**
   * Whether replicas may omit a large record that the local replica already holds (version-checks.ts). False for a
   * strict read, because its local answer waits for the disk. False for a traced read, because a trace shows the record
   * of each replica.
   */
  get mayCheckVersions(): boolean {
    return this.sloppy && this.request.header.traceId === 0;
  }

  /** Whether every node that was asked has answered or is lost. */
  get settled(): boolean {
    return this.asked.every((asked) => asked.state === 'answered' || asked.state === 'lost');
  }

  get mayAskOwner(): boolean {
    return this.#nextOwner < this.request.row.length || this.#hasPassedOver;
  }

  answers(): readonly Asked[] {
    return this.asked.every(hasAnswered) ? this.asked.slice() : this.asked.filter(hasAnswered);
  }

  /** The nodes that hold the record or may still store it. */
  able(): readonly Asked[] {
    return this.asked.filter(({ state }) => state !== 'lost');
  }

  noteCorruption(node: NodeId): void {
    this.corruptAt += this.corruptAt === '' ? node : `, ${node}`;
  }

  find(node: NodeId): Asked | undefined {
    return this.asked.find((asked) => asked.node === node);
  }

  /**
   * Chooses the next reachable owner: this node first, then in the order of the replica set, and owners that are slow
   * or lack data last. Returns false if there is none.
   */
  chooseOwner(self: NodeId, reach: Reachability): boolean {
    const { row } = this.request;
    while (this.#nextOwner < row.length) {
      const index = this.#nextOwner++;
      const node = index < 0 ? self : (row[index] as NodeId);
      if (this.#isLastChoice(node, self, reach)) this.#hasPassedOver = true;
      else if ((node === self || reach.reachable(node)) && this.#choose(node, 'owner')) return true;
    }
    if (!this.#hasPassedOver) return false;
    for (const node of row) if (reach.reachable(node) && this.#choose(node, 'owner')) return true;
    this.#hasPassedOver = false;
    return false;
  }

  /**
   * Whether to ask this owner last, because it is slow or is being rebuilt. The local replica is never last in a sloppy
   * read, which it answers without waiting for its disk.
   */
  #isLastChoice(node: NodeId, self: NodeId, reach: Reachability): boolean {
    if (node === self) return !this.sloppy && reach.isSlow?.(node) === true;
    return reach.isKnownToRebuild?.(node) === true || reach.isSlow?.(node) === true;
  }

  /**
   * Chooses a reachable owner in the replica set that the read has not chosen yet, slow ones last. Returns false if
   * there is none.
   */
  chooseOwnerOf(row: readonly NodeId[], self: NodeId, reach: Reachability): boolean {
    const choose = (node: NodeId): boolean => (node === self || reach.reachable(node)) && this.#choose(node, 'owner');
    return row.some((node) => reach.isSlow?.(node) !== true && choose(node)) || row.some(choose);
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
    this.asked.push({ node, role, state: 'chosen', records: NONE });
    return true;
  }
}

function hasAnswered({ state }: Asked): boolean {
  return state === 'answered' || state === 'given';
}

function addressesOf(reads: readonly BatchedRead[]): readonly Uint8Array[] {
  const addresses = new Array<Uint8Array>(reads.length);
  for (let i = 0, at = 0; i < reads.length; i++) {
    const { address, elements } = reads[i] as BatchedRead;
    addresses[at++] = address;
    if (elements !== undefined) for (const element of elements) addresses[at++] = element;
  }
  return addresses;
}
