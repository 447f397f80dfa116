/**
 * Reads a value of a kvd cluster as of one moment. Pages by index would skip or repeat items when a client pops or pushes
 * in between, and a scan would mix the old and new contents of a key that is replaced. So all items come from one reply,
 * which is taken piece by piece if it is long.
 */
import { createHash, type Hash } from 'node:crypto';
import type { Socket } from 'node:net';
import { shown } from '../../../byte-text.ts';
import { CliError } from '../../../errors.ts';
import type { ConnectionTarget } from '../../connection.ts';
import { ErrorReply, keepOpen, openSocket } from '../../wire.ts';
import { type Command, encodeCommand, loginOf, SILENCE_MS_MIN } from '../channel.ts';
import type { ClusterClient } from '../cluster-client.ts';
import { batchesOf, type KeyData, type KeyName } from '../key-data.ts';
import { type Ask, READS } from './reply-elements.ts';
import { RespReader } from './resp-reader.ts';

type PlainType = Exclude<KeyData['type'], 'stream'>;

const SAMPLE_ITEMS = 100;
/** Even, because fields and members may alternate with values and scores. */
const PAGE_ITEMS = 500;
const PAGE_BYTES = 1024 * 1024;
/** A value up to this size is read on the shared connection. */
const SHORT_ITEMS = 1000;
const SCANS = { hash: 'HSCAN', set: 'SSCAN', zset: 'ZSCAN' } as const;

/** Returns the function that yields the items in pages, or undefined if the key does not exist. Throws CliError. */
export async function openValue(
  client: ClusterClient,
  name: KeyName,
  type: PlainType,
): Promise<(() => Iterable<readonly Buffer[]> | AsyncIterable<readonly Buffer[]>) | undefined> {
  const items = await itemsIfShort((command) => client.command(name.database, command), name.key, type);
  if (items === undefined) return () => longValuePages(client, name, type);
  return items.length === 0 ? undefined : () => batchesOf(items, PAGE_ITEMS);
}

async function itemsIfShort(ask: Ask, key: Buffer, type: PlainType): Promise<readonly Buffer[] | undefined> {
  if (type === 'string' || type === 'json') return [(await ask(READS[type](key))) ?? []].flat() as Buffer[];
  if (type !== 'list') {
    const [cursor, items] = (await ask([SCANS[type], key, '0', 'COUNT', `${SHORT_ITEMS}`])) as [Buffer, Buffer[]];
    return String(cursor) === '0' ? items : undefined;
  }
  // A node limits the bytes of a scan's page, but not those of a range.
  for (let count = SAMPLE_ITEMS; ;) {
    const items = (await ask(['LRANGE', key, '0', `${count - 1}`])) as Buffer[];
    if (items.length < count) return items;
    const sizeBytes = items.reduce((sum, { length }) => sum + length, 1);
    const fitting = Math.min(SHORT_ITEMS, Math.floor((count * PAGE_BYTES) / sizeBytes));
    if (fitting < 2 * count) return undefined;
    count = fitting;
  }
}

async function* longValuePages(
  client: ClusterClient,
  name: KeyName,
  type: PlainType,
): AsyncGenerator<readonly Buffer[]> {
  let reply: LongReply | undefined;
  let taken = { count: 0, digest: createHash('sha256').digest('hex') };
  const nextPage = async (target: ConnectionTarget): Promise<readonly Buffer[]> => {
    if (reply === undefined || reply.hasFailed) {
      reply = new LongReply(target);
      await reply.request(READS[type](name.key));
      // A new reply can continue a broken one only if it begins with the same items.
      while ((await reply.take(taken.count - reply.count)).length > 0);
      if (reply.digest !== taken.digest) {
        const problem = `a node failed while the key ${shown(name.key)} was read, and the ${type} has changed since`;
        throw new CliError('CLI_COMMAND_FAILED', `${problem}; run the command again`);
      }
    }
    const page = await reply.take(PAGE_ITEMS);
    taken = { count: reply.count, digest: reply.digest };
    return page;
  };
  try {
    for (;;) {
      const page = await client.read(name.database, ({ target }) => nextPage(target));
      if (page.length === 0) return;
      yield page;
    }
  } finally {
    reply?.close();
  }
}

/** The reply to one command, on a connection of its own. */
class LongReply {
  /** The items that were taken. */
  count = 0;
  hasFailed = false;
  readonly #target: ConnectionTarget;
  readonly #socket: Socket;
  readonly #reader: RespReader;
  readonly #hash: Hash = createHash('sha256');
  #length = 0;
  #isReading = false;

  constructor(target: ConnectionTarget) {
    this.#target = target;
    // The reader gets the errors.
    this.#socket = openSocket(target).on('error', () => {});
    this.#socket.on('timeout', () => this.#socket.destroy(new Error('no answer; --timeout sets the limit')));
    this.#reader = new RespReader(this.#socket);
  }

  /** Of the items that were taken. */
  get digest(): string {
    return this.#hash.copy().digest('hex');
  }

  async request(command: Command): Promise<void> {
    await this.#ask(loginOf(this.#target) ?? ['PING']);
    if (this.#target.database) await this.#ask(['SELECT', `${this.#target.database}`]);
    this.#length = Number((await this.#ask(command)).slice(1));
    // The consumer may pause. The replies to these pings come after the items, and are never read.
    keepOpen(this.#socket, () => this.#isReading || this.#socket.write(encodeCommand(['PING'])));
  }

  /** Empty at the end. It never splits a pair. */
  async take(most: number): Promise<readonly Buffer[]> {
    const count = Math.min(most, PAGE_ITEMS, this.#length - this.count);
    const items = await this.#watched(() => this.#reader.strings(count, PAGE_BYTES));
    if (items.length % 2 === 1 && items.length < count)
      items.push(...(await this.#watched(() => this.#reader.strings(1))));
    for (const item of items) this.#hash.update(`${item.length} `).update(item);
    this.count += items.length;
    return items;
  }

  close(): void {
    this.#socket.destroy();
  }

  #ask(command: Command): Promise<string> {
    this.#socket.write(encodeCommand(command));
    return this.#watched(async () => {
      const line = await this.#reader.line();
      if (line.startsWith('-')) throw new ErrorReply(line.slice(1));
      return line;
    });
  }

  /** Silence counts only during a read, since the consumer of the pages may pause for any time. */
  async #watched<Result>(read: () => Promise<Result>): Promise<Result> {
    this.#socket.setTimeout(Math.max(this.#target.timeoutMs, SILENCE_MS_MIN));
    this.#isReading = true;
    try {
      return await read();
    } catch (error) {
      this.hasFailed = true;
      this.close();
      throw error;
    } finally {
      this.#isReading = false;
      this.#socket.setTimeout(0);
    }
  }
}
