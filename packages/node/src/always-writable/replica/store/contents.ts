/** What a key holds, read as a whole and written as a whole: all of it is in memory. */
import { Buffer } from 'node:buffer';
import { deadlineMsOf, type KeyType } from '@kvd/replication';
import { isCollectionType, atOnce, type Element, NOTHING, refusalOfSize, type Rest, TooMuch } from '@kvd/redis';
import type { StoredElement } from '../transactions/touched-order.ts';
import { putDocument, putWith } from '../../../database/executor/key-operations.ts';
import { StoredCollection } from '../transactions/collection.ts';
import type { Transaction } from '../transactions/transaction.ts';
import { asBuffer } from '@kvd/replication/internal';

/** What each element counts besides its name and value. */
const ELEMENT_OVERHEAD_BYTES = 32;

export type CopiedElement = Element<Buffer> & { readonly deadlineMs: number | undefined };

/** All that a key holds, without its deadline. */
export interface Content {
  readonly type: KeyType;
  /** A string or JSON document has one element, without a name. */
  readonly elements: Iterable<CopiedElement>;
}

/**
 * Counts one more element that is copied with its key. Throws TooMuch if the elements of a transaction take too much memory,
 * but never for the first element.
 */
export function mayCopy(transaction: Transaction, name: Uint8Array, value: Uint8Array): void {
  const isFirst = transaction.copiedBytes === 0;
  transaction.copiedBytes += name.length + value.length + ELEMENT_OVERHEAD_BYTES;
  const refusal = isFirst ? undefined : refusalOfSize(transaction, transaction.copiedBytes);
  if (refusal !== undefined) throw new TooMuch(refusal);
}

/** Reads a key so that it can be written elsewhere. Throws Refused if it is too large to be written as one. */
export function contentOf(transaction: Transaction, key: Buffer): Content | undefined {
  const type = transaction.typeOf(key);
  if (type === undefined) return undefined;
  if (!isCollectionType(type)) {
    const value = Buffer.from(transaction.winnerOf(key)?.bytes ?? NOTHING);
    mayCopy(transaction, NOTHING, value);
    return { type, elements: [{ name: NOTHING, value, deadlineMs: undefined }] };
  }
  const collection = transaction.open(key, type, StoredCollection);
  transaction.mayChange(collection.size);
  const elements = Array.from(collection.elements(), (element) => {
    mayCopy(transaction, element.name, element.value);
    // The scans of the other types give values in memory of their own.
    return type === 'stream'
      ? copyOf(element)
      : { name: element.name, value: asBuffer(element.value), deadlineMs: deadlineMsOf(element) };
  });
  return { type, elements };
}

export function copyOf(element: StoredElement): CopiedElement {
  return { name: Buffer.from(element.name), value: Buffer.from(element.value), deadlineMs: deadlineMsOf(element) };
}

/** Replaces whatever the key held. An array of elements may be written in steps, as the command's last work. */
export function writeContent(transaction: Transaction, key: Uint8Array, content: Content, deadlineMs?: number): void {
  if (!isCollectionType(content.type)) {
    const [first] = content.elements;
    const value = first?.value ?? NOTHING;
    transaction.change(
      key,
      content.type === 'json' ? putDocument(value, deadlineMs) : putWith(value, { deadline: deadlineMs }),
    );
    return;
  }
  transaction.delete(key);
  const count = Array.isArray(content.elements) ? content.elements.length : 0;
  transaction.endWith(count, addInSteps(transaction, key, content, deadlineMs));
}

export function addElements(transaction: Transaction, key: Uint8Array, content: Content, deadlineMs?: number): void {
  atOnce(addInSteps(transaction, key, content, deadlineMs));
}

function* addInSteps(transaction: Transaction, key: Uint8Array, content: Content, deadlineMs?: number): Rest {
  const collection = transaction.open(key, content.type, StoredCollection);
  for (const element of content.elements) {
    collection.change(element.name, putWith(element.value, { deadline: element.deadlineMs }));
    yield 1;
  }
  if (deadlineMs === undefined) return;
  collection.settle();
  transaction.change(key, { type: 'expire', atMs: deadlineMs, answer: 'presence' });
}

export function deadlineOfKey(transaction: Transaction, key: Uint8Array): number | undefined {
  const value = transaction.winnerOf(key);
  return value && deadlineMsOf(value);
}
