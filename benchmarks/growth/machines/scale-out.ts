/**
 * Measures each system at each size. Every machine gets the same fixed share of a core, so a larger cluster has more CPU
 * in all, as it would on real machines. The disk and the loopback network are shared.
 */
import { CpuShares, shareClause } from '../../shared/cpu-shares.ts';
import { table } from '../../shared/report.ts';
import { median } from '../../shared/results.ts';
import { sum } from '../shards/sharded-cluster.ts';
import { ClusterClients, type Command } from './cluster-clients.ts';
import { type ClusterSystem, type Running, SYSTEMS } from './clusters.ts';

export interface ScaleOutOptions {
  readonly sizes: readonly number[];
  readonly systems: readonly string[];
  /** Of a core, for each machine. */
  readonly share: number;
  readonly seconds: number;
  readonly rounds: number;
}

export const DEFAULTS: ScaleOutOptions = {
  sizes: [3, 9],
  systems: Object.keys(SYSTEMS),
  share: 0.12,
  seconds: 5,
  rounds: 1,
};

const COMMANDS: readonly Command[] = ['SET', 'GET'];
const CLIENTS_PER_MACHINE = 32;
/** Work that is left from the warm-up ends in this time. */
const SETTLE_MS = 1000;

interface Result {
  readonly command: Command;
  readonly perSecond: number;
  /** The mean CPU use of a machine. If it is well below the share, something else limits the rate. */
  readonly cores: number;
}

/** Returns the report. Throws if a request fails. */
export async function measureScaleOut(options: ScaleOutOptions): Promise<string> {
  const { sizes, share } = options;
  if (!sizes.every((size) => Number.isInteger(size) && size >= 3))
    throw new RangeError('three copies of a key need at least 3 machines');
  const systems = options.systems.map((name) => {
    const system = SYSTEMS[name];
    if (system === undefined) throw new RangeError(`there is no system '${name}'; choose from ${DEFAULTS.systems}`);
    return system;
  });
  const shares = CpuShares.open(share, Math.max(...sizes));
  const rows: string[][] = [];
  const notes: string[] = [];
  for (const system of systems) {
    const missing = system.missing();
    if (missing !== undefined) {
      notes.push(`${system.name} was not measured: ${missing}`);
      continue;
    }
    let first: readonly Result[] | undefined;
    for (const size of sizes) {
      console.error(`${system.name}, ${size} machines`);
      const results = await system.run(size, (running) => measure(system, running, shares, options));
      first ??= results;
      const baseline = first;
      const cells = results.map(({ perSecond, cores }, i) => [
        perSecond.toFixed(0),
        (perSecond / (baseline[i] as Result).perSecond).toFixed(2),
        cores.toFixed(3),
      ]);
      rows.push([system.name, `${size}`, ...cells.flat()]);
    }
  }
  const columns = COMMANDS.flatMap((command) => [`${command}/s`, `÷ ${sizes[0]} machines`, 'cores in use, each']);
  return [table([shareClause(shares), 'machines', ...columns], rows), ...notes].join('\n');
}

async function measure(
  { warmUpMsPerMachine }: ClusterSystem,
  { port, machines }: Running,
  shares: CpuShares | undefined,
  { seconds, rounds }: ScaleOutOptions,
): Promise<readonly Result[]> {
  const usedUs = (): number => sum(machines.flat().map((service) => service.processorUs()));
  const clients = await ClusterClients.connect(port, CLIENTS_PER_MACHINE * machines.length);
  try {
    // Each node's compiler needs tens of thousands of requests, which would take minutes under the limit.
    await clients.fill();
    for (const command of COMMANDS) await clients.run(command, warmUpMsPerMachine * machines.length);
    for (const services of machines) shares?.limit(services.flatMap((service) => service.pids()));
    await clients.run('SET', SETTLE_MS);
    const results: Result[] = [];
    for (const command of COMMANDS) {
      const [beforeUs, beganMs] = [usedUs(), performance.now()];
      const rates: number[] = [];
      while (rates.length < rounds) rates.push(await clients.run(command, 1000 * seconds));
      const cores = (usedUs() - beforeUs) / 1000 / (performance.now() - beganMs) / machines.length;
      results.push({ command, perSecond: median(rates), cores });
    }
    return results;
  } finally {
    shares?.release();
    clients.close();
  }
}
