/** Finds the stored entries that mask those of a table which is ingested behind them. */
import { Buffer } from 'node:buffer';
import type { TablePlace } from '../compaction/picking/garbage-picker.ts';
import * as keys from '../encoding/internal-key.ts';
import type { EngineParts } from '../engine-parts.ts';
import type { SpanCover } from '../range-delete/span-cover.ts';
import type { KeyRange } from '../reads/key-range.ts';
import { INGESTED_SEQUENCE } from '../sstable/table-builder.ts';
import { compareToUserKey } from '../version/version.ts';

/** The newest stored entry of a key. */
export interface Mask {
  readonly key: Buffer;
  readonly isDelete: boolean;
}

/** Undefined if the ranges have a range delete, an ingested entry or too many keys. Throws LSM_IO, LSM_CORRUPTION. */
export function masksIn(
  { tree, reads }: Pick<EngineParts, 'tree' | 'reads'>,
  ranges: readonly KeyRange[],
  { masksMax = Infinity, without }: { readonly masksMax?: number; readonly without?: TablePlace },
): readonly Mask[] | undefined {
  const view = tree.view(tree.lastSequence);
  try {
    const version = without === undefined ? view.version : view.version.apply([], [without]);
    const { source, covers } = reads.entries({ ...view, version });
    const masks: Mask[] = [];
    for (const [i, range] of ranges.entries()) {
      if (covers !== undefined && isAnyCovered(covers, range)) return undefined;
      if (i === 0 || (source.valid() && compareToUserKey(source.key(), range.gte) < 0))
        source.seek(keys.makeInternalKey(range.gte, keys.SEQUENCE_MAX, keys.KIND_SEEK));
      for (; source.valid() && compareToUserKey(source.key(), range.lt) < 0; source.next()) {
        const entry = source.key();
        if (masks.length > masksMax || keys.sequenceAt(entry, entry.length) === INGESTED_SEQUENCE) return undefined;
        const key = keys.userKeyOf(entry);
        if (masks.at(-1)?.key.equals(key)) continue;
        masks.push({ key: Buffer.from(key), isDelete: keys.kindAt(entry, entry.length) === keys.KIND_DELETE });
      }
    }
    return masks;
  } finally {
    tree.release(view);
  }
}

function isAnyCovered(covers: SpanCover, { gte, lt }: KeyRange): boolean {
  for (let key: Buffer | undefined = gte; key !== undefined && key.compare(lt) < 0; key = covers.to)
    if (covers.at(key, key.length) > 0) return true;
  return false;
}
