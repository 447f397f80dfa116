/**
 * Retries requests to S3, and explains those that fail permanently. The AWS SDK's own retries are off, because they do
 * not cover a truncated body or a reply that lacks its result.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { StorageError } from './object-storage.ts';

const RETRY_PERIOD_MS = 20_000;
/**
 * The number of attempts that a request gets even if RETRY_PERIOD_MS has passed. On a busy machine or a stalled
 * connection, a single attempt can take longer than that period.
 */
const ATTEMPTS_MIN = 5;
const DELAY_MS_MIN = 100;
const DELAY_MS_MAX = 4000;
const TRANSIENT = /^(?:RequestTimeout|RequestTimeTooSkewed|ConditionalRequestConflict|OperationAborted|BadDigest)$/;
const EXPIRED = /^(?:ExpiredToken|ExpiredTokenException|TokenRefreshRequired)$/;
/** Matches failures that have no reply and that a retry cannot fix. */
const MISCONFIGURED = /ProviderError|TypeError|certificate/;
const ADVICE: readonly (readonly [problem: RegExp, advice: string])[] = [
  [/NoSuchBucket/, 'create the bucket first'],
  [
    /InvalidObjectState/,
    'the object is archived; restore it in S3 first, and keep lifecycle rules from archiving backups',
  ],
  [
    /\bkms\b/i,
    "check that the bucket's KMS key is enabled, and that these credentials have kms:Decrypt and kms:GenerateDataKey",
  ],
  [/ExpiredToken|TokenRefresh/, 'renew the credentials, or use a profile or role that renews them'],
  [/proxy|tunnel/, 'check HTTPS_PROXY, HTTP_PROXY and NO_PROXY'],
  [/ProviderError|AccessKey|Signature|Token/, 'check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE'],
  [/AccessDenied/, 'check the permissions of these credentials on the bucket'],
  [/certificate/, 'AWS_CA_BUNDLE names a file with more authorities to trust'],
  [/^/, 'check the server, AWS_ENDPOINT_URL, AWS_REGION and any proxy, and run it again'],
];

export class S3Retries {
  readonly #attemptsMax: number = Number(process.env['AWS_MAX_ATTEMPTS']) || Infinity;
  /**
   * Set when a request runs out of retries, and cleared when any request succeeds. While it is set, a removal gets only
   * one attempt, so that the clean-up after an outage does not wait for retries too.
   */
  #hasGivenUp = false;
  readonly #renewCredentials: () => void;

  constructor(renewCredentials: () => void) {
    this.#renewCredentials = renewCredentials;
  }

  /**
   * Runs `request`, and retries it after transient failures, so it must be safe to repeat. Rejects with StorageError.
   * `what` names the operation, and follows the word "cannot" in the error message.
   */
  async run<Result>(what: string, request: () => Promise<Result>, kind?: 'removal'): Promise<Result> {
    let deadlineMs: number | undefined;
    for (let attempt = 1; ; attempt++) {
      try {
        const result = await request();
        this.#hasGivenUp = false;
        return result;
      } catch (error) {
        if (!isTransient(error as Error)) throw explain(what, error as Error);
        deadlineMs ??= performance.now() + RETRY_PERIOD_MS;
        const isExhausted = attempt >= this.#attemptsMax || (attempt >= ATTEMPTS_MIN && performance.now() > deadlineMs);
        this.#hasGivenUp ||= isExhausted;
        if (isExhausted || (kind === 'removal' && this.#hasGivenUp)) throw explain(what, error as Error);
        await sleep((0.5 + Math.random() / 2) * Math.min(DELAY_MS_MAX, DELAY_MS_MIN * 2 ** (attempt - 1)));
        if (EXPIRED.test((error as Error).name)) this.#renewCredentials();
      }
    }
  }
}

/** Returns the HTTP status of an error from the AWS SDK, or 0 if there was no reply. */
export function statusOf(error: unknown): number {
  return (error as { readonly $metadata?: { readonly httpStatusCode?: number } }).$metadata?.httpStatusCode ?? 0;
}

/** Like `statusOf`, but also the status with which a proxy has refused a tunnel. */
function replyStatusOf(error: NodeJS.ErrnoException & { readonly statusCode?: number }): number {
  return error.code === 'ERR_PROXY_TUNNEL' ? (error.statusCode ?? 0) : statusOf(error);
}

function isTransient(error: NodeJS.ErrnoException): boolean {
  // Retry a reset connection regardless of the HTTP status, because a reset can interrupt any reply.
  if (error.code === 'ECONNRESET' || EXPIRED.test(error.name)) return true;
  const status = replyStatusOf(error);
  if (status < 300) return !MISCONFIGURED.test(String(error));
  return (status >= 500 && status !== 501) || status === 408 || status === 429 || TRANSIENT.test(error.name);
}

function explain(what: string, cause: NodeJS.ErrnoException): StorageError {
  const problem =
    replyStatusOf(cause) === 407
      ? 'the proxy has refused the login'
      : `${cause.name === 'Error' ? '' : `${cause.name}: `}${cause.message.split('\n')[0] || cause.code}`;
  const advice = ADVICE.find(([pattern]) => pattern.test(problem))?.[1];
  return new StorageError('STORAGE_FAILED', `cannot ${what} (${problem}); ${advice}`, { cause });
}
