/** The nodes that must hold a write, according to one ring. */
import { preferenceList, type Ring } from '@kvd/ring';

export interface WriteHolders {
  /** The owners; while the slot moves, those of both rows. */
  readonly row: readonly string[];
  /** Rows in each of which the quorum must be met. Absent: `row` is the only one, and as long as was asked. */
  readonly rows?: readonly (readonly string[])[];
  /** The nodes that may stand in for the owners, nearest first. */
  readonly fallbacks: readonly string[];
}

/** The holders for `n` copies. If the cluster has only just grown to that size, some rows are still shorter. */
export function writeHolders(ring: Ring, slot: number, n: number): WriteHolders {
  const { owners, fallbacks } = preferenceList(ring, slot, n);
  const { move } = ring.run(slot);
  if (move === undefined)
    return owners.length === n ? { row: owners, fallbacks } : { row: owners, rows: [owners], fallbacks };
  const others = move.row.slice(0, n);
  return { row: [...new Set([...owners, ...others])], rows: [owners, others], fallbacks };
}
