/**
 * Asks for an early compaction of level 0 once cursors have spent as much on its tables as the compaction would cost,
 * like LevelDB's seek compaction. Filters spare point reads that cost, so level 0 may grow while there are only those.
 */
import type { Version } from '../../version/version.ts';
import type { Rewrites } from './rewrites.ts';

const TABLES_MIN = 4;
/** A seek in a table takes about as long as compacting this much. */
const SEEK_BYTES = 1024;

export class SeekBudget {
  readonly #rewrites: Rewrites;
  /** The oldest table of level 0. It changes with each compaction of the level. */
  #oldest = 0;
  #spentBytes = 0;

  constructor(rewrites: Rewrites) {
    this.#rewrites = rewrites;
  }

  noteCursor(version: Version): void {
    const tables = version.level(0);
    const oldest = tables.length < TABLES_MIN ? undefined : tables.at(-1)?.number;
    if (oldest === undefined) return;
    if (oldest !== this.#oldest) [this.#oldest, this.#spentBytes] = [oldest, 0];
    this.#spentBytes += tables.length * SEEK_BYTES;
    if (this.#spentBytes >= version.levelSizeBytes(0) + version.levelSizeBytes(1)) this.#rewrites.add(oldest);
  }
}
