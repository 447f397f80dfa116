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

interface MemorySettings {
  readonly maxMemoryBytes: number;
  readonly maxValueBytes: number;
}
