/** The keys of a backup that a restore has asked for. Once they were iterated, it knows what is wrong with them. */
import type { BackupReader, Selection, StoredKey } from '@kvd/node/backup';
import { shown } from '../../byte-text.ts';
import { MARKER_PREFIX } from '../compat/old-loading-marker.ts';
import { isMarker } from '../transfer/loading-marker.ts';

const PARTLY_LOADED =
  'an import or restore had not finished writing it when the backup was made, so it may be incomplete';

export class SelectedKeys implements Iterable<StoredKey> {
  /** One line for each selected key that the backup marks as partly loaded. */
  readonly incomplete: string[] = [];
  /** The databases of the selected keys. */
  readonly #databases = new Set<number>();
  readonly #reader: BackupReader;
  readonly #database: number | undefined;
  readonly #prefixes: readonly Buffer[];
  readonly #matched = new Set<Buffer>();

  constructor(reader: BackupReader, { database, prefixes }: Selection) {
    this.#reader = reader;
    this.#database = database;
    this.#prefixes = prefixes.length === 0 ? [Buffer.alloc(0)] : prefixes;
  }

  *[Symbol.iterator](): Generator<StoredKey> {
    const prefixes = [...this.#prefixes, Buffer.from(MARKER_PREFIX)];
    for (const stored of this.#reader.keys({ database: this.#database, prefixes })) {
      const [marked] = isMarker(stored.key) ? stored.elements() : [];
      const key = marked?.value ?? stored.key;
      const matching = this.#prefixes.filter((prefix) => prefix.equals(key.subarray(0, prefix.length)));
      if (matching.length === 0) continue;
      for (const prefix of matching) this.#matched.add(prefix);
      this.#databases.add(stored.database);
      if (marked === undefined) yield stored;
      else this.incomplete.push(`key ${shown(key)} of database ${stored.database}: ${PARTLY_LOADED}`);
    }
  }

  /** The databases in which keys were selected, in ascending order. */
  databases(): readonly number[] {
    return [...this.#databases].sort((a, b) => a - b);
  }

  /** One line for each --prefix, or for the --database, that has selected nothing. */
  unmatched(): readonly string[] {
    const where = this.#database === undefined ? 'the backup' : `database ${this.#database} of the backup`;
    return this.#prefixes.flatMap((prefix) => {
      if (this.#matched.has(prefix)) return [];
      if (prefix.length > 0)
        return `no key in ${where} begins with '${prefix}'; --prefix takes plain text, not a pattern`;
      return this.#database === undefined ? [] : `${where} has no keys`;
    });
  }
}
