/**
 * Sends a command until its outcome is known.
 *
 * Invariants:
 * - A write is repeated after an uncertain attempt only with the same request id, and only within the retry window.
 * - After an uncertain attempt, no error claims that nothing was done, because that attempt may still take effect.
 */
import { isCommandsReply, isTemporary, KvdError, kvdErrorOf } from './kvd-error.ts';
import { COUNT, type OptionRules } from './option-rules.ts';
import { backOff, monotonicMs, newRequestId } from './runtime.ts';

export interface RetryOptions {
  /**
   * For how long after its first attempt an uncertain write is repeated. It is at most 100 000, which leaves a late
   * attempt time to arrive within the two minutes for which nodes remember a request id.
   * @default 100000
   */
  readonly retryWindowMs?: number;
  /**
   * For how long a command is repeated while it is refused for a temporary reason, such as a failover.
   * @default 5000
   */
  readonly refusalRetryMs?: number;
}

const WINDOW_MS_MAX = 100_000;

export const RETRY_RULES: OptionRules<RetryOptions> = {
  retryWindowMs: {
    expected: `a whole number up to ${WINDOW_MS_MAX}`,
    accepts: (value) => COUNT.accepts(value) && (value as number) <= WINDOW_MS_MAX,
  },
  refusalRetryMs: COUNT,
};

export function resolveRetries(options: RetryOptions): Required<RetryOptions> {
  const { retryWindowMs = WINDOW_MS_MAX, refusalRetryMs = 5000 } = options;
  return { retryWindowMs, refusalRetryMs };
}

export interface Request {
  /** `read` changes nothing. `write` is a write on keys or a flush, which can have an id. `other` is never repeated once it is sent. */
  readonly kind: 'read' | 'write' | 'other';
  /** Set if the command already has the caller's own id. */
  readonly hasId: boolean;
  /** Set for KVD.PUT and KVD.DEL. The id of any other write needs a majority of the slot's deciders. */
  readonly idNeedsNoMajority: boolean;
  /** Makes one attempt, with this id added. Gives up if the command is still unsent after `sendWithinMs`. */
  send(id: string | undefined, sendWithinMs?: number): Promise<unknown>;
}

/** Resolves with the reply. Rejects with KvdError, or with TypeError for an argument that cannot be sent. */
export async function sendWithRetries(request: Request, options: Required<RetryOptions>): Promise<unknown> {
  const { kind, hasId, idNeedsNoMajority } = request;
  const id = kind === 'write' && !hasId ? newRequestId() : undefined;
  const beganMs = monotonicMs();
  for (let attempt = 0; ; attempt++) {
    const windowEndMs = monotonicMs() + options.retryWindowMs;
    let outcome = await attemptOf(request, id);
    if (kind === 'write' && outcome.error?.code === 'UNCERTAIN') return settle(request, id, outcome.error, windowEndMs);
    const code = outcome.error?.code;
    const lacksMajority = !idNeedsNoMajority && (code === 'NOREPLICAS' || code === 'CLUSTERDOWN');
    if (id !== undefined && (code === 'NOID' || lacksMajority)) outcome = await attemptOf(request, undefined);
    const { reply, error } = outcome;
    if (error === undefined) return reply;
    if (!isTemporary(error) || monotonicMs() - beganMs >= options.refusalRetryMs) throw error;
    await backOff(attempt);
  }
}

/** Repeats an uncertain write until a node reports its result. */
async function settle(request: Request, id: string | undefined, first: KvdError, endMs: number): Promise<unknown> {
  let last = first;
  for (let attempt = 0; last.code !== 'CLOSED' && last.code !== 'ABORTED'; attempt++) {
    await backOff(attempt);
    const leftMs = Math.floor(endMs - monotonicMs());
    if (leftMs <= 0) break;
    const { reply, error } = await attemptOf(request, id, leftMs);
    if (error === undefined) return reply;
    if (isCommandsReply(error)) throw error;
    last = error;
  }
  if (last === first) throw first;
  throw new KvdError('UNCERTAIN', `${first.message}; the last retry failed too: ${last.message}`, { cause: last });
}

interface Outcome {
  readonly reply?: unknown;
  readonly error?: KvdError;
}

async function attemptOf(request: Request, id: string | undefined, sendWithinMs?: number): Promise<Outcome> {
  try {
    return { reply: await request.send(id, sendWithinMs) };
  } catch (cause) {
    return { error: kvdErrorOf(cause as Error, request.kind !== 'read') };
  }
}
