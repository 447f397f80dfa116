/**
 * What commands need from a storage. A `Store` serves one request, and all its calls are synchronous. Each command sees
 * the changes before it, and one that throws is undone. A collection without elements does not exist, except a stream.
 *
 * Any call may throw Refused. An iterator shows the data as it was at its first step, even in a later turn of the event
 * loop (long-read.ts). It may or may not show later changes of its own command.
 */
import type { Glob } from './arguments/glob.ts';
import type { RdbElement, RdbValue, ValueType } from './rdb/rdb-format.ts';
import type { StreamId } from './rdb/stream-elements.ts';
import type { TrimPauses } from './streams/trim-pauses.ts';

/** Enough for the commands that only read strings, types and deadlines. */
export interface KeyReader {
  readonly nowMs: number;
  find(key: Buffer): { readonly type: ValueType; readonly deadlineMs: number | undefined } | undefined;
  /** Throws Refused if the key has another type. */
  stringOf(key: Buffer): Uint8Array | undefined;
  /** The length of the string, or 0. Set if that costs less than `stringOf`. */
  lengthOf?(key: Buffer): number;
  /** Like `stringOf`, but returns null for another type, and charges nothing to the budget. */
  peek(key: Buffer): Uint8Array | null | undefined;
  /** Set if the storage reads and changes parts of a string without handling all of it. */
  readonly strings?: StringParts;
  /** A string that the request is changing in place. Reading it is cheap, but the next change overwrites the bytes. */
  draftOf?(key: Buffer): Uint8Array | undefined;
}

/** Bytes of a string, and where they begin. */
export type StringPart = readonly [offset: number, bytes: Buffer];

/** A string that need not be in memory. Ranges must lie within it, and the caller must not change the bytes. */
export interface StringView {
  readonly length: number;
  slice(from: number, until: number): Buffer;
  /** Ascending parts of the range. All bytes outside them are zero. */
  parts(from: number, until: number): Iterable<StringPart>;
}

/** Both calls throw Refused if the key has another type. */
export interface StringParts {
  /** The length that `edit` may give a string. */
  readonly bytesMax: number;
  view(key: Buffer): StringView | undefined;
  /** Writes the parts in order. It creates the key, extends the string with zeros, and returns its length. */
  edit(key: Buffer, parts: readonly StringPart[]): number;
}

/** Enough for the commands that only look up fields or members by name. */
export interface ElementReader {
  collection(key: Buffer, type: 'hash' | 'set'): Pick<Hash, 'get' | 'lengthOf'>;
  collection(key: Buffer, type: 'zset'): Pick<SortedSet, 'score'>;
}

/** The last work of a command. It yields how many items it has handled. If it returns a value, that is the reply. */
export type Rest<Reply = void> = Generator<number, Reply>;

/** The limits and random numbers of a request. It keeps other clients waiting, so commands report what they take. */
export interface Limits {
  readonly valueBytesMax: number;
  /** How many keys and elements the request may write. */
  readonly changesMax: number;
  /** The request is a single read, so its reply may be built over several turns. */
  readonly isLoneRead: boolean;
  /** True if any rank is reached in O(log n), without counting elements or passing deleted ones. */
  readonly seeksQuickly?: boolean;
  /** `work` counts time, in bytes copied. `borrow` also counts memory, until the command ends. */
  readonly budget: { work(bytes: number): void; borrow(bytes: number): void };
  /** Absent if the storage keeps no state between requests. */
  readonly trimPauses?: TrimPauses | undefined;
  /** Whether the storage wants work on this many elements to be deferred. */
  isLong?(items: number): boolean;
  /** The storage does the work in steps, before the next command. Call it only after `isLong`, and then only return. */
  defer?(rest: Rest<unknown>): null;
  /** Checks a number of writes before they are made. */
  mayChange(count: number): void;
  /** A random integer in [0, count). */
  draw(count: number): number;
  /** Checks a number of elements before they are read for `gather`. */
  mayGather?(count: number): void;
  /** Runs calls of `Members.expect` for elements that may turn out to be needless. */
  guess?(expect: () => void): void;
  /** Counts visited elements. */
  passes(count: number): void;
  /** Collects the items in memory. */
  gather<Item>(items: Iterable<Item>): Item[];
}

/** What is known of the uses of a key. */
export interface KeyUsage {
  readonly idleMs?: number;
  readonly frequency?: number;
}

export interface Store extends KeyReader, Limits {
  /** Only where a database can be a standby: lets the transaction write, and moves the position of the key's shard. */
  advance?(from: string, to: { readonly position: string; readonly timeMs: number }, key: Buffer): void;
  /** True after `advance`. */
  readonly appliesChanges?: boolean;
  /** Absent if the uses of keys are not tracked. */
  readonly cache?: { usageOf(key: Buffer): KeyUsage; noteUse(key: Buffer): void } | undefined;
  readonly write: KeyWriter;
  /** The time from which a TTL counts. */
  livesFromMs(): number;
  typeOf(key: Buffer): ValueType | undefined;
  /** Returns false if there was no such key. */
  delete(key: Buffer): boolean;
  /** The collection, whether it exists or not. Throws Refused if the key has another type. */
  collection<Type extends keyof Collections>(key: Buffer, type: Type): Collections[Type];
  /** The text of a JSON document. Throws Refused if the key has another type. */
  documentOf(key: Buffer): Buffer | undefined;
  /** The text must be canonical (json/parser.ts). The key keeps its deadline. */
  setDocument(key: Buffer, text: Buffer): void;
  /** The string of an existing key, for a command that can merge strings. A storage may then yield several. */
  stringsToMerge(key: Buffer): Iterable<Uint8Array>;
  /** The key as a whole, if it exists. Its value and deadline replace those of the target. */
  whole(key: Buffer): { copyTo(target: Buffer): void; moveTo(target: Buffer): void } | undefined;
  /** Checks the value and replaces the key with it. A deadline in the past deletes the key. */
  restore(key: Buffer, value: RedisValue, deadlineMs: number | undefined): void;
}

export type RedisValue = Exclude<RdbValue, { readonly type: 'unsupported' }>;

/** The deadline that removes a key's or field's TTL. */
export const NEVER_MS = Number.MAX_SAFE_INTEGER;
export type ExpireCondition = 'NX' | 'XX' | 'GT' | 'LT' | 'XX-LT';

export interface SetOptions {
  readonly condition?: 'absent' | 'present' | undefined;
  readonly deadline?: number | 'keep' | undefined;
  readonly returnsOld?: boolean;
}

export interface WriteResult {
  /** False if a condition did not hold, or the key is missing. */
  readonly applied: boolean;
  /** The old string if it was asked for. As decimal text, the sum of `increment` or the length after an edit. */
  readonly value: Uint8Array | undefined;
}

/** Writes to one key. With another `Result`, a writer may describe the write instead of making it. */
export interface KeyWriter<Result = WriteResult> {
  set(key: Buffer, value: Buffer, options?: SetOptions): Result;
  /** A float is given as decimal text. */
  increment(key: Buffer, delta: bigint | string): Result;
  append(key: Buffer, value: Buffer): Result;
  setRange(key: Buffer, offset: number, value: Buffer): Result;
  /** For a key of any type. A deadline in the past deletes it. */
  expire(key: Buffer, atMs: number, condition?: ExpireCondition): Result;
  getAndExpire(key: Buffer, atMs: number): Result;
  getAndDelete(key: Buffer): Result;
}

/** A set is a hash with empty values. */
export type Collections = { hash: Hash; set: Hash; zset: SortedSet; list: List; stream: Stream };

export type ElementParts = 'names' | 'values' | 'both';

export interface Collection {
  readonly type: ValueType;
  readonly limits: Limits;
  /** Cheap, but it may count elements that readers no longer see. */
  readonly size: number;
  /** The size from which ranks are counted backwards. It may need a scan. */
  readonly exactSize: number;
  /** How many elements an iterator will yield, if that is known without a scan. */
  readonly certainSize: number | undefined;
  /**
   * The parts of all elements in order, with one character for each byte. Undefined unless the collection is small and
   * in memory in that form. A reply from these strings needs no buffer for each element.
   */
  strings(parts: ElementParts): readonly string[] | undefined;
  /** Declares that the reply is wrong if anybody else writes the collection at the same time. */
  watch(): void;
  export(): Iterable<RdbElement>;
}

export interface Element<Value = Uint8Array> {
  readonly name: Buffer;
  readonly value: Value;
}

/** An element of a hash, set or sorted set. */
export type Member = Element<Uint8Array | number>;

/** `from` is inclusive and `until` exclusive. A missing end is open. */
export interface Range<Edge = Uint8Array> {
  readonly from?: Edge | undefined;
  readonly until?: Edge | undefined;
  readonly reverse?: boolean;
  /** The caller needs only names, so large values may be empty. */
  readonly omitsValues?: boolean;
  /** How many elements the caller will read, if there are enough. A remote storage fetches them together. */
  readonly expected?: number | undefined;
}

/** Yields after each small step, and returns the client's next cursor with the elements of one page. */
export type PageScan<Value> = Generator<undefined, readonly [string, readonly Element<Value>[]]>;

/** A collection of named elements, in the order of their names. */
export interface Members<Value = Uint8Array | number> extends Collection {
  /** Whether `memberAt` is much faster than a scan. */
  readonly hasRanks: boolean;
  has(name: Buffer): boolean;
  members(range?: Range): Iterable<Element<Value>>;
  /**
   * Tells a remote storage that all elements will be read, or those with the names of `among`. If it returns false, the
   * command runs again once they are fetched.
   */
  expect?(among?: Members): boolean;
  memberAt(rank: number): Element<Value> | undefined;
  /** Set if the storage can find a name without reading its value. */
  nameAt?(rank: number): Buffer | undefined;
  /** Cursor 0 starts and ends a scan. An element that exists all that time is returned at least once. */
  scan(cursor: number, count: number, match: Glob | undefined, omitsValues?: boolean): PageScan<Value>;
  /** Returns true if the element existed. */
  remove(name: Buffer): boolean;
  /** Checks the limits before the elements to remove are read. */
  mayRemove(count: number): void;
  /** The elements must be distinct and exist. */
  removeAll(names: readonly Buffer[]): void;
}

export interface Hash extends Members<Uint8Array> {
  get(name: Buffer): Uint8Array | undefined;
  /** Set if the storage can tell the length of a value without reading it. */
  lengthOf?(name: Buffer): number | undefined;
  /** Returns true if the element is new. */
  put(name: Buffer, value: Buffer): boolean;
  /** Set if the storage has a quicker way than `put` for each. Returns how many are new. */
  putAll?(elements: Iterable<Element<Buffer>>): Rest<number>;
  increment(name: Buffer, delta: bigint | string): WriteResult;
  deadlineOf(name: Buffer): number | undefined;
  expire(name: Buffer, atMs: number, condition?: ExpireCondition): WriteResult;
}

export interface Scored {
  readonly score: number;
  readonly member: Buffer;
}

/** A point in the order by score and name. Without a member, it lies after all members with the score. */
export type ScoreEdge = Pick<Scored, 'score'> & Partial<Scored>;

export interface SortedSet extends Members<number> {
  score(member: Buffer): number | undefined;
  /** `only` is the condition of ZADD GT or LT, which the caller has checked. */
  setScore(member: Buffer, score: number, only?: 'greater' | 'less'): void;
  /** Set if the storage has a quicker way than `setScore` for each. Returns how many are new. */
  setScores?(members: Iterable<Scored>): Rest<number>;
  /** The first or last members, from the end inwards, if the storage has a quicker way to them than `byScore`. */
  fromEnd?(count: number, reverse: boolean): readonly Scored[] | undefined;
  /** Returns the sum, which must not be NaN. */
  addScore(member: Buffer, delta: number): number;
  /** The number of members before the edge. */
  rankOf(edge: ScoreEdge): number;
  byScore(range?: Range<ScoreEdge>): Iterable<Scored>;
  byRank(first: number, count: number): Iterable<Scored>;
  /** Returns the number of removed members. */
  removeRange(range: Range<ScoreEdge>): number;
}

export type Side = 'left' | 'right';

export interface List extends Collection {
  push(side: Side, values: readonly Buffer[]): void;
  pop(side: Side, count: number): readonly Buffer[];
  values(first: number, count: number): Iterable<Uint8Array>;
  /** All elements. They count as visited. */
  all(reverse: boolean): Iterable<Pick<Element, 'value'>>;
  /** Returns false if there is no element with this rank. */
  set(rank: number, value: Buffer): boolean;
  /** Keeps only this slice, which must not be empty. */
  trim(first: number, count: number): void;
  /** Inserts beside the first element that equals the pivot. Returns false if there is none. */
  insert(value: Buffer, side: Side, pivot: Buffer): boolean;
  /** Removes up to `most` elements that equal the value, and returns their number. */
  removeEqual(value: Buffer, most: number, reverse: boolean): number;
}

export interface Entry {
  readonly id: StreamId;
  readonly fields: readonly Buffer[];
}

export interface IdRange extends Pick<Range, 'expected'> {
  /** Both are inclusive. */
  readonly first: StreamId;
  readonly last: StreamId;
}

export interface Totals {
  readonly lastId: StreamId;
  readonly added: bigint;
  readonly maxDeletedId: StreamId;
}

export interface StreamEntries extends Collection {
  readonly exists: boolean;
  /** The number of entries. `size` may also count groups and pending entries. */
  readonly length: number;
  /** In whole milliseconds. */
  readonly nowMs: number;
  readonly totals: Totals;
  /** A storage may hold several entries with one ID. */
  entries(range?: IdRange, reverse?: boolean): Iterable<Entry>;
}

export interface Stream extends StreamEntries {
  /** Identifies the stream in `Limits.trimPauses`. */
  readonly id: string;
  /** The IDs of `entries`, which cost less than the entries. */
  ids(range: IdRange): Iterable<StreamId>;
  /** The ID for a new entry: `least`, or a greater one. */
  chooseId(least: StreamId): StreamId;
  add(id: StreamId, fields: readonly Buffer[]): void;
  /** Removes the entries with these distinct IDs, and returns their number. A trim does not raise `maxDeletedId`. */
  delete(ids: readonly StreamId[], isTrim?: boolean): number;
  /** Called before the first change of a command that trims: until then, a long search can pause for other clients. */
  prepareTrim?(maxLength: number): void;
  /** Counts the first entries below `minId`, up to `most`. Removes `round(count)` of them, and returns that number. */
  trim(most: number, minId: StreamId | undefined, round: (count: number) => number): number;
  setTotals(totals: Totals): void;
  group(name: Buffer): Group | undefined;
  groups(): readonly Group[];
  /** Creates the stream too, if it is missing. */
  createGroup(name: Buffer, position: StreamId | '$', entriesRead: bigint): void;
}

export interface ConsumerTimes {
  /** When the consumer last tried to read or claim. */
  readonly seenAtMs: number;
  /** When an entry last became pending for it, or NEVER_ACTIVE. */
  readonly activeAtMs: number;
}

/** On disk, and in replies. */
export const NEVER_ACTIVE = -1;

export interface Pending {
  readonly id: StreamId;
  readonly consumer: Buffer;
  readonly deliveredAtMs: number;
  readonly deliveries: bigint;
}

export interface PendingSummary {
  readonly count: number;
  /** The least and the greatest ID. */
  readonly ids: IdRange;
  /** The counts above 0 by consumer, whose name has one character per byte. */
  readonly byConsumer: ReadonlyMap<string, number>;
}

export interface Group {
  readonly stream: StreamEntries;
  readonly name: Buffer;
  readonly lastId: StreamId;
  readonly entriesRead: bigint;
  /** Whether entries up to `lastId` are still to be delivered. */
  readonly hasLate: boolean;
  moveTo(position: StreamId | '$', entriesRead: bigint): void;
  /** Returns up to `count` undelivered entries, and moves the group past them: see `positionAfter`. */
  takeNew(count: number): readonly Entry[];
  /** Removes the group with its consumers and pending entries. */
  remove(): void;
  consumers(): Iterable<ConsumerTimes & { readonly name: Buffer }>;
  hasConsumer(consumer: Buffer): boolean;
  /** Records an attempt to read or claim, and creates the consumer. `isActive`: an entry has become pending for it. */
  seeConsumer(consumer: Buffer, options: { readonly isActive: boolean }): void;
  /** Returns the number of pending entries that went with it. */
  removeConsumer(consumer: Buffer): number;
  /** The pending entries in the range, of one consumer or of all. */
  pending(range?: IdRange, consumer?: Buffer): Iterable<Pending>;
  /** The IDs of the pending entries, which cost less than `pending`. */
  pendingIds(range: IdRange): Iterable<StreamId>;
  pendingSummary(): PendingSummary;
  pendingAt(id: StreamId): Pending | undefined;
  setPending(pending: Pending): void;
  /** Returns true if the entry was pending. */
  acknowledge(id: StreamId): boolean;
}
