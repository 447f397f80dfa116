/** What tools that look at a data directory need: the engine, and what a node's entries mean. */
export {
  directoryKind,
  type DirectoryVerifyReport,
  Engine,
  type EngineEvent,
  type EngineOptions,
  type EngineStats,
  inspect,
  type Inspection,
  type Loss,
  LsmError,
  type LsmErrorCode,
  NodeFileSystem,
  salvage,
  type SalvageReport,
  verifyDirectory,
  type VerifyProgress,
} from '@kvd/lsm';
export {
  type DescribedEntry,
  type DescribedValue,
  describeEntry,
} from './always-writable/replica/records/entry-description.ts';
export { salvageNode } from './lifecycle/salvage.ts';
