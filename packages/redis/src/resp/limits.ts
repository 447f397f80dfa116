/** Limits on the size of requests and replies (docs/manual/reference/limits.md). */

/** The limit on all values of one reply together. */
export const REPLY_BYTES_MAX = 64 * 1024 * 1024;
/** Largest bulk string that is read at all; what a node stores is limited by `maxValueBytes`, in the command. */
export const BULK_BYTES_MAX = 64 * 1024 * 1024;
/** The limit of Redis up to version 6. */
export const ARGUMENTS_MAX = 1024 * 1024;
/** The approximate memory overhead of an argument. For short arguments it is nearly all of their memory. */
export const ARGUMENT_OVERHEAD_BYTES = 100;
/** The longest inline command, and the longest line that declares a length. */
export const LINE_BYTES_MAX = 64 * 1024;
/** The limit on the bytes of all arguments of one command: the largest bulk string, plus room for keys and options. */
export const REQUEST_BYTES_MAX = BULK_BYTES_MAX + 1024 * 1024;

/** The limits of one request. */
export interface RequestLimits {
  readonly argumentsMax: number;
  readonly bulkBytesMax: number;
  readonly lineBytesMax: number;
  readonly requestBytesMax: number;
  /** The limit on the arguments together with their overhead. */
  readonly memoryBytesMax: number;
  /** Stands before `multibulk length` and `bulk length` in the errors, as in Redis. */
  readonly adjective: 'invalid' | 'unauthenticated';
}

export const REQUEST_LIMITS: RequestLimits = Object.freeze({
  argumentsMax: ARGUMENTS_MAX,
  bulkBytesMax: BULK_BYTES_MAX,
  lineBytesMax: LINE_BYTES_MAX,
  requestBytesMax: REQUEST_BYTES_MAX,
  memoryBytesMax: Infinity,
  adjective: 'invalid',
});

/** Limits for unauthenticated clients: enough for AUTH and HELLO, too little to fill the memory. */
export const UNAUTHENTICATED_LIMITS: RequestLimits = Object.freeze({
  argumentsMax: 10,
  bulkBytesMax: 16 * 1024,
  lineBytesMax: 1024,
  requestBytesMax: 20 * 1024,
  memoryBytesMax: Infinity,
  adjective: 'unauthenticated',
});
