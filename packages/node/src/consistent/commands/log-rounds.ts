/** Asks the leaders of all shards about their change logs. */
import { failure, type RespValue } from '@kvd/redis';
import { fields } from '@kvd/replication/internal';
import { historyOf } from '../../cluster/databases/history-settings.ts';
import { type Call, derivedCall } from '../../database/database.ts';
import { encoded } from '../../database/encoded-replies.ts';
import { LOG_STATUS, type LogRequest } from '../history/log-messages.ts';
import type { ShardAnswer } from '../history/merge.ts';
import type { Pending } from '../pending.ts';
import type { Result } from '../protocol.ts';
import { hostOf, timeoutOf, toLeader } from './requests.ts';

/** The longest wait of one request at a leader. */
export const WAIT_MS_MAX = 500;

export type Question = Partial<Omit<LogRequest, 'kind' | 'version' | 'logId'>>;

/**
 * Calls `done` with the answers by shard, or gives the client the first error. If `isEnough` holds for an answer, the
 * others are not awaited, and `done` gets only that one. Throws Refused.
 */
export function askLogs(
  call: Call,
  questionTo: (shard: number) => Question,
  done: (answers: readonly ShardAnswer[]) => void,
  isEnough?: (answer: ShardAnswer, shard: number) => boolean,
): void {
  const { services } = call;
  const { groups } = hostOf(services);
  const { version, logId } = historyOf(services.keyspaces(), services.database);
  const patient = derivedCall(call, { overrides: { ...call.overrides, timeoutMs: timeoutOf(call) + WAIT_MS_MAX } });
  const [answers, pendings]: [ShardAnswer[], (Pending | undefined)[]] = [[], []];
  let left = groups.length;
  const end = (): void => {
    left = -1;
    for (const [shard, pending] of pendings.entries()) if (pending) groups[shard]?.forwarder.abandon(pending);
  };
  const fail = (error: RespValue): void => {
    end();
    call.reply(error);
  };
  for (let shard = 0; shard < groups.length && left > 0; shard++) {
    const defaults = { stamp: 0, piece: 0, until: 0, awaits: 'mark', waitMs: WAIT_MS_MAX, bytesMax: 0 } as const;
    const request: LogRequest = { kind: 'log', version, logId, ...defaults, ...questionTo(shard) };
    pendings[shard] = toLeader(patient, shard, request, (outcome) => {
      if (left < 0) return;
      if (typeof outcome === 'string') return fail(failure(outcome));
      const { status, replies } = outcome[0] as Result;
      const [first, ...records] = replies as [Buffer, ...Buffer[]];
      if (status === 'aborted') return fail(encoded(first));
      const answer = (answers[shard] = { ...fields.decode(LOG_STATUS, first), records });
      if (--left === 0) return done(answers);
      if (!isEnough?.(answer, shard)) return;
      end();
      done([answer]);
    });
  }
}

/** Like `askLogs`, but it asks again until `holds` is true for all answers. After `timeoutMs`, the client gets an error. */
export function awaitLogs(
  call: Call,
  { question, holds, problem }: { question: Question; holds: (answer: ShardAnswer) => boolean; problem: string },
  done: (answers: readonly ShardAnswer[]) => void,
): void {
  const { clock } = call.services.runtime;
  const untilMs = clock.monotonicMs() + Math.max(timeoutOf(call), 10 * WAIT_MS_MAX);
  const ask = (): void =>
    askLogs(
      call,
      () => question,
      (answers) => {
        if (answers.every(holds)) done(answers);
        else if (clock.monotonicMs() < untilMs && !call.session.isClientGone) ask();
        else call.reply(failure(problem));
      },
    );
  ask();
}
