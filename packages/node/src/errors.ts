import { FormatError } from '@kvd/redis/rdb';

/**
 * The codes of a NodeError. The codes are part of the API, and each has a heading in docs/manual/reference/errors.md.
 * The messages are not part of the API.
 */
export type NodeErrorCode =
  | 'NODE_BAD_CONFIG' // a setting is missing, unknown or out of its range
  | 'NODE_PORT_IN_USE' // another process listens on the port
  | 'NODE_LISTEN' // listening on a port or socket failed, but not because a port is in use
  | 'NODE_NOT_STARTED' // the node was used before it was started
  | 'NODE_STOPPED' // the node was stopped while it was starting or waiting to join a cluster
  | 'NODE_WRONG_DIRECTORY' // the data directory belongs to another node
  | 'NODE_NEWER_FORMAT' // the data directory has a format that this release does not know
  | 'NODE_INTERNAL' // a bug has ended a request or stopped a replica
  | 'NODE_BAD_STATE' // the node's own state cannot be read
  | 'NODE_IDENTITY_CONFLICT' // others know a later incarnation of this node
  | 'NODE_BAD_KEYSPACE' // a keyspace's settings are invalid
  | 'NODE_BAD_FRAME' // bytes from a peer are not a frame of this protocol
  | 'NODE_BAD_HELLO' // a peer's first frame is not a hello
  | 'NODE_BAD_RDB' // bytes are not an RDB file or a DUMP payload of Redis
  | 'NODE_BAD_RESP'; // a client's bytes are not RESP

export interface NodeErrorDetails {
  readonly cause?: unknown;
  /**
   * The last part of the error message, which tells the user what to do in terms of `kvd start` flags. It is stored
   * separately so that callers with other flags can replace it.
   */
  readonly advice?: string;
}

export class NodeError extends Error {
  override readonly name = 'NodeError';
  readonly code: NodeErrorCode;
  readonly advice: string | undefined;

  constructor(code: NodeErrorCode, message: string, details: NodeErrorDetails = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause });
    this.code = code;
    this.advice = details.advice;
  }
}

// Make every FormatError an instance of NodeError, which `@kvd/node/rdb` promises to throw. FormatError cannot extend
// NodeError directly, because @kvd/redis cannot import this package.
Object.setPrototypeOf(FormatError.prototype, NodeError.prototype);

/** Creates a NODE_BAD_STATE error. */
export function badState(what: string, cause?: unknown): NodeError {
  const text = `the node's own state is corrupt: ${what}; restore the directory from a backup`;
  return new NodeError('NODE_BAD_STATE', text, { cause });
}

/**
 * Whether the error has a code, other than an `ERR_` code of Node.js. All of kvd's own errors have one. Any other error
 * is a bug and must not be hidden: see `reportBug`.
 */
export function hasCode(error: unknown): error is Error & { readonly code: string } {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' && !error.code.startsWith('ERR_');
}

/**
 * Logs a bug with its stack, and returns it as NODE_INTERNAL. Only the affected operation fails, and the node keeps
 * running.
 */
export function reportBug(
  log: (level: 'error', event: string, fields: Readonly<Record<string, unknown>>) => void,
  cause: unknown,
): NodeError {
  log('error', 'internal-error', { error: cause instanceof Error ? cause.stack : String(cause) });
  return new NodeError('NODE_INTERNAL', `${cause}; this is a bug in kvd: please report it with the log`, { cause });
}

export function isCausedBy(error: unknown, codes: readonly string[]): boolean {
  for (let at = error; at instanceof Error; at = at.cause) {
    if ('code' in at && codes.includes(String(at.code))) return true;
  }
  return false;
}
