/** Keys in the form in which KVD.LOAD takes them. */
import { decodeLoadedKeys, encodeLoadedKey, entriesOf, isLoadable, KEY_ELEMENTS_MAX } from '@kvd/node/internal';
import { type LoadedKey, PAGE_MAX } from '@kvd/node/internal';
import { cappedExpiry, type Element, isUnreadable, type KeyData, type KeyName } from '../../key-data.ts';

const KEY_BYTES_MAX = PAGE_MAX.bytes / 2;

export interface EncodedKey extends KeyName {
  readonly slot: number;
  readonly bytes: Buffer;
  /** What it counts towards the limits of a page. */
  readonly elements: number;
  readonly entries: number;
}

/** Undefined if the key needs ordinary commands. */
export function encodeKey(data: KeyData, slot: number): EncodedKey | undefined {
  const { database, key, type, expiresAtMs } = data;
  if (data.laterSiblings?.length) return undefined;
  const elements = isLoadable(type) && isAhead(expiresAtMs) ? fewElements(data) : undefined;
  if (elements === undefined || elements.length === 0) return undefined;
  const loaded = { database, key, type, expiresAtMs, elements };
  return describe(loaded, slot, encodeLoadedKey(loaded));
}

/** `bytes` must be those of an EncodedKey. */
export function keyOfBytes(slot: number, bytes: Buffer): EncodedKey {
  return describe(decodeLoadedKeys(bytes).next().value as LoadedKey, slot, bytes);
}

export function decodeKey({ bytes }: EncodedKey): KeyData {
  const loaded = decodeLoadedKeys(bytes).next().value as LoadedKey;
  return { ...loaded, elements: () => loaded.elements };
}

/** The order in which nodes store keys. */
export function compareKeys(a: EncodedKey, b: EncodedKey): number {
  return a.slot - b.slot || a.database - b.database || a.key.compare(b.key);
}

function describe(loaded: LoadedKey, slot: number, bytes: Buffer): EncodedKey {
  // The given name may be a view that keeps a large buffer alive.
  const [{ database, elements }, key] = [loaded, Buffer.from(loaded.key)];
  return { slot, database, key, bytes, elements: elements.length, entries: entriesOf(loaded) };
}

function fewElements(data: KeyData): readonly Element[] | undefined {
  const elements: Element[] = [];
  let bytes = data.key.length;
  try {
    for (const element of data.elements()) {
      bytes += element.name.length + element.value.length;
      const isTooLarge = elements.push(element) > KEY_ELEMENTS_MAX || bytes > KEY_BYTES_MAX;
      if (isTooLarge || !isAhead(element.expiresAtMs)) return undefined;
    }
  } catch (error) {
    if (isUnreadable(error)) return undefined;
    throw error;
  }
  return elements;
}

function isAhead(atMs: number | undefined): boolean {
  return atMs === undefined || (atMs > Date.now() && atMs === cappedExpiry(atMs));
}
