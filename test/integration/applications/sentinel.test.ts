/** Clients that know three Sentinel addresses go on working when their node is killed, and stays down. */
import { createSentinel } from 'redis';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { ElasticCluster } from '../support/elastic-cluster.ts';
import { RawClient } from '../support/raw-resp.ts';
import { isInstalled, Programs, PYTHON } from './application.ts';
import { BULLMQ, CELERY, type LedgerQueue, pythonModule, SIDEKIQ } from './job-queues.ts';

const NODES = [1, 2, 3];
const JOBS = 160;
const REDIS_PY: LedgerQueue = {
  name: 'redis-py',
  needs: pythonModule('redis', 'python3-redis'),
  startWorker: async () => {},
  submit: (programs, url, count) => programs.run([PYTHON, 'redis_py_sentinel.py', `${count}`], url),
};
let cluster: ElasticCluster;

beforeAll(async () => {
  vi.stubEnv('JOB_INTERVAL_MS', '25');
  cluster = await ElasticCluster.start(3, { flags: ['--consistent-databases', '1'], hasSentinelPorts: true });
  await cluster.until(1, 'status');
});
afterAll(async () => {
  vi.unstubAllEnvs();
  await cluster?.stop();
});

/** It is started again after the test. */
async function killMaster(name) {
  const client = await RawClient.connect(cluster.portOf(1), 2);
  const address = String(await client.pipeline([['SENTINEL', 'GET-MASTER-ADDR-BY-NAME', name]]));
  client.close();
  const node = NODES.find((each) => address.endsWith(`\n${cluster.portOf(each)}\r\n`));
  await cluster.kill(node);
  onTestFinished(() => cluster.startNode(node).then(() => cluster.until(1, 'status')), 120_000);
}

test.for([BULLMQ, CELERY, SIDEKIQ, REDIS_PY])('$name goes on after its node is killed', async (queue, { skip }) => {
  if (!isInstalled(queue)) skip(`install Debian's ${queue.needs.debian}`);
  const url = NODES.map((node) => `sentinel://127.0.0.1:${cluster.sentinelPortOf(node)}/1`).join(';');
  await using programs = new Programs();
  await queue.startWorker(programs, url, 'worker');
  const killed = programs.until('jobs have run', () => programs.finished.length >= 10).then(() => killMaster('db1'));
  await Promise.all([queue.submit(programs, url, JOBS), killed]);
  // As on Redis, a worker that pops with BRPOP loses the job whose reply was in flight. Each has at most three threads.
  const least = queue === CELERY || queue === SIDEKIQ ? JOBS - 3 : JOBS;
  await programs.until('all jobs have run', () => new Set(programs.finished).size >= least);
  await queue.submit(programs, url, 1);
  await programs.until('a later job has run', () => programs.finished.filter((number) => number === 0).length > 1);
});

test.for([
  [0, 'portOf'],
  [1, 'sentinelPortOf'],
])('node-redis goes on in database %i, with sentinels at %s, after its node is killed', async ([database, portOf]) => {
  const sentinelRootNodes = NODES.map((node) => ({ host: '127.0.0.1', port: cluster[portOf](node) }));
  const client = createSentinel({ name: `db${database}`, sentinelRootNodes, nodeClientOptions: { database } });
  await client.on('error', () => {}).connect();
  try {
    await client.set('kept', `${database}`);
    await killMaster(`db${database}`);
    await client.set('later', 'yes');
    expect(await client.mGet(['kept', 'later'])).toEqual([`${database}`, 'yes']);
  } finally {
    await client.destroy();
  }
});
