/**
 * Which entries a consumer group has had. The last delivered ID is not enough: an entry from the other side of a partition
 * may arrive later with a lower ID.
 *
 * Each entry names its writer's previous entry, so a delivery covers the span (previous, ID] of that writer. Spans of
 * consecutive entries join, and normally each writer has one. What lies between the spans is a *hole*. Its entries have
 * not been delivered: they are late, or were deleted.
 */
import { greater, lesser, type StreamId } from '@kvd/redis';
import type { GroupState, Span, Writer } from './stored-form.ts';

/** IDs in (after, last] of one writer. All its entries were written before `beforeMs`. */
export interface Hole {
  readonly writer: string;
  readonly after: StreamId;
  readonly last: StreamId;
  readonly beforeMs: number;
}

export function withSpans(spans: readonly Span[], more: readonly Span[]): readonly Span[] {
  const joined: Span[] = [];
  for (const span of [...spans, ...more].sort((a, b) => Number(a.after - b.after))) {
    const before = joined.at(-1);
    if (span.last <= span.after) continue;
    if (before === undefined || before.last < span.after) joined.push(span);
    else joined[joined.length - 1] = { ...before, last: greater(before.last, span.last) };
  }
  return joined;
}

/** The holes up to the group's last delivered ID. */
export function holesOf({ floorId, lastId, delivered }: GroupState, writers: ReadonlyMap<string, Writer>): Hole[] {
  const holes: Hole[] = [];
  for (const [writer, { lastId: written, wroteAtMs }] of writers) {
    let after = floorId;
    const upTo = (id: StreamId, beforeMs: number): void => {
      const last = lesser(id, lastId);
      if (last > after) holes.push({ writer, after, last, beforeMs });
    };
    for (const span of delivered.get(writer) ?? []) {
      upTo(span.after, span.sinceMs);
      after = greater(after, span.last);
    }
    upTo(written, wroteAtMs);
  }
  return holes;
}

/** Merges the states that concurrent coordinators have written. An entry that either side has had counts as delivered. */
export function mergedGroup(left: GroupState, right: GroupState): GroupState {
  if (left.resetAtMs !== right.resetAtMs) return left.resetAtMs > right.resetAtMs ? left : right;
  const delivered = new Map(left.delivered);
  for (const [writer, spans] of right.delivered) delivered.set(writer, withSpans(delivered.get(writer) ?? [], spans));
  return {
    resetAtMs: left.resetAtMs,
    lastId: greater(left.lastId, right.lastId),
    entriesRead: greater(left.entriesRead, right.entriesRead),
    floorId: lesser(left.floorId, right.floorId),
    delivered,
  };
}
