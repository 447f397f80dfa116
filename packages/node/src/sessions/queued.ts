/** What a connection has sent since MULTI, and what it watches. */
import type { VersionVector } from '@kvd/replication';
import type { Command } from '@kvd/redis';
import type { PackedList } from '../requests/packed-list.ts';
import type { ConsistencyOverrides } from '../keyspaces/consistency.ts';

export interface QueuedCommands {
  readonly commands: PackedList<Command>;
  /** The size of the commands' arguments, overhead included. */
  bytes: number;
  /** True if a command was refused when it was queued. Then none is kept or run. */
  readonly isBroken: boolean;
  /** True if a queued command logs in, or changes the connection's own user. */
  changesRights: boolean;
  /** The options of `KVD.WITH … MULTI`. */
  readonly overrides: ConsistencyOverrides | undefined;
}

/** A key as it was when WATCH looked at it. Until then only its name is known. */
export interface WatchedKey {
  readonly key: Buffer;
  database: number;
  /** WATCH has started to read it. Earlier writes of the connection are done by then. */
  hasBegun: boolean;
  /** WATCH has looked at it. Where that failed the key is not watched. */
  isSeen: boolean;
  generation: number;
  /** When WATCH started to read it, in milliseconds since 1970. */
  sinceMs: number;
  /** The writes that every read of the key has seen, from WATCH on. Undefined until the first read ends. */
  context: VersionVector | undefined;
  /** When it expires; 0: it was absent. */
  untilMs: number;
  /** In a consistent database: what the leader has answered to WATCH. */
  version?: string;
}

/** The key's name among a connection's watched keys. */
export function watchName(database: number, key: Buffer): string {
  return `${database} ${key.toString('latin1')}`;
}

/**
 * Notes what a read has shown of the key. A later read may ask other replicas and show an older value than WATCH saw.
 * The client then builds on that value, so EXEC must count the newer one as a change.
 */
export function noteRead(watched: WatchedKey, context: VersionVector): void {
  watched.context = watched.context?.meet(context) ?? context;
}
