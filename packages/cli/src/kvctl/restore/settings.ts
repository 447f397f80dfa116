/** Restores what a backup has beside keys. Like a key, a setting that the cluster has stays unless `--replace` is given. */
import type { BackupReader } from '@kvd/node/backup';
import { shown } from '../../byte-text.ts';
import { CliError } from '../../errors.ts';
import type { Connection } from '../connection.ts';
import type { ClusterClient } from '../transfer/cluster-client.ts';
import { librariesIn, LIST_LIBRARIES } from '../transfer/libraries.ts';
import { liveDatabases } from '../transfer/layouts.ts';
import { isWhole, type RestoreOptions } from './request.ts';

export class SettingsRestore {
  readonly counts = { keyspaces: 0, users: 0, libraries: 0, sizeLimits: 0 };
  readonly problems: string[] = [];
  skippedUsers = 0;
  readonly #reader: BackupReader | undefined;
  readonly #options: RestoreOptions;

  /** Without a reader, it restores nothing. */
  constructor(reader: BackupReader | undefined, options: RestoreOptions) {
    this.#reader = reader;
    this.#options = options;
  }

  /** Users come back only on request: one that was deleted since must not regain its access unnoticed. */
  async beforeKeys(connection: Connection): Promise<void> {
    const [reader, options] = [this.#reader, this.#options];
    if (reader === undefined) return;
    if (isWhole(options)) await this.#keyspaces(connection, reader);
    if (options.withUsers) await this.#users(connection, reader);
    else if (isWhole(options)) this.skippedUsers = reader.users().length;
    if (isWhole(options)) await this.#libraries(connection, reader);
  }

  /** A size limit would refuse or evict keys while they are loaded. */
  async afterKeys(client: ClusterClient): Promise<void> {
    const limits = isWhole(this.#options) ? (this.#reader?.sizeLimits() ?? []) : [];
    const live = limits.length === 0 || this.#options.replaces ? undefined : await liveDatabases(client);
    for (const { database, maxBytes, policy } of limits) {
      const present = live?.[database] ?? {};
      if (Number(present['maxBytes']) > 0 || (present['policy'] ?? 'noeviction') !== 'noeviction') continue;
      await this.#attempt('sizeLimits', `the size limit of database ${database}`, () =>
        client.command(0, ['KVD.DATABASE', 'LIMIT', `${database}`, 'MAXBYTES', `${maxBytes}`, 'POLICY', policy]),
      );
    }
  }

  async #keyspaces(connection: Connection, reader: BackupReader): Promise<void> {
    const stored = reader.keyspaces();
    const present = stored.length === 0 || this.#options.replaces ? [] : await connection.kvd.keyspaces();
    for (const { prefix, commands } of stored) {
      if (present.some((each) => each.set.length > 0 && prefix.equals(Buffer.from(each.prefix)))) continue;
      const named = prefix.length === 0 ? ['DEFAULT'] : ['PREFIX', prefix];
      await this.#attempt('keyspaces', `keyspace '${shown(prefix)}'`, async () => {
        for (const args of commands) await connection.command('KVD.KEYSPACE', 'SET', ...named, ...args);
      });
    }
  }

  async #users(connection: Connection, reader: BackupReader): Promise<void> {
    for (const { name, rules } of reader.users()) {
      if (!this.#options.replaces && (await connection.command('ACL', 'GETUSER', name)) !== null) continue;
      await this.#attempt('users', `user ${name}`, () => connection.command('ACL', 'SETUSER', name, 'reset', ...rules));
    }
  }

  async #libraries(connection: Connection, reader: BackupReader): Promise<void> {
    const stored = reader.libraries();
    const present =
      stored.length === 0 || this.#options.replaces ? [] : librariesIn(await connection.command(...LIST_LIBRARIES));
    for (const { name, code } of stored) {
      if (present.some((each) => each.name === name)) continue;
      await this.#attempt('libraries', `function library ${name}`, () =>
        connection.command('FUNCTION', 'LOAD', 'REPLACE', code),
      );
    }
  }

  async #attempt(count: keyof SettingsRestore['counts'], what: string, work: () => Promise<unknown>): Promise<void> {
    try {
      await work();
      this.counts[count]++;
    } catch (error) {
      if (!(error instanceof CliError) || error.code !== 'CLI_COMMAND_FAILED') throw error;
      this.problems.push(`${what}: ${error.message}`);
    }
  }
}
