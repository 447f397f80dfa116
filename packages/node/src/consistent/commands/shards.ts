/** Chooses the shard that gets a request. Its leader coordinates the others, if the commands turn out to need them. */
import { Buffer } from 'node:buffer';
import { type Command, spells } from '@kvd/redis';
import type { Transaction } from '../protocol.ts';
import { shardOfKey } from '../../cluster/keyspaces/database-layout.ts';
import { type CommandSpec, keysOf, takesKeys } from '../../database/command-spec.ts';
import { resolve } from '../../database/command-table.ts';
import { internalSpec, unwrapped } from '../../database/executor/internal-commands.ts';
import { isPublish } from '../../database/messages/publish.ts';

/** `in-shard command …` limits a read such as SCAN to the keys of the shard that gets it. */
const IN_SHARD = 'in-shard';

export function forShard(args: Command): Command {
  return [Buffer.from(IN_SHARD), ...args];
}

export function isForShard(command: Command): boolean {
  return spells(command[0] as Buffer, IN_SHARD);
}

/** Such as KEYS and FLUSHDB. */
export function usesAllKeys(spec: CommandSpec): boolean {
  return spec.paged !== undefined && !takesKeys(spec);
}

/** That of its first key. A transaction without keys runs in the first shard. */
export function shardOfTransaction({ commands, watched }: Transaction, shards: number): number {
  if (shards === 1) return 0;
  let key = watched[0]?.key;
  for (let i = 0; i < commands.length && key === undefined; i++) {
    const { args } = unwrapped(commands.at(i) as Command);
    const spec = resolve(args).spec ?? internalSpec(args);
    if (spec !== undefined && !isPublish(spec)) key = keysOf(spec, args)[0];
  }
  return key === undefined ? 0 : shardOfKey(key, shards);
}
