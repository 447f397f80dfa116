/**
 * What the readers of a database's change log share with the node: a place in the log, and the keys of a change.
 * Transactions are ordered by stamp, and then by shard. The text of a place is:
 *
 *   1767225600123-4@9f3c2a1b        after all transactions up to the stamp: milliseconds and a count
 *   1767225600123-4-2@9f3c2a1b      with that stamp, only after those of the shards up to 2
 *   1767225600123-4-2-7@9f3c2a1b    after the first 7 pieces of the transaction of shard 2
 */
import { crc32 } from 'node:zlib';
import { spells } from '@kvd/redis';

/** A stamp is a time in milliseconds times this, plus a count. */
export const STAMPS_PER_MS = 1024;

export interface Position {
  /** Names the log. It changes when the log is switched on again, and when a shard is recovered. */
  readonly log: string;
  readonly stamp: number;
  /** Infinity for all shards. */
  readonly shard: number;
  /** Infinity for all pieces. */
  readonly pieces: number;
}

const FORM = /^(\d{1,13})-(\d{1,4})(?:-(\d{1,3})(?:-(\d{1,9}))?)?@([0-9a-f]{8})$/;

/** `epochs`: that of each shard's Raft group. */
export function logName(logId: number, epochs: readonly number[]): string {
  return crc32([logId, ...epochs].join(' '))
    .toString(16)
    .padStart(8, '0');
}

export function afterStamp(log: string, stamp: number): Position {
  return { log, stamp, shard: Infinity, pieces: Infinity };
}

export function textOfPosition({ log, stamp, shard, pieces }: Position): string {
  const place = shard === Infinity ? '' : pieces === Infinity ? `-${shard}` : `-${shard}-${pieces}`;
  return `${Math.floor(stamp / STAMPS_PER_MS)}-${stamp % STAMPS_PER_MS}${place}@${log}`;
}

/** Undefined if the text is not a position. */
export function readPosition(text: string): Position | undefined {
  const [, ms, count, shard = Infinity, pieces = Infinity, log] = FORM.exec(text.trim().toLowerCase()) ?? [];
  const stamp = Number(ms) * STAMPS_PER_MS + Number(count);
  if (log === undefined || Number(count) >= STAMPS_PER_MS || !Number.isSafeInteger(stamp + 1)) return undefined;
  return { log, stamp, shard: Number(shard), pieces: Number(pieces) };
}

/** Negative if `a` comes first. Both must be of the same log. */
export function comparePositions(a: Position, b: Position): number {
  if (a.stamp !== b.stamp) return a.stamp - b.stamp;
  if (a.shard !== b.shard) return a.shard < b.shard ? -1 : 1;
  return a.pieces === b.pieces ? 0 : a.pieces < b.pieces ? -1 : 1;
}

/** The first entry of the shard that may follow the position. */
export function nextIn({ stamp, shard, pieces }: Position, wanted: number): Record<'stamp' | 'piece', number> {
  if (wanted > shard) return { stamp, piece: 0 };
  return wanted === shard && pieces !== Infinity ? { stamp, piece: pieces } : { stamp: stamp + 1, piece: 0 };
}

/** The place of a backup in the log. */
export interface Cut {
  readonly position: Position;
  /** No transaction in the backup is later. */
  readonly timeMs: number;
}

/** The keys that a change names. FLUSHDB has none. */
export function keysOfChange(words: readonly Buffer[]): readonly Buffer[] {
  const name = words[0] as Buffer;
  if (spells(name, 'xgroup')) return words.slice(2, 3);
  return words.slice(1, spells(name, 'rename') || spells(name, 'copy') ? 3 : 2);
}
