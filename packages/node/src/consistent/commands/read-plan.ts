/** Divides read commands among the shards of their keys, for an optimistic read (consistent/reads/), and joins the replies. */
import { Buffer } from 'node:buffer';
import type { Command } from '@kvd/redis';
import type { CommandTable } from '../../database/database.ts';
import type { ShardRead } from '../reads/messages.ts';
import { shardOfKey } from '../../cluster/databases/database-layout.ts';
import { KEY_BYTES_MAX } from '../../settings/config.ts';
import { keysOf } from '../../database/command-traits.ts';

/** The size limits of a plan. They are small, because a node runs its part of a plan in one step. */
const PLAN_MAX = { arguments: 256, bytes: 32 * 1024 };
const ARRAY_OF_ONE = '*1\r\n';
/** Commands whose replies are valid only for the clock of the node that runs them. */
const SHOWS_TIME = /^(?:h?p?ttl$|xpending|xinfo|object)/;

type Join = (replies: readonly Buffer[]) => Buffer;

const sum: Join = (replies) =>
  Buffer.from(`:${replies.reduce((total, reply) => total + Number(reply.toString('latin1', 1)), 0)}\r\n`);

/**
 * For each command that can be split into one read per key, the function that joins the replies. None of these commands
 * fails on a key of a valid length.
 */
const JOINS: Readonly<Record<string, Join>> = {
  exists: sum,
  touch: sum,
  mget: (replies) =>
    Buffer.concat([
      Buffer.from(`*${replies.length}\r\n`),
      ...replies.map((each) => each.subarray(ARRAY_OF_ONE.length)),
    ]),
};

export class ReadPlan {
  readonly reads: ShardRead[] = [];
  /** The number of commands. */
  length = 0;
  readonly #shards: number;
  /** The join function and the number of reads of each split command, by the index of its first read. */
  #joins: Map<number, readonly [Join, count: number]> | undefined;
  #arguments = 0;
  #bytes = 0;
  #showsTime = false;

  constructor(shards: number) {
    this.#shards = shards;
  }

  get isUsable(): boolean {
    const { reads } = this;
    return reads.length > 0 && (!this.#showsTime || reads.every(({ shard }) => shard === reads[0]?.shard));
  }

  /**
   * Adds a read-only command to the plan. Returns 'full' if the plan would be too large, and 'unfit' if the command has
   * no keys or cannot be split among its shards. In both cases the command is not added.
   */
  add(table: CommandTable, command: Command): 'added' | 'full' | 'unfit' {
    if ((this.#arguments += command.length) > PLAN_MAX.arguments) return 'full';
    for (const { length } of command) this.#bytes += length;
    if (this.#bytes > Math.min(PLAN_MAX.bytes, KEY_BYTES_MAX)) return 'full';
    const { spec, name } = table.resolve(command);
    const keys = spec === undefined ? [] : keysOf(spec, command);
    const shards = keys.map((key) => shardOfKey(key, this.#shards));
    const [shard] = shards;
    if (shard === undefined) return 'unfit';
    if (shards.every((each) => each === shard)) this.reads.push({ shard, command });
    else if (JOINS[name] === undefined) return 'unfit';
    else {
      (this.#joins ??= new Map()).set(this.reads.length, [JOINS[name], keys.length]);
      for (const [i, key] of keys.entries())
        this.reads.push({ shard: shards[i] as number, command: [command[0] as Buffer, key] });
    }
    this.#showsTime ||= SHOWS_TIME.test(name);
    this.length++;
    return 'added';
  }

  /** Combines the replies of the reads into one reply for each command. */
  join(replies: readonly Buffer[]): readonly Buffer[] {
    if (this.#joins === undefined) return replies;
    const joined: Buffer[] = [];
    for (let at = 0; at < replies.length;) {
      const [join, count = 1] = this.#joins.get(at) ?? [];
      joined.push(join?.(replies.slice(at, at + count)) ?? (replies[at] as Buffer));
      at += count;
    }
    return joined;
  }
}
