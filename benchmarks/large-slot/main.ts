/** Peak memory while one large single-slot database is moved, repaired, backed up and restored. Linux only. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { ElasticCluster, nameOf } from '../../test/integration/support/elastic-cluster.ts';
import { Program } from '../../test/integration/support/program.ts';
import { describeMachine, machineLine } from '../shared/machine.ts';
import { withDirectory, BUILT } from '../shared/places.ts';
import { table } from '../shared/report.ts';
import { DATABASE, LargeDatabase } from './data.ts';

const HELP = `npm run bench -- large-slot [flags], after npm run build
  --megabytes N   of values in the database; may be given again (default 60 and 400)
  --bytes N       of each value (default 1000)

Ends with 1 if a value is lost, or if a node exceeds the default max-memory-bytes.`;
const BUDGET_MIB = 512;
const SAMPLE_MS = 50;
const NODES = [1, 2, 3, 4];

const { values: flags } = parseArgs({
  options: {
    megabytes: { type: 'string', multiple: true, default: ['60', '400'] },
    bytes: { type: 'string', default: '1000' },
    help: { type: 'boolean', default: false },
  },
});
const [sizes, valueBytes] = [flags.megabytes.map(Number), Number(flags.bytes)];
if (flags.help || ![...sizes, valueBytes].every((number) => Number.isInteger(number) && number > 0)) {
  console.log(HELP);
  process.exit(flags.help ? 0 : 2);
}

/** The peak resident size of each node and of `kvctl`, as one row for each phase. */
class Meter {
  readonly rows: string[][] = [];
  #kvctl: Program | undefined;

  async phase(name: string, cluster: ElasticCluster, work: () => Promise<unknown>): Promise<void> {
    console.error(`${name} …`);
    let peaks: readonly number[] = [];
    const sample = (): void => {
      const pids = [...NODES.map((node) => cluster.pidOf(node)), this.#kvctl?.child.pid];
      peaks = pids.map((pid, i) => Math.max(peaks[i] ?? 0, residentMiB(pid)));
    };
    const sampler = setInterval(sample, SAMPLE_MS);
    try {
      await work();
      sample();
    } finally {
      clearInterval(sampler);
    }
    this.rows.push([name, ...peaks.map((peak) => (peak === 0 ? '-' : peak.toFixed(0)))]);
    if (Math.max(...peaks.slice(0, NODES.length)) > BUDGET_MIB) process.exitCode = 1;
  }

  async kvctl(port: number, ...words: readonly string[]): Promise<void> {
    const program = new Program([...BUILT.kvctl, '-p', `${port}`, ...words]);
    this.#kvctl = program;
    const { code } = await program.ended;
    this.#kvctl = undefined;
    if (code !== 0) throw new Error(`kvctl ${words.join(' ')} ended with ${code}:\n${program.lines.join('\n')}`);
  }
}

function residentMiB(pid: number | undefined): number {
  try {
    return Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1] ?? 0) / 1024;
  } catch {
    // The process does not run.
    return 0;
  }
}

async function withCluster(data: string, flags: readonly string[], body: (cluster: ElasticCluster) => Promise<void>) {
  const cluster = await ElasticCluster.start(3, { data, flags, installation: BUILT });
  try {
    await cluster.until(1, 'status');
    await body(cluster);
  } catch (error) {
    console.error(cluster.log());
    throw error;
  } finally {
    await cluster.stop();
  }
}

async function expectOwners(cluster: ElasticCluster, nodes: readonly number[]): Promise<void> {
  const databases: { owners: string[] }[] = JSON.parse(await cluster.until(2, 'database', 'list', '--json'));
  const owners = databases[DATABASE]?.owners.toSorted().join(', ');
  if (owners !== nodes.map(nameOf).join(', ')) throw new Error(`the owners of the slot are: ${owners}`);
}

/** `kvctl status` succeeds once no member rebuilds and no hint is left. A large slot can outlast one `until`. */
async function untilRepaired(cluster: ElasticCluster, attempts = 15): Promise<void> {
  await cluster.until(2, 'status').catch((error) => {
    if (attempts === 1) throw error;
    return untilRepaired(cluster, attempts - 1);
  });
}

/** Stops the other owners meanwhile, so that they cannot answer for the node or repair it. */
async function verifyAlone(cluster: ElasticCluster, database: LargeDatabase, node: number): Promise<void> {
  const others = [2, 3, 4].filter((other) => other !== node);
  await Promise.all(others.map((other) => cluster.kill(other, 'SIGTERM')));
  await database.verify(cluster.portOf(node));
  await Promise.all(others.map((other) => cluster.startNode(other)));
  await untilRepaired(cluster);
}

async function measure(database: LargeDatabase, meter: Meter, directory: string): Promise<void> {
  const backups = join(directory, 'backups');
  await withCluster(directory, ['--single-slot-databases', `${DATABASE}`], async (cluster) => {
    await meter.phase('load', cluster, () => database.load(cluster.portOf(2)));

    await cluster.apply(2, 4);
    await meter.phase('node-4 replaces node-1', cluster, async () => {
      await cluster.operate(2, 'replace', nameOf(1), nameOf(4));
      await cluster.operate(2, 'commit');
      await cluster.operate(2, 'watch');
      await cluster.ended(1);
    });
    await expectOwners(cluster, [2, 3, 4]);
    await verifyAlone(cluster, database, 4);

    await cluster.kill(3);
    cluster.loseDisk(3);
    cluster.flags = [...cluster.flags, '--cluster-state', 'existing'];
    await meter.phase('node-3 rebuilds an empty disk', cluster, async () => {
      await cluster.startNode(3);
      await untilRepaired(cluster);
    });
    await verifyAlone(cluster, database, 3);

    await cluster.kill(4);
    await meter.phase('node-4 misses a write to each string', cluster, () =>
      database.overwriteStrings(cluster.portOf(2)),
    );
    await meter.phase('node-4 catches up', cluster, async () => {
      await cluster.startNode(4);
      await untilRepaired(cluster);
    });
    await verifyAlone(cluster, database, 4);

    await meter.phase('backup', cluster, () => meter.kvctl(cluster.portOf(2), 'backup', backups));
  });
  await withCluster(directory, [], async (cluster) => {
    await meter.phase('restore into a new cluster', cluster, () => meter.kvctl(cluster.portOf(2), 'restore', backups));
    await expectOwners(cluster, [1, 2, 3]);
    await database.verify(cluster.portOf(2));
  });
}

console.log(machineLine(describeMachine()));
for (const megabytes of sizes) {
  const meter = new Meter();
  try {
    await withDirectory((directory) => measure(new LargeDatabase({ megabytes, valueBytes }), meter, directory));
  } finally {
    console.log(`\n${table([`${megabytes} MB, peak MiB`, ...NODES.map(nameOf), 'kvctl'], meter.rows)}`);
  }
}
