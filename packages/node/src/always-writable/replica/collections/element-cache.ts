/**
 * The visible elements of small collections, in name order, so that a read needs no cursor and decodes no record.
 *
 * A collection is one string with a character for each byte, which takes a fraction of the memory of its buffers:
 *
 *   type code | for each element: name length u16, payload length u16, name, payload
 *
 * The payload is the value. If elements may expire, it is their record, because the value then depends on the time.
 *
 * Invariant: an entry counts only while its collection's summary names its form in `cached`. Summaries passes each change
 * of an element on. So whatever drops or reloads a summary also invalidates its elements.
 */
import { Buffer } from 'node:buffer';
import type { ElementParts, Range } from '@kvd/redis';
import { decodeTrustedRecord, type DottedRecord, encodeRecord, type LiveValue, winner } from '@kvd/replication';
import { viewOf } from '@kvd/replication/internal';
import { SizedCache } from '../../../runtime/sized-cache.ts';
import { textOf } from './order-cache.ts';
import { cacheNameOf } from './summary-cache.ts';
import type { Summary } from './summary.ts';

/** A change copies the whole collection, which must take less time than its write does. */
export const SMALL_COLLECTION = { elements: 128, bytes: 16 * 1024 } as const;
export const NO_DEADLINES: LiveValue['deadlines'] = [];
const LENGTHS_BYTES = 4;

export interface CachedElement extends Pick<LiveValue, 'deadlines'> {
  readonly name: Buffer;
  readonly value: Uint8Array;
}

export class ElementCache {
  readonly #packed: SizedCache<string>;

  constructor(bytesMax: number) {
    this.#packed = new SizedCache({ bytesMax });
  }

  /** The packed elements of that type. Later changes do not affect the result. */
  get(keyAddress: Uint8Array, known: Readonly<Summary>, code: number): string | undefined {
    const packed = known.cached === formOf(known) ? this.#packed.get(cacheNameOf(keyAddress)) : undefined;
    return packed?.charCodeAt(0) === code ? packed : undefined;
  }

  /** Takes all visible elements of the type. Returns them packed, or undefined if they are too large or lack a payload. */
  load(
    keyAddress: Uint8Array,
    known: Summary,
    code: number,
    elements: Iterable<readonly [name: Uint8Array, payload: Uint8Array | undefined]>,
  ): string | undefined {
    const parts = [String.fromCharCode(code)];
    let bytes = 0;
    for (const [name, payload] of elements) {
      if (payload === undefined) return undefined;
      bytes += LENGTHS_BYTES + name.length + payload.length;
      if (bytes > SMALL_COLLECTION.bytes) return this.#giveUp(keyAddress, known);
      parts.push(pack(textOf(name), payload));
    }
    return this.#set(keyAddress, known, parts);
  }

  /** `subkey`: the element's type code and name. `shown`: what readers now see of it. */
  changed(keyAddress: Uint8Array, known: Summary, subkey: Uint8Array, shown: DottedRecord | undefined): void {
    const packed = this.get(keyAddress, known, subkey[0] as number);
    known.cached = undefined;
    if (packed === undefined || (known.live ?? Infinity) > SMALL_COLLECTION.elements) return;
    const payload = shown && (known.mayExpire ? encodeRecord(shown) : winner(shown)?.bytes);
    const name = textOf(subkey).slice(1);
    const at = seek(packed, name);
    const end = at < packed.length && compareName(packed, at, name) === 0 ? nextOf(packed, at) : at;
    const addedBytes = payload === undefined ? 0 : LENGTHS_BYTES + name.length + payload.length;
    if (packed.length - (end - at) + addedBytes > SMALL_COLLECTION.bytes) return this.#giveUp(keyAddress, known);
    this.#set(keyAddress, known, [packed.slice(0, at), payload ? pack(name, payload) : '', packed.slice(end)]);
  }

  #set(keyAddress: Uint8Array, known: Summary, parts: readonly string[]): string {
    const packed = parts.join('');
    this.#packed.set(cacheNameOf(keyAddress), packed, packed.length);
    known.cached = formOf(known);
    return packed;
  }

  #giveUp(keyAddress: Uint8Array, known: Summary): undefined {
    this.#packed.delete(cacheNameOf(keyAddress));
    known.tooLargeAt = known.live;
  }
}

/** The elements in the range. `recordsAtMs`: the reader's time, if the payloads are records. */
export function* unpacked(packed: string, range: Range, recordsAtMs: number | undefined): Generator<CachedElement> {
  const end = range.until === undefined ? packed.length : seek(packed, textOf(range.until));
  const starts: number[] = [];
  for (let at = range.from === undefined ? 1 : seek(packed, textOf(range.from)); at < end; at = nextOf(packed, at))
    starts.push(at);
  if (range.reverse) starts.reverse();
  const bytes = Buffer.from(packed, 'latin1');
  for (const at of starts) {
    const payloadAt = at + LENGTHS_BYTES + lengthAt(packed, at);
    const name = viewOf(bytes, at + LENGTHS_BYTES, payloadAt);
    const payload = viewOf(bytes, payloadAt, payloadAt + lengthAt(packed, at + 2));
    if (recordsAtMs === undefined) yield { name, value: payload, deadlines: NO_DEADLINES };
    else {
      const value = winner(decodeTrustedRecord(payload), recordsAtMs);
      if (value !== undefined) yield { name, value: value.bytes, deadlines: value.deadlines };
    }
  }
}

/** See `Collection.strings`. The payloads must be values. */
export function stringsIn(packed: string, parts: ElementParts): readonly string[] {
  const strings: string[] = [];
  for (let at = 1; at < packed.length;) {
    const valueAt = at + LENGTHS_BYTES + lengthAt(packed, at);
    if (parts !== 'values') strings.push(packed.slice(at + LENGTHS_BYTES, valueAt));
    at = valueAt + lengthAt(packed, at + 2);
    if (parts !== 'names') strings.push(packed.slice(valueAt, at));
  }
  return strings;
}

function formOf({ mayExpire }: Readonly<Summary>): Summary['cached'] {
  return mayExpire ? 'records' : 'values';
}

function pack(name: string, payload: Uint8Array): string {
  const lengths = String.fromCharCode(name.length >>> 8, name.length & 255, payload.length >>> 8, payload.length & 255);
  return lengths + name + textOf(payload);
}

function lengthAt(packed: string, at: number): number {
  return (packed.charCodeAt(at) << 8) | packed.charCodeAt(at + 1);
}

function nextOf(packed: string, at: number): number {
  return at + LENGTHS_BYTES + lengthAt(packed, at) + lengthAt(packed, at + 2);
}

/** The offset of the first element whose name is not below `name`. */
function seek(packed: string, name: string): number {
  let at = 1;
  while (at < packed.length && compareName(packed, at, name) < 0) at = nextOf(packed, at);
  return at;
}

function compareName(packed: string, at: number, name: string): number {
  const length = lengthAt(packed, at);
  for (let i = 0; i < length && i < name.length; i++) {
    const order = packed.charCodeAt(at + LENGTHS_BYTES + i) - name.charCodeAt(i);
    if (order !== 0) return order;
  }
  return length - name.length;
}
