/** The summaries in memory, by the address of their key, with one character per byte. */
import { SizedCache } from '../../../runtime/sized-cache.ts';
import { SKIPPED_MAX, type Summary } from './summary.ts';

/** More than one engine batch uses. Its summaries must stay, because the engine does not have their changes yet. */
const USES_KEPT = 4096;
/** The memory for more summaries that would take a scan to rebuild: about 15,000 of them. */
const COSTLY_BYTES_MAX = 16 * 1024 * 1024;
const SUMMARY_BYTES = 1024;
const NAME_BYTES = 48;

export class SummaryCache {
  /** Summaries that were evicted from `#recent`, and hold something that took a scan to find. */
  readonly #costly = new SizedCache<Summary>({ bytesMax: COSTLY_BYTES_MAX });
  readonly #recent: SizedCache<Summary>;

  constructor(bytesMax: number) {
    this.#recent = new SizedCache({
      bytesMax,
      usesKept: USES_KEPT,
      // With long keys, the kept summaries alone may exceed the bytes. Eviction must still find others.
      entriesMin: 1.5 * USES_KEPT,
      onEvicted: (name, summary) => {
        if (isCostly(summary))
          this.#costly.set(name, summary, SUMMARY_BYTES + NAME_BYTES * (summary.names?.sorted.length ?? 0));
      },
    });
  }

  get(name: string): Summary | undefined {
    const recent = this.#recent.get(name);
    if (recent !== undefined) return recent;
    const costly = this.#costly.get(name);
    return costly && this.set(name, costly);
  }

  set(name: string, summary: Summary): Summary {
    this.#costly.delete(name);
    this.#recent.set(name, summary, SUMMARY_BYTES);
    return summary;
  }

  deleteIfEmpty(name: string): void {
    if (this.get(name)?.stored === 0) this.#recent.delete(name);
  }

  deleteWhere(isStale: (name: string) => boolean): void {
    this.#recent.deleteWhere(isStale);
    this.#costly.deleteWhere(isStale);
  }
}

/** Whether the summary holds something that is not stored, and that took a scan to find. */
function isCostly({ stored, live = 0, from, until, names, ofType, gaps }: Summary): boolean {
  const hasEnds = (from ?? until ?? gaps) !== undefined && stored - live > SKIPPED_MAX;
  return hasEnds || names !== undefined || ofType !== undefined;
}

let lastName = '';

/** One write asks for the same name several times. Comparing a short one costs less than making and hashing it again. */
export function cacheNameOf(bytes: Uint8Array): string {
  let isSame = bytes.length === lastName.length && bytes.length <= NAME_BYTES;
  for (let at = bytes.length - 1; isSame && at >= 0; at--) isSame = bytes[at] === lastName.charCodeAt(at);
  if (!isSame) lastName = Buffer.prototype.latin1Slice.call(bytes);
  return lastName;
}
