/** The reads of a prefetch. They make later reads quick, and leave all errors for those to report. */
import type { Buffer } from 'node:buffer';
import { KIND_SEEK, makeInternalKey, SEQUENCE_MAX, userKeyOf } from '../encoding/internal-key.ts';
import type { EngineParts } from '../engine-parts.ts';
import { COLD_READ } from './cold-read.ts';
import type { KeyRange } from './key-range.ts';
import type { IndependentReads } from './overlapped-reads.ts';

/** For a longer range, the kernel's read-ahead takes over. */
const RANGE_BYTES = 32 * 1024;

type Parts = Pick<EngineParts, 'tree' | 'tables' | 'reads' | 'health'>;

/** Without `values`, it skips each value whose head is stored in the tables. */
export function prefetchOf(
  parts: Parts,
  wanted: readonly (Buffer | KeyRange)[],
  values: boolean,
  done: () => void,
): IndependentReads {
  const steps = wanted.flatMap<Buffer | (() => void)>((each) => ('gte' in each ? stepsOfRange(parts, each) : each));
  const read = (index: number): boolean => {
    const step = steps[index] as Buffer | (() => void);
    if (parts.health.status === 'closed') return true;
    try {
      if (typeof step !== 'function') return parts.reads.touch(step, values);
      step();
      return true;
    } catch (error) {
      return error !== COLD_READ;
    }
  };
  return { count: steps.length, read, done };
}

/** A cursor starts in one table of each sorted run. */
function stepsOfRange({ tree, tables }: Parts, { gte, lt }: KeyRange): (() => void)[] {
  const { current } = tree.versions;
  return current.levels
    .flatMap((_, level) => current.overlapping(level, gte, lt).slice(0, level === 0 ? undefined : 1))
    .map((table) => () => {
      // A compaction may have removed the table during the wait.
      if (tree.versions.current !== current) return;
      const entries = tables.get(table).iterator();
      entries.seek(makeInternalKey(gte, SEQUENCE_MAX, KIND_SEEK));
      for (let bytes = 0; entries.valid() && bytes < RANGE_BYTES; entries.next()) {
        if (userKeyOf(entries.key()).compare(lt) >= 0) return;
        bytes += entries.key().length + entries.value().length;
      }
    });
}
