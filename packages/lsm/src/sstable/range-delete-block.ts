/**
 * The range deletes of a table. They are stored as fragments in an ordinary block, with one entry for each sequence of
 * each fragment (docs/internals/formats.md "Range-delete block"). The entry's key is the internal key of the fragment's
 * start, and its value is the fragment's end.
 */
import { Buffer } from 'node:buffer';
import { LsmError } from '../errors.ts';
import {
  KIND_RANGE_DELETE,
  kindAt,
  makeEndOfRange,
  makeInternalKey,
  sequenceAt,
  userKeyOf,
} from '../encoding/internal-key.ts';
import { compareUserKeys, type Fragment } from '../range-delete/fragment.ts';
import { compareKeys } from '../encoding/key-order.ts';
import { type Block, corruptBlock } from './block.ts';
import { BlockBuilder } from './block-builder.ts';
import { BlockIterator } from './block-iterator.ts';
import { DATA_RESTART_INTERVAL } from './format.ts';

/** Encodes range-delete fragments as a block. `fragments` must be sorted, disjoint and not empty. */
export function encodeRangeDeletes(fragments: readonly Fragment[]): Buffer {
  const builder = new BlockBuilder(DATA_RESTART_INTERVAL);
  for (const { start, end, sequences } of fragments) {
    for (const sequence of sequences) builder.add(makeInternalKey(start, sequence, KIND_RANGE_DELETE), end);
  }
  return builder.finish();
}

/** Decodes a range-delete block. Throws LSM_CORRUPTION unless its entries form sorted, disjoint fragments. */
export function decodeRangeDeletes(block: Block): Fragment[] {
  const fragments: Fragment[] = [];
  let last: { start: Buffer; end: Buffer; sequences: number[] } | undefined;
  const entries = new BlockIterator();
  entries.reset(block);
  for (entries.seekToFirst(); entries.valid(); entries.next()) {
    const key = entries.key();
    if (kindAt(key, key.length) !== KIND_RANGE_DELETE) throw unknownKind(kindAt(key, key.length));
    const sequence = sequenceAt(key, key.length);
    if (last !== undefined && compareUserKeys(last.start, userKeyOf(key)) === 0) {
      if (!last.end.equals(entries.value()) || sequence >= (last.sequences.at(-1) as number)) throw disorder();
      last.sequences.push(sequence);
      continue;
    }
    const start = Buffer.from(userKeyOf(key));
    const end = Buffer.from(entries.value());
    if (compareUserKeys(start, end) >= 0) throw disorder();
    if (last !== undefined && compareUserKeys(last.end, start) > 0) throw disorder();
    last = { start, end, sequences: [sequence] };
    fragments.push(last);
  }
  return fragments;
}

/** Returns the number of block entries that the fragments need. */
export function countSequences(fragments: readonly Fragment[]): number {
  return fragments.reduce((sum, { sequences }) => sum + sequences.length, 0);
}

export interface KeyBounds {
  readonly smallest: Buffer;
  readonly largest: Buffer;
}

/** Returns the first and last internal key of a table, covering both its entries and its range deletes. */
export function tableBounds(entries: KeyBounds | undefined, fragments: readonly Fragment[]): KeyBounds | undefined {
  const first = fragments[0];
  const last = fragments.at(-1);
  if (first === undefined || last === undefined) return entries;
  const smallest = makeInternalKey(first.start, first.sequences[0] as number, KIND_RANGE_DELETE);
  const largest = makeEndOfRange(last.end);
  if (entries === undefined) return { smallest, largest };
  return {
    smallest: compareKeys(entries.smallest, smallest) <= 0 ? entries.smallest : smallest,
    largest: compareKeys(entries.largest, largest) >= 0 ? entries.largest : largest,
  };
}

function disorder(): LsmError {
  return corruptBlock('holds range deletes that are out of order');
}

function unknownKind(kind: number): LsmError {
  return new LsmError('LSM_INCOMPATIBLE_FORMAT', `entry kind ${kind} among range deletes is not known`);
}
