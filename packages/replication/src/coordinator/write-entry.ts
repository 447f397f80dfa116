/**
 * What a write coordinator knows of one request in flight. Entries are reused: `begin` fills one, `clear` lets go of the
 * bytes it held.
 *
 * Each owner of the row has a place. A place is settled when nobody needs to care for it any more: its owner holds the
 * write, or a hint for that owner does (here, or at a fallback that has acknowledged it).
 */
import type { Millis } from '../effects.ts';
import type {
  Consistency,
  NodeId,
  OperationResult,
  ReplicateMessage,
  RequestHeader,
  Sending,
  WriteOperation,
  WriteOutcome,
} from '../messages.ts';
import type { CoordinatorOptions } from '../options.ts';
import { restsOnHeld } from '../operation.ts';
import { ReadTally, type RowPlaces, WriteTally } from '../quorum.ts';
import type { ByteBudget } from './byte-budget.ts';

export interface WriteRequest {
  /** Not 0, and not in use: the driver must not give one again while replies to its earlier use may still come. */
  readonly stream: number;
  readonly header: RequestHeader;
  readonly consistency: Consistency;
  readonly address: Uint8Array;
  readonly operation: WriteOperation;
  /** With `preRead`: other records of the same slot that the operation reads. */
  readonly parts?: readonly Uint8Array[] | undefined;
  /** See CoordinateRequest. */
  readonly isWhole?: boolean;
  readonly isPartial?: boolean;
  readonly isLacking?: boolean;
  /** Absent: the write is run for the first time, and by nobody else. */
  readonly sending?: Sending | undefined;
  /** Others may be writing the record without this node: it is not the first owner, or its copy is not current. */
  readonly isApart?: boolean;
  /** The owners: the first N of the slot's row; while the slot moves, those of both rows. */
  readonly row: readonly NodeId[];
  /** While the slot moves: the two rows, that of readers first. The quorum must be met in each. */
  readonly rows?: readonly (readonly NodeId[])[];
  /** The nodes that may stand in for owners, nearest first. Unused in strict mode. */
  readonly fallbacks: readonly NodeId[];
  /** Read the contexts of R replicas before writing: the coordinator is not first in the row, or its copy is not current. */
  readonly preRead: boolean;
  /** With `preRead`: the coordinator's own copy is not whole. */
  readonly isInDoubt?: boolean;
  /** With `preRead`: the coordinator's copy lacks so much that it answers no reads and does not count for R. */
  readonly isMute?: boolean;
  /** With `preRead`: the operation only reads, so R owners must answer even in sloppy mode. */
  readonly isQuorumRead?: boolean;
  /** What other data centres hold of the record. */
  readonly seen?: readonly Uint8Array[];
  /** With `preRead`: nodes that may hold what the R replicas do not. They are also asked and waited for. */
  readonly suspects?: readonly NodeId[];
  /** Called once. */
  readonly done: (outcome: WriteOutcome) => void;
}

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
  standIn: NodeId | undefined;
  standInState: PlaceState;
  /** A hint for the owner is kept by this node. */
  hinted: boolean;
}

/**
 * `reading`: contexts are awaited; `coordinating`: the local replica has the operation; `merged`: the state is known and is
 * being spread; `free`: not in use.
 */
export type WritePhase = 'free' | 'reading' | 'coordinating' | 'merged';

/** The delay that a busy event loop may add to `preReadTimeoutMs`. */
const LATE_MS = 200;
const DOUBT_MS = 500;
/**
 * How long a write that needs R answers waits for them. Less than the 3 s after which its entry node closes a silent
 * connection.
 */
const READ_MAX_MS = 2000;
const NO_BYTES = new Uint8Array(0);
/** The request of a free entry. The entry must not keep the value of its last request alive. */
const NO_REQUEST = Object.freeze({ stream: 0, row: [], fallbacks: [] }) as unknown as WriteRequest;
/** The result of an operation that was applied and returns no value. */
export const MADE: OperationResult = Object.freeze({ applied: true, value: undefined });

export class WriteEntry {
  phase: WritePhase = 'free';
  request: WriteRequest = NO_REQUEST;
  startedAt: Millis = 0;
  deadline: Millis = 0;
  preReadUntil: Millis = Infinity;
  /**
   * If the contexts arrive after this time, the write is not made. Its client may have had it run by another node, and
   * written again.
   */
  readBy: Millis = Infinity;
  /** When fallbacks replace silent owners. Infinity if that is done or will never happen. */
  standInAt: Millis = Infinity;
  /** The one deadline that is in force; see DeadlineQueue. */
  wakeAt: Millis = Infinity;
  /** The outcome has been told. */
  finished: boolean = false;
  expired: boolean = false;
  selfState: PlaceState = 'none';
  engineError: string | undefined;
  /** An owner held a write of another coordinator that this one has not seen. */
  isOvertaken: boolean = false;
  /**
   * Until this time all owners must answer before the client gets its reply, because another owner may be coordinating
   * writes of the key and holding them. A paused owner coordinates none.
   */
  doubtUntil: Millis = -Infinity;
  /** How often the pre-read has looked for owners that became reachable after the first ones were asked. */
  readAgain: number = 0;
  /** An owner that was asked for its context is in another generation of the database, or uses another ring. */
  isOutdated: boolean = false;
  /** The number of owners that do not answer the pre-read because they are being filled. This node may be one of them. */
  filling: number = 0;
  /** The next fallback that has no role in this request yet. */
  nextFallback: number = 0;
  state: Uint8Array = NO_BYTES;
  context: Uint8Array = NO_BYTES;
  /** What the operation found and made. */
  result: OperationResult = MADE;
  /** The message that all owners get. */
  message: ReplicateMessage | undefined;
  seen: Uint8Array[] = [];
  /** The suspects of the request that have not answered the pre-read. */
  suspects: NodeId[] = [];
  readonly tally = new WriteTally();
  readonly readTally = new ReadTally();
  /** Places of each row, while the slot moves. */
  rowPlaces: readonly RowPlaces[] | undefined;
  readonly #places: Place[] = [];
  #placeCount = 0;
  /** The budget shared by all writes that are answered and still await owners. */
  readonly #options: Required<CoordinatorOptions>;
  readonly #awaiting: ByteBudget;
  #awaitingBytes = 0;

  constructor(awaiting: ByteBudget, options: Required<CoordinatorOptions>) {
    this.#options = options;
    this.#awaiting = awaiting;
  }

  begin(request: WriteRequest, now: Millis): void {
    this.request = request;
    this.startedAt = now;
    this.finished = false;
    this.expired = false;
    this.selfState = 'none';
    this.engineError = undefined;
    this.isOutdated = false;
    this.filling = request.isMute === true ? 1 : 0;
    this.isOvertaken = false;
    this.doubtUntil = -Infinity;
    this.readAgain = 0;
    this.wakeAt = Infinity;
    if (request.seen !== undefined && request.seen.length > 0) this.seen = [...request.seen];
    this.#setDeadlines();
    this.#setPlaces();
  }

  /** The slot has other owners than when the request began. */
  reroute(request: WriteRequest): void {
    this.request = request;
    this.#setPlaces();
  }

  #setPlaces(): void {
    const { row, rows } = this.request;
    this.#placeCount = 0;
    for (const owner of row) this.#addPlace(owner);
    this.rowPlaces = rows?.map((each) => this.#placesOf(each));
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
    this.state = NO_BYTES;
    this.context = NO_BYTES;
    this.result = MADE;
    this.message = undefined;
    if (this.seen.length > 0) this.seen = [];
    if (this.suspects.length > 0) this.suspects = [];
  }

  get stream(): number {
    return this.request.stream;
  }

  get sloppy(): boolean {
    return this.request.consistency.mode === 'sloppy';
  }

  /** Whether the write may go on without R contexts when nobody else can be asked. Never if it may have run before. */
  get mayGoOnUnread(): boolean {
    return this.sloppy && this.request.sending?.repeated !== true && this.request.isQuorumRead !== true;
  }

  /** Whether the place belongs to an owner that answers reads. */
  isRead(index: number): boolean {
    return this.rowPlaces === undefined || ((this.rowPlaces[0] as RowPlaces) & (1 << index)) !== 0;
  }

  /** If the result depends on the held value, waits for all owners, for as long as one that is not paused may need. */
  doubt(now: Millis): void {
    const { operation } = this.request;
    if (restsOnHeld(operation) && operation.type !== 'commands')
      this.doubtUntil = now + Math.min(DOUBT_MS, (this.deadline - this.startedAt) / 2);
  }

  /** Whether the write has changed something, and its reply is wrong if another coordinator has written meanwhile. */
  get isConditional(): boolean {
    return this.result.applied && restsOnHeld(this.request.operation);
  }

  /**
   * Whether the client asks for a majority, and has it only with fallbacks. They hold no data to compare the write
   * with, so a conflict could go unnoticed.
   */
  get isUnchecked(): boolean {
    const { hinted, acknowledged } = this.tally;
    const { n, w } = this.request.consistency;
    return hinted > 0 && 2 * w > n && 2 * (acknowledged - hinted) <= this.#placeCount && this.isConditional;
  }

  /** Whether an owner has been sent the write and has not replied yet. */
  get isAwaited(): boolean {
    for (let i = 0; i < this.#placeCount; i++) if (this.place(i).ownerState === 'sent') return true;
    return false;
  }

  /** Nodes that have said that they hold the write as owners. */
  storedAtOwners(): NodeId[] {
    const stored: NodeId[] = [];
    for (let i = 0; i < this.#placeCount; i++)
      if (this.place(i).ownerState === 'stored') stored.push(this.place(i).owner);
    return stored;
  }

  get placeCount(): number {
    return this.#placeCount;
  }

  place(index: number): Place {
    return this.#places[index] as Place;
  }

  placeOfOwner(node: NodeId): Place | undefined {
    for (let i = 0; i < this.#placeCount; i++) if (this.place(i).owner === node) return this.place(i);
    return undefined;
  }

  placeOfStandIn(node: NodeId): Place | undefined {
    for (let i = 0; i < this.#placeCount; i++) if (this.place(i).standIn === node) return this.place(i);
    return undefined;
  }

  /** The local replica has run the operation. */
  take(state: Uint8Array, context: Uint8Array, result: OperationResult): void {
    this.phase = 'merged';
    this.state = state;
    this.context = context;
    this.result = result;
  }

  /** The next time at which a timer may change what must be done. */
  get nextLookAt(): Millis {
    if (this.phase === 'reading') return Math.min(this.deadline, this.preReadUntil);
    if (this.finished) return this.deadline;
    const doubtUntil = this.doubtUntil === -Infinity ? Infinity : this.doubtUntil;
    return Math.min(this.deadline, this.standInAt, doubtUntil);
  }

  placeOf(node: NodeId): Place | undefined {
    return this.placeOfOwner(node) ?? this.placeOfStandIn(node);
  }

  /** What has become of the coordinator's own copy. */
  setSelf(self: NodeId, state: PlaceState): void {
    this.selfState = state;
    const place = this.placeOf(self);
    if (place?.owner === self) place.ownerState = state;
    else if (place !== undefined) place.standInState = state;
  }

  /** The node says that it holds the write. False: it was not asked, or has said so before. */
  noteStored(node: NodeId): boolean {
    const place = this.placeOf(node);
    if (place === undefined) return true;
    const isOwner = place.owner === node;
    const state = isOwner ? place.ownerState : place.standInState;
    if (state !== 'sent' && state !== 'lost') return false;
    if (isOwner) place.ownerState = 'stored';
    else place.standInState = 'stored';
    return true;
  }

  /** The node refused, or is unreachable. Returns its place if it was still awaited. */
  noteLost(node: NodeId): Place | undefined {
    const place = this.placeOf(node);
    if (place === undefined) return undefined;
    const isOwner = place.owner === node;
    if (!isOnItsWay(isOwner ? place.ownerState : place.standInState)) return undefined;
    if (isOwner) place.ownerState = 'lost';
    else place.standInState = 'lost';
    return place;
  }

  /**
   * Nothing is awaited any more: the local copy is decided, and each other owner holds the write or has a hint. An owner
   * whose own disk failed keeps no hint for itself: anti-entropy brings it the write once it is well.
   */
  isSettled(self: NodeId): boolean {
    if (this.selfState === 'sent') return false;
    for (let i = 0; i < this.#placeCount; i++) {
      const place = this.place(i);
      if (place.owner !== self && !isSettled(place)) return false;
    }
    return true;
  }

  /** Whether an answered write may go on waiting for owners. False if other waiting writes leave no room. */
  mayAwaitOwners(): boolean {
    if (this.#awaitingBytes > 0) return true;
    if (!this.#awaiting.take(this.state.length)) return false;
    this.#awaitingBytes = this.state.length;
    return true;
  }

  #setDeadlines(): void {
    const { header, consistency, fallbacks } = this.request;
    const timeoutMs = Math.min(header.remainingMs, consistency.timeoutMs);
    const mayStandIn = this.sloppy && fallbacks.length > 0;
    this.deadline = this.startedAt + timeoutMs;
    const preReadMs = Math.min(this.#options.preReadTimeoutMs, timeoutMs / 4);
    this.readBy = Math.min(this.deadline, this.startedAt + (this.mayGoOnUnread ? preReadMs + LATE_MS : READ_MAX_MS));
    const hasPatience = this.mayGoOnUnread || this.request.suspects !== undefined;
    this.preReadUntil = hasPatience ? this.startedAt + preReadMs : this.readBy;
    this.standInAt = mayStandIn ? this.startedAt + Math.min(this.#options.standInAfterMs, timeoutMs / 2) : Infinity;
  }

  #addPlace(owner: NodeId): void {
    if (this.placeOfOwner(owner) !== undefined) return;
    if (this.#placeCount === this.#places.length) this.#places.push(emptyPlace(this.#placeCount));
    const place = this.place(this.#placeCount++);
    place.owner = owner;
    place.ownerState = 'none';
    place.standIn = undefined;
    place.standInState = 'none';
    place.hinted = false;
  }
}

/** Somebody keeps, or has been asked to keep, a hint for the place's owner. */
export function isCovered(place: Place): boolean {
  return place.hinted || isOnItsWay(place.standInState) || place.standInState === 'stored';
}

function isSettled(place: Place): boolean {
  if (place.ownerState === 'stored') return true;
  if (isOnItsWay(place.ownerState) || isOnItsWay(place.standInState)) return false;
  return place.hinted || place.standInState === 'stored';
}

/** Whether a node in this state may still acknowledge. */
export function isOnItsWay(state: PlaceState): boolean {
  return state === 'planned' || state === 'sent';
}

function emptyPlace(index: number): Place {
  return { index, owner: '', ownerState: 'none', standIn: undefined, standInState: 'none', hinted: false };
}
