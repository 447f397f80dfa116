/**
 * Copies a staged collection to its target, one page in each transaction. The same transaction stores the progress in a
 * third key, so that any node can resume the copy (docs/internals/formats.md "Staged keys").
 */
import { Buffer } from 'node:buffer';
import { isCollectionType, after, NO_SUCH_KEY, Refused } from '@kvd/redis';
import { deadlineMsOf } from '@kvd/replication';
import { asBuffer } from '@kvd/replication/internal';
import { removedIn } from '../collections/visibility.ts';
import { StoredCollection } from '../transactions/collection.ts';
import type { Transaction } from '../transactions/transaction.ts';
import { addElements, type CopiedElement, copyOf, deadlineOfKey } from './contents.ts';
import { putWith } from '../../../database/executor/key-operations.ts';

const NEW = 'new';
const PAGE = { elements: 1000, bytes: 2 * 1024 * 1024 } as const;

export type CopyKeys = Readonly<Record<'target' | 'staged' | 'progress', Buffer>>;
/** `dropped`: the copy never began, or a client has deleted or replaced one of its keys, or has created the target first. */
export type CopyState = 'copying' | 'complete' | 'dropped';

interface Progress {
  /** Changes when the target is deleted or replaced, but not when its elements change. */
  readonly removed: string;
  /** Where the next page starts, in Base64. It is empty before the first page, and absent after the last. */
  readonly next: string | undefined;
  /** The target did not exist when the copy began, and no page is copied yet. */
  readonly isNew: boolean;
}

/** Must be acknowledged before the first page. A lost coordinator could otherwise come back with a page that nobody knows of. */
export function beginCopy(transaction: Transaction, keys: CopyKeys): void {
  saveProgress(transaction, keys, transaction.typeOf(keys.target) === undefined ? ['', NEW] : ['']);
}

/**
 * Copies the elements from the name `from` on. The first page, for which `from` is empty, replaces the target. Later
 * pages keep what clients have written. Returns where the next page starts, unless this was the last. Throws Refused.
 */
export function copyPage(transaction: Transaction, keys: CopyKeys, from: Buffer): Uint8Array | undefined {
  const { staged, target } = keys;
  const type = transaction.typeOf(staged);
  if (!isCollectionType(type)) throw new Refused(NO_SUCH_KEY);
  const elements: CopiedElement[] = [];
  let next: Uint8Array | undefined;
  let bytes = 0;
  for (const element of transaction.open(staged, type, StoredCollection).elements({ from })) {
    bytes += element.name.length + element.value.length;
    if (elements.push(copyOf(element)) < PAGE.elements && bytes < PAGE.bytes) continue;
    next = after(element.name);
    break;
  }
  if (from.length === 0 || transaction.typeOf(target) === undefined) {
    transaction.delete(target);
    addElements(transaction, target, { type, elements }, deadlineOfKey(transaction, staged));
  } else {
    const copied = transaction.open(target, type, StoredCollection);
    addElements(transaction, target, { type, elements: elements.filter(({ name }) => !copied.has(name)) });
  }
  transaction.open(target, type, StoredCollection).settle();
  saveProgress(transaction, keys, next === undefined ? [] : [base64Of(next)]);
  return next;
}

/** Copies the page that the stored progress names. The staged key of a dropped copy is kept until `keptUntilMs`. */
export function resumeCopy(transaction: Transaction, keys: CopyKeys, keptUntilMs: number): CopyState {
  const state = advance(transaction, keys);
  if (state === 'copying') return state;
  transaction.delete(keys.progress);
  const header = transaction.winnerOf(keys.staged);
  if (state === 'complete') transaction.delete(keys.staged);
  else if (header !== undefined && (deadlineMsOf(header) ?? Infinity) > keptUntilMs)
    transaction.change(keys.staged, { type: 'expire', atMs: keptUntilMs, answer: 'presence' });
  return state;
}

function advance(transaction: Transaction, keys: CopyKeys): CopyState {
  const [progress, type] = [loadProgress(transaction, keys), transaction.typeOf(keys.staged)];
  if (progress === undefined) return type === undefined ? 'complete' : 'dropped';
  if (progress.next === undefined) return 'complete';
  const targetType = transaction.typeOf(keys.target);
  const isSameTarget =
    progress.removed === removedOf(transaction, keys.target) &&
    (progress.next === '' ? !progress.isNew || targetType === undefined : targetType === type);
  if (!isSameTarget || type === undefined) return 'dropped';
  copyPage(transaction, keys, Buffer.from(progress.next, 'base64'));
  return 'copying';
}

function removedOf(transaction: Transaction, key: Buffer): string {
  const record = transaction.recordOf(key);
  return record === undefined ? '' : base64Of(removedIn(record).encode());
}

function loadProgress(transaction: Transaction, { progress }: CopyKeys): Progress | undefined {
  const bytes = transaction.winnerOf(progress)?.bytes;
  if (bytes === undefined) return undefined;
  const [removed = '', next, flag] = asBuffer(bytes).toString('latin1').split(' ');
  return { removed, next, isNew: flag === NEW };
}

function saveProgress(transaction: Transaction, { target, progress }: CopyKeys, words: readonly string[]): void {
  const text = [removedOf(transaction, target), ...words].join(' ');
  transaction.change(progress, putWith(Buffer.from(text), {}));
}

function base64Of(bytes: Uint8Array): string {
  return asBuffer(bytes).toString('base64');
}
