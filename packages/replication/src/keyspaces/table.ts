/**
 * What is set for keys by their prefix, the generation of each database, the users, the function libraries and the
 * cluster's own settings: one table, of which every member has a copy.
 *
 *   entries      by prefix: the greatest of (version, hybrid time, actor) counts
 *   generations  by database: the greatest counts
 *   users        by name, like entries (users.ts)
 *   libraries    by name, like entries (libraries.ts)
 *   settings     by name, like entries
 *
 * Invariants: a table never changes; `merge` is associative, commutative and idempotent, so that members which have heard
 * the same changes, in whatever order, have equal tables, equal bytes and equal digests. A prefix that was unset keeps its
 * line. The address of a key does not depend on the entries: setting and unsetting moves no data and hides none.
 *
 * Setting makes at most KEYSPACE_ENTRIES_MAX lines, but each side of a partition can make that many. A merge keeps the
 * latest MERGED_ENTRIES_MAX, ordered as above, then by prefix: still a join, for a line which is among the latest of
 * all is among the latest of every part.
 */
import { Buffer } from 'node:buffer';
import { asBuffer, ByteReader, ByteWriter } from '../wire/encoding.ts';
import { overLimit } from '../errors.ts';
import { byte, list, number, structure } from '../wire/fields.ts';
import type { NodeId } from '../wire/messages.ts';
import type { HybridTime } from '../clocks/hybrid-clock.ts';
import { murmur3 } from '../wire/murmur3.ts';
import { compareEntries, comparePrefixes, entryField, type KeyspaceEntry, PREFIX_BYTES_MAX } from './entry.ts';
import { type Keyspace, KeyspaceIndex } from './keyspace.ts';
import type { KeyspaceSettings } from './settings.ts';
import { type Libraries, librariesField, type LibraryEntry, withLibraries } from './libraries.ts';
import { mergeLines, type NamedLine, namedLinesField, readLines, sortedLines } from './named-lines.ts';
import { type UserEntry, type Users, withUser } from './users.ts';

/** Databases of `SELECT`: 0 to 15. */
export const DATABASES = 16;
/** Lines that can be made by setting, unset ones included. */
const KEYSPACE_ENTRIES_MAX = 256;
/** No line can be added once the encoded table is larger than this. */
const KEYSPACE_TABLE_BYTES_MAX = 64 * 1024;
/** A generation is a u32 of addresses; the last one stands for none. */
export const GENERATION_MAX = 0xfffffffe;
const MERGED_ENTRIES_MAX = 4096;
const FORMAT = 1;
/** The format of a table that has users. */
const FORMAT_WITH_USERS = 2;
const FORMAT_WITH_LIBRARIES = 3;
const FORMAT_WITH_CLUSTER_SETTINGS = 4;
const NO_NAMED_LINES = { users: new Map(), libraries: new Map(), clusterSettings: new Map() };
const TABLE_BYTES = 256;

const generationsField = list(structure({ database: byte, generation: number }));
const entriesField = list(entryField);

/** Who changes something, and when: the node's name and a hybrid time of its own, later than all it has heard of. */
export interface KeyspaceStamp {
  readonly hybridTime: HybridTime;
  readonly actor: NodeId;
}

export interface SettingsChange extends KeyspaceStamp {
  readonly prefix: Uint8Array;
  /** All that is set for the prefix from now on; what was set before and is not here is not set any more. */
  readonly settings: KeyspaceSettings;
}

export type UnsetChange = Omit<SettingsChange, 'settings'>;

export class KeyspaceTable {
  static readonly EMPTY = new KeyspaceTable([], new Array<number>(DATABASES).fill(0), NO_NAMED_LINES);

  /** Ascending by prefix, unset ones included. */
  readonly entries: readonly KeyspaceEntry[];
  /** By name, deleted ones included. */
  readonly users: Users;
  /** By name, deleted ones included. */
  readonly libraries: Libraries;
  /** By name, unset ones included. What a name and its definition mean is the node's business. */
  readonly clusterSettings: ReadonlyMap<string, NamedLine>;
  /** Generation of each database, by its number. */
  /** By database. */
  readonly generations: readonly number[];
  readonly #index: KeyspaceIndex;
  #encoded: Buffer | undefined;
  #digest: string | undefined;

  private constructor(
    entries: readonly KeyspaceEntry[],
    generations: readonly number[],
    { users, libraries, clusterSettings }: Pick<KeyspaceTable, 'users' | 'libraries' | 'clusterSettings'>,
  ) {
    this.entries = entries;
    this.users = users;
    this.libraries = libraries;
    this.clusterSettings = clusterSettings;
    this.generations = generations;
    this.#index = new KeyspaceIndex(entries);
  }

  /** Throws REPLICATION_BAD_KEYSPACES unless the bytes are the canonical form of a table. */
  static decode(bytes: Uint8Array): KeyspaceTable {
    const reader = new ByteReader(bytes, 'REPLICATION_BAD_KEYSPACES');
    const format = reader.uint8();
    if (format < FORMAT || format > FORMAT_WITH_CLUSTER_SETTINGS) reader.fail('a format other than 1 to 4');
    const generations = readGenerations(reader);
    const entries = entriesField.read(reader);
    if (entries.length > MERGED_ENTRIES_MAX) reader.fail(`${entries.length} entries`);
    entries.forEach((entry, i) => {
      const before = entries[i - 1];
      if (before !== undefined && comparePrefixes(before, entry) >= 0) reader.fail('prefixes that do not ascend');
    });
    const users = format === FORMAT ? new Map() : readLines(reader, namedLinesField, 'users');
    if (format === FORMAT_WITH_USERS && users.size === 0) reader.fail('an empty list of users');
    const libraries = format >= FORMAT_WITH_LIBRARIES ? readLines(reader, librariesField, 'libraries') : new Map();
    if (format === FORMAT_WITH_LIBRARIES && libraries.size === 0) reader.fail('an empty list of libraries');
    const hasSettings = format === FORMAT_WITH_CLUSTER_SETTINGS;
    const clusterSettings = hasSettings ? readLines(reader, namedLinesField, 'cluster settings') : new Map();
    if (hasSettings && clusterSettings.size === 0) reader.fail('an empty list of cluster settings');
    reader.end();
    return new KeyspaceTable(entries, generations, { users, libraries, clusterSettings });
  }

  /** The keyspace that the key is in; the same object for all keys of it, as long as the table is the same. */
  settingsOf(key: Uint8Array): Keyspace {
    return this.#index.of(key);
  }

  /** What holds for keys that no prefix takes. */
  get default(): Keyspace {
    return this.#index.default;
  }

  /** False: `settingsOf` is `default` for every key. */
  get hasPrefixes(): boolean {
    return this.#index.hasPrefixes;
  }

  /** False: no keyspace has the rule `lww`. */
  get hasLww(): boolean {
    return this.#index.hasLww;
  }

  generationOf(database: number): number {
    return this.generations[database] ?? 0;
  }

  /** The entry of exactly this prefix. Undefined if it is not set. */
  entryOf(prefix: Uint8Array): KeyspaceEntry | undefined {
    const entry = this.#lineOf(prefix);
    return entry?.settings === undefined ? undefined : entry;
  }

  /** Throws REPLICATION_KEYSPACE_LIMIT: the prefix is too long, or there are too many. */
  withSettings({ prefix, settings, hybridTime, actor }: SettingsChange): KeyspaceTable {
    return this.withLine({ prefix: Buffer.from(prefix), settings, hybridTime, actor });
  }

  /** Unsets the prefix. Returns this same table if the prefix is not set. */
  withUnset({ prefix, hybridTime, actor }: UnsetChange): KeyspaceTable {
    if (this.entryOf(prefix) === undefined) return this;
    return this.withLine({ prefix: Buffer.from(prefix), settings: undefined, hybridTime, actor });
  }

  /**
   * Returns this same table if the database's generation is already that high. Throws RangeError for invalid numbers.
   */
  withGeneration(database: number, generation: number): KeyspaceTable {
    const isDatabase = Number.isInteger(database) && database >= 0 && database < DATABASES;
    const isGeneration = Number.isInteger(generation) && generation >= 0 && generation <= GENERATION_MAX;
    if (!isDatabase || !isGeneration) throw new RangeError(`generation ${generation} of database ${database}`);
    if (generation <= this.generationOf(database)) return this;
    return new KeyspaceTable(this.entries, this.generations.with(database, generation), this);
  }

  /** An empty definition deletes the user. Throws REPLICATION_KEYSPACE_LIMIT. */
  withUser(line: Omit<UserEntry, 'version'>): KeyspaceTable {
    return new KeyspaceTable(this.entries, this.generations, { ...this, users: withUser(this.users, line) });
  }

  /** An empty definition deletes a library. Of two lines with one name, the last counts. Throws REPLICATION_KEYSPACE_LIMIT. */
  withLibraries(lines: readonly Omit<LibraryEntry, 'version'>[]): KeyspaceTable {
    if (lines.length === 0) return this;
    const libraries = withLibraries(this.libraries, lines);
    return new KeyspaceTable(this.entries, this.generations, { ...this, libraries });
  }

  /** An empty definition unsets it. Returns this same table if the setting is that already. */
  withClusterSetting(line: Omit<NamedLine, 'version'>): KeyspaceTable {
    const before = this.clusterSettings.get(line.name);
    if (line.definition === (before?.definition ?? '')) return this;
    const clusterSettings = new Map(this.clusterSettings).set(line.name, {
      ...line,
      version: (before?.version ?? 0) + 1,
    });
    return new KeyspaceTable(this.entries, this.generations, { ...this, clusterSettings });
  }

  /** True if releases before 0.3.0 cannot read the table. */
  get needsDataFormat5(): boolean {
    return this.libraries.size + this.clusterSettings.size > 0;
  }

  /** Merges the changes of both tables. Returns this same table if the other adds nothing. */
  merge(other: KeyspaceTable): KeyspaceTable {
    if (other === this) return this;
    const lines = new Map(this.entries.map((entry) => [nameOf(entry), entry]));
    const users = mergeLines(this.users, other.users);
    const libraries = mergeLines(this.libraries, other.libraries);
    const clusterSettings = mergeLines(this.clusterSettings, other.clusterSettings);
    let isSame = users === this.users && libraries === this.libraries && clusterSettings === this.clusterSettings;
    for (const entry of other.entries) {
      const mine = lines.get(nameOf(entry));
      if (mine !== undefined && compareEntries(mine, entry) >= 0) continue;
      lines.set(nameOf(entry), entry);
      isSame = false;
    }
    const generations = this.generations.map((mine, database) => Math.max(mine, other.generationOf(database)));
    if (isSame && generations.every((each, database) => each === this.generationOf(database))) return this;
    return new KeyspaceTable(latest([...lines.values()]), generations, { users, libraries, clusterSettings });
  }

  equals(other: KeyspaceTable): boolean {
    return this === other || this.encode().equals(other.encode());
  }

  /** Canonical: equal tables are equal bytes. Not to be changed. */
  encode(): Buffer {
    if (this.#encoded !== undefined) return this.#encoded;
    const writer = new ByteWriter(TABLE_BYTES);
    // Each format adds one list. The lowest one that holds the table is used.
    const format =
      FORMAT + 1 + [this.users, this.libraries, this.clusterSettings].findLastIndex(({ size }) => size > 0);
    writer.uint8(format);
    const generations = this.generations.map((generation, database) => ({ database, generation }));
    generationsField.write(
      writer,
      generations.filter(({ generation }) => generation > 0),
    );
    entriesField.write(writer, this.entries);
    if (format !== FORMAT) namedLinesField.write(writer, sortedLines(this.users));
    if (format >= FORMAT_WITH_LIBRARIES) librariesField.write(writer, sortedLines(this.libraries));
    if (format === FORMAT_WITH_CLUSTER_SETTINGS) namedLinesField.write(writer, sortedLines(this.clusterSettings));
    this.#encoded = writer.finish();
    return this.#encoded;
  }

  /** 64 bits as 16 hex digits. Different tables have different digests, except by chance. */
  digest(): string {
    if (this.#digest === undefined) {
      const bytes = this.encode();
      const [first, second] = murmur3(bytes, bytes.length, 0);
      this.#digest = hex(first) + hex(second);
    }
    return this.#digest;
  }

  #lineOf(prefix: Uint8Array): KeyspaceEntry | undefined {
    return this.entries.find((entry) => asBuffer(entry.prefix).equals(prefix));
  }

  // `private` and not `#`: TypeScript 7.0.2 names a class by a variable in private methods, and sets it too late for EMPTY.
  private withLine(line: Omit<KeyspaceEntry, 'version'>): KeyspaceTable {
    if (line.prefix.length > PREFIX_BYTES_MAX) throw overLimit(`a prefix has at most ${PREFIX_BYTES_MAX} bytes`);
    const before = this.#lineOf(line.prefix);
    const entry = { ...line, version: (before?.version ?? 0) + 1 };
    const others = this.entries.filter((each) => each !== before);
    const entries = [...others, entry].sort(comparePrefixes);
    if (before === undefined) refuseTooMany(new KeyspaceTable(entries, this.generations, NO_NAMED_LINES));
    return new KeyspaceTable(entries, this.generations, this);
  }
}

function refuseTooMany(table: KeyspaceTable): void {
  if (table.entries.length > KEYSPACE_ENTRIES_MAX) {
    throw overLimit(
      `there are ${KEYSPACE_ENTRIES_MAX} prefixes, those that were unset included; set one of them again`,
    );
  }
  if (table.encode().length > KEYSPACE_TABLE_BYTES_MAX) {
    throw overLimit(`the keyspace settings would exceed ${KEYSPACE_TABLE_BYTES_MAX} bytes; use shorter prefixes`);
  }
}

function nameOf({ prefix }: KeyspaceEntry): string {
  return asBuffer(prefix).toString('latin1');
}

function latest(entries: readonly KeyspaceEntry[]): readonly KeyspaceEntry[] {
  if (entries.length <= MERGED_ENTRIES_MAX) return entries.toSorted(comparePrefixes);
  const byAge = entries.toSorted((a, b) => compareEntries(b, a) || comparePrefixes(a, b));
  return byAge.slice(0, MERGED_ENTRIES_MAX).sort(comparePrefixes);
}

function readGenerations(reader: ByteReader): readonly number[] {
  const generations = new Array<number>(DATABASES).fill(0);
  let last = -1;
  for (const { database, generation } of generationsField.read(reader)) {
    if (database <= last || database >= DATABASES) reader.fail(`database ${database} after ${last}`);
    if (generation === 0 || generation > GENERATION_MAX) reader.fail(`generation ${generation}`);
    generations[database] = generation;
    last = database;
  }
  return generations;
}

function hex(word: number): string {
  return (word >>> 0).toString(16).padStart(8, '0');
}
