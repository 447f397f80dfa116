/** What `kvctl status` and `kvctl cluster` say about consistent databases. */
import type { DatabaseStatus } from '@kvd/node/internal';
import { formatTable } from '../output.ts';
import { answered, type StatsByMember } from './member-stats.ts';
import type { Problem } from './problems.ts';

/** A voter that lacks more log entries than this would delay commits for seconds. */
const LAG_MAX = 1000;

export function databaseTable(databases: readonly DatabaseStatus[]): readonly string[] {
  const rows = databases.map(({ database, leader, term, replicas }) => [
    String(database),
    leader ?? 'none',
    String(term),
    replicas.map(({ node, isVoter, lag }) => `${node} (${isVoter ? (lag ?? '?') : 'copying'})`).join(' ') || '-',
  ]);
  return rows.length === 0 ? [] : formatTable([['CONSISTENT DATABASE', 'LEADER', 'TERM', 'VOTERS (LAG)'], ...rows]);
}

export function databaseProblems(databases: readonly DatabaseStatus[], stats: StatsByMember): readonly Problem[] {
  const ofGroups = databases.flatMap((status): readonly Problem[] => {
    const { database, problem, wanted } = status;
    if (problem !== null) return [{ problem, advice: status.advice ?? '' }];
    const unready = wanted.filter((node) => !readyVoters(status).includes(node));
    if (unready.length === 0) return [];
    const advice = 'a running member catches up by itself; do not stop another voter meanwhile';
    return [{ problem: `consistent database ${database} is not in sync on ${unready.join(', ')}`, advice }];
  });
  const replicas = [...stats.keys()].flatMap(
    (id) => answered(stats, id)?.consistent?.map((each) => ({ ...each, id })) ?? [],
  );
  const ofReplicas = replicas
    .filter(({ replica }) => replica !== null && replica !== 'ok')
    .map(({ id, database, replica }) => ({
      problem: `the replica of consistent database ${database} on ${id} reports: ${replica}`,
      advice: 'check the disk and the log of that member; a corrupted replica is refilled from the leader',
    }));
  const setAside = replicas.flatMap(({ id, database, setAside = [] }) =>
    setAside.map((path) => ({
      problem: `consistent database ${database} has lost acknowledged writes; ${id} has set its replica with them aside in ${path}`,
      advice:
        'check the disks of the other voters and raise fencing tokens; take what you need from that folder, then move or delete it',
    })),
  );
  return [...ofGroups, ...ofReplicas, ...setAside];
}

/** One line for each database that would have no majority without these members. `views` may have several of each. */
export function majoritiesAtRisk(views: readonly DatabaseStatus[], stopping: readonly string[]): readonly string[] {
  const reasons = views.flatMap((status) => {
    const { database, leader, replicas } = status;
    if (leader === null) return `consistent database ${database} has no leader`;
    const voters = replicas.filter(({ isVoter }) => isVoter).length;
    const left = readyVoters(status).filter((node) => !stopping.includes(node)).length;
    return 2 * left > voters
      ? []
      : `consistent database ${database} would have only ${left} of ${voters} voters in sync`;
  });
  return [...new Set(reasons)];
}

/** A database whose voters change with the members. */
export interface VoterChange {
  readonly database: number;
  readonly keys: number;
  readonly voters: readonly string[];
  readonly planned: readonly string[];
}

export function plannedVotersLine({ database, keys, voters, planned }: VoterChange): string {
  const move = `consistent database ${database}, with ${keys.toLocaleString('en')} keys, moves from ${voters.join(', ')} to ${planned.join(', ')}`;
  return planned.length < 3 ? `${move}; with fewer than three voters, it stops when one is down` : move;
}

export function forcedVotersLine({ database, voters }: VoterChange, staying: readonly string[]): string {
  const name = `consistent database ${database}`;
  const left = voters.filter((voter) => staying.includes(voter));
  if (left.length === 0)
    return `${name} loses all of its voters and keys; "kvctl database recover ${database} --empty" starts it again`;
  const keeps = `${name} keeps ${left.length} of ${voters.length} voters`;
  if (2 * left.length > voters.length) return `${keeps}, and loses no write`;
  return `${keeps}: it may lose acknowledged writes, and counters may repeat numbers, so raise fencing tokens`;
}

function readyVoters({ replicas }: DatabaseStatus): readonly string[] {
  return replicas.flatMap(({ node, isVoter, isResponsive, lag }) =>
    isVoter && isResponsive && lag !== null && lag <= LAG_MAX ? node : [],
  );
}
