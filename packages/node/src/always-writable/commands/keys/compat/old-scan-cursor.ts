/** Release 0.1 gave cursors of 64 bits, with the slot in the top 14. Such a cursor restarts its slot. */
export function readOldCursor(cursor: bigint): { readonly slot: number; readonly mark: 0 } | undefined {
  return cursor < 2n ** 64n ? { slot: Number(cursor >> 50n), mark: 0 } : undefined;
}
