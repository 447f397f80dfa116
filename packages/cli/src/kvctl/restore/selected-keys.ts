/** The keys of a source that a restore has asked for. Once they were iterated, it knows what is wrong with them. */
import type { BackupReader, StoredKey } from '@kvd/node/backup';
import { Glob, isStagedKey } from '@kvd/node/internal';
import { shown } from '../../byte-text.ts';
import { ALL_DATABASES } from '../transfer/cluster-client.ts';
import { SEVERAL_TYPES, UnfitSiblings } from '../transfer/unfit-siblings.ts';
import { isMarker, markersOf } from '../transfer/writing/loading-marker.ts';
import { type KeySelection, needsScan, type RestoreSource } from './request.ts';

const PARTLY_LOADED = 'an import or restore had not finished writing it at that time, so it may be incomplete';
const MARKER_LENGTHS = markersOf(Buffer.alloc(0)).map(({ length }) => length);

/** One --key, --prefix or --match. */
interface Rule {
  readonly matches: (key: Buffer) => boolean;
  /** Completes "no key …". */
  readonly wanted: string;
}

export class SelectedKeys implements Iterable<StoredKey> {
  /** One line for each selected key that the source marks as partly loaded. */
  readonly incomplete: string[] = [];
  readonly mixed: UnfitSiblings = new UnfitSiblings(SEVERAL_TYPES);
  count = 0;
  readonly #databases = new Set<number>();
  readonly #source: RestoreSource;
  readonly #selection: KeySelection;
  readonly #rules: readonly Rule[];
  readonly #unmatched: Set<Rule>;

  constructor(source: RestoreSource, selection: KeySelection) {
    this.#source = source;
    this.#selection = selection;
    this.#rules = rulesOf(selection);
    this.#unmatched = new Set(this.#rules);
  }

  *[Symbol.iterator](): Generator<StoredKey> {
    for (const reader of this.#source.readers) {
      for (const stored of needsScan(this.#selection) ? this.#scan(reader) : this.#seek(reader)) {
        if (isStagedKey(stored.key)) continue;
        if (isLoadingMarker(stored.key)) {
          this.#noteMarker(stored, reader);
          continue;
        }
        this.#note(stored.database, stored.key);
        if (stored.hasSeveralTypes) this.mixed.add(stored);
        this.count++;
        yield stored;
      }
    }
  }

  /** The databases in which keys were selected, in ascending order. */
  databases(): readonly number[] {
    return [...this.#databases].sort((a, b) => a - b);
  }

  /** One line for each rule, or for the --database, that has selected nothing. */
  unmatched(): readonly string[] {
    const { database, slots } = this.#selection;
    // Another part may have the keys.
    if (slots !== undefined) return [];
    const where = `${database === undefined ? '' : `database ${database} of `}the ${this.#source.kind}`;
    if (this.#rules.length > 0) return Array.from(this.#unmatched, ({ wanted }) => `no key in ${where} ${wanted}`);
    return database === undefined || this.#databases.size > 0 ? [] : [`${where} has no keys`];
  }

  #scan(reader: BackupReader): Iterable<StoredKey> {
    const filter = (key: Buffer): boolean => this.#isSelected(key) || isLoadingMarker(key);
    return reader.keys({ database: this.#selection.database, slots: this.#selection.slots, prefixes: [], filter });
  }

  *#seek(reader: BackupReader): Generator<StoredKey> {
    const { database: only, keys } = this.#selection;
    for (const database of only === undefined ? ALL_DATABASES : [only]) {
      for (const key of keys) {
        const found = reader.find(database, key);
        if (found === undefined) continue;
        yield found;
        yield* markersOf(key).flatMap((marker) => reader.find(database, Buffer.from(marker)) ?? []);
      }
    }
  }

  #isSelected(key: Buffer): boolean {
    for (const { matches } of this.#rules) if (matches(key)) return true;
    return this.#rules.length === 0;
  }

  #note(database: number, key: Buffer): void {
    this.#databases.add(database);
    if (this.#unmatched.size > 0)
      for (const rule of this.#unmatched) if (rule.matches(key)) this.#unmatched.delete(rule);
  }

  #noteMarker(marker: StoredKey, reader: BackupReader): void {
    const [marked] = marker.elements();
    if (marked === undefined || !this.#isSelected(marked.value)) return;
    if (reader.find(marker.database, marked.value) === undefined) return;
    this.#note(marker.database, marked.value);
    this.incomplete.push(`key ${shown(marked.value)} of database ${marker.database}: ${PARTLY_LOADED}`);
  }
}

/** The length rules out most keys at no cost. */
function isLoadingMarker(key: Buffer): boolean {
  return MARKER_LENGTHS.includes(key.length) && isMarker(key);
}

function rulesOf({ keys, prefixes, patterns }: KeySelection): readonly Rule[] {
  const plain = (text: Buffer): string =>
    `'${shown(text)}'${/[*?[]/.test(String(text)) ? '; for a pattern, use --match' : ''}`;
  return [
    ...keys.map((name): Rule => ({ matches: (key) => name.equals(key), wanted: `is named ${plain(name)}` })),
    ...prefixes.map(
      (prefix): Rule => ({
        matches: (key) => key.length >= prefix.length && prefix.compare(key, 0, prefix.length) === 0,
        wanted: `begins with ${plain(prefix)}`,
      }),
    ),
    ...patterns.map((pattern): Rule => {
      const glob = new Glob(pattern);
      return { matches: (key) => glob.matches(key), wanted: `matches '${shown(pattern)}'` };
    }),
  ];
}
