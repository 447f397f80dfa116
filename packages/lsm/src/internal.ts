/** What other kvd packages need from the engine. Any release may change or remove these exports. */
export {
  FEATURE_NODE_FORMAT_3,
  FEATURE_NODE_FORMAT_4,
  FEATURE_NODE_FORMAT_6,
  withFeatures,
} from './version/features.ts';
export { BlockCache } from './cache/block-cache.ts';
export { openTablesOf } from './cache/table-cache.ts';
export type { SharedCaches } from './engine-parts.ts';
export { addLanes, expectBytes } from './writes/write-batch.ts';
export { ingestBehind, tableSizeBytesOf } from './transfer/ingest-behind.ts';
export { ColdRead, NOT_LOADED } from './reads/cold-read.ts';
export { DiskWait } from './reads/disk-wait.ts';
export type { IndependentReads } from './reads/overlapped-reads.ts';
export type { KeyRange } from './reads/key-range.ts';
export type { Mask } from './transfer/masks.ts';
export { TableImage, TableImageBuilder } from './transfer/table-image.ts';
export { directoryImage, type FileImage } from './transfer/directory-image.ts';
export { crc32 } from './encoding/checksum.ts';
export { retained } from './encoding/copy-bytes.ts';
export {
  NO_WAIT,
  readHead,
  type ReadMode,
  TRANSIENT,
  TRANSIENT_NO_WAIT,
  TRANSIENT_TRY,
  SHARED_TRY,
} from './reads/read-mode.ts';
export { withFile } from './file-system/io-error.ts';
export type { Backlog } from './background.ts';
export { backlogOf, favourSmallWrites, overlapReads, prepareCursor, staggerFlushes } from './sharing.ts';
export type { Shares, WorkShares } from './task-runner/work-shares.ts';
export { workSharesOf } from './task-runner/worker-runner.ts';
export { SPLICE_MARK, SPLICE_OPERATOR } from './encoding/splice.ts';
export { ValueHead } from './encoding/head-patch.ts';
export { isEngineFile } from './file-system/file-names.ts';
