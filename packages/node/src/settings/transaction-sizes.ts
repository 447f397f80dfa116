/** The fixed limits on the bytes that transactions store and send. resources/memory-plan.ts has the others. */

const MEBIBYTE = 1024 * 1024;

/** The most changes and replies that wait for their commit at a leader. */
export const PENDING_BYTES_MAX = 48 * MEBIBYTE;
/** The replies to one request travel in one message between nodes, which holds this much. */
export const ANSWER_BYTES_MAX = 256 * MEBIBYTE;
