/** A key with its contents, on its way between stores, and the Redis commands that write it. */
import { chunksOf } from '@kvd/node/internal';
import { NodeError, type RdbElement, StringTooLarge, type ValueType } from '@kvd/node/rdb';

export type Element = RdbElement;

export interface KeyName {
  readonly database: number;
  readonly key: Buffer;
}

export interface KeyData extends KeyName {
  readonly type: ValueType;
  readonly expiresAtMs: number | undefined;
  /** May be called again, to retry. */
  elements(): Iterable<Element>;
  /** The other siblings of a string, by age. The element and `expiresAtMs` are then those of the oldest one. */
  readonly laterSiblings?: readonly Element[];
  /** Set if the key has siblings of another type, which no tool can copy. */
  readonly hasSeveralTypes?: true;
  /** Set if the elements are not exactly what the source holds. It names a number of the document that has lost digits. */
  readonly rounding?: string;
}

/** A key that was not transferred, or that differs. */
export interface KeyProblem extends KeyName {
  readonly reason: string;
}

/** A report counts all keys with a problem, and names this many. */
export const PROBLEMS_NAMED_MAX = 10_000;
/** The longest RDB string that is decoded: the longest string of a consistent database. */
export const STRING_BYTES_MAX = 512 * 1024 * 1024;
/** What an element costs in memory besides its bytes. */
const ELEMENT_OVERHEAD_BYTES = 256;
/** kvd's latest expiry time. Redis allows later ones, all over 285 000 years away. */
const EXPIRY_MS_MAX = 2 ** 53 - 2;

const NOTHING = Buffer.alloc(0);

/** For maps of keys. */
export function idOf({ database, key }: KeyName): string {
  return `${database}:${key.toString('latin1')}`;
}

/** A string lives for as long as any of its siblings. */
export function hasExpired({
  expiresAtMs,
  laterSiblings = [],
}: Pick<KeyData, 'expiresAtMs' | 'laterSiblings'>): boolean {
  return (
    expiresAtMs !== undefined &&
    expiresAtMs <= Date.now() &&
    laterSiblings.every((each) => hasExpired({ expiresAtMs: each.expiresAtMs }))
  );
}

export function hasSiblings({ laterSiblings }: Pick<KeyData, 'laterSiblings'>): boolean {
  return laterSiblings !== undefined && laterSiblings.length > 0;
}

/** One value of a string. As the latest sibling, one that has expired hides the others from GET, as a delete does. */
export type Sibling = Pick<Element, 'value' | 'expiresAtMs'>;

/** Stands for a delete or an expiry that is later than the other siblings. The backup reader uses the same form. */
export const DELETED_SIBLING: Sibling = { value: NOTHING, expiresAtMs: 1 };

/** All values of a string, the oldest first. */
export function siblingsOf(data: KeyData): readonly Sibling[] {
  const [{ value }] = [...data.elements()] as [Element];
  return [
    { value, ...(data.expiresAtMs !== undefined && { expiresAtMs: data.expiresAtMs }) },
    ...(data.laterSiblings ?? []),
  ];
}

/** The inverse of `siblingsOf`. There must be at least one sibling. */
export function keyWithSiblings({ database, key }: KeyName, siblings: readonly Sibling[]): KeyData {
  const [oldest, ...laterSiblings] = siblings.map((sibling) => ({ ...sibling, name: NOTHING })) as [Element];
  const { expiresAtMs, ...element } = oldest;
  return { database, key, type: 'string', expiresAtMs, elements: () => [element], laterSiblings };
}

/** The key with only the value that GET returns. */
export function withoutSiblings<Data extends KeyData>(data: Data): Data {
  const winner = data.laterSiblings?.at(-1);
  if (winner === undefined) return data;
  const { expiresAtMs, ...element } = winner;
  return { ...data, expiresAtMs, elements: () => [element], laterSiblings: [] };
}

export function cappedExpiry(atMs: number): number {
  return Math.min(atMs, EXPIRY_MS_MAX);
}

/** Whether an error of `elements` concerns only that key: it is too large, or a salvage has left it incomplete. */
export function isUnreadable(error: unknown): error is Error {
  return error instanceof StringTooLarge || (error instanceof NodeError && error.code === 'NODE_BAD_STATE');
}

/** The memory that work on a key takes. It holds one chunk at a time, and the first is taken as typical. */
export function heldBytesOf(data: KeyData): number {
  try {
    const [chunk = []] = chunksOf(data.elements());
    return chunk.reduce((sum, { name, value }) => sum + name.length + value.length + ELEMENT_OVERHEAD_BYTES, 0);
  } catch (error) {
    if (isUnreadable(error)) return 0;
    throw error;
  }
}

export function* batchesOf<Item>(items: readonly Item[], size: number): Generator<readonly Item[]> {
  for (let from = 0; from < items.length; from += size) yield items.slice(from, from + size);
}
