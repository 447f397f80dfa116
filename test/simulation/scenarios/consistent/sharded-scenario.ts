/** A scenario with several shards, and shorthands for it. */
import { groupOf, groupsOf } from '../../consistent/replicas.ts';
import { DatabaseScenario } from './database-scenario.ts';

export const range = (count) => Array.from({ length: count }, (_, i) => i);

export async function start(settings) {
  const scenario = await DatabaseScenario.start({ datacenters: undefined, ...settings });
  const { cluster, workload } = scenario;
  const key = (shard, name = 'k') => workload.keyIn(shard, name);
  const pipeline = (commands, machine = cluster.up[0]) =>
    scenario.finish(scenario.client(machine, (link) => link.send(commands)));
  const say = async (...args) => (await pipeline([args]))[0];
  const votersOf = (shard) =>
    groupOf(cluster.up[0], shard).voters.map((id) => cluster.machines.find((machine) => machine.id === id));
  const untilIdle = () =>
    scenario.eventually(() => cluster.up.flatMap(groupsOf).every(({ idleUntilMs }) => idleUntilMs > 0));
  const summary = () => cluster.up[0].databases.host(1).status.shards;
  return { scenario, cluster, key, pipeline, say, votersOf, untilIdle, summary };
}
