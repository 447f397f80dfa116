/**
 * What can be set of a keyspace, and its bytes. docs/internals/formats.md "Keyspace table".
 *
 *   settings   count, count × (tag, length, value), ascending by tag
 *
 * A property that this version does not know, or whose value it does not understand, is carried as it is: a table must not
 * change on its way through an older node, or the members would never agree.
 */
import { Buffer } from 'node:buffer';
import { ByteReader } from '../wire/encoding.ts';
import { bytes, encode, type Field, list, number, structure, text, word } from '../wire/fields.ts';
import type { Consistency } from '../wire/messages.ts';

/** What becomes of concurrent values: all are kept, or only the one with the latest hybrid time (conflict-rule.ts). */
export type ConflictRule = 'siblings' | 'lww';

/** A setting that this version does not know. */
export interface CarriedProperty {
  readonly tag: number;
  readonly value: Uint8Array;
}

/** A setting that is left out comes from the default keyspace, or else from the node's configuration. */
export interface KeyspaceSettings extends Partial<Consistency> {
  readonly rule?: ConflictRule;
  /** N in the data centres that are named here; in the others `n`. */
  readonly copiesIn?: Readonly<Record<string, number>>;
  /** Ascending by tag. */
  readonly carried?: readonly CarriedProperty[];
}

/** On disk and on the wire: the choices' order, and the tags. */
export const CONFLICT_RULES: readonly ConflictRule[] = ['siblings', 'lww'];
const NUMBER_TAGS = ['n', 'r', 'w', 'pr', 'pw', 'dw', 'timeoutMs'] as const;
const CHOICES: readonly { tag: number; name: keyof KeyspaceSettings; words: readonly string[] }[] = [
  { tag: 8, name: 'mode', words: ['sloppy', 'strict'] },
  { tag: 9, name: 'durability', words: ['memory', 'os', 'sync', 'interval'] },
  { tag: 10, name: 'rule', words: CONFLICT_RULES },
  { tag: 11, name: 'datacenters', words: ['local', 'each', 'all'] },
  { tag: 13, name: 'decisions', words: ['exact', 'local'] },
];
const COPIES_TAG = 12;

type Writable = { -readonly [Name in keyof KeyspaceSettings]: KeyspaceSettings[Name] };

const copies = list(structure<{ readonly datacenter: string; readonly n: number }>({ datacenter: text, n: number }));

const properties = list(structure<CarriedProperty>({ tag: number, value: bytes }));

export const settingsField: Field<KeyspaceSettings> = {
  bytesMin: properties.bytesMin,
  write: (writer, settings) => properties.write(writer, propertiesOf(settings)),
  read(reader) {
    const settings: Writable = {};
    const carried: CarriedProperty[] = [];
    let last = 0;
    for (const { tag, value } of properties.read(reader)) {
      if (tag <= last) reader.fail(`property ${tag} after ${last}`);
      last = tag;
      const own = Buffer.from(value);
      if (!understood(settings, tag, own)) carried.push({ tag, value: own });
    }
    return carried.length === 0 ? settings : { ...settings, carried };
  },
};

function propertiesOf(settings: KeyspaceSettings): readonly CarriedProperty[] {
  const all: CarriedProperty[] = [...(settings.carried ?? [])];
  NUMBER_TAGS.forEach((name, index) => {
    const value = settings[name];
    if (value !== undefined) all.push({ tag: index + 1, value: encode(number, value) });
  });
  for (const { tag, name, words } of CHOICES)
    if (settings[name] !== undefined) all.push({ tag, value: encode(word(words), String(settings[name])) });
  if (settings.copiesIn !== undefined) all.push({ tag: COPIES_TAG, value: bytesOfCopies(settings.copiesIn) });
  return all.sort((a, b) => a.tag - b.tag);
}

/** Encodes the copies in the order of the data centre names. */
function bytesOfCopies(copiesIn: Readonly<Record<string, number>>): Buffer {
  const entries = Object.entries(copiesIn).sort(([a], [b]) => (a < b ? -1 : 1));
  const sorted = entries.map(([datacenter, n]) => ({ datacenter, n }));
  return encode(copies, sorted);
}

/** Undefined: it is not what `bytesOfCopies` makes. */
function copiesOf(value: Buffer): Readonly<Record<string, number>> | undefined {
  try {
    const read = copies.read(new ByteReader(value, 'REPLICATION_BAD_MESSAGE'));
    const copiesIn = Object.fromEntries(read.map(({ datacenter, n }) => [datacenter, n]));
    return bytesOfCopies(copiesIn).equals(value) ? copiesIn : undefined;
  } catch {
    return undefined;
  }
}

/** Puts the property into the settings; false when this version cannot. */
function understood(settings: Writable, tag: number, value: Buffer): boolean {
  const name = NUMBER_TAGS[tag - 1];
  if (name !== undefined) {
    const number = numberOf(value);
    if (number === undefined) return false;
    settings[name] = number;
    return true;
  }
  if (tag === COPIES_TAG) {
    const copiesIn = copiesOf(value);
    if (copiesIn !== undefined) settings.copiesIn = copiesIn;
    return copiesIn !== undefined;
  }
  const choice = CHOICES.find((each) => each.tag === tag);
  const chosen = value.length === 1 ? choice?.words[value[0] as number] : undefined;
  if (choice === undefined || chosen === undefined) return false;
  Object.assign(settings, { [choice.name]: chosen });
  return true;
}

/** The one canonical varint that fills the bytes. */
function numberOf(value: Buffer): number | undefined {
  let sum = 0;
  let scale = 1;
  for (const byte of value) {
    sum += (byte & 0x7f) * scale;
    scale *= 0x80;
  }
  return Number.isSafeInteger(sum) && encode(number, sum).equals(value) ? sum : undefined;
}
