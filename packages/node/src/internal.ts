/** What other kvd packages need from the node. Any release may change or remove these exports. */

export {
  BadDocument,
  chunksOf,
  commandsToAdd,
  type DocumentElement,
  elementOfDocument,
  Glob,
  isCollectionType,
  libraryOfCode,
  mayChangeAsText,
  NotInTarget,
  type RdbTarget,
  RdbWriter,
  rdbTargetOf,
  stringCommands,
  textOfScore,
  typeOfName,
} from '@kvd/redis/rdb';
export { prefixEnd } from '@kvd/replication';
export { fields } from '@kvd/replication/internal';
export { SLOT_COUNT, slotOf } from '@kvd/ring';
export type { ConsoleHandler, ConsoleRequest } from './admin/admin-server.ts';
export { type FlushNote, nameOfNote } from './backup/flush-notes.ts';
export {
  decodeLoadedKeys,
  encodeLoadedKey,
  entriesOf,
  isLoadable,
  KEY_ELEMENTS_MAX,
  type LoadedKey,
  type LoadPlan,
  PAGE_MAX,
} from './backup/load-format.ts';
export { FORMAT_FILE, parseFormat } from './cluster/directory/directory-format.ts';
export { layoutOf } from './cluster/databases/database-layout.ts';
export { LOADING_PREFIX, loadingMarkerOf } from './key-formats/loading-markers.ts';
export { isStagedKey, stagedKeyOf } from './key-formats/staged-keys.ts';
export { clusterIdOf } from './commands/cluster/cluster-id.ts';
export type { MachineReport } from './commands/cluster/machine-report.ts';
export {
  comparePositions,
  type Cut,
  keysOfChange,
  type Position,
  readPosition,
  STAMPS_PER_MS,
  textOfPosition,
} from './database/change-positions.ts';
export type { DatabaseStatus, TransferProgress } from './database/node-stats.ts';
export type { GroupTotals } from './resources/group-times.ts';
export { isLoopback } from './runtime/address.ts';
export type { HttpAnswer } from './runtime/real/node-http.ts';
export type { HeavyClient } from './sessions/heavy-clients.ts';
export type { HotShard } from './stats/hot-keys.ts';
