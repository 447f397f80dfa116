/**
 * Ranges of a stream's names in which no element is live. Trimmed entries and acknowledged pending entries stay as
 * tombstones for ten minutes or more, and a scan that knows the gaps does not read them again.
 *
 * Scans find the gaps, and the write path splits one when an element appears in it (summaries.ts). A forgotten gap
 * only costs time. A gap that includes a live element would hide it.
 */
import { Buffer } from 'node:buffer';
import { elementAddress, FAMILY, prefixEnd, storageKey, withoutFirstRuns } from '@kvd/replication';
import type { Range } from '@kvd/redis';
import type { Gap } from '../collections/summary.ts';
import { elementValue, mayBeShown } from '../collections/visibility.ts';
import { bytesOrOmitted, type StoredElement } from './touched-order.ts';
import type { ScannedCollection } from './transaction-scope.ts';
import { textOf } from '../collections/order-cache.ts';
import { countWhile } from '../collections/position-index.ts';
import { StillCounting } from './transaction-limits.ts';
import { decodeOutline } from '@kvd/replication/internal';
import { outlineAt } from '../records/stored-outlines.ts';

const GAPS_MAX = 64;
/** Fewer tombstones in a row are not worth a gap. */
const GAP_RECORDS_MIN = 8;
/** Tombstones that a scan passes before it lets other clients run. */
const PASSED_AT_ONCE = 2048;

function gapAt(gaps: readonly Gap[], name: string): Gap | undefined {
  const gap = gaps[countWhile(gaps, ({ until }) => until <= name)];
  return gap !== undefined && gap.from <= name ? gap : undefined;
}

function joined(left: Gap | undefined, right: Gap): Gap {
  if (left === undefined) return right;
  const from = left.from < right.from ? left.from : right.from;
  return { from, until: left.until > right.until ? left.until : right.until, records: left.records + right.records };
}

function withGap(gaps: readonly Gap[], found: Gap): readonly Gap[] {
  const touches = ({ from, until }: Gap): boolean => from <= found.until && until >= found.from;
  const others = gaps.filter((gap) => !touches(gap));
  const gap = gaps.filter(touches).reduce((all, each) => joined(all, { ...each, records: 0 }), found);
  if (others.length >= GAPS_MAX) others.sort((a, b) => b.records - a.records).pop();
  return [...others, gap].sort((a, b) => (a.from < b.from ? -1 : 1));
}

/** `storedByName` for a stream. */
export function* storedOfStream(collection: ScannedCollection, range: Range): Generator<StoredElement> {
  const { transaction, keyAddress, code } = collection;
  const { engine, summaries, nowMs, isUncounted } = transaction;
  const { removed, reruns } = collection.key;
  const { reverse = false } = range;
  const known = summaries.of(keyAddress);
  const usesGaps = !isUncounted && removed.includes(known.removed);
  // A long reply reads a snapshot in later turns. It uses the gaps of its first turn, and adds none after a write.
  const gaps = (usesGaps ? known.gaps : undefined) ?? [];
  const writes = known.writes;
  const prefix = storageKey(elementAddress(keyAddress, code, Buffer.alloc(0)), FAMILY.records);
  const keyOf = (name: string): Buffer => Buffer.concat([prefix, Buffer.from(name, 'latin1')]);
  const [from, until] = [textOf(range.from ?? Buffer.alloc(0)), range.until && textOf(range.until)];
  // The engine would have to skip its own markers of dropped tombstones at both ends.
  const [first, last] = [gapAt(gaps, from), until === undefined ? undefined : gapAt(gaps, until)];
  const [start, stop] = [first?.until ?? from, last?.from ?? until];
  if (stop !== undefined && start >= stop) return;
  using cursor = engine.cursor({
    gte: keyOf(start),
    lt: stop === undefined ? prefixEnd(prefix) : keyOf(stop),
    reverse,
  });
  /** The names since the last live element, and how many of them were read. */
  let run = reverse ? undefined : first;
  let passed = 0;
  let behindLive = start;
  const remember = (): boolean => {
    const isCurrent = usesGaps && known.writes === writes;
    if (!isCurrent || run === undefined || passed === 0 || run.records < GAP_RECORDS_MIN) return false;
    summaries.setGaps(known, withGap(known.gaps ?? [], run));
    return (known.gaps?.length ?? 0) < GAPS_MAX;
  };
  while (cursor.next()) {
    const name = cursor.key.subarray(prefix.length);
    const text = textOf(name);
    const gap = gapAt(gaps, text);
    if (gap !== undefined) {
      if (run === undefined || run.from > gap.from || run.until < gap.until) run = joined(run, gap);
      if (!reverse) cursor.seek(keyOf(gap.until));
      else if (text !== gap.from) cursor.seek(keyOf(gap.from));
      continue;
    }
    const held = range.omitsValues && !cursor.isValueLoaded ? Buffer.from(outlineAt(cursor)) : cursor.value;
    if (transaction.hasSeveralCommands) transaction.budget.work(held.length);
    const record = decodeOutline(held);
    if (!mayBeShown(record, known.removed)) {
      run = joined(run, { from: reverse ? text : behindLive, until: `${text}\0`, records: 1 });
      if (++passed % PASSED_AT_ONCE === 0 && remember() && transaction.mayRunAgain) throw new StillCounting();
      continue;
    }
    remember();
    [run, passed, behindLive] = [undefined, 0, `${text}\0`];
    const value = elementValue(
      withoutFirstRuns(record, reruns, cursor.key.subarray(prefix.length - 1)),
      removed,
      nowMs,
    );
    if (value !== undefined) yield { name, value: bytesOrOmitted(value), deadlines: value.deadlines };
  }
  remember();
}
