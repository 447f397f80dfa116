/** All commands, by name. The table is built on first use, because commands that describe it are also rows of it. */
import { BIT_ROWS } from './strings/bits.ts';
import { CHANGE_ROWS } from './strings/changes.ts';
import { CLUSTER_ROWS } from './cluster/cluster.ts';
import type { CommandRow } from './command-row.ts';
import { CONNECTION_ROWS } from './connection/connection.ts';
import { CLIENT_ROWS } from './connection/client.ts';
import { CONFIG_ROWS } from './server/config.ts';
import { EXPIRY_ROWS } from './keys/expiry.ts';
import { FIELD_EXPIRY_ROWS } from './collections/field-expiry.ts';
import { FLUSH_ROWS } from './keys/flush.ts';
import { HASH_ROWS } from './collections/hashes.ts';
import { HYPERLOGLOG_ROWS } from './strings/hyperloglogs.ts';
import { INFO_ROWS } from './server/info.ts';
import { INTROSPECTION_ROWS } from './server/introspection.ts';
import { KEY_ROWS } from './keys/keys.ts';
import { KEYSPACE_ROWS } from './cluster/keyspace.ts';
import { KVD_CLUSTER_ROWS } from './cluster/kvd-cluster.ts';
import { KVD_ROWS } from './cluster/kvd.ts';
import { SET_ROWS } from './strings/string-writes.ts';
import { SET_TYPE_ROWS } from './collections/sets.ts';
import { EXPLAIN_ROWS } from './cluster/explain.ts';
import { LCS_ROWS } from './strings/lcs.ts';
import { LIST_ROWS } from './collections/lists.ts';
import { PLACE_ROWS } from './collections/geo.ts';
import { SESSION_ROWS } from './connection/session.ts';
import { TRANSACTION_ROWS } from './connection/transactions.ts';
import { VERSION_ROWS } from './strings/versions.ts';
import { SORTED_SET_ROWS } from './collections/sorted-sets.ts';
import { STRING_ROWS } from './strings/strings.ts';
import { SCAN_ROWS } from './keys/scan.ts';
import { SERVER_ROWS } from './server/server.ts';
import { SLOW_LOG_ROWS } from './server/slow-log.ts';
import { WAIT_ROWS } from './connection/wait.ts';
import { WHOLE_KEY_ROWS } from './keys/whole-keys.ts';

/** What a lookup answers: a row that can be run, with its full name (`client|info`). */
export interface FoundRow {
  readonly row: CommandRow;
  readonly name: string;
  readonly refusal: undefined;
}

export class CommandTable {
  readonly rows: readonly CommandRow[];
  readonly #found = new Map<string, FoundRow>();
  readonly #subcommands = new Map<string, FoundRow>();

  constructor(rows: readonly CommandRow[]) {
    this.rows = [...rows].sort((a, b) => (a.name < b.name ? -1 : 1));
    for (const row of this.rows) {
      if (this.#found.has(row.name)) throw new Error(`two commands are called ${row.name}`);
      this.#found.set(row.name, { row, name: row.name, refusal: undefined });
      for (const sub of row.subcommands ?? []) {
        const name = `${row.name}|${sub.name}`;
        this.#subcommands.set(name, { row: sub, name, refusal: undefined });
      }
    }
  }

  get size(): number {
    return this.rows.length;
  }

  /** The number of names, including those of subcommands. */
  get nameCount(): number {
    return this.#found.size + this.#subcommands.size;
  }

  /** `name` is in lower case, without a subcommand. */
  find(name: string): FoundRow | undefined {
    return this.#found.get(name);
  }

  findSubcommand(command: string, name: string): FoundRow | undefined {
    return this.#subcommands.get(`${command}|${name}`);
  }
}

let table: CommandTable | undefined;

export function commandTable(): CommandTable {
  table ??= new CommandTable([
    ...CONNECTION_ROWS,
    ...CLIENT_ROWS,
    ...INTROSPECTION_ROWS,
    ...INFO_ROWS,
    ...CONFIG_ROWS,
    ...STRING_ROWS,
    ...SET_ROWS,
    ...CHANGE_ROWS,
    ...KEY_ROWS,
    ...HASH_ROWS,
    ...SET_TYPE_ROWS,
    ...SORTED_SET_ROWS,
    ...LIST_ROWS,
    ...FIELD_EXPIRY_ROWS,
    ...PLACE_ROWS,
    ...HYPERLOGLOG_ROWS,
    ...BIT_ROWS,
    ...LCS_ROWS,
    ...WHOLE_KEY_ROWS,
    ...TRANSACTION_ROWS,
    ...SCAN_ROWS,
    ...FLUSH_ROWS,
    ...WAIT_ROWS,
    ...SLOW_LOG_ROWS,
    ...SERVER_ROWS,
    ...EXPIRY_ROWS,
    ...CLUSTER_ROWS,
    ...KVD_ROWS,
    ...KEYSPACE_ROWS,
    ...KVD_CLUSTER_ROWS,
    ...VERSION_ROWS,
    ...SESSION_ROWS,
    ...EXPLAIN_ROWS,
  ]);
  return table;
}

/** No command name is this long, so a longer word need not be converted to text for the lookup. */
const NAME_BYTES_MAX = 32;

/** Converts a word to a name for lookup: ASCII lower case, byte by byte. */
export function nameOf(word: Buffer): string {
  return word.length > NAME_BYTES_MAX ? '' : word.toString('latin1').toLowerCase();
}
