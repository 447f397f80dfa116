/**
 * How values stand in bytes, one description for writing and reading. A structure is its fields one after the other, in the order in
 * which they are named. docs/internals/protocol.md "Messages" has the forms.
 */
import { arrayFor, ByteReader, ByteWriter } from './encoding.ts';
import type { HybridTime } from '../clocks/hybrid-clock.ts';
import type { AcceptedValue, Ballot, Hash128, NodeId } from './messages.ts';

export interface Field<T> {
  /** The size of the shortest value. It exposes a false list count before anything is allocated. */
  readonly bytesMin: number;
  write(writer: ByteWriter, value: T): void;
  read(reader: ByteReader): T;
}

/** A description for every property. The compiler checks that none is missing. */
export type Fields<T> = { readonly [Name in keyof T]-?: Field<T[Name]> };

const NODE_ID_BYTES_MAX = 32;
const NODE_ID = /^[A-Za-z0-9._-]{1,32}$/;
const U16_MAX = 0xffff;
const HASH_BYTES = 16;

/** Any whole number from 0 to 2^53 - 1. */
export const number: Field<number> = {
  bytesMin: 1,
  write: (writer, value) => writer.varint(value),
  read: (reader) => reader.varint(),
};

/** A whole number to 65535: slots, ports, databases. */
export const short: Field<number> = {
  bytesMin: 1,
  write: (writer, value) => writer.varint(value),
  read(reader) {
    const value = reader.varint();
    return value <= U16_MAX ? value : reader.fail(`${value} where a u16 is due`);
  },
};

export const byte: Field<number> = {
  bytesMin: 1,
  write: (writer, value) => writer.uint8(value),
  read: (reader) => reader.uint8(),
};

/** Eight bytes, big-endian; at most 2^53 - 1. */
export const time: Field<HybridTime> = {
  bytesMin: 8,
  write: (writer, value) => writer.uint64(value),
  read: (reader) => reader.uint64(),
};

/** A duration, in whole milliseconds; what is past is 0. */
export const milliseconds: Field<number> = {
  bytesMin: 1,
  write: (writer, value) => writer.varint(Math.max(0, Math.floor(value))),
  read: (reader) => reader.varint(),
};

export const flag: Field<boolean> = {
  bytesMin: 1,
  write: (writer, value) => writer.uint8(value ? 1 : 0),
  read(reader) {
    const value = reader.uint8();
    return value > 1 ? reader.fail(`flag of ${value}`) : value === 1;
  },
};

/** Read as a view: the payload must not be reused while the value lives. */
export const bytes: Field<Uint8Array> = {
  bytesMin: 1,
  write: (writer, value) => writer.sized(value),
  read: (reader) => reader.sized(),
};

export const text: Field<string> = {
  bytesMin: 1,
  write: (writer, value) => writer.text(value),
  read: (reader) => reader.text(),
};

/** The ids that were checked last. Nearly all messages name one of a few nodes, and need no new check or string. */
const knownIds: NodeId[] = [];
const KNOWN_IDS_MAX = 8;

function rememberId(id: NodeId): NodeId {
  if (knownIds.unshift(id) > KNOWN_IDS_MAX) knownIds.pop();
  return id;
}

export const nodeId: Field<NodeId> = {
  bytesMin: 2,
  write(writer, id) {
    if (!knownIds.includes(id)) {
      if (!NODE_ID.test(id)) throw new TypeError(`'${id}' is not a valid node id`);
      rememberId(id);
    }
    writer.uint8(id.length);
    writer.latin1(id);
  },
  read(reader) {
    const length = reader.uint8();
    if (length === 0 || length > NODE_ID_BYTES_MAX) reader.fail(`a node id of ${length} bytes`);
    for (const known of knownIds) if (length === known.length && reader.skips(known)) return known;
    const id = reader.latin1(length);
    return NODE_ID.test(id) ? rememberId(id) : reader.fail('an invalid character in a node id');
  },
};

/** Four u32, little-endian as in a stored leaf. */
export const hash: Field<Hash128> = {
  bytesMin: HASH_BYTES,
  write(writer, lanes) {
    for (const lane of lanes) writer.uint32LE(lane);
  },
  read(reader) {
    const lanes = reader.view(HASH_BYTES);
    return [lanes.readUInt32LE(0), lanes.readUInt32LE(4), lanes.readUInt32LE(8), lanes.readUInt32LE(12)];
  },
};

/** One byte, the word's index in the list: words are only ever appended. */
export function word<T extends string>(words: readonly T[]): Field<T> {
  return {
    bytesMin: 1,
    write(writer, value) {
      const index = words.indexOf(value);
      if (index < 0) throw new TypeError(`'${value}' is none of ${words.join(', ')}`);
      writer.uint8(index);
    },
    read(reader) {
      const index = reader.uint8();
      return words[index] ?? reader.fail(`choice ${index} of ${words.length}`);
    },
  };
}

/** A value that takes no bytes, because the other bytes already imply it. */
export function constant<T>(value: T): Field<T> {
  return { bytesMin: 0, write: () => {}, read: () => value };
}

export function optional<T>(field: Field<T>): Field<T | undefined> {
  return {
    bytesMin: 1,
    write(writer, value) {
      flag.write(writer, value !== undefined);
      if (value !== undefined) field.write(writer, value);
    },
    read: (reader) => (flag.read(reader) ? field.read(reader) : undefined),
  };
}

export function list<T>(field: Field<T>): Field<readonly T[]> {
  return {
    bytesMin: 1,
    write(writer, items) {
      writer.varint(items.length);
      for (let i = 0; i < items.length; i++) field.write(writer, items[i] as T);
    },
    read(reader) {
      const count = reader.count(field.bytesMin);
      const items = arrayFor<T>(count);
      for (let i = 0; i < count; i++) items[i] = field.read(reader);
      return items;
    },
  };
}

export function structure<T extends object>(fields: Fields<T>): Field<T> {
  const names = Object.keys(fields);
  const parts = Object.values(fields) as Field<unknown>[];
  const bytesMin = parts.reduce((sum, { bytesMin }) => sum + bytesMin, 0);
  return { bytesMin, ...(compiled(names, parts) ?? interpreted(names, parts)) } as Field<T>;
}

type Codec = Omit<Field<Record<string, unknown>>, 'bytesMin'>;

/**
 * Code of its own for one structure, as protobuf.js makes it. In a loop that all structures share, V8 must look up each
 * property and each field by name, every time. The text holds only the names of our own properties. Undefined where
 * Node.js is told to make no code from text.
 */
function compiled(names: readonly string[], parts: readonly Field<unknown>[]): Codec | undefined {
  const quoted = names.map((name) => JSON.stringify(name));
  const source = `return {
    write(writer, value) { ${quoted.map((name, i) => `field${i}.write(writer, value[${name}]);`).join(' ')} },
    read: (reader) => ({ ${quoted.map((name, i) => `${name}: field${i}.read(reader)`).join(', ')} }),
  };`;
  try {
    return new Function(...names.map((_, i) => `field${i}`), source)(...parts);
  } catch (error) {
    if (error instanceof EvalError) return undefined;
    throw error;
  }
}

function interpreted(names: readonly string[], parts: readonly Field<unknown>[]): Codec {
  return {
    write: (writer, value) => parts.forEach((part, i) => void part.write(writer, value[names[i] as string])),
    read: (reader) => Object.fromEntries(parts.map((part, i) => [names[i], part.read(reader)])),
  };
}

export const ballot = structure<Ballot>({ round: number, by: nodeId });

export const acceptedValue = structure<AcceptedValue>({ ballot, value: bytes });

/** The fields of each variant but the one that names it. */
export type Variants<T, Tag extends keyof T> = {
  readonly [Name in T[Tag] & string]: Fields<Omit<Extract<T, Readonly<Record<Tag, Name>>>, Tag>>;
};

/** Structures that a property tells apart: its word, then the fields of that variant. Variants are only ever appended. */
export function variants<T extends object, Tag extends keyof T>(tag: Tag, fields: Variants<T, Tag>): Field<T> {
  const names = Object.keys(fields);
  const which = word(names);
  const structures = names.map((name) =>
    structure({ [tag]: constant(name), ...(fields as Record<string, object>)[name] } as Fields<T>),
  );
  return {
    bytesMin: 1,
    write(writer, value) {
      const name = value[tag] as string;
      which.write(writer, name);
      (structures[names.indexOf(name)] as Field<T>).write(writer, value);
    },
    read: (reader) => (structures[names.indexOf(which.read(reader))] as Field<T>).read(reader),
  };
}

/** `sizeHint`: the bytes that will probably do. */
export function encode<T>(field: Field<T>, value: T, sizeHint = 64): Buffer {
  const writer = new ByteWriter(sizeHint);
  field.write(writer, value);
  return writer.finish();
}

/** Throws REPLICATION_BAD_RECORD. */
export function decode<T>(field: Field<T>, encoded: Uint8Array): T {
  const reader = new ByteReader(encoded, 'REPLICATION_BAD_RECORD');
  const value = field.read(reader);
  reader.end();
  return value;
}
