/**
 * Commands that make several writes, in steps or to several slots, can fail after some have taken effect. Client
 * libraries resend a command by themselves when its error has one of a few prefixes. So once a command has had an
 * effect, its errors never have those prefixes.
 */
import type { RespValue } from '@kvd/redis';
import { type Call, derivedCall } from '../../../database/database.ts';
import { errorIn } from '../../../resources/error-reply.ts';
import { type Send, type Via, wrapping } from '../../requests/request.ts';
import { CLIENT_GONE } from '../failures.ts';

const RESENT_CODES: ReadonlySet<string> = new Set(['TRYAGAIN', 'CLUSTERDOWN', 'NOREPLICAS', 'LOADING']);
/** How long a step is retried. Waiting is better than leaving the command half done. */
const RETRY_FOR_MS = 10_000;
const FIRST_DELAY_MS = 10;
const DELAY_MAX_MS = 500;
/** Failures that do not pass by waiting. */
const FINAL_REASONS: ReadonlySet<string> = new Set(['rejected', 'limit', 'engine', 'stopping']);

/** The reply of a command that may have had an effect, without a prefix on which clients resend or a claim of no effect. */
export function withoutResend(reply: RespValue): RespValue {
  const error = errorIn(reply);
  const isResent = error !== undefined && RESENT_CODES.has(error.parts.code);
  if (!isResent && !error?.parts.hasNoEffect) return reply;
  return error.after('the command may be partly done', isResent ? 'UNCERTAIN' : undefined);
}

/**
 * The call for a command that writes step by step. Once a step is done, a later one that certainly failed is retried.
 * The steps end when the client disconnects, unless `outlivesClient` is set.
 */
export function withSteps(call: Call, { outlivesClient = false }: { readonly outlivesClient?: boolean } = {}): Call {
  const { services, session } = call;
  const { clock, timers } = services.runtime;
  let hasBegun = false;
  const retrying =
    (send: Send): Send =>
    (key, operation, consistency, done, options) => {
      let untilMs: number | undefined;
      const attempt = (delayMs: number): void => {
        if (session.isClientGone && !outlivesClient) return done(CLIENT_GONE as never);
        const settled: typeof done = (outcome) => {
          untilMs ??= clock.monotonicMs() + RETRY_FOR_MS;
          const mayPass = outcome.status === 'failed' && !FINAL_REASONS.has(outcome.reason);
          if (hasBegun && mayPass && clock.monotonicMs() < untilMs) {
            timers.set(delayMs, () => attempt(Math.min(2 * delayMs, DELAY_MAX_MS)));
            return;
          }
          hasBegun ||= outcome.status === 'ok';
          done(outcome);
        };
        send(key, operation, consistency, settled, options);
      };
      attempt(FIRST_DELAY_MS);
    };
  const reply = (value: RespValue): void => call.reply(hasBegun ? withoutResend(value) : value);
  const via: Via = (requests) => ({
    ...wrapping((call.via as Via | undefined)?.(requests) ?? requests, retrying),
    outlivesClient,
  });
  return derivedCall(call, { via, reply });
}
