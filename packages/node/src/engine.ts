/** What tools that look at a data directory need: the engine, and what a node's entries mean. */
export {
  type DirectoryVerifyReport,
  directoryKind,
  Engine,
  type EngineOptions,
  type Inspection,
  inspect,
  type Loss,
  LsmError,
  NodeFileSystem,
  type SalvageReport,
  salvage,
  verifyDirectory,
} from '@kvd/lsm';
export {
  type DescribedEntry,
  type DescribedValue,
  describeEntry,
} from './backup/readers/entry-description.ts';
export { isEngineFile } from '@kvd/lsm/internal';
export { salvageNode } from './lifecycle/salvage.ts';
