/** Puts the answers of all shards into the one order of the database. */
import { afterStamp, comparePositions, type Position } from '../../database/change-positions.ts';
import type { LogStatus } from './log-messages.ts';
import { type Entry, entriesOf } from './log-records.ts';

export interface ShardAnswer extends LogStatus {
  readonly records: readonly Buffer[];
}

export interface PlacedEntry {
  readonly entry: Entry;
  /** Right after the entry. */
  readonly position: Position;
}

export interface Merged {
  /** All entries after the reader's position, up to `end`. */
  readonly entries: readonly PlacedEntry[];
  readonly end: Position;
}

/** The answers are by shard. Throws REPLICATION_BAD_RECORD. */
export function merge(answers: readonly ShardAnswer[], after: Position): Merged {
  const { log } = after;
  const all: PlacedEntry[] = [];
  // A position beyond the latest change would only differ from one reply to the next.
  let end = afterStamp(log, Math.min(Math.max(...answers.map(({ last }) => last)), ...answers.map(({ mark }) => mark)));
  for (const [shard, { records, hasMore }] of answers.entries()) {
    for (const record of records)
      for (const entry of entriesOf(record)) {
        const isWholeStamp = entry.isLast && shard === answers.length - 1;
        const pieces = entry.isLast ? Infinity : entry.piece + 1;
        all.push({ entry, position: { log, stamp: entry.stamp, shard: isWholeStamp ? Infinity : shard, pieces } });
      }
    const last = all.at(-1)?.position as Position;
    if (hasMore && comparePositions(last, end) < 0) end = last;
  }
  const entries = all
    .filter(({ position }) => comparePositions(position, after) > 0 && comparePositions(position, end) <= 0)
    .sort((a, b) => comparePositions(a.position, b.position));
  return { entries, end: comparePositions(end, after) > 0 ? end : after };
}
