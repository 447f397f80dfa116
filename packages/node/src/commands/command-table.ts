/** All commands, by name. The table is built on first use, because commands that describe it are also specs of it. */
import { BIT_COMMANDS } from './strings/bits.ts';
import { CHANGE_COMMANDS } from './strings/changes.ts';
import { CLUSTER_COMMANDS } from './cluster/cluster.ts';
import type { CommandSpec } from './command-spec.ts';
import { CONNECTION_COMMANDS } from './connection/connection.ts';
import { CLIENT_COMMANDS } from './connection/client.ts';
import { CONFIG_COMMANDS } from './server/config.ts';
import { EXPIRY_COMMANDS } from './keys/expiry.ts';
import { FIELD_EXPIRY_COMMANDS } from './collections/field-expiry.ts';
import { FLUSH_COMMANDS } from './keys/flush.ts';
import { HASH_COMMANDS } from './collections/hashes.ts';
import { HYPERLOGLOG_COMMANDS } from './strings/hyperloglogs.ts';
import { INFO_COMMANDS } from './server/info.ts';
import { INTROSPECTION_COMMANDS } from './server/introspection.ts';
import { KEY_COMMANDS } from './keys/keys.ts';
import { KEYSPACE_COMMANDS } from './cluster/keyspace.ts';
import { KVD_CLUSTER_COMMANDS } from './cluster/kvd-cluster.ts';
import { KVD_COMMANDS } from './cluster/kvd.ts';
import { SET_COMMANDS } from './strings/string-writes.ts';
import { SET_TYPE_COMMANDS } from './collections/sets.ts';
import { EXPLAIN_COMMANDS } from './cluster/explain.ts';
import { LCS_COMMANDS } from './strings/lcs.ts';
import { LIST_COMMANDS } from './collections/lists.ts';
import { PLACE_COMMANDS } from './collections/geo.ts';
import { SESSION_COMMANDS } from './connection/session.ts';
import { TRANSACTION_COMMANDS } from './connection/transactions.ts';
import { VERSION_COMMANDS } from './strings/versions.ts';
import { SORTED_SET_COMMANDS } from './collections/sorted-sets.ts';
import { STRING_COMMANDS } from './strings/strings.ts';
import { SCAN_COMMANDS } from './keys/scan.ts';
import { SERVER_COMMANDS } from './server/server.ts';
import { SLOW_LOG_COMMANDS } from './server/slow-log.ts';
import { WAIT_COMMANDS } from './connection/wait.ts';
import { WHOLE_KEY_COMMANDS } from './keys/whole-keys.ts';

/** What a lookup answers: a spec that can be run, with its full name (`client|info`). */
export interface FoundSpec {
  readonly spec: CommandSpec;
  readonly name: string;
  readonly refusal: undefined;
}

export class CommandTable {
  readonly specs: readonly CommandSpec[];
  readonly #found = new Map<string, FoundSpec>();
  readonly #subcommands = new Map<string, FoundSpec>();

  constructor(specs: readonly CommandSpec[]) {
    this.specs = [...specs].sort((a, b) => (a.name < b.name ? -1 : 1));
    for (const spec of this.specs) {
      if (this.#found.has(spec.name)) throw new Error(`two commands are called ${spec.name}`);
      this.#found.set(spec.name, { spec, name: spec.name, refusal: undefined });
      for (const sub of spec.subcommands ?? []) {
        const name = `${spec.name}|${sub.name}`;
        this.#subcommands.set(name, { spec: sub, name, refusal: undefined });
      }
    }
  }

  get size(): number {
    return this.specs.length;
  }

  /** The number of names, including those of subcommands. */
  get nameCount(): number {
    return this.#found.size + this.#subcommands.size;
  }

  /** `name` is in lower case, without a subcommand. */
  find(name: string): FoundSpec | undefined {
    return this.#found.get(name);
  }

  findSubcommand(command: string, name: string): FoundSpec | undefined {
    return this.#subcommands.get(`${command}|${name}`);
  }
}

let table: CommandTable | undefined;

export function commandTable(): CommandTable {
  table ??= new CommandTable([
    ...CONNECTION_COMMANDS,
    ...CLIENT_COMMANDS,
    ...INTROSPECTION_COMMANDS,
    ...INFO_COMMANDS,
    ...CONFIG_COMMANDS,
    ...STRING_COMMANDS,
    ...SET_COMMANDS,
    ...CHANGE_COMMANDS,
    ...KEY_COMMANDS,
    ...HASH_COMMANDS,
    ...SET_TYPE_COMMANDS,
    ...SORTED_SET_COMMANDS,
    ...LIST_COMMANDS,
    ...FIELD_EXPIRY_COMMANDS,
    ...PLACE_COMMANDS,
    ...HYPERLOGLOG_COMMANDS,
    ...BIT_COMMANDS,
    ...LCS_COMMANDS,
    ...WHOLE_KEY_COMMANDS,
    ...TRANSACTION_COMMANDS,
    ...SCAN_COMMANDS,
    ...FLUSH_COMMANDS,
    ...WAIT_COMMANDS,
    ...SLOW_LOG_COMMANDS,
    ...SERVER_COMMANDS,
    ...EXPIRY_COMMANDS,
    ...CLUSTER_COMMANDS,
    ...KVD_COMMANDS,
    ...KEYSPACE_COMMANDS,
    ...KVD_CLUSTER_COMMANDS,
    ...VERSION_COMMANDS,
    ...SESSION_COMMANDS,
    ...EXPLAIN_COMMANDS,
  ]);
  return table;
}

/** No command name is this long, so a longer word need not be converted to text for the lookup. */
const NAME_BYTES_MAX = 32;

/** Converts a word to a name for lookup: ASCII lower case, byte by byte. */
export function nameOf(word: Buffer): string {
  return word.length > NAME_BYTES_MAX ? '' : word.toString('latin1').toLowerCase();
}
