import { decodeRecordContext, decodeSeen, type ReadOutcome } from '@kvd/replication';
import type { DatabaseServices } from '../../database/database.ts';
import type { CausalSession } from '../../sessions/causal-session.ts';
import { type KeyRequests, wrapping } from '../requests/request.ts';
import { clusterOf } from './cluster-access.ts';

/**
 * The requests of a causal session (sessions/causal-session.ts). A read must find a record whose context includes
 * everything that the session has seen. It asks replicas until one has such a record. At the timeout the read fails. It
 * never returns stale data.
 */

/** The delay before a retry, when all reachable replicas were asked and the answer was still stale. */
const RETRY_AFTER_MS = 20;

export function causalRequests(session: CausalSession, services: DatabaseServices, inner: KeyRequests): KeyRequests {
  const { clock, timers } = services.runtime;
  const read: KeyRequests['read'] = (key, consistency, done, options) => {
    const madeIn = { generation: services.generation() };
    const seen = session.seenOf(services.database, madeIn.generation, key);
    const deadlineMs = clock.monotonicMs() + consistency.timeoutMs;
    const settle = (outcome: ReadOutcome): void => {
      if (outcome.status === 'ok' && outcome.record !== undefined)
        session.saw(clusterOf(services), madeIn.generation, key, decodeRecordContext(outcome.record));
      done(outcome);
    };
    const fromAllOwners = { ...consistency, r: consistency.n, pr: consistency.n };
    if (seen === undefined)
      return inner.read(key, session.isForgetful ? fromAllOwners : consistency, settle, { ...options, madeIn });
    const attempt = (timeoutMs: number): void => {
      const includes = clusterOf(services).isStable(seen.mark) ? {} : { includes: seen.context };
      inner.read(key, { ...consistency, timeoutMs }, judge, { ...options, ...includes, madeIn });
    };
    const judge = (outcome: ReadOutcome): void => {
      const leftMs = deadlineMs - clock.monotonicMs() - RETRY_AFTER_MS;
      if (outcome.status === 'ok' || outcome.reason !== 'quorum' || leftMs < 1) return settle(outcome);
      services.runtime.probe?.('causal-read-again');
      timers.set(RETRY_AFTER_MS, () => attempt(leftMs));
    };
    attempt(consistency.timeoutMs);
  };
  const noting = wrapping(inner, (send) => (key, operation, consistency, done, options) => {
    const madeIn = options?.madeIn ?? { generation: services.generation() };
    const settle: typeof done = (outcome) => {
      if (outcome.status === 'ok')
        session.saw(clusterOf(services), madeIn.generation, key, decodeSeen(outcome.context).vector);
      done(outcome);
    };
    send(key, operation, consistency, settle, { ...options, madeIn });
  });
  return { ...noting, read };
}
