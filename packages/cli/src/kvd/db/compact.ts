/** `kvd db compact DIR`: rewrites all tables into the deepest level that holds any, to free the space of deleted data. */
import type { Engine } from '@kvd/node/engine';
import { EXIT_CODES } from '../../exit-codes.ts';
import { formatTable } from '../../output.ts';
import { formatSize } from '../../size.ts';
import { type DatabaseContext, findDatabase, withDatabase } from './database.ts';
import { watchBytes } from './watch.ts';

interface Sizes {
  readonly tables: number;
  readonly sizeBytes: number;
}

export async function runCompact({ directory, extensions, print, isWatched }: DatabaseContext): Promise<number> {
  const path = findDatabase(directory);
  const { before, after, seconds } = await withDatabase(path, { extensions }, async (engine) => {
    await engine.flush();
    const before = sizesOf(engine);
    const startMs = performance.now();
    await compactWatched(engine, before.sizeBytes, isWatched);
    return { before, after: sizesOf(engine), seconds: (performance.now() - startMs) / 1000 };
  });
  print({ directory: path, before, after, seconds: Math.round(seconds * 1000) / 1000 }, () =>
    formatTable([
      ['directory', path],
      ['before', `${before.tables} tables, ${formatSize(before.sizeBytes)}`],
      ['after', `${after.tables} tables, ${formatSize(after.sizeBytes)}`],
      ['time', `${seconds.toFixed(2)} s`],
    ]),
  );
  return EXIT_CODES.ok;
}

async function compactWatched(engine: Engine, bytesTotal: number, isWatched: boolean): Promise<void> {
  const watch = watchBytes(isWatched);
  let bytes = 0;
  const stop = engine.events.subscribe((event) => {
    if (event.type === 'compaction') watch.update((bytes += event.bytesRead), Math.max(bytes, bytesTotal));
  });
  try {
    await engine.compactRange();
  } finally {
    stop();
    watch.stop();
  }
}

function sizesOf(engine: Engine): Sizes {
  const { levels, blobs } = engine.stats();
  const sum = (name: keyof Sizes): number => levels.reduce((total, level) => total + level[name], 0);
  return { tables: sum('tables'), sizeBytes: sum('sizeBytes') + blobs.garbageBytes };
}
