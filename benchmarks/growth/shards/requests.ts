/** The CPU time of all nodes for one request, with the same load at each. Both databases are loaded in turns. */
import { respLoad } from '../../shared/load.ts';
import { table } from '../../shared/report.ts';
import { median } from '../../shared/results.ts';
import { DATABASE, ShardedCluster, sum } from './sharded-cluster.ts';

const SHARDS = 32;
const CLIENTS_PER_NODE = 50;
const REQUESTS = 90_000;
const KEYS = 100_000;
const WARM_UP_ROUNDS = 2;

/** Microseconds by node. */
type Round = Record<'plain' | 'sharded', readonly number[]>;

export function measureRequests(nodes: number, rounds: number): Promise<string> {
  return ShardedCluster.run({ nodes, shards: SHARDS }, async (cluster) => {
    const load = { clients: CLIENTS_PER_NODE, requests: Math.round(REQUESTS / nodes), keys: KEYS };
    const cpuOf = (command: string, database: number): Promise<readonly number[]> => {
      const workload = ['--dbnum', `${database}`, '-t', command];
      const at = (node: number): Promise<unknown> => respLoad('redis-benchmark', cluster.portOf(node), load, workload);
      return cluster.cpuDuring(() => Promise.all(Array.from(cluster.services.keys(), at)));
    };
    const results: Record<string, Round[]> = { SET: [], GET: [] };
    for (let round = 0; round < WARM_UP_ROUNDS + rounds; round++)
      for (const [command, all] of Object.entries(results))
        all.push({ plain: await cpuOf(command, 0), sharded: await cpuOf(command, DATABASE) });
    return table(
      [`${nodes} nodes`, 'default, µs', `${SHARDS} shards, µs`, 'ratio', 'busiest node ÷ mean'],
      Object.entries(results).map(([command, all]) => [command, ...cellsOf(all.slice(WARM_UP_ROUNDS))]),
    );
  });
}

function cellsOf(rounds: readonly Round[]): readonly string[] {
  return [
    median(rounds.map(({ plain }) => sum(plain) / REQUESTS)).toFixed(0),
    median(rounds.map(({ sharded }) => sum(sharded) / REQUESTS)).toFixed(0),
    median(rounds.map(({ plain, sharded }) => sum(sharded) / sum(plain))).toFixed(2),
    median(rounds.map(({ sharded }) => (Math.max(...sharded) * sharded.length) / sum(sharded))).toFixed(2),
  ];
}
