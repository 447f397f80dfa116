/**
 * Estimates what separate machines would reach. All nodes share this machine, so it takes the CPU time of the busiest
 * node for a number of requests, and assumes that each node had one core to itself.
 */
import { respLoad } from '../shared/load.ts';
import { table } from '../shared/report.ts';
import { median } from '../shared/results.ts';
import { DATABASE, ShardedCluster } from './sharded-cluster.ts';

const SHARDS = 18;
const ONE_SHARD = 2;
const CLIENTS_PER_NODE = 100;
const REQUESTS_PER_NODE = 10_000;
const WARM_UP_ROUNDS = 2;

export async function estimateMachines(sizes: readonly number[], rounds: number): Promise<string> {
  const rows: string[][] = [];
  for (const nodes of sizes)
    rows.push(...(await ShardedCluster.run({ nodes, shards: SHARDS }, (cluster) => rowsOf(cluster, rounds))));
  return table(['estimate, a second', 'one shard', `${SHARDS} shards`, 'ratio'], rows);
}

async function rowsOf(cluster: ShardedCluster, rounds: number): Promise<string[][]> {
  await cluster.client(0).call('KVD.DATABASE', 'SET', ONE_SHARD, 'CONSISTENT');
  await cluster.client(0, ONE_SHARD).dbsize();
  const rows: string[][] = [];
  for (const command of ['SET', 'GET']) {
    const rates: [number[], number[]] = [[], []];
    for (let round = 0; round < WARM_UP_ROUNDS + rounds; round++) {
      rates[0].push(await rateOf(cluster, command, ONE_SHARD));
      rates[1].push(await rateOf(cluster, command, DATABASE));
    }
    const [one, many] = rates.map((each) => median(each.slice(WARM_UP_ROUNDS))) as [number, number];
    rows.push([
      `${command}, ${cluster.services.length} machines`,
      one.toFixed(0),
      many.toFixed(0),
      (many / one).toFixed(2),
    ]);
  }
  return rows;
}

async function rateOf(cluster: ShardedCluster, command: string, database: number): Promise<number> {
  const load = { clients: CLIENTS_PER_NODE, requests: REQUESTS_PER_NODE, keys: 10_000 };
  const at = (node: number): Promise<unknown> =>
    respLoad('redis-benchmark', cluster.portOf(node), load, ['--dbnum', `${database}`, '-t', command]);
  const microseconds = await cluster.cpuDuring(() => Promise.all(Array.from(cluster.services.keys(), at)));
  return (1e6 * REQUESTS_PER_NODE * microseconds.length) / Math.max(...microseconds);
}
