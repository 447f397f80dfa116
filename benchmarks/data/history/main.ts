/** `npm run bench -- history`: what a change log costs, and how quickly a reader, a standby and a restore follow it. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Redis } from 'ioredis';
import { withCluster } from '../../shared/dev-cluster.ts';
import { respLoad } from '../../shared/load.ts';
import { describeMachine, machineLine } from '../../shared/machine.ts';
import { BUILT, withDirectory } from '../../shared/places.ts';
import { run } from '../../shared/processes.ts';
import { table } from '../../shared/report.ts';
import { median } from '../../shared/results.ts';
import { freePort } from '../../shared/server-subjects.ts';
import { readerDelay } from './reader-delay.ts';

const HELP = `npm run bench -- history [flags]
  --shards A,B  the numbers of shards (default 1,16)
  --writes N    SETs in each round (default 100000)`;
const ROUNDS = 3;
const LOAD = { clients: 64, keys: 100_000 };
/** The databases. The second cluster has the standby under the first number, and the restore under the second. */
const [LOGGED, PLAIN] = [0, 1];
const TIMEOUT_MS = 600_000;

const { values: flags } = parseArgs({
  options: {
    shards: { type: 'string', default: '1,16' },
    writes: { type: 'string', default: '100000' },
    help: { type: 'boolean', default: false },
  },
});
const requests = Number(flags.writes);

const kvctlArguments = (port: number, words: string): string[] => [
  ...BUILT.kvctl,
  '-p',
  `${port}`,
  ...words.split(' '),
];
const kvctl = (port: number, words: string): Promise<string> =>
  run(process.execPath, kvctlArguments(port, words), { timeoutMs: TIMEOUT_MS });

async function writeRate(port: number, database: number): Promise<number> {
  const workload = ['--dbnum', `${database}`, '-t', 'set'];
  return (await respLoad('redis-benchmark', port, { ...LOAD, requests }, workload)).perSecond;
}

/** Runs the standby's tool until the standby has all that the source has now. */
async function catchUp(source: number, standby: number): Promise<void> {
  const [from, to] = [new Redis({ port: source }), new Redis({ port: standby })];
  const token = `${performance.now()}`;
  await from.set('latest', token);
  const words = `standby follow redis://127.0.0.1:${source}/${LOGGED}`;
  const tool = spawn(process.execPath, kvctlArguments(standby, words), { stdio: ['ignore', 'ignore', 'inherit'] });
  const ended = once(tool, 'exit');
  while (tool.exitCode === null && (await to.get('latest').catch(() => null)) !== token) await sleep(20);
  for (const client of [from, to]) client.disconnect();
  if (tool.exitCode !== null) throw new Error(`kvctl ${words} ended with ${tool.exitCode}`);
  tool.kill('SIGKILL');
  await ended;
}

/** The transactions of all rounds, divided by the time of the work. That includes the start of kvctl. */
async function rateOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return (1000 * ROUNDS * requests) / (performance.now() - startMs);
}

async function measure(
  shards: string,
  source: number,
  other: number,
  backups: string,
): Promise<Record<string, string>> {
  await kvctl(source, `database set ${LOGGED} --consistent --shards ${shards} --keep-changes 1h`);
  await kvctl(source, `database set ${PLAIN} --consistent --shards ${shards}`);
  for (const database of [PLAIN, LOGGED]) await writeRate(source, database);
  await catchUp(source, other);
  await kvctl(source, `backup ${backups}`);
  const rounds: number[][] = [];
  for (let round = 0; round < ROUNDS; round++)
    rounds.push([await writeRate(source, PLAIN), await writeRate(source, LOGGED)]);
  const [plain = 0, logged = 0] = [0, 1].map((column) => median(rounds.map((round) => round[column] as number)));
  const endMs = Date.now();
  const standby = await rateOf(() => catchUp(source, other));
  await kvctl(source, `backup ${backups}`);
  const restore = await rateOf(() => kvctl(other, `restore ${backups} -n ${LOGGED} --into ${PLAIN} --at ${endMs}`));
  const { writeMs, readerMs } = await readerDelay(source);
  const beside = (rate: number, base: number): string => `${Math.round(rate)} (${(rate / base).toFixed(2)}×)`;
  return {
    'SETs a second, without a log': `${Math.round(plain)}`,
    'with a log (÷ without)': beside(logged, plain),
    'a standby that catches up (÷ with a log)': beside(standby, logged),
    'a restore (÷ with a log)': beside(restore, logged),
    'p99 of a write at half load, ms': writeMs.toFixed(1),
    'p99 until a blocked reader has it, ms': `${readerMs.toFixed(1)} (${(readerMs / writeMs).toFixed(1)}×)`,
  };
}

async function main(): Promise<void> {
  console.log(`${machineLine(describeMachine())}\n`);
  const [counts, columns] = [flags.shards.split(','), [] as Record<string, string>[]];
  for (const shards of counts) {
    console.error(`measuring with ${shards} ${shards === '1' ? 'shard' : 'shards'}`);
    const source = await freePort(6);
    const other = source + 3;
    const inBoth = async (): Promise<void> =>
      void columns.push(await withDirectory((backups) => measure(shards, source, other, backups)));
    await withCluster(source, [], () => withCluster(other, [], inBoth));
  }
  const rows = Object.keys(columns[0] ?? {}).map((name) => [name, ...columns.map((column) => column[name] ?? '')]);
  console.log(table(['shards', ...counts], rows));
}

if (flags.help) console.log(HELP);
else await main();
