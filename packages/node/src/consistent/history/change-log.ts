/**
 * A leader's part of the database's change log. Each transaction that changes something gets a stamp, and its changes
 * enter the same Raft entry as its effects. The stamps put the transactions of all shards into one serial order:
 *
 * - A transaction across shards is logged whole by its coordinator. Its stamp is above the clocks of all shards that have
 *   granted it a lock, and they adopt the stamp before they release the locks.
 * - The shard's `mark` promises that the engine has every change with a stamp up to it. A reader merges what lies below
 *   the marks of all shards.
 * - The stored `ceiling` is above every stamp that was issued or adopted. The next leader starts there, so it keeps the
 *   promises of this one whatever its clock says. It waits until its clock has reached the ceiling, or its changes would
 *   come after the later ones of other shards.
 */
import { ByteWriter, fields } from '@kvd/replication/internal';
import { type HistorySettings, NO_HISTORY } from '../../cluster/databases/history-settings.ts';
import { STAMPS_PER_MS } from '../../database/change-positions.ts';
import { Fifo } from '../../runtime/fifo.ts';
import type { Partition } from '../log/replica-storage.ts';
import { type Binary, bufferOf } from '../pages/binary.ts';
import type { RawChange } from '../pages/page-effects.ts';
import { type LoggedChange, PIECE_BYTES } from './change-list.ts';
import {
  LOG_STATE,
  type LogState,
  type Progress,
  recordAddress,
  type Segment,
  STATE_ADDRESS,
  segmentPrefix,
  writeEntry,
} from './log-records.ts';

/** The ceiling is raised this far at a time, so that few marks need a log entry. A new leader may have to wait as long. */
const CEILING_STAMPS = 250 * STAMPS_PER_MS;
/** A new leader waits no longer, because a ceiling that is further ahead comes from a wrong clock. */
const CEILING_WAIT_MS_MAX = 1000;
/** A segment takes this part of the limits on size and age. */
const SEGMENTS = 16;
/** What a record takes in the engine beside its value. */
const RECORD_BYTES = 40;
const NO_PROGRESS: Progress = { position: '', timeMs: 0 };

/** The record that is being filled. Records must not overlap in their stamps. */
interface OpenRecord {
  readonly writer: ByteWriter;
  readonly segment: Segment;
  stamp: number;
  piece: number;
}

interface SealedPart {
  /** The number of batches that the engine has once it has this one. */
  readonly batch: number;
  readonly lowestStamp: number;
  readonly ceiling: number;
  readonly version: number;
}

export class ChangeLog {
  /** With the changes of the open batch. */
  readonly state: LogState;
  /** Whether the open batch has to store the state. */
  isDirty = false;
  /** The size of the changes in the open batch. */
  openBytes = 0;
  /** The highest stamp that was issued or adopted. */
  clock: number;
  /** The version of the settings in the engine. */
  appliedVersion: number;
  /** Oldest first. */
  readonly unapplied: Fifo<SealedPart> = new Fifo();
  readonly #shards: number;
  #appliedCeiling: number;
  /** The stamps of transactions across shards that are not decided yet. */
  readonly #reserved = new Set<number>();
  #record: OpenRecord | undefined;
  #records: RawChange[] = [];
  #removedPrefixes: Binary[] = [];
  #lowestOpenStamp = Infinity;

  /** The engine must have applied all earlier terms. Throws what the engine does. */
  constructor(partition: Partition, { epoch, shards }: Readonly<Record<'epoch' | 'shards', number>>) {
    const stored = storedState(partition);
    this.state = stored ?? {
      ...{ settings: NO_HISTORY, epoch, ceiling: 0, last: 0, trimmedUntil: 0, cut: 0 },
      ...{ segments: [], progress: NO_PROGRESS },
    };
    this.#shards = shards;
    this.clock = this.#appliedCeiling = this.state.ceiling;
    this.appliedVersion = this.state.settings.version;
    if (this.state.epoch !== epoch) this.#recovered(epoch);
  }

  /** A recovery may have lost transactions. Readers can start only after it, and a standby needs a new copy. */
  #recovered(epoch: number): void {
    this.state.epoch = epoch;
    this.state.progress = NO_PROGRESS;
    this.#dropAll();
    this.state.last = this.state.trimmedUntil = this.#nextStamp(0);
  }

  /** How long a new leader has to wait until its stamps follow its clock. A single shard is in order without that. */
  waitForClockMs(nowMs: number): number {
    if (this.#shards === 1 || this.state.settings.logId === 0) return 0;
    return Math.max(0, Math.min(CEILING_WAIT_MS_MAX, Math.ceil(this.clock / STAMPS_PER_MS - nowMs)));
  }

  /** The engine has every change up to this stamp, and no later one gets a stamp up to it. */
  get mark(): number {
    let lowest = this.#lowestOpenStamp;
    for (const stamp of this.#reserved) lowest = Math.min(lowest, stamp);
    for (const { lowestStamp } of this.unapplied.toArray()) lowest = Math.min(lowest, lowestStamp);
    return Math.min(this.clock, this.#appliedCeiling, lowest - 1);
  }

  get bytes(): number {
    return this.state.segments.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** When `trim` next has something to remove for its age. */
  get dueMs(): number {
    return (this.state.segments[0]?.lastMs ?? Infinity) + this.state.settings.keepMs;
  }

  /** No transaction may be under way in this shard. */
  takeSettings(settings: HistorySettings): void {
    const { state } = this;
    if (settings.logId !== state.settings.logId) {
      this.#dropAll();
      state.last = state.trimmedUntil = state.cut = 0;
    }
    if (settings.copyId !== state.settings.copyId) state.progress = NO_PROGRESS;
    // Clients may write from now on, so it must never follow again without a new copy.
    else if (settings.role === 'primary') state.progress = { ...state.progress, position: '' };
    state.settings = settings;
    this.isDirty = true;
  }

  setProgress(progress: Progress): void {
    this.state.progress = progress;
    this.isDirty = true;
  }

  /** The open batch ends with a backup's cut. All shards have this stamp for it. */
  noteCut(stamp: number): void {
    this.adopt(stamp);
    this.state.cut = stamp;
    this.isDirty = true;
  }

  /** Later transactions get higher stamps. That binds the next leader too, once the open batch is committed. */
  adopt(stamp: number): void {
    this.clock = Math.max(this.clock, stamp);
    if (stamp <= this.state.ceiling) return;
    this.state.ceiling = stamp + CEILING_STAMPS;
    this.isDirty = true;
  }

  /** A stamp for a transaction that commits later. It holds the mark back until `add` or `release`. */
  reserve(above: number, nowMs: number): number {
    this.adopt(above);
    this.#closeRecord();
    const stamp = this.#nextStamp(nowMs);
    this.#reserved.add(stamp);
    return stamp;
  }

  release(stamp: number): void {
    this.#reserved.delete(stamp);
  }

  /** Adds a transaction to the open batch. */
  add(changes: readonly LoggedChange[], timeMs: number, reserved?: number): void {
    const stamp = reserved ?? this.#nextStamp(timeMs);
    const isLate = this.#reserved.delete(stamp);
    // Its neighbours have been trimmed already, so no reader gets past it.
    if (stamp <= this.state.trimmedUntil) return;
    const segment = this.#segmentFor(stamp, timeMs);
    if (isLate || segment !== this.#record?.segment) this.#closeRecord();
    for (let from = 0, piece = 0; from < changes.length; piece++) {
      let [until, bytes] = [from, 0];
      while (until < changes.length && bytes < PIECE_BYTES) bytes += (changes[until++] as LoggedChange).bytes;
      const record = (this.#record ??= { writer: new ByteWriter(bytes + 512), segment, stamp, piece });
      const before = record.writer.length;
      const part = until - from === changes.length ? changes : changes.slice(from, until);
      writeEntry(record.writer, { stamp, timeMs, piece, isLast: until === changes.length }, part);
      record.stamp = stamp;
      record.piece = piece;
      segment.bytes += record.writer.length - before;
      this.openBytes += record.writer.length - before;
      if (isLate || record.writer.length >= PIECE_BYTES) this.#closeRecord();
      from = until;
    }
    segment.last = Math.max(segment.last, stamp);
    segment.lastMs = Math.max(segment.lastMs, timeMs);
    this.state.last = Math.max(this.state.last, stamp);
    this.#lowestOpenStamp = Math.min(this.#lowestOpenStamp, stamp);
    this.isDirty = true;
  }

  /** Removes the segments that exceed the limits. The latest one goes only for its age. */
  trim(nowMs: number): void {
    const { segments, settings } = this.state;
    for (let { bytes } = this; segments.length > 0;) {
      if (this.dueMs > nowMs && (bytes <= settings.bytesMax / this.#shards || segments.length === 1)) return;
      const segment = segments.shift() as Segment;
      bytes -= segment.bytes;
      this.state.trimmedUntil = segment.last;
      this.#removedPrefixes.push(segmentPrefix(segment));
      this.isDirty = true;
    }
  }

  /** Ends the open batch, which will be number `batch` in the engine. Returns what it has to store and to remove. */
  seal(batch: number, nowMs: number): { readonly raw: readonly RawChange[]; readonly removed: readonly Binary[] } {
    this.#closeRecord();
    this.trim(nowMs);
    const { ceiling, settings } = this.state;
    const [raw, removed] = [this.#records, this.#removedPrefixes];
    raw.push([STATE_ADDRESS, fields.encode(LOG_STATE, this.state, 1024)]);
    this.unapplied.push({ batch, lowestStamp: this.#lowestOpenStamp, ceiling, version: settings.version });
    [this.#records, this.#removedPrefixes, this.#lowestOpenStamp] = [[], [], Infinity];
    [this.openBytes, this.isDirty] = [0, false];
    return { raw, removed };
  }

  /** The engine has this many batches. */
  applied(batches: number): void {
    if (this.unapplied.first?.batch !== batches) return;
    const { ceiling, version } = this.unapplied.shift() as SealedPart;
    [this.#appliedCeiling, this.appliedVersion] = [ceiling, version];
  }

  #nextStamp(nowMs: number): number {
    this.adopt(Math.max(this.clock + 1, nowMs * STAMPS_PER_MS));
    return this.clock;
  }

  #segmentFor(stamp: number, timeMs: number): Segment {
    const { segments, settings } = this.state;
    let index = segments.length - 1;
    while (index >= 0 && (segments[index] as Segment).first > stamp) index--;
    const found = segments[index];
    const isFull =
      found === undefined ||
      found.bytes >= settings.bytesMax / this.#shards / SEGMENTS ||
      timeMs - found.firstMs >= settings.keepMs / SEGMENTS;
    if (found !== undefined && (!isFull || stamp < found.last)) return found;
    const segment = { first: stamp, last: stamp, firstMs: timeMs, lastMs: timeMs, bytes: 0 };
    segments.splice(index + 1, 0, segment);
    return segment;
  }

  #closeRecord(): void {
    if (this.#record === undefined) return;
    const { writer, segment, stamp, piece } = this.#record;
    this.#records.push([recordAddress(segment, stamp, piece), writer.finish()]);
    segment.bytes += RECORD_BYTES;
    this.#record = undefined;
  }

  #dropAll(): void {
    this.#closeRecord();
    for (const segment of this.state.segments.splice(0)) this.#removedPrefixes.push(segmentPrefix(segment));
  }
}

/** Undefined if the shard has never had a log or been a standby. Throws what the engine does. */
export function storedState({ engine, prefix }: Pick<Partition, 'engine' | 'prefix'>): LogState | undefined {
  const bytes = engine.getSync(bufferOf(prefix + STATE_ADDRESS));
  return bytes && fields.decode(LOG_STATE, bytes);
}
