/** Finds the shard of a transaction at its entry node. The leader checks the keys that a script has not declared. */
import type { Command } from '@kvd/redis';
import type { Transaction } from '../../consistent/protocol.ts';
import { shardOfKey } from '../../keyspaces/database-layout.ts';
import { type CommandSpec, keysOf, takesKeys } from '../command-spec.ts';
import { resolve } from '../command-table.ts';
import { internalSpec } from '../execution/internal-commands.ts';
import { isPublish } from '../pubsub/publish.ts';

export const ACROSS_SHARDS = -1;

/** Such as KEYS and FLUSHDB. */
export function usesAllKeys(spec: CommandSpec): boolean {
  return spec.paged !== undefined && !takesKeys(spec);
}

/** `known` is the shard of earlier keys. Undefined if there is no key at all. */
export function shardOfKeys(keys: readonly Buffer[], shards: number, known?: number): number | undefined {
  let shard = known;
  for (const key of keys) {
    const own = shardOfKey(key, shards);
    if (own !== (shard ??= own)) return ACROSS_SHARDS;
  }
  return shard;
}

/** A transaction without keys runs in the first shard. */
export function shardOfTransaction({ commands, watched }: Transaction, shards: number): number {
  if (shards === 1) return 0;
  let shard =
    watched.length === 0
      ? undefined
      : shardOfKeys(
          watched.map(({ key }) => key),
          shards,
        );
  for (let i = 0; i < commands.length && shard !== ACROSS_SHARDS; i++) {
    const args = commands.at(i) as Command;
    const spec = resolve(args).spec ?? internalSpec(args);
    if (spec === undefined || isPublish(spec)) continue;
    shard = usesAllKeys(spec) ? ACROSS_SHARDS : shardOfKeys(keysOf(spec, args), shards, shard);
  }
  return shard ?? 0;
}
