/**
 * The Raft log and the applied state of one replica. Both are in one engine, whose writes become durable in order. So the
 * applied state is never ahead of the log, and an entry can be dropped as soon as it is applied. Most are dropped while
 * they are still in the memtable. Keys: docs/internals/formats.md "Consistent databases".
 *
 * A batch of effects takes one entry for each piece, and is applied once its last one is committed. A large batch is
 * applied in steps. Until the last step the state is torn: nothing may copy it. After a crash the log is read again
 * from the applied index, and the records that the state already has are skipped.
 *
 * The changes of a long transaction go ahead of their batch, between other batches:
 *
 *   ahead | batch 1 | ahead | batch 2 | ahead | batch 3 with ahead        applied as 1, 2, all of ahead, 3
 *
 * The applied index stays before the first of those pieces, so they stay in the log, and the state is torn meanwhile.
 */
import { Buffer } from 'node:buffer';
import { type Done, type Engine, WriteBatch } from '@kvd/lsm';
import {
  EMPTY_BASE,
  entryBytes,
  fields,
  type MemberId,
  type Membership,
  type RaftEntry,
  type RaftStorage,
  type RaftVote,
  raftFields,
  type SnapshotPoint,
} from '@kvd/replication/internal';
import { badState, hasCode } from '../../errors.ts';
import type { FlushedPages } from '../context.ts';
import { type Binary, binaryOfNumber, bufferOf } from '../pages/binary.ts';
import { EffectsReader } from '../pages/page-effects.ts';
import { latestCut } from './cut.ts';
import type { Partition } from './replica-storage.ts';

/** The keys below this one are the same on all replicas, and make up a snapshot. */
export const FIRST_LOCAL_KEY = 'u';

export const PIECE_BYTES = 96 * 1024;
/** On disk: the first byte of a piece. */
const KINDS = { last: 0, more: 1, ahead: 2, 'last-with-ahead': 3 } as const;
export type PieceKind = keyof typeof KINDS;
/** 0.4.0 takes the two zeros for an empty batch, and refuses the bytes after it. So it never applies a part. */
const AHEAD_HEAD = Buffer.of(KINDS.ahead, 0, 0);
const AHEAD_STEP_BYTES = 8 * 1024;
const APPLIED_BYTES_AT_ONCE = 512 * 1024;
/** The bytes of an entry that is read back from the engine count this often, because they may have to be decompressed. */
const READ_BACK_COST = 16;
/** Each range delete slows reads a little, so fewer entries than this are deleted one by one. */
const RANGE_DELETE_FROM = 4096;
/** Dropped entries of this size get a range delete too, which frees their tables without a compaction. */
const LARGE_DROP = { entries: 32, bytes: 1024 * 1024 };
const RECENT_ENTRIES = 8;
/** The stored last index lags by less than this. Opening the log looks for the entries after it. */
const UNINDEXED_ENTRIES = 32;

type DataEntry = Extract<RaftEntry, { readonly type: 'data' }>;

/** A committed entry that a member has had on disk. */
interface Held {
  readonly member: MemberId;
  readonly index: number;
}

interface State {
  readonly vote: RaftVote;
  readonly base: SnapshotPoint;
  /** The entries without data. Every term begins with one. */
  readonly marks: readonly RaftEntry[];
  readonly held: readonly Held[];
}

const STATE = fields.structure<State>({
  vote: raftFields.vote,
  base: raftFields.point,
  marks: fields.list(raftFields.entry),
  held: fields.list(fields.structure({ member: raftFields.member, index: fields.number })),
});

export function piecesOf(bytes: Buffer, kind: PieceKind): readonly Buffer[] {
  const pieces: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
    const end = at + PIECE_BYTES;
    const head = kind === 'ahead' ? AHEAD_HEAD : Buffer.of(KINDS[end >= bytes.length ? kind : 'more']);
    pieces.push(Buffer.concat([head, bytes.subarray(at, end)]));
  }
  return pieces;
}

/** Its methods throw what the engine does. The replica must then be closed. */
export class LogStore implements RaftStorage {
  partition: Partition;
  vote: RaftVote;
  base: SnapshotPoint;
  lastIndex: number;
  appliedIndex: number;
  /** Since the log was opened. */
  writtenBytes = 0;
  /** What `installSnapshot` switches to. */
  received: Partition | undefined;
  /** Gets the outcome of each `sync`, possibly within the call. */
  onSynced: Done = () => {};
  /** Called when `apply` has more to do. */
  onUnapplied: () => void = () => {};
  /** If set, `apply` pauses before it deletes what a FLUSHDB has removed, until `done` is called. */
  keepFlushed: ((pages: Omit<FlushedPages, 'database' | 'generation' | 'shard'>, done: () => void) => void) | undefined;
  /** If set, `apply` stops after the batch with the marker of this cut, until `passCut`. */
  expectedCut: number | undefined;
  isAtCut = false;
  #marks: readonly RaftEntry[];
  #held: readonly Held[];
  #isHeldSaved = true;
  #storedLastIndex: number;
  #scannedIndex: number;
  /** The entries after this one, up to `#scannedIndex`, are the first pieces of a batch. */
  #passedIndex: number;
  /** The indexes of the pieces that wait for their batch. */
  #ahead: number[] = [];
  #aheadReader: EffectsReader | undefined;
  /** The kinds of the appended pieces that end no batch, by index, so that `apply` passes them without reading them. */
  readonly #openKinds = new Map<number, number>();
  /** The last entry of the latest batch that took several steps. */
  #tornUntil: number;
  /** How many records of that batch are applied. */
  #tornRecords: number;
  /** Reads the batch that ends at `#scannedIndex`. */
  #reader: EffectsReader | undefined;
  #awaitsFlush = false;
  #keys: ReturnType<typeof keysUnder>;
  #recent: RaftEntry[] = [];
  #trimmedAtBytes = 0;
  #batch = new WriteBatch();

  /** Starts a log in an empty partition. */
  static async create(partition: Partition): Promise<LogStore> {
    const state = fields.encode(STATE, {
      vote: { term: 0, votedFor: undefined },
      base: EMPTY_BASE,
      marks: [],
      held: [],
    });
    await partition.engine.put(keysUnder(partition.prefix).state, state, { durability: 'sync' });
    return new LogStore(partition);
  }

  constructor(partition: Partition) {
    const { engine, prefix } = (this.partition = partition);
    this.#keys = keysUnder(prefix);
    const { vote, base, marks, held } = fields.decode(STATE, this.#get(this.#keys.state));
    this.vote = vote;
    this.base = base;
    this.#marks = marks;
    this.#held = held;
    const indexAt = (key: Buffer): number => fields.decode(fields.number, engine.getSync(key) ?? Buffer.of(0));
    this.lastIndex = this.#storedLastIndex = indexAt(this.#keys.lastIndex);
    while (engine.getSync(this.#keyOf(this.lastIndex + 1)) !== undefined) this.lastIndex++;
    this.appliedIndex = indexAt(this.#keys.applied);
    this.#scannedIndex = this.#passedIndex = this.appliedIndex;
    this.#tornUntil = indexAt(this.#keys.tornUntil);
    this.#tornRecords = indexAt(this.#keys.tornRecords);
  }

  get engine(): Engine {
    return this.partition.engine;
  }

  /** Gives back the memory of large entries and batches, which hundreds of logs cannot all keep. */
  trim(): void {
    if (this.writtenBytes < this.#trimmedAtBytes + PIECE_BYTES) return;
    [this.#recent, this.#batch, this.#trimmedAtBytes] = [[], new WriteBatch(), this.writtenBytes];
  }

  /** Whether the engine has only a part of a batch. */
  get isTorn(): boolean {
    return this.#tornUntil > this.appliedIndex;
  }

  /** The latest membership, and its place in the log. */
  get lastChange(): SnapshotPoint {
    return this.membershipEntries().at(-1) ?? this.base;
  }

  /** The bytes of the applied state in tables. Deleted data counts until it is compacted away. */
  get dataBytes(): number {
    return this.#sizeOf(this.#keys.applied, this.#keys.lastIndex);
  }

  /** The bytes in tables of the entries up to the index. */
  bytesUpTo(index: number): number {
    return this.#sizeOf(this.#keyOf(this.base.index + 1), this.#keyOf(index + 1));
  }

  heldBy(member: MemberId): number {
    return this.#held.find((each) => each.member === member)?.index ?? 0;
  }

  /** Takes the progress of all members. It is stored with the next entries. */
  noteHeld(all: readonly Held[]): void {
    this.#held = all.map(({ member, index }) => ({ member, index: Math.max(index, this.heldBy(member)) }));
    this.#isHeldSaved = false;
  }

  termAt(index: number): number {
    return (this.#marks.findLast((mark) => mark.index <= index) ?? this.base).term;
  }

  membershipEntries(): readonly SnapshotPoint[] {
    return this.#marks.filter((mark) => mark.type === 'membership');
  }

  read({ from, bytesMax }: { readonly from: number; readonly bytesMax: number }): readonly RaftEntry[] {
    const entries: RaftEntry[] = [];
    for (let index = from, bytes = 0; index <= this.lastIndex; index++) {
      const entry = this.#entryAt(index);
      bytes += entryBytes(entry);
      if (bytes > bytesMax && index > from) break;
      entries.push(entry);
    }
    return entries;
  }

  saveVote(vote: RaftVote): void {
    this.vote = vote;
    this.#write(this.#withState(this.#batch));
  }

  append(entries: readonly RaftEntry[]): void {
    const batch = this.#batch;
    const first = (entries[0] as RaftEntry).index;
    if (first <= this.#tornUntil) throw badState('the leader lacks a batch that this replica has applied in part');
    const replaces = first <= this.lastIndex;
    if (replaces || entries.some(({ type }) => type !== 'data')) {
      const kept = this.#marks.filter(({ index }) => index < first);
      this.#marks = [...kept, ...entries.filter(({ type }) => type !== 'data')];
      this.#deleteEntries(this.#withState(batch), first, this.lastIndex);
    }
    if (!this.#isHeldSaved) this.#withState(batch);
    for (const entry of entries) {
      batch.put(this.#keyOf(entry.index), fields.encode(raftFields.entry, entry, entryBytes(entry)));
      this.#recent[entry.index % RECENT_ENTRIES] = entry;
      this.lastIndex = entry.index;
      const kind = openKindOf(entry);
      if (kind === undefined) this.#openKinds.delete(entry.index);
      else this.#openKinds.set(entry.index, kind);
    }
    if (replaces || this.lastIndex >= this.#storedLastIndex + UNINDEXED_ENTRIES) this.#withLastIndex(batch);
    this.#write(batch);
  }

  compact(base: SnapshotPoint): void {
    if (base.index - this.base.index >= LARGE_DROP.entries && this.bytesUpTo(base.index) >= LARGE_DROP.bytes)
      this.#batch.deleteRange(this.#keyOf(0), this.#keyOf(base.index + 1));
    else this.#deleteEntries(this.#batch, this.base.index + 1, base.index);
    this.base = base;
    this.#marks = this.#marks.filter(({ index }) => index > base.index);
    this.#write(this.#withLastIndex(this.#withState(this.#batch)));
  }

  installSnapshot(base: SnapshotPoint): void {
    this.partition = this.received as Partition;
    this.#keys = keysUnder(this.partition.prefix);
    this.base = base;
    this.lastIndex = base.index;
    this.appliedIndex = base.index;
    this.#marks = [];
    this.#scannedIndex = this.#passedIndex = base.index;
    [this.#ahead, this.#aheadReader] = [[], undefined];
    this.#openKinds.clear();
    this.#tornUntil = 0;
    this.#reader = undefined;
    this.#write(this.#withLastIndex(this.#withState(this.#batch)));
  }

  /** It also waits while flushes are behind, which slows the leader down. */
  sync(): void {
    this.engine.commit(this.#batch.waitForRoom(), 'sync', this.onSynced);
  }

  /** Makes the member the only voter, without consensus. No Raft machine may be running on this log. */
  async forceVoter(member: MemberId): Promise<void> {
    const [term, membership]: [number, Membership] = [this.vote.term + 1, { voters: [member], learners: [] }];
    this.saveVote({ term, votedFor: member });
    this.append([{ type: 'membership', index: this.lastIndex + 1, term, membership }]);
    await this.durable();
  }

  durable(): Promise<void> {
    return this.engine.write(new WriteBatch(), { durability: 'sync' });
  }

  /** Applies some of the entries up to `target`, and calls `onBatch` after each batch. */
  apply(target: number, onBatch: () => void): void {
    if (this.#awaitsFlush || this.isAtCut) return;
    for (let bytes = 0; bytes < APPLIED_BYTES_AT_ONCE;) {
      if (this.#reader === undefined) {
        if (this.#scannedIndex >= target) return;
        if (this.#passOpenPiece(this.#openKinds.get(++this.#scannedIndex))) continue;
        const entry = this.#entryAt(this.#scannedIndex);
        bytes += entryBytes(entry) * (this.#recent[entry.index % RECENT_ENTRIES] === entry ? 1 : READ_BACK_COST);
        if (this.#passOpenPiece(openKindOf(entry))) continue;
        this.#beginBatch(entry);
      }
      const [reader, index] = [this.#reader, this.#scannedIndex];
      if (this.#aheadReader?.addTo(this.#batch, false, AHEAD_STEP_BYTES) === false) return this.#applyPart(index);
      this.#aheadReader = undefined;
      if (reader?.addTo(this.#batch, this.keepFlushed !== undefined) === false) return this.#applyPart(index);
      const wasTorn = this.#tornUntil === index;
      this.#reader = undefined;
      this.#passedIndex = index;
      if (this.#ahead.length > 0) this.#writeTorn(index, reader);
      else {
        this.#write(this.#batch.put(this.#keys.applied, fields.encode(fields.number, index)));
        this.appliedIndex = index;
      }
      if (reader !== undefined) onBatch();
      this.isAtCut = this.#hasExpectedCut;
      // A snapshot may be waiting for this moment.
      if (wasTorn || this.isAtCut) break;
    }
    if (this.#scannedIndex < target) this.onUnapplied();
  }

  passCut(): void {
    this.expectedCut = undefined;
    this.isAtCut = false;
    this.onUnapplied();
  }

  get #hasExpectedCut(): boolean {
    return this.expectedCut !== undefined && latestCut(this.partition) === this.expectedCut;
  }

  /** For the entry at `#scannedIndex`. Returns false if no kind is given. */
  #passOpenPiece(kind: number | undefined): boolean {
    if (kind === undefined) return false;
    this.#openKinds.delete(this.#scannedIndex);
    if (kind === KINDS.ahead) this.#ahead.push((this.#passedIndex = this.#scannedIndex));
    return true;
  }

  /** Prepares the readers for the batch that ends with the entry. */
  #beginBatch(entry: RaftEntry): void {
    if (entry.type !== 'data') {
      // The pieces before it are from a leader that failed within a batch.
      this.#ahead = [];
      return;
    }
    const [kind, { prefix }] = [entry.data[0], this.partition];
    const applied = this.#recordsAppliedOf(entry.index);
    const ahead = kind === KINDS.last ? undefined : this.#ahead.splice(0);
    // The pieces ahead have no splices, so they may be applied again until their batch has begun.
    if (ahead !== undefined && applied === 0) this.#aheadReader = new EffectsReader(this.#piecesAhead(ahead), prefix);
    this.#reader = new EffectsReader(this.#piecesUntil(entry), prefix, applied);
  }

  #recordsAppliedOf(index: number): number {
    if (index === this.#tornUntil) return this.#tornRecords;
    return index < this.#tornUntil ? Infinity : 0;
  }

  /** After a crash, the state may already have later batches. */
  #writeTorn(index: number, reader: EffectsReader | undefined): void {
    if (index >= this.#tornUntil) this.#tornRecords = reader?.recordsRead ?? 0;
    this.#batch.put(this.#keys.tornRecords, fields.encode(fields.number, this.#tornRecords));
    this.#tornUntil = Math.max(this.#tornUntil, index);
    this.#write(this.#batch.put(this.#keys.tornUntil, fields.encode(fields.number, this.#tornUntil)));
  }

  *#piecesAhead(indexes: readonly number[]): Generator<Uint8Array> {
    for (const index of indexes) yield (this.#entryAt(index) as DataEntry).data.subarray(AHEAD_HEAD.length);
  }

  /** The next step waits for the flushes, which would otherwise fall behind by the whole batch, or for `keepFlushed`. */
  #applyPart(lastIndex: number): void {
    this.#writeTorn(lastIndex, this.#reader);
    this.#awaitsFlush = true;
    const resume = (): void => {
      this.#awaitsFlush = false;
      this.onUnapplied();
    };
    const [{ engine, prefix }, pagedGeneration] = [this.partition, this.#reader?.flushedGeneration];
    if (pagedGeneration === undefined) engine.commit(new WriteBatch().waitForRoom(), 'memory', resume);
    else this.keepFlushed?.({ engine, prefix, pagedGeneration, index: lastIndex, tag: this.#reader?.flushTag }, resume);
  }

  *#piecesUntil(last: DataEntry): Generator<Uint8Array> {
    for (let index = this.#passedIndex + 1; index < last.index; index++)
      yield (this.#entryAt(index) as DataEntry).data.subarray(1);
    yield last.data.subarray(1);
  }

  #entryAt(index: number): RaftEntry {
    const recent = this.#recent[index % RECENT_ENTRIES];
    return recent?.index === index ? recent : fields.decode(raftFields.entry, this.#get(this.#keyOf(index)));
  }

  #keyOf(index: number): Buffer {
    return bufferOf(`${this.partition.prefix}w${binaryOfNumber(index)}`);
  }

  #deleteEntries(batch: WriteBatch, first: number, last: number): void {
    if (last - first >= RANGE_DELETE_FROM) batch.deleteRange(this.#keyOf(first), this.#keyOf(last + 1));
    else for (let index = first; index <= last; index++) batch.delete(this.#keyOf(index));
  }

  #get(key: Buffer): Buffer {
    const value = this.engine.getSync(key);
    if (value === undefined) throw badState('a part of the Raft log is missing');
    return value;
  }

  /** An estimate must not stop a replica that can still serve most keys. */
  #sizeOf(from: Buffer, until: Buffer): number {
    try {
      return this.engine.approximateSize(from, until);
    } catch (error) {
      if (!hasCode(error)) throw error;
      this.engine.report(error);
      return 0;
    }
  }

  #withState(batch: WriteBatch): WriteBatch {
    const state = { vote: this.vote, base: this.base, marks: this.#marks, held: this.#held };
    this.#isHeldSaved = true;
    return batch.put(this.#keys.state, fields.encode(STATE, state));
  }

  /** Needed whenever entries are removed, so that none is missing after the stored index, or at it. */
  #withLastIndex(batch: WriteBatch): WriteBatch {
    this.#storedLastIndex = this.lastIndex;
    return batch.put(this.#keys.lastIndex, fields.encode(fields.number, this.lastIndex));
  }

  /** A refusal comes within the call. Any later failure also fails the next sync. */
  #write(batch: WriteBatch): void {
    let refusal: Error | undefined;
    this.writtenBytes += batch.byteLength;
    this.partition.guard.writtenBytes += batch.byteLength;
    this.engine.commit(batch.useReserve(), 'memory', (error) => {
      refusal = error;
    });
    batch.clear();
    if (refusal !== undefined) throw refusal;
  }
}

/** Undefined unless the entry is a piece that ends no batch. */
function openKindOf(entry: RaftEntry): number | undefined {
  const kind = entry.type === 'data' ? entry.data[0] : undefined;
  return kind === KINDS.ahead || kind === KINDS.more ? kind : undefined;
}

function keysUnder(prefix: Binary): Record<'applied' | 'lastIndex' | 'state' | 'tornUntil' | 'tornRecords', Buffer> {
  const key = (name: string): Buffer => bufferOf(prefix + name);
  return {
    applied: key('a'),
    lastIndex: key(FIRST_LOCAL_KEY),
    state: key('v'),
    tornUntil: key('x'),
    tornRecords: key('y'),
  };
}
