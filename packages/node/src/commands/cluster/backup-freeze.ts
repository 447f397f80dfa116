/** KVD.BACKUP FREEZE and THAW: between the two, no shard of a database takes a write. So their checkpoints are one moment. */
import { failure, integerOf, OK, type RespValue, Refused } from '@kvd/redis';
import { randomId } from '../../consistent/context.ts';
import type { Request } from '../../consistent/protocol.ts';
import { type AttemptId, LEASED, type Step } from '../../consistent/transactions/steps.ts';
import type { Call } from '../command-spec.ts';
import { toLeaders } from '../consistent/requests.ts';
import { hostOf } from './database.ts';

const BROKEN = failure('TRYAGAIN kvd: the freeze has ended early, because it took too long or a leader has changed');

/** Replies with the number for THAW. */
export function freeze(call: Call): void {
  const outage = hostOf(call.services).status.problem;
  if (outage !== null) throw new Refused(`CLUSTERDOWN kvd: ${outage}`);
  const id = leasedId(randomId(call.services.runtime));
  const oldestReader = { priority: 0, isShared: true, isFirst: true, nowMs: 0, watched: [], bytesMax: 0 };
  toAll(call, { kind: 'lock', id, ...oldestReader, reads: [{ kind: 'count' }] }, (error) => {
    if (error !== undefined) toAll(call, { kind: 'abort', id }, () => {});
    call.reply(error ?? `${id.serial}`);
  });
}

export function thaw(call: Call): void {
  const id = leasedId(integerOf(call.args[3]));
  if (!Number.isSafeInteger(id.serial) || id.serial < 0)
    throw new Refused('ERR kvd: give the number that FREEZE has returned');
  toAll(call, { kind: 'prepare', id, nowMs: 0, addsData: false, writes: undefined }, (error) =>
    call.reply(error ?? OK),
  );
}

function leasedId(serial: number): AttemptId {
  return { shard: 0, term: LEASED, serial };
}

function toAll(call: Call, step: Step, done: (error: RespValue | undefined) => void): void {
  const groups = call.services.consistent.host(call.services.database)?.groups ?? [];
  if (groups.length < 2) return done(failure('ERR kvd: only a database with several shards can be frozen'));
  const requests = new Map<number, Request>(groups.map(({ shard }) => [shard, { kind: 'step', step }]));
  toLeaders(call, requests, (results, error) =>
    done(error ?? ([...results.values()].every(({ status }) => status === 'ok') ? undefined : BROKEN)),
  );
}
