/** Turns the failures of node-redis into errors with a code. No other file of this package looks at error messages. */

export type KvdErrorCode =
  // The first word of the node's reply: docs/manual/reference/errors.md, "Error replies".
  | ('UNCERTAIN' | 'CLUSTERDOWN' | 'NOREPLICAS' | 'TRYAGAIN' | 'LOADING' | 'NOID' | 'CROSSSLOT' | 'OOM')
  | ('READONLY' | 'MISCONF' | 'WRONGTYPE' | 'NOAUTH' | 'NOPERM' | 'ERR')
  // Replies that begin with ERR.
  | 'TOO_MANY_SIBLINGS'
  | 'NOT_IN_CONSISTENT_DATABASE'
  // Failures at the client.
  | 'DISCONNECTED'
  | 'CLOSED'
  | 'ABORTED'
  // Failures of a bucket.
  | 'INCOMPLETE'
  | 'CONTENDED'
  | 'BAD_VALUE'
  // Redis's other error replies, and those of scripts.
  | (string & {});

export class KvdError extends Error {
  override readonly name = 'KvdError';
  readonly code: KvdErrorCode;
  /** `none`: nothing was written. `unknown`: the write may have taken effect, or may still do so. */
  readonly effect: 'none' | 'unknown';

  constructor(code: KvdErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
    this.effect = code === 'UNCERTAIN' ? 'unknown' : 'none';
  }
}

/** node-redis's errors for a command that it has not sent. They are known by name, because it may be installed twice. */
const UNSENT: Readonly<Record<string, KvdErrorCode>> = {
  ClientClosedError: 'CLOSED',
  AbortError: 'ABORTED',
  ClientOfflineError: 'DISCONNECTED',
  TimeoutError: 'DISCONNECTED',
  CommandTimeoutDuringMaintenanceError: 'DISCONNECTED',
  ConnectionTimeoutError: 'DISCONNECTED',
  RootNodesUnavailableError: 'DISCONNECTED',
};

/** Any failure that does not prove the opposite counts as UNCERTAIN for a write. */
export function kvdErrorOf(cause: Error, isWrite: boolean): KvdError {
  const { message } = cause;
  const className = cause.constructor.name;
  const isReply = /^(?:SimpleError|BlobError|ErrorReply)$/.test(className) || /^[A-Z_]{3,} /.test(message);
  if (isReply) return new KvdError(codeOfReply(message), message, { cause });
  const unsent = (cause as NodeJS.ErrnoException).syscall === 'connect' ? 'DISCONNECTED' : UNSENT[className];
  if (unsent !== undefined) return new KvdError(unsent, `the command was not sent: ${message || className}`, { cause });
  return new KvdError(isWrite ? 'UNCERTAIN' : 'DISCONNECTED', `no reply came: ${message || className}`, { cause });
}

function codeOfReply(message: string): KvdErrorCode {
  if (/^ERR kvd: .*the key(?: has \d+ siblings|'s siblings would have)/.test(message)) return 'TOO_MANY_SIBLINGS';
  if (/^ERR kvd: .* is not available in a consistent database/.test(message)) return 'NOT_IN_CONSISTENT_DATABASE';
  return /^([A-Z_]+?)(?:_NORESEND)?(?: |$)/.exec(message)?.[1] ?? 'ERR';
}

const TEMPORARY: readonly KvdErrorCode[] = ['CLUSTERDOWN', 'NOREPLICAS', 'TRYAGAIN', 'LOADING', 'DISCONNECTED'];
const REFUSALS: readonly KvdErrorCode[] = [
  ...['NOID', 'OOM', 'READONLY', 'MISCONF', 'NOAUTH', 'NOPERM', 'BUSY', 'NOSCRIPT'],
  ...['TOO_MANY_SIBLINGS', 'NOT_IN_CONSISTENT_DATABASE'],
];

/** Whether the same command may succeed soon. */
export function isTemporary({ code }: KvdError): boolean {
  return TEMPORARY.includes(code);
}

/** Whether the command itself has given the error, as with WRONGTYPE. Any other error says nothing of earlier attempts. */
export function isCommandsReply(error: KvdError): boolean {
  const { code, message } = error;
  const isRefusal = isTemporary(error) || REFUSALS.includes(code) || message.startsWith('ERR kvd:');
  return !isRefusal && code !== 'UNCERTAIN' && code !== 'CLOSED' && code !== 'ABORTED';
}
