/**
 * Reads a list of a kvd cluster as of one moment. Pages by index would skip or repeat items when a client pops or pushes
 * in between. So all items come from one LRANGE, whose reply is taken piece by piece if it is long.
 */
import { createHash, type Hash } from 'node:crypto';
import type { Socket } from 'node:net';
import { CliError } from '../../errors.ts';
import type { ConnectionTarget } from '../connection.ts';
import { ErrorReply, openSocket } from '../wire.ts';
import { type Command, encodeCommand, loginOf, SILENCE_MS_MIN } from './channel.ts';
import type { ClusterClient } from './cluster-client.ts';
import { batchesOf, type KeyName } from './key-data.ts';
import { RespReader } from './resp-reader.ts';

const SAMPLE_ITEMS = 100;
const PAGE_ITEMS = 500;
/** A list up to these sizes is read on the shared connection. */
const SHORT_ITEMS = 4000;
const PAGE_BYTES = 1024 * 1024;

/** Returns the function that yields the pages, or undefined if the list does not exist. Throws CliError. */
export async function openList(
  client: ClusterClient,
  name: KeyName,
): Promise<(() => Iterable<readonly Buffer[]> | AsyncIterable<readonly Buffer[]>) | undefined> {
  for (let count = SAMPLE_ITEMS; ; ) {
    const items = (await client.command(name.database, ['LRANGE', name.key, '0', `${count - 1}`])) as Buffer[];
    if (items.length < count) return items.length === 0 ? undefined : () => batchesOf(items, PAGE_ITEMS);
    const sizeBytes = items.reduce((sum, { length }) => sum + length, 1);
    const fitting = Math.min(SHORT_ITEMS, Math.floor((count * PAGE_BYTES) / sizeBytes));
    if (fitting < 2 * count) return () => longListPages(client, name);
    count = fitting;
  }
}

async function* longListPages(client: ClusterClient, name: KeyName): AsyncGenerator<readonly Buffer[]> {
  let reply: ListReply | undefined;
  let taken = { count: 0, digest: createHash('sha256').digest('hex') };
  const nextPage = async (target: ConnectionTarget): Promise<readonly Buffer[]> => {
    if (reply === undefined || reply.hasFailed) {
      reply = new ListReply(target);
      await reply.request(name.key);
      // A new reply can continue a broken one only if it begins with the same items.
      while ((await reply.take(taken.count - reply.count)).length > 0);
      if (reply.digest !== taken.digest) {
        const problem = `a node failed while the list ${name.key} was read, and the list has changed since`;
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

/** The reply to one LRANGE, on a connection of its own. */
class ListReply {
  /** The items that were taken. */
  count = 0;
  hasFailed = false;
  readonly #target: ConnectionTarget;
  readonly #socket: Socket;
  readonly #reader: RespReader;
  readonly #hash: Hash = createHash('sha256');
  #length = 0;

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

  async request(key: Buffer): Promise<void> {
    await this.#ask(loginOf(this.#target) ?? ['PING']);
    if (this.#target.database) await this.#ask(['SELECT', `${this.#target.database}`]);
    this.#length = Number((await this.#ask(['LRANGE', key, '0', '-1'])).slice(1));
  }

  /** Empty at the end. */
  async take(most: number): Promise<readonly Buffer[]> {
    const count = Math.min(most, PAGE_ITEMS, this.#length - this.count);
    const items = await this.#watched(() => this.#reader.strings(count, PAGE_BYTES));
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
    try {
      return await read();
    } catch (error) {
      this.hasFailed = true;
      this.close();
      throw error;
    } finally {
      this.#socket.setTimeout(0);
    }
  }
}
