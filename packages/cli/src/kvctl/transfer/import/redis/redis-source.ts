/** A running Redis or Valkey as the source of an import. */
import type { RdbLibrary } from '@kvd/node/rdb';
import type { ConnectionTarget } from '../../../connection.ts';
import { batchesOf, type KeyName } from '../../key-data.ts';
import { distinctLibraries, librariesIn, LIST_LIBRARIES } from '../../libraries.ts';
import { type RedisNode, RedisServers } from './redis-servers.ts';
import { foreignType, type KeyCopy, offsetIn, SourceKeyReader } from './source-key-reader.ts';
import type { Source, SurveyedKey, Visit } from '../../source.ts';
import { TaskWindow } from '../../task-window.ts';

/** An entry of the reply to COMMAND. */
export interface CommandInfo {
  readonly isWrite: boolean;
  readonly firstKey: number;
  /** Negative: counted from the end. */
  readonly lastKey: number;
  readonly step: number;
}

const BATCH_KEYS = 500;

type CommandReply = readonly [
  name: Buffer,
  arity: number,
  flags: string[],
  first: number,
  last: number,
  step: number,
  ...unknown[],
];
/** Where a CommandReply has its subcommands, from Redis 7 on. */
const SUBCOMMANDS_AT = 9;

export class RedisSource implements Source {
  readonly servers: RedisServers;
  keyCount = 0;
  libraries: Source['libraries'] = [];
  extras: readonly string[] = [];
  expiryErrorMs = 0;
  /** By lower-case name. Empty if the source refuses COMMAND. */
  readonly commands = new Map<string, CommandInfo>();
  readonly #reader: SourceKeyReader;

  private constructor(target: ConnectionTarget) {
    this.servers = new RedisServers(target);
    this.#reader = new SourceKeyReader(this.servers);
  }

  /** Throws CliError. */
  static async open(target: ConnectionTarget): Promise<RedisSource> {
    const source = new RedisSource(target);
    try {
      await source.servers.open();
      await source.#describe();
      return source;
    } catch (error) {
      source.close();
      throw error;
    }
  }

  async #describe(): Promise<void> {
    const { servers } = this;
    this.expiryErrorMs = this.#reader.hasExpireTime ? 0 : 100;
    const table = ((await servers.optional(servers.primaries[0] as RedisNode, 0, ['COMMAND'])) ?? []) as CommandReply[];
    const subcommands = table.flatMap((command) => (command[SUBCOMMANDS_AT] ?? []) as CommandReply[]);
    for (const [name, , flags, firstKey, lastKey, step] of [...table, ...subcommands]) {
      this.commands.set(String(name).toLowerCase(), { isWrite: flags.includes('write'), firstKey, lastKey, step });
    }
    await this.refresh();
  }

  /** Reads `keyCount`, `libraries` and `extras` again. */
  async refresh(): Promise<void> {
    const extras = new Set<string>();
    const all: RdbLibrary[] = [];
    this.keyCount = 0;
    for (const node of this.servers.primaries) {
      for (const keys of (await this.#keyspace(node)).values()) this.keyCount += keys;
      const libraries = librariesIn((await this.servers.optional(node, 0, LIST_LIBRARIES)) ?? []);
      all.push(...libraries);
      // The user may lack the right to list them.
      const count = Number((await this.servers.infoOf(node, 'memory'))['number_of_libraries']);
      if (count > 0 && libraries.length === 0)
        extras.add('the function libraries, because the source refuses FUNCTION LIST');
    }
    const distinct = distinctLibraries(all);
    this.libraries = distinct.libraries;
    this.extras = [...new Set([...extras, ...distinct.extras])];
  }

  get isCluster(): boolean {
    return this.servers.info['cluster_enabled'] === '1';
  }

  async survey(visit: (key: SurveyedKey) => void): Promise<void> {
    const look = async (name: KeyName): Promise<void> =>
      visit({ ...name, foreign: foreignType(await this.#reader.typeOf(name)) });
    for await (const names of this.scan()) await Promise.all(names.map(look));
  }

  async forEach(visit: Visit, only?: readonly KeyName[]): Promise<void> {
    await this.copy(only === undefined ? this.scan() : [only], async ({ found }) => found && visit(found));
  }

  /** Yields each key that exists throughout at least once. */
  async *scan(isWanted = (_database: number) => true): AsyncGenerator<readonly KeyName[]> {
    for (const node of this.servers.primaries) {
      for (const database of [...(await this.#keyspace(node)).keys()].filter(isWanted)) {
        let cursor = '0';
        do {
          const page = await this.servers.command(node, database, ['SCAN', cursor, 'COUNT', String(BATCH_KEYS)]);
          const [next, keys] = page as [Buffer, Buffer[]];
          yield keys.map((key) => ({ database, key }));
          cursor = String(next);
        } while (cursor !== '0');
      }
    }
  }

  /** Reads and visits the keys, several at a time. Their sizes are asked first, to bound the memory. */
  async copy(
    pages: AsyncIterable<readonly KeyName[]> | Iterable<readonly KeyName[]>,
    visit: (copy: KeyCopy) => Promise<unknown>,
    { withOffsets = false } = {},
  ): Promise<void> {
    const window = new TaskWindow();
    for await (const page of pages) {
      for (const names of batchesOf(page, BATCH_KEYS)) {
        for (const { name, type, sizeBytes } of await Promise.all(names.map((each) => this.#inspect(each)))) {
          await window.add(async () => visit(await this.#reader.read(name, type, withOffsets)), sizeBytes);
        }
      }
    }
    await window.drain();
  }

  async lacking(names: readonly KeyName[]): Promise<readonly KeyName[]> {
    // The source may not even allow SELECT of a database in which it has no keys.
    const keyspaces = await Promise.all(this.servers.primaries.map((node) => this.#keyspace(node)));
    const exists = async (name: KeyName): Promise<boolean> =>
      keyspaces.some((databases) => databases.has(name.database)) &&
      (await this.servers.transaction(name, [['EXISTS', name.key]])).replies[0] === 1;
    const found = await Promise.all(names.map(exists));
    return names.filter((_, i) => !found[i]);
  }

  /** The end of the node's replication stream. */
  async offsetOf(node: RedisNode): Promise<number> {
    return offsetIn(await this.servers.command(node, 0, ['ROLE']));
  }

  close(): void {
    this.servers.close();
  }

  /** The number of keys in each database that has any. */
  async #keyspace(node: RedisNode): Promise<ReadonlyMap<number, number>> {
    const info = String(await this.servers.command(node, 0, ['INFO', 'keyspace']));
    return new Map([...info.matchAll(/^db(\d+):keys=(\d+)/gm)].map(([, id, keys]) => [Number(id), Number(keys)]));
  }

  /** The size is 0 if it is unknown. */
  async #inspect(name: KeyName) {
    const [type, sizeBytes] = await Promise.all([
      this.#reader.typeOf(name),
      this.servers.optional(this.servers.ownerOf(name.key), name.database, ['MEMORY', 'USAGE', name.key]),
    ]);
    return { name, type, sizeBytes: Number(sizeBytes ?? 0) };
  }
}
