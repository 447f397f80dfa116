/**
 * An addition: a short form of a `uint32-add` operand of which only a few lanes are not zero. It exists in batches and
 * logs only. A memtable sums all additions to one key in a single merge operand, in place, so a thousand additions
 * cost one entry in the memtable and in the table (docs/internals/formats.md "Batch").
 *
 *   lanes of the operand u8 | first lane u8 | the lanes from there on, each u32 LE
 *
 * The price is isolation: a snapshot or a cursor may see later additions.
 */

const LANE_BYTES = 4;
const ADDITION_HEADER_BYTES = 2;

/** Whether `length` bytes at `start` are an addition that lies within its operand. */
export function isAddition(source: Uint8Array, start: number, length: number): boolean {
  const lanes = (length - ADDITION_HEADER_BYTES) / LANE_BYTES;
  return Number.isInteger(lanes) && lanes > 0 && (source[start + 1] as number) + lanes <= (source[start] as number);
}

/** The size of the operand that the addition at `start` stands for. */
export function operandBytesOf(source: Uint8Array, start: number): number {
  return (source[start] as number) * LANE_BYTES;
}

/** Adds the addition of `length` bytes at `start` to the operand at `operandAt`. */
export function applyAddition(
  source: Uint8Array,
  start: number,
  length: number,
  target: DataView,
  operandAt: number,
): void {
  let to = operandAt + (source[start + 1] as number) * LANE_BYTES;
  for (let at = start + ADDITION_HEADER_BYTES; at < start + length; at += LANE_BYTES, to += LANE_BYTES) {
    const low = (source[at] as number) | ((source[at + 1] as number) << 8);
    const lane = low | ((source[at + 2] as number) << 16) | ((source[at + 3] as number) << 24);
    target.setInt32(to, (target.getInt32(to, true) + lane) | 0, true);
  }
}
