/** The examples of @kvd/embedded's README, and its way from one program to a cluster. */
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { open } from '@kvd/embedded';
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { examplesOf } from '../../packaging/readme-examples.ts';
import { rootDirectory } from '../../tidy/sources.ts';
import { freeBasePort } from '../support/free-ports.ts';
import { fromSources, Program, run } from '../support/program.ts';

test.each(examplesOf('packages/embedded'))('$file runs, and ends by itself', async ({ code }) => {
  const ran = promisify(execFile)(process.execPath, ['--input-type=module', '-e', code], { cwd: import.meta.dirname });
  expect((await ran).stderr).toBe('');
});

async function contentsOf(redis: Redis) {
  const keys = (await redis.keys('data:*')).sort();
  const read = async (key) => [key, await redis.dumpBuffer(key), await redis.call('PEXPIRETIME', key)];
  return Promise.all(keys.map(read));
}

function connect(url: string, options = {}): Redis {
  const redis = new Redis(url, { maxRetriesPerRequest: null, ...options }).on('error', () => {});
  onTestFinished(() => redis.disconnect());
  return redis;
}

test('one directory goes from open to three nodes, and loses the first', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'kvd-embedded-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
  const kvctl = async (...args: string[]) => {
    const { code, output } = await run([...fromSources.kvctl, ...args]);
    if (code !== 0) throw new Error(output);
    return output;
  };

  await using kvd = await open({ directory: join(folder, 'data') });
  const before = [];
  for (const db of [0, 7]) {
    const redis = connect(kvd.url, { db });
    const writes = redis.pipeline();
    for (let i = 0; i < 500; i++) {
      writes.set(`data:s${i}`, `${db} ${i}`, 'EX', 3600).hset(`data:h${i}`, 'f', i).rpush('data:list', i);
      writes.zadd('data:sorted', i, `m${i}`).xadd('data:stream', '*', 'f', i);
    }
    await writes.exec();
    before.push(await contentsOf(redis));
  }
  const numbers = Array.from({ length: 100 }, (_, i) => i);
  const jobs = numbers.map((number) => ({ name: 'job', data: { number } }));
  const queue = new Queue('mail', { connection: connect(kvd.url) });
  await queue.addBulk(jobs.slice(0, 50));
  await queue.close();
  await kvctl('--url', kvd.url, 'backup', join(folder, 'backup'));
  await using restored = await open();
  await kvctl('--url', restored.url, 'restore', join(folder, 'backup'));
  expect(await contentsOf(connect(restored.url, { db: 7 }))).toEqual(before[1]);
  await kvd.close();

  const port = await freeBasePort(3);
  const readme = readFileSync(join(rootDirectory, 'packages/embedded/README.md'), 'utf8');
  const nodes = [...readme.matchAll(/^kvd (start .*) &$/gm)].map(([, line]) => {
    const own = line.replaceAll(/\b73\d\d\b/g, (each) => `${port + Number(each) - 7379}`).replace('./', `${folder}/`);
    const node = new Program([...fromSources.kvd, ...own.split(' ')]);
    onTestFinished(() => void node.child.kill('SIGKILL'));
    return node;
  });
  const cluster = (...args: string[]) => kvctl('-p', `${port}`, 'cluster', ...args);
  await expect.poll(() => cluster('join', 'node-2', 'node-3').then(() => true, String), { interval: 500 }).toBe(true);
  await cluster('commit');
  await cluster('watch');
  const { consistent } = JSON.parse(await connect(`redis://127.0.0.1:${port}`).call('KVD.STATS'));
  expect(consistent.map(({ replicas }) => replicas.filter(({ isVoter }) => isVoter).length)).toEqual(Array(16).fill(3));
  nodes[0].child.kill('SIGKILL');
  await nodes[0].ended;

  const url = `redis://127.0.0.1:${port + 1}`;
  for (const [i, db] of [0, 7].entries())
    await expect.poll(() => contentsOf(connect(url, { db })).catch(String)).toEqual(before[i]);
  await new Queue('mail', { connection: connect(url) }).addBulk(jobs.slice(50));
  const done = [];
  const worker = new Worker('mail', async ({ data }) => void done.push(data.number), { connection: connect(url) });
  await expect.poll(() => done).toEqual(numbers);
  await worker.close();
  await expect(open({ directory: join(folder, 'data') })).rejects.toThrow(/cluster of node-1, node-2, node-3/);
  expect(before[0]).toHaveLength(1003);
});
