/**
 * Adds the chunks of a large collection, each only if the key has the size that the last one left. So a chunk never
 * replaces an element that a client has added, and two runs at once never both append it.
 */
import { commandsToAdd } from '@kvd/node/internal';
import { ErrorReply } from '../wire.ts';
import type { Channel, Command } from './channel.ts';
import type { Element, KeyData } from './key-data.ts';
import { unlessForbidden } from './loading-marker.ts';

const SIZE_COMMANDS = { string: 'STRLEN', hash: 'HLEN', set: 'SCARD', zset: 'ZCARD', list: 'LLEN', stream: 'XLEN' };

export class ChangedMeanwhile extends Error {}

export class GrowingKey {
  readonly #data: KeyData;
  readonly #sizeCommand: Command;
  #size = 0;
  /** The fields that may have expired since. */
  #expiring = 0;

  constructor(data: KeyData) {
    this.#data = data;
    this.#sizeCommand = [SIZE_COMMANDS[data.type], data.key];
  }

  /** Nobody else may use the channel meanwhile. Throws ChangedMeanwhile, or what the channel does. */
  async add(channel: Channel, chunk: readonly Element[]): Promise<void> {
    const commands = commandsToAdd(this.#data.key, this.#data.type, chunk);
    let replies: unknown[] | null = null;
    while (replies === null) {
      const size = await this.#watch(channel).catch(unlessForbidden);
      if (size === undefined) return void (await channel.sendAll(commands));
      if (size > this.#size || size < this.#size - this.#expiring) throw new ChangedMeanwhile();
      replies = (await channel.sendAll([['MULTI'], ...commands, this.#sizeCommand, ['EXEC']])).at(-1) as
        | unknown[]
        | null;
    }
    for (const reply of replies) if (reply instanceof Error) throw reply;
    this.#size = replies.at(-1) as number;
    this.#expiring += chunk.filter(({ expiresAtMs }) => expiresAtMs !== undefined).length;
  }

  async #watch(channel: Channel): Promise<number> {
    try {
      return (await channel.sendAll([['UNWATCH'], ['WATCH', this.#data.key], this.#sizeCommand])).at(-1) as number;
    } catch (error) {
      throw error instanceof ErrorReply && error.message.startsWith('WRONGTYPE') ? new ChangedMeanwhile() : error;
    }
  }
}
