/**
 * The records of a shard's change log: docs/internals/formats.md "Change logs". Numbers in addresses have 7 bytes.
 *
 *   f                                                  the state
 *   g | first stamp of the segment | 0 | stamp | piece   entries; the address has the stamp and piece of the last one
 *
 * An entry is a transaction, or one piece of a large one.
 */
import { ByteReader, type ByteWriter, fields } from '@kvd/replication/internal';
import { type HistorySettings, ROLES } from '../../cluster/databases/history-settings.ts';
import { afterStamp, type Cut, logName, STAMPS_PER_MS } from '../../database/change-positions.ts';
import { type Binary, binaryOfNumber, writeBinary } from '../pages/binary.ts';
import { CAUSES, type Cause, type LoggedChange } from './change-list.ts';

const { list, number, structure, text, word } = fields;

export const STATE_ADDRESS = 'f';
export const LOG_FAMILY = 'g';

/** The transactions from its `first` stamp up to that of the next segment. It is trimmed as a whole. */
export interface Segment {
  readonly first: number;
  last: number;
  /** The times of its first and its latest transaction. */
  readonly firstMs: number;
  lastMs: number;
  bytes: number;
}

/** How far a standby has come. Shard 0 has the position, and the others count the commands that they have applied alone. */
export interface Progress {
  /** A position in the source's log. Empty before the first copy is complete. */
  readonly position: string;
  /** The standby has all that the source did until this time. */
  readonly timeMs: number;
}

export interface LogState {
  settings: HistorySettings;
  /** That of the Raft group that has written the state. */
  epoch: number;
  /** No leader has issued or adopted a higher stamp. */
  ceiling: number;
  /** The highest stamp of a change, even if that is trimmed. */
  last: number;
  /** Changes up to this stamp may be missing. */
  trimmedUntil: number;
  /** The stamp of the latest cut of a backup. */
  cut: number;
  /** Oldest first. */
  readonly segments: Segment[];
  progress: Progress;
}

export const PROGRESS: fields.Field<Progress> = structure<Progress>({ position: text, timeMs: number });

export const LOG_STATE: fields.Field<LogState> = structure<LogState>({
  settings: structure<HistorySettings>({
    ...{ version: number, logId: number, keepMs: number, bytesMax: number },
    ...{ role: word(ROLES), copyId: number },
  }),
  ...{ epoch: number, ceiling: number, last: number, trimmedUntil: number, cut: number },
  segments: list(
    structure<Segment>({ first: number, last: number, firstMs: number, lastMs: number, bytes: number }),
  ) as fields.Field<Segment[]>,
  progress: PROGRESS,
});

/** The zero byte keeps it from being taken for the prefix of a flushed generation (addresses.ts). */
export function segmentPrefix({ first }: Segment): Binary {
  return `${LOG_FAMILY}${binaryOfNumber(first)}\0`;
}

export function recordAddress(segment: Segment, stamp: number, piece: number): Binary {
  return segmentPrefix(segment) + binaryOfNumber(stamp) + binaryOfNumber(piece);
}

export interface EntryHead {
  readonly stamp: number;
  /** The time that the transaction's commands have seen. */
  readonly timeMs: number;
  readonly piece: number;
  readonly isLast: boolean;
}

export interface Entry extends EntryHead {
  /** For `changesOf`. */
  readonly encoded: Buffer;
}

export function writeEntry(out: ByteWriter, head: EntryHead, changes: readonly LoggedChange[]): void {
  out.varint(head.stamp);
  out.varint(head.timeMs);
  out.varint(2 * head.piece + Number(head.isLast));
  out.framed(writeChanges, changes);
}

function writeChanges(out: ByteWriter, changes: readonly LoggedChange[]): void {
  for (let i = 0; i < changes.length; i++) {
    const { cause, words } = changes[i] as LoggedChange;
    out.varint(CAUSES.indexOf(cause));
    out.varint(words.length);
    for (let k = 0; k < words.length; k++) writeBinary(out, words[k] as Binary);
  }
}

/** Throws REPLICATION_BAD_RECORD, as `changesOf` does. */
export function* entriesOf(record: Buffer): Generator<Entry> {
  for (const from = new ByteReader(record, 'REPLICATION_BAD_RECORD'); from.remaining > 0;) {
    const [stamp, timeMs, place] = [from.varint(), from.varint(), from.varint()];
    yield { stamp, timeMs, piece: Math.floor(place / 2), isLast: place % 2 === 1, encoded: from.view(from.uint32()) };
  }
}

export interface ReadChange {
  readonly cause: Cause;
  readonly words: readonly Buffer[];
}

export function* changesOf({ encoded }: Entry): Generator<ReadChange> {
  for (const from = new ByteReader(encoded, 'REPLICATION_BAD_RECORD'); from.remaining > 0;) {
    const cause = CAUSES[from.varint()] ?? from.fail('unknown cause of a change');
    const words = new Array<Buffer>(from.count(1));
    for (let i = 0; i < words.length; i++) words[i] = from.sized();
    yield { cause, words };
  }
}

/** Takes the states of all shards in a backup. Undefined unless they have one log, and no change after their cut. */
export function cutOf(all: readonly (LogState | undefined)[]): Cut | undefined {
  const states = all.filter((state) => state !== undefined);
  const [first] = states;
  if (first === undefined || states.length < all.length || first.settings.logId === 0) return undefined;
  const stamp = states.length === 1 ? first.last : first.cut;
  const agrees = ({ settings, cut, last }: LogState): boolean =>
    settings.logId === first.settings.logId && cut === first.cut && last <= stamp;
  if (!states.every(agrees)) return undefined;
  const epochs = states.map(({ epoch }) => epoch);
  const times = states.flatMap(({ segments, last }) =>
    segments.length === 0 ? Math.floor(last / STAMPS_PER_MS) : segments.map(({ lastMs }) => lastMs),
  );
  return { position: afterStamp(logName(first.settings.logId, epochs), stamp), timeMs: Math.max(...times) };
}
