/** KVD.BACKUP CUT, FREEZE and THAW: they lock all shards of a database, so that their checkpoints are one moment. */
import { failure, integerOf, OK, Refused, type RespValue } from '@kvd/redis';
import type { Call } from '../../database/database.ts';
import { randomId } from '../context.ts';
import { clockOf, type ShardClock } from '../history/log-messages.ts';
import type { Request, Result } from '../protocol.ts';
import { type AttemptId, LEASED, LEASES, type Step, wholeRetryMs } from '../transactions/steps.ts';
import { databasesOf, hostOf, toLeaders } from './requests.ts';

const BROKEN = failure('TRYAGAIN kvd: the freeze has ended early, because it took too long or a leader has changed');

/** How often it tries to lock the shards while one runs a long transaction: for about a minute. */
const ATTEMPTS_MAX = 300;

export function cut(call: Call): void {
  const number = cutNumberOf(call);
  lockAll(call, 'cut', (id, clocks) => {
    const step: Step = { kind: 'cut', id, cut: number };
    // All changes so far are up to this stamp, and all later ones come after it. So it is the position of the backup.
    const stamp = Math.max(...clocks.map((each) => each.stamp));
    const isStamped = clocks.every(({ version }) => version > 0 && version === clocks[0]?.version);
    toAll(call, isStamped ? { kind: 'stamped', stamp: stamp + 1, step } : step, (error) => call.reply(error ?? OK));
  });
}

/** Throws Refused. */
export function cutNumberOf({ args }: Call): number {
  const number = integerOf(args[3]);
  if (!Number.isSafeInteger(number) || number < 0)
    throw new Refused('ERR kvd: the number of a cut must be from 0 to 2^53 - 1');
  return number;
}

/** Replies with the number for THAW. */
export function freeze(call: Call): void {
  lockAll(call, 'freeze', ({ serial }) => call.reply(`${serial}`));
}

export function thaw(call: Call): void {
  const id = { shard: LEASES.freeze, term: LEASED, serial: integerOf(call.args[3]) };
  if (!Number.isSafeInteger(id.serial) || id.serial < 0)
    throw new Refused('ERR kvd: give the number that FREEZE has returned');
  toAll(call, { kind: 'prepare', id, nowMs: 0, addsData: false, writes: undefined }, (error) =>
    call.reply(error ?? OK),
  );
}

/** If it fails, the client gets the error. Throws Refused. */
function lockAll(
  call: Call,
  lease: keyof typeof LEASES,
  done: (id: AttemptId, clocks: readonly ShardClock[]) => void,
): void {
  const [{ runtime }, outage] = [call.services, hostOf(call.services).status.problem];
  if (outage !== null) throw new Refused(`CLUSTERDOWN kvd: ${outage}`);
  const oldestReader = { priority: 0, isShared: true, isFirst: true, nowMs: 0, watched: [], bytesMax: 0 };
  const attempt = (attempts: number): void => {
    const id = { shard: LEASES[lease], term: LEASED, serial: randomId(runtime) };
    toAll(call, { kind: 'lock', id, ...oldestReader, reads: [{ kind: 'count' }] }, (error, results) => {
      if (error === undefined)
        return done(
          id,
          results.map(({ replies }) => clockOf(replies)),
        );
      toAll(call, { kind: 'abort', id }, () => {});
      if (error !== BROKEN || attempts === ATTEMPTS_MAX || call.session.isClientGone) call.reply(error);
      else runtime.timers.set(wholeRetryMs(attempts), () => attempt(attempts + 1));
    });
  };
  attempt(1);
}

function toAll(call: Call, step: Step, done: (error: RespValue | undefined, results: readonly Result[]) => void): void {
  const groups = databasesOf(call.services).host(call.services.database)?.groups ?? [];
  if (groups.length < 2) return done(failure('ERR kvd: only a database with several shards can be frozen'), []);
  const requests = new Map<number, Request>(groups.map(({ shard }) => [shard, { kind: 'step', step }]));
  toLeaders(call, requests, (results, error) =>
    done(error ?? ([...results.values()].every(({ status }) => status === 'ok') ? undefined : BROKEN), [
      ...results.values(),
    ]),
  );
}
