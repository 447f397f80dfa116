/**
 * A reply with many elements of a collection. It is built in pieces, each after the client has taken the previous ones, so
 * it needs little memory and other clients are served in between. It shows the elements as they were when it began.
 *
 * A reply starts with its number of items. Items that fit in the first piece are counted as they are encoded. A longer
 * reply counts all items first, unless their number is known.
 */
import { Buffer } from 'node:buffer';
import { type RespProtocol, RespWriter } from './resp/encoder.ts';
import { mapOf, type RespValue, setOf } from './resp/value.ts';
import type { Collection, Element } from './store.ts';

/** A reply that goes through fewer elements than this is built at once, unless they are large. */
const LONG = 1024;
const ITEMS_AT_ONCE = 64;
/** Steps of work that a read does before it first lets others run. */
const STEPS_AT_ONCE = 1024;
const PIECE_BYTES = 256 * 1024;
const SMALL_BYTES = 8 * PIECE_BYTES;

/** `pairs`: arrays of two in RESP3, one flat array in RESP2. `one`: the value of the only item. */
type Shape = 'array' | 'set' | 'map' | 'pairs' | 'one';

export interface Piece {
  readonly bytes: Buffer;
  readonly isLast: boolean;
}

export interface LongReadOptions<Item> {
  readonly shape: Shape;
  /**
   * Returns the items; calls in the same turn yield the same number. An undefined item means that some work was done
   * without a result.
   */
  readonly items: () => Iterable<Item | undefined>;
  /** The reply values for one item: two for maps and pairs. By default the item is the value. */
  readonly reply?: (item: Item) => readonly RespValue[];
  /** The number of items, if it is known for certain. */
  readonly count?: number | undefined;
  /** The most elements that `items` goes through. @default the size of the collection */
  readonly visited?: number | undefined;
}

export class LongRead<Item = Element> {
  readonly #options: LongReadOptions<Item>;
  readonly #items: Iterator<Item | undefined>;
  /** The items that are not counted yet. */
  readonly #uncounted: Iterator<Item | undefined> | undefined;
  readonly #writer = new RespWriter();
  #count: number | undefined;
  #counted = 0;
  #encoded = 0;
  #hasBegun = false;

  constructor(options: LongReadOptions<Item>) {
    this.#options = options;
    this.#items = begun(options.items());
    this.#count = options.count;
    try {
      if (options.count === undefined) this.#uncounted = begun(options.items());
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /**
   * Returns the next piece, or undefined if it is not ready yet and the caller must call again. If the engine throws,
   * closes the read and rethrows.
   */
  goOn(protocol: RespProtocol): Piece | undefined {
    try {
      return this.#goOn(protocol);
    } catch (error) {
      this.close();
      throw error;
    }
  }

  #goOn(protocol: RespProtocol): Piece | undefined {
    const isFull = this.#writer.lengthBytes >= PIECE_BYTES;
    if (isFull && this.#count === undefined) return this.#countOn();
    if (isFull) return this.#piece(protocol, false);
    const { shape, reply } = this.#options;
    for (let looked = 0; looked < ITEMS_AT_ONCE && this.#writer.lengthBytes < PIECE_BYTES; looked++) {
      const { done, value } = this.#items.next();
      if (done) return this.#end(protocol);
      if (value === undefined) continue;
      const values = reply?.(value) ?? [value as RespValue];
      if (shape === 'pairs' && protocol === 3) this.#writer.beginArray(values.length);
      for (const each of values) this.#writer.write(each, protocol);
      this.#encoded++;
    }
    return undefined;
  }

  #countOn(): undefined {
    const items = this.#uncounted as Iterator<Item | undefined>;
    for (let looked = 0; looked < ITEMS_AT_ONCE; looked++) {
      const { done, value } = items.next();
      if (done) {
        this.#count = this.#counted;
        return;
      }
      if (value !== undefined) this.#counted++;
    }
  }

  #end(protocol: RespProtocol): Piece {
    if (!this.#hasBegun) this.#count = this.#encoded;
    if (this.#encoded !== this.#count)
      throw new Error(`${this.#encoded} elements were found, and ${this.#count} announced`);
    this.close();
    return this.#piece(protocol, true);
  }

  #piece(protocol: RespProtocol, isLast: boolean): Piece {
    const bytes = this.#writer.take();
    if (this.#hasBegun) return { bytes, isLast };
    this.#hasBegun = true;
    const { shape } = this.#options;
    if (shape === 'one') return { bytes, isLast };
    const isOfTwo = shape === 'map' || shape === 'pairs';
    const count = (this.#count as number) * (isOfTwo && protocol === 2 ? 2 : 1);
    const sign = protocol === 2 ? '*' : { array: '*', pairs: '*', map: '%', set: '~' }[shape];
    return { bytes: Buffer.concat([Buffer.from(`${sign}${count}\r\n`), bytes]), isLast };
  }

  /** Releases the iterators. Call it if the reply is not read to its end. */
  close(): void {
    this.#items.return?.();
    this.#uncounted?.return?.();
  }
}

/** Fetches the first item now, because that fixes the state that is read. */
export function begun<Item>(items: Iterable<Item>): Iterator<Item> {
  const iterator = items[Symbol.iterator]();
  let first: IteratorResult<Item> | undefined = iterator.next();
  return {
    next: () => {
      const next = first ?? iterator.next();
      first = undefined;
      return next;
    },
    return: () => iterator.return?.() ?? { done: true, value: undefined },
  };
}

/** The reply of a command that may return many elements: a plain value if it is small, otherwise a LongRead. */
export function inSlices<Item>(collection: Collection, options: LongReadOptions<Item>): RespValue | LongRead<Item> {
  const isLong = Math.min(collection.size, options.visited ?? Infinity) >= LONG || (options.count ?? 0) >= LONG;
  const { shape, items, reply } = options;
  const { limits } = collection;
  const few = limits.isLoneRead && !isLong ? allIfSmall(items()) : undefined;
  if (limits.isLoneRead && few === undefined) return new LongRead(options);
  const all = few ?? limits.gather(present(items()));
  if (reply !== undefined && (shape === 'map' || shape === 'pairs')) {
    const pairs = all.map(reply) as (readonly [RespValue, RespValue])[];
    return shape === 'map' ? mapOf(pairs) : { kind: 'pairs', pairs };
  }
  const values = reply === undefined ? (all as RespValue[]) : all.map((item) => reply(item)[0] as RespValue);
  if (shape === 'one') return values[0] as RespValue;
  return shape === 'set' ? setOf(values) : values;
}

/**
 * The reply that `work` returns; it yields after each small step. If a lone read takes long, it goes on in later turns.
 */
export function inTurns(
  collection: Collection,
  work: Generator<undefined, RespValue>,
): RespValue | LongRead<RespValue> {
  for (let steps = 0; steps < STEPS_AT_ONCE || !collection.limits.isLoneRead; steps++) {
    const { done, value } = work.next();
    if (done) return value;
  }
  function* items(): Generator<RespValue | undefined> {
    yield yield* work;
  }
  return new LongRead({ shape: 'one', count: 1, items });
}

/** All items, unless together they are more than a few pieces. */
export function allIfSmall<Item>(items: Iterable<Item | undefined>): Item[] | undefined {
  const all: Item[] = [];
  let bytes = 0;
  for (const item of items) {
    if (item === undefined) continue;
    bytes += bytesIn(item);
    if (bytes > SMALL_BYTES) return undefined;
    all.push(item);
  }
  return all;
}

export function* present<Item>(items: Iterable<Item | undefined>): Generator<Item> {
  for (const item of items) if (item !== undefined) yield item;
}

/** What any value in a reply or a list takes, beside its bytes. */
const ITEM_BYTES = 8;

/** About how many bytes a reply or an element holds. A buffer counts each time it occurs. O(values in it). */
export function bytesIn(value: unknown): number {
  if (ArrayBuffer.isView(value)) return (value as Uint8Array).length + ITEM_BYTES;
  if (typeof value === 'string') return value.length + ITEM_BYTES;
  if (typeof value !== 'object' || value === null) return ITEM_BYTES;
  let bytes = 0;
  if (Array.isArray(value)) for (let i = 0; i < value.length; i++) bytes += bytesIn(value[i]);
  else if ('encodedBytesMax' in value) bytes = value.encodedBytesMax as number;
  else for (const name in value) bytes += bytesIn(value[name as keyof object]);
  return bytes;
}
