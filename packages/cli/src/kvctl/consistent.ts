/** What `kvctl status` and `kvctl cluster` say about consistent databases. */
import type { DatabaseStatus } from '@kvd/node/internal';
import { formatDuration } from '../duration.ts';
import { formatTable } from '../output.ts';
import { answered, type StatsByMember } from './member-stats.ts';
import type { Problem } from './problems.ts';
import { shardNames } from './shards.ts';

/** A voter that lacks more log entries than this would delay commits for seconds. */
const LAG_MAX = 1000;
const STANDBY_LAG_MS_MAX = 60_000;

interface OfShard {
  readonly database: number;
  readonly shard?: number;
}

/** The items with equal keys, each list within one database. */
function grouped<Item extends OfShard>(
  items: readonly Item[],
  keyOf: (item: Item) => unknown = () => '',
): readonly (readonly [Item, ...Item[]])[] {
  return [...Map.groupBy(items, (item) => `${item.database} ${keyOf(item)}`).values()] as [Item, ...Item[]][];
}

/** "consistent database 1", with its shards in brackets if it has several. */
function nameOf(items: readonly [OfShard, ...OfShard[]]): string {
  const shards = items.flatMap(({ shard }) => shard ?? []);
  return `consistent database ${items[0].database}${shards.length === 0 ? '' : ` (${shardNames(shards)})`}`;
}

export function databaseLines(databases: readonly DatabaseStatus[]): readonly string[] {
  return [...databaseTable(databases.filter(({ shards }) => shards === undefined)), ...databases.flatMap(shardLines)];
}

function shardLines({ database, shards }: DatabaseStatus): readonly string[] {
  if (shards === undefined) return [];
  const { count, unavailable, moving, leaders, voters } = shards;
  const [members, led] = [Object.keys(voters), new Map(Object.entries(leaders))];
  const span = (counts: readonly number[]): string =>
    [...new Set([Math.min(...counts), Math.max(...counts)])].join(' to ');
  const state = `${count - unavailable.length} of ${count} shards available${moving.length === 0 ? '' : `, ${moving.length} moving`}`;
  const balance = `; each member holds ${span(Object.values(voters))} and leads ${span(members.map((id) => led.get(id) ?? 0))}`;
  return [`consistent database ${database}: ${state}${members.length === 0 ? '' : balance}`];
}

function databaseTable(databases: readonly DatabaseStatus[]): readonly string[] {
  const rows = databases.map(({ database, leader, term, replicas }) => [
    String(database),
    leader ?? 'none',
    String(term),
    replicas.map(({ node, isVoter, lag }) => `${node} (${isVoter ? (lag ?? '?') : 'copying'})`).join(' ') || '-',
  ]);
  return rows.length === 0 ? [] : formatTable([['CONSISTENT DATABASE', 'LEADER', 'TERM', 'VOTERS (LAG)'], ...rows]);
}

/** Shards with the same problem share a line. */
export function databaseProblems(shards: readonly DatabaseStatus[], stats: StatsByMember): readonly Problem[] {
  const unavailable = shards.filter(({ problem }) => problem !== null);
  const outages = grouped(unavailable, ({ advice }) => advice).map(([{ problem, advice }, ...others]) => {
    const more = others.flatMap(({ shard }) => shard ?? []);
    return { problem: `${problem}${more.length === 0 ? '' : `; likewise ${shardNames(more)}`}`, advice: advice ?? '' };
  });
  const unready = (status: DatabaseStatus): readonly string[] =>
    status.wanted.filter((node) => !readyVoters(status).includes(node));
  const behind = grouped(shards.filter((each) => each.problem === null && unready(each).length > 0)).map((same) => ({
    problem: `${nameOf(same)} is not in sync on ${[...new Set(same.flatMap(unready))].join(', ')}`,
    advice: 'a running member catches up by itself; do not stop another voter meanwhile',
  }));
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
  const inDoubt = replicas.flatMap(({ shards: summary }) => summary?.inDoubt ?? []);
  const locked = inDoubt.slice(0, 1).map((error) => ({
    problem: `${error.replace(/^\w+ kvd: /, '')}${inDoubt.length > 1 ? `; likewise ${inDoubt.length - 1} more` : ''}`,
    advice: 'the keys are released once that shard has a majority again',
  }));
  const standbys = replicas
    .filter(({ standbyLagMs = 0 }) => standbyLagMs > STANDBY_LAG_MS_MAX)
    .map(({ database, standbyLagMs = 0 }) => ({
      problem: `standby database ${database} is ${formatDuration(1000 * Math.round(standbyLagMs / 1000))} behind its source`,
      advice:
        'check that "kvctl standby follow" runs and reaches both clusters, or finish an interrupted "kvctl restore"',
    }));
  return [...outages, ...locked, ...behind, ...ofReplicas, ...setAside, ...standbys];
}

/** Names what would have no majority without these members. `views` may have several of each shard. */
export function majoritiesAtRisk(views: readonly DatabaseStatus[], stopping: readonly string[]): readonly string[] {
  const risks = views.flatMap((status) => {
    if (status.leader === null) return { ...status, risk: 'has no leader' };
    const voters = status.replicas.filter(({ isVoter }) => isVoter).length;
    const left = readyVoters(status).filter((node) => !stopping.includes(node)).length;
    return 2 * left > voters ? [] : { ...status, risk: `would have only ${left} of ${voters} voters in sync` };
  });
  return grouped(risks, ({ risk }) => risk).map((same) => `${nameOf(same)} ${same[0].risk}`);
}

/** A database or shard whose voters change with the members. */
export interface VoterChange extends OfShard {
  readonly keys: number;
  /** Only of a shard. */
  readonly bytes?: number;
  readonly voters: readonly string[];
  readonly planned: readonly string[];
}

/** One line for each database. */
export function plannedVotersLines(changes: readonly VoterChange[]): readonly string[] {
  return grouped(changes).map((same) => {
    const [{ database, shard, voters, planned }] = same;
    const keys = same.reduce((sum, each) => sum + each.keys, 0).toLocaleString('en');
    const move =
      shard === undefined
        ? `consistent database ${database}, with ${keys} keys, moves from ${voters.join(', ')} to ${planned.join(', ')}`
        : `consistent database ${database} moves replicas of ${same.length} of its shards, with ${keys} keys: ${netGains(same)}`;
    return planned.length < 3 ? `${move}; with fewer than three voters, it stops when one is down` : move;
  });
}

/** "node-1 -8, node-4 +8". */
function netGains(changes: readonly VoterChange[]): string {
  const gains = new Map<string, number>();
  for (const { voters, planned } of changes) {
    for (const node of voters) gains.set(node, (gains.get(node) ?? 0) - 1);
    for (const node of planned) gains.set(node, (gains.get(node) ?? 0) + 1);
  }
  const words = [...gains].flatMap(([node, gain]) => (gain === 0 ? [] : `${node} ${gain > 0 ? '+' : ''}${gain}`));
  return words.sort().join(', ') || 'each member keeps as many';
}

/** Shards with the same fate share a line. */
export function forcedVotersLines(changes: readonly VoterChange[], staying: readonly string[]): readonly string[] {
  return grouped(changes, (each) => fateOf(each, staying)).map((same) => `${nameOf(same)} ${fateOf(same[0], staying)}`);
}

function fateOf({ database, voters }: VoterChange, staying: readonly string[]): string {
  const left = voters.filter((voter) => staying.includes(voter));
  if (left.length === 0)
    return `loses all of its voters and keys; "kvctl database recover ${database} --empty" starts it again`;
  const keeps = `keeps ${left.length} of ${voters.length} voters`;
  if (2 * left.length > voters.length) return `${keeps}, and loses no write`;
  return `${keeps}: it may lose acknowledged writes, and counters may repeat numbers, so raise fencing tokens`;
}

function readyVoters({ replicas }: DatabaseStatus): readonly string[] {
  return replicas.flatMap(({ node, isVoter, isResponsive, lag }) =>
    isVoter && isResponsive && lag !== null && lag <= LAG_MAX ? node : [],
  );
}
