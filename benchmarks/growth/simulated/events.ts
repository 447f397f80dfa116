/** What clients notice of a burst, a join, a leave and a restart. Four in five requests are reads, and values have 1 KB. */
import { parseArgs } from 'node:util';
import { changeRing, setUp, untilSettled } from '../../faults/bystanders/events.ts';
import { choose } from '../../shared/choose.ts';
import { table } from '../../shared/report.ts';
import { SimulatedCluster } from './cluster.ts';
import { Load } from './load.ts';

const [SETTLE_MS, AFTER_MS, DOWN_MS] = [20_000, 5000, 10_000];

const text = (value: string) => ({ type: 'string', default: value }) as const;
const options = { kind: text('default'), load: text('0.6'), keys: text('20000'), seed: text('1') };
const { values: flags } = parseArgs({ options: { ...options, events: { type: 'string' } } });
const [keys, seed] = [Number(flags.keys), Number(flags.seed)];
const cluster = new SimulatedCluster(seed);
const stage = await setUp(cluster, flags.kind, keys);
const load = new Load(cluster, { keys, valueBytes: 1000, writeEvery: 5, seed });

const EVENTS: Readonly<Record<string, () => Promise<void>>> = {
  async burst() {
    load.rate *= 3;
    await cluster.wait(1000);
    load.rate /= 3;
  },
  async join() {
    await Promise.all([cluster.start(3), changeRing(stage, 'JOIN')]);
    await load.serve(3);
  },
  async leave() {
    await load.drain(3);
    await changeRing(stage, 'LEAVE');
    await cluster.stop(3);
  },
  async restart() {
    await load.drain(2);
    await cluster.stop(2);
    await cluster.wait(DOWN_MS);
    await cluster.start(2);
    await load.serve(2);
    await untilSettled(cluster, cluster.nodes);
  },
};

async function measure(name: string, event: () => Promise<void>): Promise<string[]> {
  const [beganMs, failed, latencies] = [cluster.world.nowMs, load.failed, (load.latencies = [] as Promise<number>[])];
  await event();
  const seconds = (cluster.world.nowMs - beganMs) / 1000;
  await cluster.wait(AFTER_MS);
  load.latencies = [];
  const sorted = Float64Array.from(await Promise.all(latencies)).sort();
  const at = (share: number): number => sorted[Math.floor(share * (sorted.length - 1))] as number;
  return [name, ...[seconds, at(0.5), at(0.99), at(1), load.failed - failed].map((each) => each.toFixed(0))];
}

await load.fill();
await cluster.wait(SETTLE_MS);
const peak = await load.peak();
load.rate = peak * Number(flags.load);
void load.begin();
await cluster.wait(AFTER_MS);
const rows = [await measure('rest', async () => {})];
for (const name of choose(Object.keys(EVENTS), flags.events))
  rows.push(await measure(name, EVENTS[name] as () => Promise<void>));
console.log(`${flags.kind}: three nodes serve ${peak} requests a second, and get ${Math.round(load.rate)}`);
console.log(table(['event', 'seconds', 'p50 ms', 'p99 ms', 'longest ms', 'errors'], rows));
process.exit(load.failed === 0 ? 0 : 1);
