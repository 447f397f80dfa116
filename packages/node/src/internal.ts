/** What other kvd packages need from the node. Any release may change or remove these exports. */
export { clusterIdOf } from './commands/cluster/cluster-id.ts';
export {
  BadDocument,
  type DocumentElement,
  elementOfDocument,
  mayChangeAsText,
  isCollectionType,
  nameOfType,
  typeOfName,
  NotInTarget,
  type RdbTarget,
  RdbWriter,
  rdbTargetOf,
  chunksOf,
  commandsToAdd,
  Glob,
  libraryOfCode,
  stringCommands,
  textOfScore,
} from '@kvd/redis/rdb';
export { FORMAT_FILE, parseFormat } from './cluster/directory/directory-format.ts';
export { LOADING_PREFIX, loadingMarkerOf } from './cluster/keyspaces/loading-markers.ts';
export { isStagedKey, stagedKeyOf } from './cluster/keyspaces/staged-keys.ts';
export { SLOT_COUNT, slotOf } from '@kvd/ring';
export { shardsOf } from './cluster/keyspaces/database-layout.ts';
export { type FlushNote, nameOfNote } from './backup/flush-notes.ts';
export type { DatabaseStatus } from './consistent/group/status.ts';
export type { GroupTotals } from './resources/group-times.ts';
export type { HeavyClient } from './sessions/heavy-clients.ts';
export type { HotShard } from './stats/hot-keys.ts';
export type { TransferProgress } from './always-writable/maintenance/bootstrap/transfer-meter.ts';
export type { ConsoleHandler, ConsoleRequest } from './admin/admin-server.ts';
export type { MachineReport } from './commands/cluster/machine-report.ts';
export { isLoopback } from './runtime/address.ts';
export type { HttpAnswer } from './runtime/real/node-http.ts';
export { prefixEnd } from '@kvd/replication';
export {
  decodeLoadedKeys,
  encodeLoadedKey,
  entriesOf,
  isLoadable,
  KEY_ELEMENTS_MAX,
  type LoadedKey,
  type LoadPlan,
  PAGE_MAX,
} from './always-writable/maintenance/bulk-load/load-format.ts';
