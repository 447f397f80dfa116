/** KVD.DATABASE HISTORY and ROLE at their entry node, once the settings are stored: they wait for all shards. */
import { fieldMap } from '@kvd/redis';
import { historyOf } from '../../cluster/databases/history-settings.ts';
import type { Call } from '../../database/database.ts';
import type { ShardAnswer } from '../history/merge.ts';
import { awaitLogs } from './log-rounds.ts';

const NOT_ADOPTED = 'TRYAGAIN kvd: the settings are stored, but not all shards have taken them over yet';

/** Replies with the settings and the state of the log and the standby. Throws Refused. */
export function reportHistory(call: Call): void {
  const { services, reply } = call;
  const { version, keepMs, bytesMax, role } = historyOf(services.keyspaces(), services.database);
  const report = (answers: readonly ShardAnswer[]): void => {
    // Each shard trims by itself, so the log is whole only from the latest of their beginnings.
    const trimmed = answers.filter(({ trimmedUntil }) => trimmedUntil > 0);
    const times = (trimmed.length > 0 ? trimmed : answers).map(({ oldestMs }) => oldestMs).filter((ms) => ms > 0);
    const { position = '', timeMs = 0 } = answers[0]?.progress ?? {};
    reply(
      fieldMap({
        ...{ database: services.database, keepMs, maxBytes: bytesMax },
        bytes: answers.reduce((sum, { bytes }) => sum + bytes, 0),
        oldestMs: times.length === 0 ? null : trimmed.length > 0 ? Math.max(...times) : Math.min(...times),
        ...{ role, position: position || null, untilMs: timeMs || null },
      }),
    );
  };
  // The database has never had a change log, so there is nothing to ask.
  if (version === 0) return report([]);
  const holds = (answer: ShardAnswer): boolean => answer.version >= version;
  awaitLogs(call, { question: { awaits: 'confirmation' }, holds, problem: NOT_ADOPTED }, report);
}
