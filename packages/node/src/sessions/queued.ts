/** What a connection has sent since MULTI. */
import type { Command } from '@kvd/redis';
import type { PackedList } from '../resources/packed-list.ts';
import type { ConsistencyOverrides } from '../cluster/keyspaces/consistency.ts';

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
  /** The hash of the id of `KVD.WITH REQUEST id MULTI`. */
  readonly requestToken?: Uint8Array | undefined;
}
