/**
 * Repeats requests to S3, and explains those that fail for good. The library's own retries are off, because they do
 * not cover a body that breaks off, or a reply that lacks its result.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { StorageError } from './object-storage.ts';

const RETRY_PERIOD_MS = 20_000;
const DELAY_MS_MIN = 100;
const DELAY_MS_MAX = 4000;
const TRANSIENT = /^(?:RequestTimeout|RequestTimeTooSkewed|ConditionalRequestConflict|OperationAborted|BadDigest)$/;
/** Failures without a reply that a retry cannot help. */
const MISCONFIGURED = /ProviderError|TypeError|certificate/;
const ADVICE: readonly (readonly [problem: RegExp, advice: string])[] = [
  [/NoSuchBucket/, 'create the bucket first'],
  [/ProviderError|AccessKey|Signature|Token/, 'check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE'],
  [/AccessDenied/, 'check the permissions of these credentials on the bucket'],
  [/certificate/, 'NODE_EXTRA_CA_CERTS names a file with more authorities to trust'],
  [/^/, 'check the server, AWS_ENDPOINT_URL and AWS_REGION, and run it again'],
];

export class S3Retries {
  readonly #attemptsMax: number = Number(process.env['AWS_MAX_ATTEMPTS']) || Infinity;
  /** Then requests get one attempt, so that the clean-up after an outage does not wait all over again. */
  #hasGivenUp = false;

  /** `request` must be safe to repeat. `what` completes "cannot …". Rejects with StorageError. */
  async run<Result>(what: string, request: () => Promise<Result>): Promise<Result> {
    let deadlineMs: number | undefined;
    for (let attempt = 1; ; attempt++) {
      try {
        const result = await request();
        this.#hasGivenUp = false;
        return result;
      } catch (error) {
        if (!isTransient(error as Error)) throw explain(what, error as Error);
        deadlineMs ??= performance.now() + RETRY_PERIOD_MS;
        this.#hasGivenUp ||= attempt >= this.#attemptsMax || performance.now() > deadlineMs;
        if (this.#hasGivenUp) throw explain(what, error as Error);
        await sleep((0.5 + Math.random() / 2) * Math.min(DELAY_MS_MAX, DELAY_MS_MIN * 2 ** (attempt - 1)));
      }
    }
  }
}

/** The HTTP status of an error of the library; 0 if there was no reply. */
export function statusOf(error: unknown): number {
  return (error as { readonly $metadata?: { readonly httpStatusCode?: number } }).$metadata?.httpStatusCode ?? 0;
}

function isTransient(error: Error): boolean {
  const status = statusOf(error);
  if (status < 300) return !MISCONFIGURED.test(String(error));
  return (status >= 500 && status !== 501) || status === 408 || status === 429 || TRANSIENT.test(error.name);
}

function explain(what: string, cause: NodeJS.ErrnoException): StorageError {
  const problem = `${cause.name === 'Error' ? '' : `${cause.name}: `}${cause.message.split('\n')[0] || cause.code}`;
  const advice = ADVICE.find(([pattern]) => pattern.test(problem))?.[1];
  return new StorageError('STORAGE_FAILED', `cannot ${what} (${problem}); ${advice}`, { cause });
}
