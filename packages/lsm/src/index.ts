/** The public surface of @kvd/lsm. */
export { Cursor, type RangeOptions } from './reads/cursor.ts';
export type { KeyBounds } from './reads/key-range.ts';
export { Engine, type IterateOptions, type ReadOptions, type TextOptions, type WriteOptions } from './engine.ts';
export type { EngineEvent, EngineListener } from './event-hub.ts';
export type { CompactionFilter } from './compaction/compaction-filter.ts';
export { TableBuilder, type TableBuilderDependencies, type TableBuilderOptions } from './sstable/table-builder.ts';
export type { VerifyOptions, VerifyProblem, VerifyProgress, VerifyReport } from './checks/verification.ts';
export {
  type DirectoryVerifyDependencies,
  type DirectoryVerifyOptions,
  type DirectoryVerifyReport,
  verifyDirectory,
} from './checks/directory-verification.ts';
export {
  type DirectoryKind,
  directoryKind,
  inspect,
  type InspectedLog,
  type InspectedTable,
  type Inspection,
  type InspectionDependencies,
} from './checks/inspection.ts';
export type { EngineLog } from './engine-log.ts';
export type { EngineDependencies } from './engine-parts.ts';
export type { EngineStats } from './engine-stats.ts';
export { LsmError, type LsmErrorCode, type LsmErrorDetails } from './errors.ts';
export type { DirectoryLock, DiskSpace, Done, File, FileSystem, OpenMode } from './file-system/file-system.ts';
export { NodeFileSystem } from './file-system/node-file-system.ts';
export type { EngineStatus, FailureListener } from './health.ts';
export type { MergeOperator } from './merge-operator.ts';
export { NodeRandom } from './runtime/node-random.ts';
export { nodeTimers } from './runtime/node-timers.ts';
export {
  type CodecName,
  DEFAULTS,
  type Durability,
  type EngineOptions,
  resolveOptions,
  type ResolvedOptions,
} from './options.ts';
export type { RecoveryReport } from './recovery/recovery.ts';
export { salvage, salvageInto, type SalvageOptions, type SalvageReport } from './salvage/salvage.ts';
export type { Loss } from './salvage/tolerant-iterator.ts';
export type { Snapshot } from './reads/snapshot.ts';
export type { Job, JobResult, LostRange } from './compaction/job.ts';
export type { TaskRunner } from './task-runner/task-runner.ts';
export { WorkerRunner } from './task-runner/worker-runner.ts';
export type { Random, TimerHandle, Timers } from './runtime/timers.ts';
export { type Data, KEY_BYTES_MAX, VALUE_BYTES_MAX } from './arguments.ts';
export { WriteBatch } from './writes/write-batch.ts';
