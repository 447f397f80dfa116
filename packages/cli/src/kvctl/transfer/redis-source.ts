/** A running Redis or Valkey as the source of an import. Each key is read atomically, with DUMP. */
import { NodeError, readDumpPayload } from '@kvd/node/rdb';
import type { ConnectionTarget } from '../connection.ts';
import type { Command } from './channel.ts';
import { batchesOf, type KeyName, STRING_BYTES_MAX } from './key-data.ts';
import { type RedisNode, RedisServers } from './redis-servers.ts';
import { type Source, type SourceKey, sourceKeyOf, unsupported, type Visit } from './source.ts';
import { TaskWindow } from './task-window.ts';

/** What a key held at one moment. */
export interface KeyCopy extends KeyName {
  /** Undefined if the key does not exist. */
  readonly found: SourceKey | undefined;
  /** The moment, as a position in that node's replication stream. Only given with a value, and on request. */
  readonly at?: { readonly node: RedisNode; readonly offset: number };
}

/** An entry of the reply to COMMAND. */
export interface CommandInfo {
  readonly isWrite: boolean;
  readonly firstKey: number;
  /** Negative: counted from the end. */
  readonly lastKey: number;
  readonly step: number;
}

const BATCH_KEYS = 500;
const TYPES = ['string', 'hash', 'set', 'zset', 'list', 'stream'];

export class RedisSource implements Source {
  readonly servers: RedisServers;
  keyCount = 0;
  extras: readonly string[] = [];
  expiryErrorMs = 0;
  /** By lower-case name. Empty if the source refuses COMMAND. */
  readonly commands = new Map<string, CommandInfo>();
  #hasExpireTime = true;

  private constructor(target: ConnectionTarget) {
    this.servers = new RedisServers(target);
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
    // Before Redis 7, an expiry time is the sum of two readings of the clock.
    this.#hasExpireTime = Number.parseInt(servers.info['redis_version'] ?? '', 10) >= 7;
    this.expiryErrorMs = this.#hasExpireTime ? 0 : 100;
    const table = (await servers.optional(servers.primaries[0] as RedisNode, 0, ['COMMAND'])) ?? [];
    for (const [name, , flags, firstKey, lastKey, step] of table as [
      Buffer,
      number,
      string[],
      number,
      number,
      number,
    ][]) {
      this.commands.set(String(name).toLowerCase(), { isWrite: flags.includes('write'), firstKey, lastKey, step });
    }
    await this.refresh();
  }

  /** Reads `keyCount` and `extras` again. */
  async refresh(): Promise<void> {
    const extras = new Set<string>();
    this.keyCount = 0;
    for (const node of this.servers.primaries) {
      for (const keys of (await this.#keyspace(node)).values()) this.keyCount += keys;
      const libraries = (await this.servers.optional(node, 0, ['FUNCTION', 'LIST'])) ?? [];
      for (const [, name] of libraries as Buffer[][]) extras.add(`the function library ${name}`);
    }
    this.extras = [...extras];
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
          await window.add(async () => visit(await this.#read(name, type, withOffsets)), sizeBytes);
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

  /** How many write commands the source has run. Always 0 if it refuses COMMAND. */
  async writeCount(): Promise<number> {
    let count = 0;
    for (const node of this.servers.primaries) {
      const stats = String(await this.servers.command(node, 0, ['INFO', 'commandstats']));
      for (const [, name, calls] of stats.matchAll(/^cmdstat_(.+?):calls=(\d+)/gm)) {
        if (this.commands.get(name as string)?.isWrite) count += Number(calls);
      }
    }
    return count;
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

  async #inspect(name: KeyName) {
    const { database, key } = name;
    const [{ replies }, sizeBytes] = await Promise.all([
      this.servers.transaction(name, [['TYPE', key]]),
      this.#sizeOf(database, key),
    ]);
    return { name, type: String(replies[0]), sizeBytes };
  }

  /** 0 if it is unknown. */
  async #sizeOf(database: number, key: Buffer): Promise<number> {
    return Number((await this.servers.optional(this.servers.ownerOf(key), database, ['MEMORY', 'USAGE', key])) ?? 0);
  }

  async #read({ database, key }: KeyName, type: string, withOffset: boolean): Promise<KeyCopy> {
    const name = { database, key };
    if (type === 'none') return { ...name, found: undefined };
    if (!TYPES.includes(type)) {
      return { ...name, found: unsupported(name, `a value of the module ${type}`) };
    }
    const expiry: Command[] = this.#hasExpireTime ? [['PEXPIRETIME', key]] : [['PTTL', key], ['TIME']];
    const commands = [['DUMP', key], ...expiry, ...(withOffset ? [['ROLE']] : [])];
    const { node, replies } = await this.servers.transaction(name, commands);
    const [payload, expiryMs, time] = replies as [Buffer | null, number, [Buffer, Buffer]];
    if (payload === null) return { ...name, found: undefined };
    const baseMs = this.#hasExpireTime ? 0 : Number(time[0]) * 1000 + Math.floor(Number(time[1]) / 1000);
    const found = decode(name, payload, expiryMs < 0 ? undefined : baseMs + expiryMs);
    return { ...name, found, ...(withOffset && { at: { node, offset: offsetIn(replies.at(-1)) } }) };
  }
}

/** A newer Redis may have encodings that kvd does not know. */
function decode(name: KeyName, payload: Buffer, expiresAtMs: number | undefined): SourceKey {
  try {
    return sourceKeyOf(name, readDumpPayload(payload, STRING_BYTES_MAX), expiresAtMs);
  } catch (error) {
    if (error instanceof NodeError) return { ...name, reason: `its DUMP payload cannot be read: ${error.message}` };
    throw error;
  }
}

/** The reply to ROLE has the offset in another place on a replica. */
function offsetIn(role: unknown): number {
  const fields = role as readonly unknown[];
  return Number(String(fields[0]) === 'master' ? fields[1] : fields[4]);
}
