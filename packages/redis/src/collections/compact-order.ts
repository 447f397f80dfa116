/**
 * The order in which Redis returns small collections. It promises none, but programs rely on it: a small sorted set is kept
 * by score, and a small set of integers by value.
 */
import { readInt64 } from '../resp/decimal.ts';
import type { Member, Members } from '../store.ts';

/** Redis uses a compact encoding for collections up to this size. That of a set needs integers. */
export const COMPACT_ELEMENTS_MAX = { hash: 512, zset: 128, set: 512 } as const;

/** A set with any other member keeps its order. */
export function mayBeInteger(name: string): boolean {
  return /^-?\d+$/.test(name);
}

/** Sorts the members of a small set of integers by value. Other sets keep their order. */
export function inSetOrder(names: readonly Buffer[]): readonly Buffer[] {
  return names.length > COMPACT_ELEMENTS_MAX.set ? names : [...byValue(names, (name) => name)];
}

/** Brings elements of the collection from the order by name into that of Redis. */
export function inCompactOrder<Item extends Pick<Member, 'name'> & { readonly value: unknown }>(
  { type, size }: Pick<Members, 'type' | 'size'>,
  elements: Iterable<Item>,
): Iterable<Item> {
  if ((type !== 'set' && type !== 'zset') || size > COMPACT_ELEMENTS_MAX[type]) return elements;
  if (type === 'set') return byValue(elements, ({ name }) => name);
  return [...elements].sort((a, b) => Number(a.value) - Number(b.value) || 0);
}

/** It holds items back only while all names are integers, so long names are never gathered. */
function* byValue<Item>(items: Iterable<Item>, nameOf: (item: Item) => Buffer): Generator<Item> {
  let held: { readonly item: Item; readonly value: bigint }[] | undefined = [];
  for (const item of items) {
    const value = held && readInt64(nameOf(item));
    if (value !== undefined) held?.push({ item, value });
    else {
      if (held !== undefined) for (const each of held) yield each.item;
      held = undefined;
      yield item;
    }
  }
  for (const { item } of held?.sort((a, b) => (a.value < b.value ? -1 : 1)) ?? []) yield item;
}
