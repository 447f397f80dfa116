/** The limits on the bytes that one transaction stores and sends. They follow from the node's memory. */

const MEBIBYTE = 1024 * 1024;

/**
 * The replies and messages of a batch become one value of the engine, and its answers one message. Both hold 256 MiB,
 * which these two limits must not exceed together.
 */
export const PENDING_BYTES_MAX = 48 * MEBIBYTE;
const OUTPUT_BYTES_MAX = 192 * MEBIBYTE;

/** The limit on the replies and messages of one transaction of a consistent database. Those of a write are also stored. */
export function outputBytesMax({ maxMemoryBytes, maxValueBytes }: MemorySettings, isWrite: boolean): number {
  if (!isWrite) return OUTPUT_BYTES_MAX;
  return Math.min(OUTPUT_BYTES_MAX, Math.max(maxMemoryBytes / 16, maxValueBytes + MEBIBYTE));
}

/** The limit on the values that one transaction of another database writes. They are in memory about seven times. */
export function writtenBytesMax({ maxMemoryBytes, maxValueBytes }: MemorySettings): number {
  return Math.max(maxMemoryBytes / 16, 2 * maxValueBytes) + MEBIBYTE;
}

/** The limit on one request with the overhead of its arguments. The program itself takes much of a small budget. */
export function requestMemoryBytesMax(maxMemoryBytes: number): number {
  return Math.max(66 * MEBIBYTE, maxMemoryBytes / 2 - 128 * MEBIBYTE);
}

/** The limit on one command of a consistent database. The leader holds it beside its changes and its own clients' requests. */
export function leaderArgumentsMax({ maxMemoryBytes }: MemorySettings): number {
  return Math.floor(maxMemoryBytes / 1280);
}

interface MemorySettings {
  readonly maxMemoryBytes: number;
  readonly maxValueBytes: number;
}
