/** The limits on the bytes that one transaction stores and sends. They follow from the node's memory. */

const MEBIBYTE = 1024 * 1024;

/** The most changes and replies that wait for their commit at a leader. */
export const PENDING_BYTES_MAX = 48 * MEBIBYTE;
/** The replies to one request travel in one message between nodes, which holds this much. */
export const ANSWER_BYTES_MAX = 256 * MEBIBYTE;

/** What the budget provides for the replies and messages of a write to a consistent database, which are stored with it. */
export function assuredReceiptBytes({ maxMemoryBytes, maxValueBytes }: MemorySettings): number {
  return Math.max(maxMemoryBytes / 16, maxValueBytes + MEBIBYTE);
}

/** What it provides for the values that one transaction of another database writes. They are in memory about seven times. */
export function assuredWrittenBytes({ maxMemoryBytes, maxValueBytes }: MemorySettings): number {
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
