/**
 * What a write coordinator knows of one batch in flight. Entries are reused: `begin` fills one, and `clear` releases its
 * bytes.
 *
 * Each owner of the row has a place. A place is settled when nobody needs to care for it any more: its owner holds the
 * write, or a hint for that owner does (here, or at a fallback that has acknowledged it).
 */
import type { Millis, Reachability } from '../../effects.ts';
import type { NodeId, ReplicaItem, ReplicateMessage } from '../../wire/messages.ts';
import { restsOnHeld } from '../../records/operation.ts';
import { type RowPlaces, WriteTally } from '../../quorum.ts';
import type { ByteBudget } from '../byte-budget.ts';
import type { Waits } from '../waits.ts';
import type { BatchedWrite, WriteBatchRequest } from './write-batch.ts';

/**
 * The state of a node that should hold the write. `none`: nobody, or out of reach; `planned`: will be sent it; `sent`:
 * has been sent it; `stored`: holds it; `lost`: refused, or out of reach since.
 */
export type PlaceState = 'none' | 'planned' | 'sent' | 'stored' | 'lost';

export interface Place {
  /** The index in the row. */
  readonly index: number;
  owner: NodeId;
  ownerState: PlaceState;
  /** The fallback that has been asked to keep a hint for the owner. */
  fallback: NodeId | undefined;
  fallbackState: PlaceState;
  /** A hint for the owner is kept by this node. */
  hinted: boolean;
}

/**
 * `coordinating`: the local replica has the operations. `merged`: the new records are being replicated. `syncing`:
 * nothing has changed, and the replies wait for the local disk. `free`: not begun, or not in use.
 */
export type WritePhase = 'free' | 'coordinating' | 'merged' | 'syncing';

const NONE: readonly never[] = [];
/** The request of a free entry. The entry must not keep the values of its last request alive. */
const NO_REQUEST = Object.freeze({ stream: 0 }) as unknown as WriteBatchRequest<never>;

export class WriteEntry<Write extends BatchedWrite = BatchedWrite> {
  phase: WritePhase = 'free';
  request: WriteBatchRequest<Write> = NO_REQUEST;
  /** The writes that are still in this batch. */
  writes: readonly Write[] = NONE;
  /** Those of them that have no outcome yet. */
  unanswered: readonly Write[] = NONE;
  /** Those for which an owner held a write of another coordinator that this one has not seen. */
  overtaken: readonly Write[] = NONE;
  /** The new record of each write, once merged. */
  items: readonly ReplicaItem[] = NONE;
  startedAt: Millis = 0;
  deadline: Millis = 0;
  /** When fallbacks replace silent owners. Infinity if that is done or will never happen. */
  fallbackAt: Millis = Infinity;
  /** The one deadline that is in force; see DeadlineQueue. */
  wakeAt: Millis = Infinity;
  expired: boolean = false;
  selfState: PlaceState = 'none';
  engineError: string | undefined;
  /**
   * Until this time all owners must answer before the client gets its reply, because another owner may be coordinating
   * writes of the key and holding them. A paused owner coordinates none.
   */
  doubtUntil: Millis = -Infinity;
  /** The next fallback that has no role in this request yet. */
  nextFallback: number = 0;
  /** The message that all owners get. */
  message: ReplicateMessage | undefined;
  readonly tally = new WriteTally();
  /** Places of each row, while the slot moves. */
  rowPlaces: readonly RowPlaces[] | undefined;
  readonly #places: Place[] = [];
  placeCount = 0;
  readonly #waits: Waits;
  /** The budget shared by all writes that are answered and still await owners. */
  readonly #awaiting: ByteBudget;
  #awaitingBytes = 0;

  constructor(awaiting: ByteBudget, waits: Waits) {
    this.#waits = waits;
    this.#awaiting = awaiting;
  }

  begin(request: WriteBatchRequest<Write>, now: Millis): void {
    this.request = request;
    this.writes = request.writes;
    this.unanswered = request.writes;
    this.startedAt = now;
    this.expired = false;
    this.selfState = 'none';
    this.engineError = undefined;
    this.doubtUntil = -Infinity;
    this.wakeAt = Infinity;
    this.#setDeadlines();
    this.#setPlaces();
  }

  /** Takes some writes out of `parent`, and continues with them from where it is. The tally must be set up anew. */
  inherit(parent: WriteEntry<Write>, stream: number, writes: readonly Write[]): void {
    this.begin({ ...parent.request, stream, writes }, parent.startedAt);
    this.unanswered = writes.filter((write) => parent.unanswered.includes(write));
    this.overtaken = parent.overtaken;
    this.phase = parent.phase;
    this.expired = parent.expired;
    this.selfState = parent.selfState;
    this.engineError = parent.engineError;
    this.doubtUntil = parent.doubtUntil;
    for (let i = 0; i < this.placeCount; i++) Object.assign(this.place(i), parent.place(i));
    parent.remove(writes);
  }

  remove(writes: readonly Write[]): void {
    const isKept = (write: Write): boolean => !writes.includes(write);
    this.writes = this.writes.filter(isKept);
    this.unanswered = this.unanswered.filter(isKept);
  }

  /** Returns the writes that have no outcome yet. The caller must give each one an outcome. */
  takeUnanswered(): readonly Write[] {
    const { unanswered } = this;
    this.unanswered = NONE;
    return unanswered;
  }

  /** The slots have other owners than when the request began. */
  reroute(request: WriteBatchRequest<Write>): void {
    this.request = request;
    this.#setPlaces();
  }

  #setPlaces(): void {
    const { row, rows } = this.request.holders;
    this.placeCount = 0;
    for (const owner of row) this.#addPlace(owner);
    this.rowPlaces = rows?.map(this.#placesOf, this);
  }

  #placesOf(row: readonly NodeId[]): RowPlaces {
    return row.reduce((places, owner) => places | (1 << (this.placeOfOwner(owner) as Place).index), 0);
  }

  /** Releases all large data. Late events are ignored because `phase` is free. */
  clear(): void {
    this.phase = 'free';
    this.request = NO_REQUEST;
    this.#awaiting.give(this.#awaitingBytes);
    this.#awaitingBytes = 0;
    this.writes = NONE;
    this.unanswered = NONE;
    this.overtaken = NONE;
    this.items = NONE;
    this.message = undefined;
  }

  get stream(): number {
    return this.request.stream;
  }

  /** All writes have their outcomes. */
  get finished(): boolean {
    return this.unanswered.length === 0;
  }

  get sloppy(): boolean {
    return this.request.consistency.mode === 'sloppy';
  }

  /** Makes writes that depend on the held value wait for all owners that are not slow, for a limited time. */
  doubt(now: Millis): void {
    if (this.unanswered.some(isDoubted))
      this.doubtUntil = now + Math.min(this.#waits.fallbackMs, (this.deadline - this.startedAt) / 2);
  }

  /**
   * Whether the client asks for a majority, and has it only with fallbacks. They hold no data to compare the write
   * with, so a conflict could go unnoticed.
   */
  get isUnchecked(): boolean {
    const { hinted, acknowledged } = this.tally;
    const { n, w } = this.request.consistency;
    return hinted > 0 && 2 * w > n && 2 * (acknowledged - hinted) <= this.placeCount;
  }

  /** Whether an owner has been sent the write and has not replied yet. */
  get isAwaited(): boolean {
    for (let i = 0; i < this.placeCount; i++) if (this.place(i).ownerState === 'sent') return true;
    return false;
  }

  /** The same for an owner that is not slow. */
  awaitsHealthyOwner(reach: Reachability): boolean {
    for (let i = 0; i < this.placeCount; i++) {
      const { owner, ownerState } = this.place(i);
      if (ownerState === 'sent' && reach.isSlow?.(owner) !== true) return true;
    }
    return false;
  }

  /** Nodes that have said that they hold the write as owners. */
  storedAtOwners(): NodeId[] {
    return this.#places
      .slice(0, this.placeCount)
      .flatMap((place) => (place.ownerState === 'stored' ? place.owner : []));
  }

  place(index: number): Place {
    return this.#places[index] as Place;
  }

  placeOfOwner(node: NodeId): Place | undefined {
    for (let i = 0; i < this.placeCount; i++) if (this.place(i).owner === node) return this.place(i);
    return undefined;
  }

  placeOfFallback(node: NodeId): Place | undefined {
    for (let i = 0; i < this.placeCount; i++) if (this.place(i).fallback === node) return this.place(i);
    return undefined;
  }

  /** The local replica has run the operations, and each has a new record. */
  takeRecords(): void {
    this.phase = 'merged';
    this.items = this.writes.map(({ address, effect }) => ({ address, record: effect.state as Uint8Array }));
  }

  /** The next time at which a timer may change what must be done. */
  get nextLookAt(): Millis {
    if (this.finished || this.phase === 'syncing') return this.deadline;
    const doubtUntil = this.doubtUntil === -Infinity ? Infinity : this.doubtUntil;
    return Math.min(this.deadline, this.fallbackAt, doubtUntil);
  }

  placeOf(node: NodeId): Place | undefined {
    return this.placeOfOwner(node) ?? this.placeOfFallback(node);
  }

  /** What has become of the coordinator's own copy. */
  setSelf(self: NodeId, state: PlaceState): void {
    this.selfState = state;
    const place = this.placeOf(self);
    if (place?.owner === self) place.ownerState = state;
    else if (place !== undefined) place.fallbackState = state;
  }

  /** The node says that it holds the write. False: it was not asked, or has said so before. */
  noteStored(node: NodeId): boolean {
    const place = this.placeOf(node);
    if (place === undefined) return true;
    const isOwner = place.owner === node;
    const state = isOwner ? place.ownerState : place.fallbackState;
    if (state !== 'sent' && state !== 'lost') return false;
    if (isOwner) place.ownerState = 'stored';
    else place.fallbackState = 'stored';
    return true;
  }

  /** The node refused, or is unreachable. Returns its place if it was still awaited. */
  noteLost(node: NodeId): Place | undefined {
    const place = this.placeOf(node);
    if (place === undefined) return undefined;
    const isOwner = place.owner === node;
    if (!isOnItsWay(isOwner ? place.ownerState : place.fallbackState)) return undefined;
    if (isOwner) place.ownerState = 'lost';
    else place.fallbackState = 'lost';
    return place;
  }

  /**
   * Nothing is awaited any more: the local copy is decided, and each other owner holds the write or has a hint. An owner
   * whose own disk failed keeps no hint for itself: anti-entropy brings it the write once it is well.
   */
  isSettled(self: NodeId): boolean {
    if (this.selfState === 'sent') return false;
    for (let i = 0; i < this.placeCount; i++) {
      const place = this.place(i);
      if (place.owner !== self && !isSettled(place)) return false;
    }
    return true;
  }

  /** Whether an answered write may go on waiting for owners. False if other waiting writes leave no space. */
  mayAwaitOwners(): boolean {
    if (this.#awaitingBytes > 0) return true;
    const bytes = this.items.reduce((sum, { record }) => sum + record.length, 0);
    if (!this.#awaiting.take(bytes)) return false;
    this.#awaitingBytes = bytes;
    return true;
  }

  /** Reserves memory for values that outlines have left out. False if other writes leave no space. */
  reserve(bytes: number): boolean {
    if (bytes > 0 && !this.#awaiting.take(bytes, this.#awaitingBytes)) return false;
    this.#awaitingBytes += bytes;
    return true;
  }

  #setDeadlines(): void {
    const { header, consistency, holders } = this.request;
    const timeoutMs = Math.min(header.remainingMs, consistency.timeoutMs);
    const mayBeFallback = this.sloppy && holders.fallbacks.length > 0;
    this.deadline = this.startedAt + timeoutMs;
    this.fallbackAt = mayBeFallback ? this.startedAt + Math.min(this.#waits.fallbackMs, timeoutMs / 2) : Infinity;
  }

  #addPlace(owner: NodeId): void {
    if (this.placeOfOwner(owner) !== undefined) return;
    if (this.placeCount === this.#places.length) this.#places.push(emptyPlace(this.placeCount));
    const place = this.place(this.placeCount++);
    place.owner = owner;
    place.ownerState = 'none';
    place.fallback = undefined;
    place.fallbackState = 'none';
    place.hinted = false;
  }
}

/** Whether the write has changed something, and its reply is wrong if another coordinator has written meanwhile. */
export function isConditional({ effect, operation }: BatchedWrite): boolean {
  return effect.result.applied && restsOnHeld(operation);
}

/** Whether the write waits for all owners while the batch is in doubt. */
export function isDoubted({ operation }: BatchedWrite): boolean {
  return operation.type === 'commands' ? operation.commands.some(comparesString) : restsOnHeld(operation);
}

/** SET with IFEQ and DELIFEQ travel as commands, and need the same protection as SET with NX. */
function comparesString(command: readonly Uint8Array[]): boolean {
  const has = (word: string, at: number): boolean =>
    command[at]?.length === word.length && String.fromCharCode(...command[at]).toLowerCase() === word;
  return has('delifeq', 0) || (has('set', 0) && command.some((_, at) => at > 2 && has('ifeq', at)));
}

/** Somebody keeps, or has been asked to keep, a hint for the place's owner. */
export function isCovered(place: Place): boolean {
  return place.hinted || isOnItsWay(place.fallbackState) || place.fallbackState === 'stored';
}

function isSettled(place: Place): boolean {
  if (place.ownerState === 'stored') return true;
  if (isOnItsWay(place.ownerState) || isOnItsWay(place.fallbackState)) return false;
  return place.hinted || place.fallbackState === 'stored';
}

/** Whether a node in this state may still acknowledge. */
export function isOnItsWay(state: PlaceState): boolean {
  return state === 'planned' || state === 'sent';
}

function emptyPlace(index: number): Place {
  return { index, owner: '', ownerState: 'none', fallback: undefined, fallbackState: 'none', hinted: false };
}
