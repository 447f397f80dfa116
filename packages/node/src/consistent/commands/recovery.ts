import { failure, OK, optionName } from '@kvd/redis';
import type { Call } from '../../database/database.ts';
import { GROUP_MS, whenTrue } from '../../database/poll.ts';
import { hostOf } from './requests.ts';

/** KVD.DATABASE RECOVER: lets shards that have lost their majority for good go on with the replicas that are left. */

/** After this time, the survey shows what blocks a recovery. It is shorter than the default timeout of kvctl. */
const SURVEY_MS = 3000;

export function recover(call: Call): void {
  const { services, args, session, reply } = call;
  const mayBeEmpty = args.length === 4 && optionName(args[3]) === 'EMPTY';
  if (args.length > 3 && !mayBeEmpty) return reply(failure('ERR syntax error: the only option is EMPTY'));
  const [{ database }, { groups }] = [services, hostOf(services)];
  const leaderless = (): typeof groups => groups.filter(({ forwarder }) => forwarder.leader === undefined);
  const hasLeader = (): boolean => leaderless().length === 0;
  if (hasLeader())
    return reply(failure(`ERR kvd: database ${database} has a leader, and needs no recovery; nothing was changed`));
  services.runtime.log('warn', 'database-recovery-allowed', { client: session.described, database, mayBeEmpty });
  for (const group of leaderless()) group.permitRecovery(mayBeEmpty);
  const end = (): void => {
    const [group] = leaderless();
    if (group === undefined) return reply(OK);
    const advice =
      group.recoveryObstacle(mayBeEmpty) === 'silence'
        ? '; a recovery needs every member that is not declared lost'
        : '';
    reply(failure(`ERR kvd: ${group.status.problem}${advice}`));
  };
  const isOver = (): boolean => leaderless().every((group) => group.recoveryObstacle(mayBeEmpty) !== undefined);
  whenTrue(call, SURVEY_MS, hasLeader, () => whenTrue(call, GROUP_MS - SURVEY_MS, isOver, end));
}
