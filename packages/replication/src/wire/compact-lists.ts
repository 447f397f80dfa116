/**
 * The commands and the watched keys of an operation. A Buffer takes about 100 bytes of heap however short it is, and a
 * node may receive several long transactions before it can refuse one. So only the first items are kept as objects.
 */
import type { SeenKey } from '../records/operation-types.ts';
import { arrayFor, ByteReader, ByteWriter } from './encoding.ts';
import { bytes, type Field, list, optional, structure } from './fields.ts';

type Command = readonly Buffer[];

const DECODED_OBJECTS = 16_384;

interface ItemType<Item> {
  readonly field: Field<Item>;
  readonly objectsIn: (item: Item) => number;
}

/** The reader returns views of a Buffer. */
const COMMAND: ItemType<Command> = { field: list(bytes as Field<Buffer>), objectsIn: ({ length }) => length };
const SEEN_KEY: ItemType<SeenKey> = {
  field: structure({ address: bytes, context: optional(bytes) }),
  objectsIn: () => 3,
};

export const commandList: Field<readonly (readonly Uint8Array[])[]> = compactList(COMMAND);
export const seenKeyList: Field<readonly SeenKey[]> = compactList(SEEN_KEY);

export function compactCommands(commands: Iterable<Command>): readonly Command[] {
  return collect(COMMAND, commands);
}

export function compactSeenKeys(keys: Iterable<SeenKey>): readonly SeenKey[] {
  return collect(SEEN_KEY, keys);
}

function compactList<Item>({ field, objectsIn }: ItemType<Item>): Field<readonly Item[]> {
  return {
    ...list(field),
    read(reader) {
      const count = reader.count(field.bytesMin);
      const first = arrayFor<Item>(count);
      for (let i = 0, total = 0; i < count; i++) {
        if (total > DECODED_OBJECTS) return withEncoded(field, first.slice(0, i), reader, count - i);
        total += objectsIn((first[i] = field.read(reader)));
      }
      return first;
    },
  };
}

/** Collects items in the form in which they are received. */
function collect<Item>({ field, objectsIn }: ItemType<Item>, items: Iterable<Item>): readonly Item[] {
  const first: Item[] = [];
  let [total, count] = [0, 0];
  let rest: ByteWriter | undefined;
  for (const each of items) {
    if (total <= DECODED_OBJECTS) first.push(each);
    else field.write((rest ??= new ByteWriter(0)), each);
    total += objectsIn(each);
    count++;
  }
  if (rest === undefined) return first;
  return withEncoded(field, first, new ByteReader(rest.finish(), 'REPLICATION_BAD_RECORD'), count - first.length);
}

/** An array of `first` and the next `count` items of the reader. Those are checked now, and decoded for each use. */
function withEncoded<Item>(field: Field<Item>, first: Item[], reader: ByteReader, count: number): readonly Item[] {
  const offsets = new Uint32Array(count);
  for (let i = 0; i < count; i++) {
    offsets[i] = reader.at;
    field.read(reader);
  }
  const again = new ByteReader(reader.bytes, 'REPLICATION_BAD_RECORD');
  const offsetOf = (name: string | symbol): number | undefined =>
    typeof name === 'string' ? offsets[Number(name) - first.length] : undefined;
  return new Proxy(first, {
    has: (_, name) => name in first || offsetOf(name) !== undefined,
    get(_, name) {
      if (name === 'length') return first.length + count;
      const offset = offsetOf(name);
      if (offset === undefined) return Reflect.get(first, name);
      again.at = offset;
      return field.read(again);
    },
  });
}
