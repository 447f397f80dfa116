/**
 * The codes of ReplicationError. The codes are part of the API, and each has a heading in
 * docs/manual/reference/errors.md. The error messages are not part of the API.
 */
export type ReplicationErrorCode =
  | 'REPLICATION_BAD_RECORD' // bytes are not the canonical form of a record
  | 'REPLICATION_BAD_CONTEXT' // bytes are not the canonical form of a version vector
  | 'REPLICATION_BAD_ADDRESS' // bytes are not a record's address or storage key
  | 'REPLICATION_BAD_MESSAGE' // a payload from a peer is malformed
  | 'REPLICATION_BAD_STATE' // bytes of the node's own tenures or lease are malformed
  | 'REPLICATION_BAD_KEYSPACES' // bytes are not the canonical form of a keyspace table
  | 'REPLICATION_KEYSPACE_LIMIT' // a prefix is too long, or there are too many
  | 'REPLICATION_DOT_REUSED' // one dot stands for two different writes
  | 'REPLICATION_TOO_MANY_SIBLINGS' // the write would make more siblings than allowed
  | 'REPLICATION_SIBLINGS_TOO_LARGE'; // the write would make siblings with more bytes than allowed

export class ReplicationError extends Error {
  override readonly name = 'ReplicationError';
  readonly code: ReplicationErrorCode;

  constructor(code: ReplicationErrorCode, message: string, details: { readonly cause?: unknown } = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause });
    this.code = code;
  }
}

export function overLimit(what: string): ReplicationError {
  return new ReplicationError('REPLICATION_KEYSPACE_LIMIT', what);
}
