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
  /**
   * The addresses of the collection elements to read. Each replica returns these elements together with the key's
   * record. Read repair does not cover the elements.
   */
  readonly elements: readonly Uint8Array[] | undefined;
  /** How concurrent values are resolved. */
  readonly rule: ConflictRule;
}

/** Reads that ask the same replicas with the same consistency. */
export interface ReadBatchRequest<Read extends BatchedRead = BatchedRead> {
  /**
   * The number that matches replies to this batch. It must not be 0 or in use, and no reply to an earlier use of the
   * number may still arrive.
   */
  readonly stream: number;
  readonly header: RequestHeader;
  readonly consistency: Consistency;
  /** The owners, in the order in which they are asked. */
  readonly row: readonly NodeId[];
  /**
   * For strict reads while the slots move: the old and the new replica set. W owners in each set must hold the records
   * before the reads return them.
   */
  readonly rows?: readonly (readonly NodeId[])[] | undefined;
  /** The nodes that may answer in place of owners, nearest first. May include this node. Unused in strict mode. */
  readonly fallbacks: readonly NodeId[];
  /** Whether this node is an owner. If so, it asks its own replica first. */
  readonly isOwner: boolean;
  /** Whether to ask all owners instead of only R, so that read repair finds every stale owner. */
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

/** A placeholder request for an unused entry, so that the entry's last request can be garbage-collected. */
const NO_REQUEST = Object.freeze({ stream: 0, row: [], fallbacks: [] }) as unknown as ReadBatchRequest<never>;
const NONE: readonly never[] = [];

/** One record for each address of a batch; undefined means absent. */
export type Records = readonly (Uint8Array | undefined)[];

/**
 * The state of one node that was chosen to answer a batch of reads. `given` means that strict reads have sent the node
 * the merged records, and the node has not acknowledged them yet. `answered` and `lost` are final, except that a node
 * believed lost may still answer.
 */
export interface Asked {
  readonly node: NodeId;
  state: 'chosen' | 'sent' | 'answered' | 'given' | 'lost';
  /** The node's role in the read. It is `owner` only if both this node's ring and the node's own reply say so. */
  role: ReplicaRole;
  records: Records;
}

export class ReadEntry<Read extends BatchedRead = BatchedRead> {
  request: ReadBatchRequest<Read> = NO_REQUEST;
  /** The addresses to fetch: for each read, the address of its key, followed by the addresses of its elements. */
  addresses: readonly Uint8Array[] = NONE;
  startedAt: Millis = 0;
  deadline: Millis = 0;
  /** When to ask one more owner (a hedged request) if the owners asked so far have not answered. */
  hedgeAt: Millis = Infinity;
  /** When to ask fallbacks in place of silent owners. Infinity if fallbacks have been asked or will never be. */
  fallbackAt: Millis = Infinity;
  /**
   * When the entry's timeouts are next checked. The DeadlineQueue ignores any other time that it holds for the entry.
   */
  wakeAt: Millis = Infinity;
  finished: boolean = false;
  /** Whether some node has refused. It distinguishes a refused read from one whose replicas are unreachable. */
  refused: boolean = false;
  /** The names of the nodes that cannot read their copy of the record, separated by commas. */
  corruptAt: string = '';
  /** Whether some node has refused the read because its database generation or its ring differs from this node's. */
  isOutdated: boolean = false;
  /** The number of owners that refused because they are being rebuilt. */
  filling: number = 0;
  /** The bytes of the answers that this entry holds. */
  heldBytes: number = 0;
  /** The local replica's answer. `held` has the headers of its large records (version-checks.ts). */
  own: Records = NONE;
  held: Records | undefined;
  /**
   * The records that result from merging the answers, including late answers. A strict read sends these records to
   * stale owners before it answers the client.
   */
  merged: Records = NONE;
  /** Whether a strict read has its result, and waits until W owners have stored that result. */
  isSettling: boolean = false;
  readonly tally = new ReadTally();
  asked: Asked[] = [];
  #nextOwner = 0;
  /** Whether owners that are slow or being rebuilt were skipped. They are asked when no other owner is left. */
  #hasPassedOver = false;
  #nextFallback = 0;

  /** Initializes the entry for a batch. One more owner is asked after `hedgeAfterMs` without an answer. */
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

  /** Returns the chosen nodes that are not lost, which are those that hold the record or may still store it. */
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

  /** Chooses the next reachable fallback to ask. Returns false if there is none, or if the read is strict. */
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
