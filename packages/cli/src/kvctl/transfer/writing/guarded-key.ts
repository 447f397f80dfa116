/**
 * Changes a key that clients may write at the same time. Each step runs under WATCH, and only if the key is as the last
 * step left it. So a step never replaces what a client has written, and two runs at once never both append it.
 */
import { ErrorReply } from '../../wire.ts';
import type { Channel, Command } from '../channel.ts';
import type { ClusterClient } from '../cluster-client.ts';
import type { KeyData } from '../key-data.ts';
import { unlessForbidden } from './loading-marker.ts';

const SIZE_COMMANDS = {
  string: 'STRLEN',
  hash: 'HLEN',
  set: 'SCARD',
  zset: 'ZCARD',
  list: 'LLEN',
  stream: 'XLEN',
  json: 'EXISTS',
};

/** Commands that add to a key in one transaction. */
export interface Batch {
  readonly commands: readonly Command[];
  readonly expiringFields?: number;
}

export class ChangedMeanwhile extends Error {}

export class GuardedKey {
  readonly #client: ClusterClient;
  readonly #data: KeyData;
  #size = 0;
  /** The fields that may have expired since. */
  #expiring = 0;

  constructor(client: ClusterClient, data: KeyData) {
    this.#client = client;
    this.#data = data;
  }

  /** The key must be absent at first, and the commands may only add to it. Throws ChangedMeanwhile, or what a channel does. */
  async grow(commands: readonly Command[], expiringFields = 0): Promise<void> {
    const sizeCommand = [SIZE_COMMANDS[this.#data.type], this.#data.key];
    const isUnchanged = async (channel: Channel): Promise<boolean> => {
      const size = (await channel.send(sizeCommand).catch(unlessWrongType)) as number;
      return size <= this.#size && size >= this.#size - this.#expiring;
    };
    this.#size = (await this.#runIf(isUnchanged, commands, [sizeCommand])) as number;
    this.#expiring += expiringFields;
  }

  /** Throws ChangedMeanwhile unless `isOwn`. */
  async remove(isOwn: () => Promise<boolean>): Promise<void> {
    await this.#runIf(isOwn, [['DEL', this.#data.key]], []);
  }

  /** Returns the last reply. A user who may not watch or read the key does without the check and the `reads`. */
  #runIf(
    holds: (channel: Channel) => Promise<boolean>,
    writes: readonly Command[],
    reads: readonly Command[],
  ): Promise<unknown> {
    return this.#client.alone(this.#data.database, async (channel) => {
      for (;;) {
        const watched = channel.sendAll([['UNWATCH'], ['WATCH', this.#data.key]]).catch(unlessForbidden);
        const isWatched = (await watched) !== undefined;
        const isSafe = await holds(channel).catch(unlessForbidden);
        if (isSafe === false) throw new ChangedMeanwhile();
        if (isSafe === undefined) return void (await channel.sendAll(writes));
        if (!isWatched) return (await channel.sendAll([...writes, ...reads])).at(-1);
        const replies = (await channel.sendAll([['MULTI'], ...writes, ...reads, ['EXEC']])).at(-1) as unknown[] | null;
        if (replies === null) continue;
        for (const reply of replies) if (reply instanceof Error) throw reply;
        return replies.at(-1);
      }
    });
  }
}

function unlessWrongType(error: unknown): never {
  throw error instanceof ErrorReply && error.message.startsWith('WRONGTYPE') ? new ChangedMeanwhile() : error;
}
