/** Scans the elements of a collection at a fallback, which holds only those in its hints. */
import { Buffer } from 'node:buffer';
import type { Range } from '@kvd/redis';
import { decodeTrustedRecord } from '@kvd/replication';
import { memberAt, orderOfScore } from '../../../key-formats/score-order.ts';
import { scoreOf } from '../collections/score-index.ts';
import type { OrderKind } from '../collections/summaries.ts';
import { type Sorted, type StoredElement, sortKeyOf } from './touched-order.ts';
import type { ScannedCollection } from './transaction-scope.ts';

/** Hints have no summary, so each command counts them again. It stops at this many records. */
const COUNTED_MAX = 128;

function* elementsIn(
  { transaction, key, keyAddress, code }: ScannedCollection,
  most: number,
): Generator<StoredElement> {
  const { store, budget } = transaction;
  for (const address of store.hintedElements(keyAddress, code)) {
    if (most-- === 0) return;
    const held = store.held(address, false);
    budget.work(held?.length ?? 0);
    const value = held && key.valueIn(key.withoutLostRuns(address, decodeTrustedRecord(held)));
    if (value) yield { name: address.subarray(keyAddress.length + 1), value: value.bytes, deadlines: value.deadlines };
  }
}

/** A lower bound. */
export function countHinted(collection: ScannedCollection): number {
  return elementsIn(collection, COUNTED_MAX).reduce((count) => count + 1, 0);
}

export function* hintedElements(collection: ScannedCollection, kind: OrderKind, range: Range): Generator<Sorted> {
  const { from, until, reverse } = range;
  const found: Sorted[] = [];
  for (const element of elementsIn(collection, Infinity)) {
    const item = kind === 'names' ? element : memberAt(orderOfScore(scoreOf(element.value), element.name));
    const sortKey = sortKeyOf(item);
    if ((from && Buffer.compare(sortKey, from) < 0) || (until && Buffer.compare(sortKey, until) >= 0)) continue;
    collection.transaction.budget.borrow(sortKey.length + element.value.length);
    found.push(item);
  }
  yield* found.sort((a, b) => Buffer.compare(sortKeyOf(a), sortKeyOf(b)) * (reverse ? -1 : 1));
}
