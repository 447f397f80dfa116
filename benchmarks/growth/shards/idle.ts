/** One shard beside the most: the CPU time of idle nodes, and the time until all keys are writable after a failure. */
import { setTimeout as sleep } from 'node:timers/promises';
import { SHARDS_MAX } from '@kvd/ring/internal';
import { shardOfKey } from '../../../packages/node/src/cluster/databases/database-layout.ts';
import type { Service } from '../../shared/processes.ts';
import { table } from '../../shared/report.ts';
import { median } from '../../shared/results.ts';
import { ShardedCluster, sum } from './sharded-cluster.ts';

const NODES = 3;
const REST_MS = 3000;
const IDLE_MS = 10_000;
const WARM_UP_WRITES = 20;
const ROWS = ['CPU of an idle node, ms per second', 'failover after a kill, ms', 'failover after a freeze, ms'];

export async function measureIdle(rounds: number): Promise<string> {
  const [one, most] = [await figuresOf(1, rounds), await figuresOf(SHARDS_MAX, rounds)];
  return table(
    [`${NODES} nodes`, 'one shard', `${SHARDS_MAX} shards`, 'ratio'],
    ROWS.map((name, row) => {
      const [a = NaN, b = NaN] = [one[row], most[row]];
      return [name, a.toFixed(0), b.toFixed(0), (b / a).toFixed(2)];
    }),
  );
}

function keyOfEachShard(): readonly string[] {
  const keys = new Map<number, string>();
  for (let i = 0; keys.size < SHARDS_MAX; i++) keys.set(shardOfKey(Buffer.from(`${i}`), SHARDS_MAX), `${i}`);
  return [...keys.values()];
}

function figuresOf(shards: number, rounds: number): Promise<readonly number[]> {
  return ShardedCluster.run({ nodes: NODES, shards }, async (cluster) => {
    const victim = Number((await cluster.untilBalanced()).leader?.slice(1));
    const writers = keyOfEachShard().map((key) => ({ key, client: cluster.client((victim + 1) % NODES) }));
    const writeAll = (): Promise<unknown> => Promise.all(writers.map(({ key, client }) => client.incr(key)));
    const failover = async (signal: 'SIGKILL' | 'SIGSTOP'): Promise<number> => {
      const service = cluster.services[victim] as Service;
      const [pids, startedMs] = [service.pids(), performance.now()];
      for (const pid of pids) process.kill(pid, signal);
      await writeAll();
      const ms = performance.now() - startedMs;
      if (signal === 'SIGKILL') await service.stop().then(() => cluster.start(victim));
      else for (const pid of pids) process.kill(pid, 'SIGCONT');
      await sleep(REST_MS);
      await cluster.untilBalanced();
      await sleep(REST_MS);
      return ms;
    };
    for (let i = 0; i < WARM_UP_WRITES; i++) await writeAll();
    await sleep(IDLE_MS);
    const figures = [sum(await cluster.cpuDuring(() => sleep(IDLE_MS))) / NODES / IDLE_MS];
    for (const signal of ['SIGKILL', 'SIGSTOP'] as const) {
      const times: number[] = [];
      while (times.length < rounds) times.push(await failover(signal));
      figures.push(median(times));
    }
    return figures;
  });
}
