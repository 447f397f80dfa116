/** Shares the process's limit of open files (`ulimit -n`), so that tables leave descriptors for logs and the program. */
import type { FileSystem } from './file-system.ts';

/** Node.js and its worker thread use about this many descriptors. */
const RESERVED = 32;
const SHARE_MIN = 2;

/** How many tables the table cache and one compaction may each keep open. */
export function openTableShares(fileSystem: FileSystem): { readonly cache: number; readonly compaction: number } {
  const available = (fileSystem.openFilesMax?.() ?? Number.POSITIVE_INFINITY) - RESERVED;
  const share = (divisor: number): number => Math.max(SHARE_MIN, Math.floor(available / divisor));
  return { cache: share(2), compaction: share(4) };
}
