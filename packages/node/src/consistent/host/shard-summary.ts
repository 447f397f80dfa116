/** The status of a database from those of its shards. It stays short however many there are. */
import type { DatabaseStatus, ShardsSummary } from '../../database/node-stats.ts';

/** The most urgent first. */
const TROUBLES: readonly ((status: DatabaseStatus) => boolean)[] = [
  ({ problem }) => problem !== null,
  ({ replica }) => replica !== null && replica !== 'ok',
  ({ replicas }) => replicas.some(({ isResponsive }) => !isResponsive),
  ({ isSettled }) => !isSettled,
];

export function summaryOf(
  all: readonly DatabaseStatus[],
  own: Pick<ShardsSummary, 'transactions' | 'retries' | 'inDoubt'>,
): DatabaseStatus {
  const first = all[0] as DatabaseStatus;
  if (all.length === 1) return first;
  const troubled = TROUBLES.map((hasTrouble) => all.flatMap((status, shard) => (hasTrouble(status) ? shard : [])));
  const [unavailable = [], unfit = [], degraded = [], moving = []] = troubled;
  const worst = all[troubled.flat()[0] ?? 0] ?? first;
  const sum = (field: 'keys' | 'expiring' | 'term' | 'commitIndex'): number =>
    all.reduce((total, status) => total + status[field], 0);
  const setAside = all.flatMap((status) => status.setAside ?? []);
  return {
    ...worst,
    ...{ keys: sum('keys'), expiring: sum('expiring'), term: sum('term'), commitIndex: sum('commitIndex') },
    isSettled: moving.length === 0,
    replica: (all[unfit[0] ?? -1] ?? all.find(({ replica }) => replica !== null))?.replica ?? null,
    ...(setAside.length > 0 && { setAside }),
    ...(first.standbyLagMs !== undefined && { standbyLagMs: first.standbyLagMs }),
    shards: {
      ...{ count: all.length, unavailable, degraded, moving, ...own },
      leaders: tally(all.flatMap(({ leader }) => leader ?? [])),
      voters: tally(all.flatMap(({ replicas }) => replicas.flatMap(({ node, isVoter }) => (isVoter ? node : [])))),
    },
  };
}

function tally(nodes: readonly string[]): Record<string, number> {
  const groups = Map.groupBy(nodes.toSorted(), (node) => node);
  return Object.fromEntries(Array.from(groups, ([node, { length }]) => [node, length]));
}
