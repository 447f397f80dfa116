/**
 * A list that keeps all but its latest items encoded. A Buffer takes about 100 bytes of heap however short it is, so the
 * commands, replies and messages of a large transaction would not fit as objects. A short list is never encoded.
 */
import { ByteReader, ByteWriter, fields } from '@kvd/replication/internal';

const GROUP_ITEMS = 256;

/** An array, or a PackedList. */
export interface List<Item> extends Iterable<Item> {
  readonly length: number;
  at(index: number): Item | undefined;
}

export class PackedList<Item> implements List<Item> {
  /** The size of the encoded items. */
  packedBytes = 0;
  readonly #field: fields.Field<Item>;
  readonly #groups: Uint8Array[] = [];
  #latest: Item[] = [];
  /** The group that `at` has decoded last. */
  #open: { readonly number: number; readonly items: readonly Item[] } | undefined;

  constructor(field: fields.Field<Item>, items: Iterable<Item> = []) {
    this.#field = field;
    for (const item of items) this.push(item);
  }

  /** The same bytes as `fields.list`. A long list is read as a PackedList of views. */
  static field<Item>(field: fields.Field<Item>): fields.Field<List<Item>> {
    return {
      bytesMin: 1,
      write(writer, list) {
        writer.varint(list.length);
        if (list instanceof PackedList) for (const group of list.#groups) writer.raw(group);
        for (const item of list instanceof PackedList ? list.#latest : list) field.write(writer, item);
      },
      read(reader) {
        const count = reader.count(field.bytesMin);
        if (count < GROUP_ITEMS) return readItems(reader, field, count);
        const list = new PackedList(field);
        while (list.length + GROUP_ITEMS <= count) {
          const start = reader.at;
          readItems(reader, field, GROUP_ITEMS);
          list.#addGroup(reader.bytes.subarray(start, reader.at));
        }
        list.#latest = readItems(reader, field, count % GROUP_ITEMS);
        return list;
      },
    };
  }

  get length(): number {
    return this.#groups.length * GROUP_ITEMS + this.#latest.length;
  }

  /** Returns true if that has encoded the latest items. */
  push(item: Item): boolean {
    if (this.#latest.push(item) < GROUP_ITEMS) return false;
    const writer = new ByteWriter(this.#groups.at(-1)?.length ?? 0);
    for (const each of this.#latest) this.#field.write(writer, each);
    this.#addGroup(writer.finish());
    this.#latest = [];
    return true;
  }

  /** Cheap for neighbouring indexes, from 0. */
  at(index: number): Item | undefined {
    const number = Math.floor(index / GROUP_ITEMS);
    if (number >= this.#groups.length) return this.#latest[index - this.#groups.length * GROUP_ITEMS];
    if (this.#open?.number !== number) this.#open = { number, items: this.#decode(this.#groups[number] as Uint8Array) };
    return this.#open.items[index % GROUP_ITEMS];
  }

  [Symbol.iterator](): Iterator<Item> {
    return this.#groups.length === 0 ? this.#latest.values() : this.#all();
  }

  *#all(): Generator<Item> {
    for (const group of this.#groups) yield* this.#decode(group);
    yield* this.#latest;
  }

  #addGroup(group: Uint8Array): void {
    this.#groups.push(group);
    this.packedBytes += group.length;
  }

  #decode(group: Uint8Array): readonly Item[] {
    return readItems(new ByteReader(group, 'REPLICATION_BAD_RECORD'), this.#field, GROUP_ITEMS);
  }
}

function readItems<Item>(reader: ByteReader, field: fields.Field<Item>, count: number): Item[] {
  const items = new Array<Item>(count);
  for (let i = 0; i < count; i++) items[i] = field.read(reader);
  return items;
}

export function some<Item>(items: Iterable<Item>, holds: (item: Item) => boolean): boolean {
  for (const item of items) if (holds(item)) return true;
  return false;
}

/** The reader returns views of a Buffer. */
export const BUFFER = fields.bytes as fields.Field<Buffer>;
export const COMMAND: fields.Field<readonly Buffer[]> = fields.list(BUFFER);
