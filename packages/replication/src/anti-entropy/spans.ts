/**
 * The first question of a round: where, roughly, two nodes differ. The circle of slots is cut into spans of equal width; the leaves
 * of all shared slots of a span are summed up, so that one message and its answer compare two nodes in whole. Single
 * leaves are compared only in spans that differ. Pure but for the store it reads.
 *
 * A leaf is a sum of hashes which cover the records' addresses, slots among them; so is a sum of leaves: equal sums mean equal records.
 */
import type { ExchangeLeavesMessage, Hash128 } from '../wire/messages.ts';
import type { ReplicaStore } from '../replica-store.ts';
import { isZero, type LeafComparison, type NamedLeaf, type SharedSlots } from './merkle-leaves.ts';
import { addHashes, hashesEqual, ZERO_HASH } from './record-hash.ts';

/**
 * Slots of a span. On the wire (docs/internals/protocol.md). Fewer: a larger first message. More: more leaves read for
 * each difference.
 */
export const SPAN_SLOTS = 256;

export interface SpanSums {
  /** The sums that are not zero, named by the span's first slot, ascending. */
  readonly sums: readonly NamedLeaf[];
  /** Spans in which a leaf could not be read: nothing may be said of them. */
  readonly unreadable: ReadonlySet<number>;
}

export function readSums(shared: SharedSlots, store: ReplicaStore): SpanSums {
  const bySpan = new Map<number, Hash128>();
  const unreadable = new Set<number>();
  eachPiece(shared, (span, from, to) => {
    try {
      const sum = store.leafSum(from, to, shared.group);
      if (!isZero(sum)) bySpan.set(span, addHashes(bySpan.get(span) ?? ZERO_HASH, sum));
    } catch {
      unreadable.add(span);
    }
  });
  const sums = Array.from(bySpan, ([slot, leaf]) => ({ slot, leaf })).filter(({ leaf }) => !isZero(leaf));
  return { sums, unreadable };
}

/** The answer: which spans differ here. Unreadable is never taken for equal. */
export function compareSums(
  message: ExchangeLeavesMessage,
  shared: SharedSlots,
  store: ReplicaStore,
): Pick<LeafComparison, 'differing' | 'errors'> {
  const { sums, unreadable } = readSums(shared, store);
  const differing = new Set(unreadable);
  const mine = new Map(sums.map(({ slot, leaf }) => [slot, leaf]));
  for (const { slot, leaf } of message.leaves) {
    if (!hashesEqual(leaf, mine.get(slot) ?? ZERO_HASH)) differing.add(slot);
    mine.delete(slot);
  }
  for (const slot of mine.keys()) differing.add(slot);
  return { differing: [...differing].sort((a, b) => a - b), errors: unreadable.size };
}

/**
 * The shared slots of the spans that `isIn` selects, as one part for each contiguous stretch. A message covers all
 * shared slots of its range, so it must not reach over slots that are left out.
 */
export function partsIn(shared: SharedSlots, isIn: (span: number) => boolean): readonly SharedSlots[] {
  const parts: { readonly peer: string; readonly group: number; readonly runs: [from: number, to: number][] }[] = [];
  let runs: [from: number, to: number][] | undefined;
  eachPiece(shared, (span, from, to) => {
    if (!isIn(span)) {
      runs = undefined;
      return;
    }
    if (runs === undefined) parts.push({ peer: shared.peer, group: shared.group, runs: (runs = []) });
    const last = runs.at(-1);
    if (last !== undefined && last[1] === from - 1) last[1] = to;
    else runs.push([from, to]);
  });
  return parts;
}

/** The shared runs, cut where spans end, ascending. */
function eachPiece({ runs }: SharedSlots, visit: (span: number, from: number, to: number) => void): void {
  for (const [first, last] of runs) {
    for (let from = first; from <= last;) {
      const span = from - (from % SPAN_SLOTS);
      const to = Math.min(last, span + SPAN_SLOTS - 1);
      visit(span, from, to);
      from = to + 1;
    }
  }
}
