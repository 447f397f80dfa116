/** A real disk that drops the end of a synced log, and what the operator is told. */
import { globSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { ElasticCluster } from './support/elastic-cluster.ts';
import { fromSources, run } from './support/program.ts';

test('the only replica with acknowledged writes is set aside, and can be read', async () => {
  const cluster = await ElasticCluster.start(3);
  onTestFinished(() => cluster.stop());
  const command = async (number, ...words) => {
    const client = new Redis({ port: cluster.portOf(number), db: 1, retryStrategy: null });
    return client.call(...words).finally(() => client.disconnect());
  };
  await cluster.until(1, 'status');
  await cluster.until(1, 'database', 'set', '1', '--consistent');
  await command(1, 'SET', 'kept', 'v');
  await cluster.until(1, 'status');
  await cluster.kill(3);
  await command(1, 'SET', 'before', 'v');
  const logs = globSync(`${cluster.folderOf(2)}/consistent/1/?/*.log`).map((path) => [path, readFileSync(path)]);
  expect(logs).not.toEqual([]);
  await command(1, 'SET', 'undone', 'acknowledged');
  // A follower learns of the commit with the next entry.
  for (const _ of [1, 2]) await command(1, 'INCR', 'n');
  await Promise.all([cluster.kill(1), cluster.kill(2)]);
  for (const [path, bytes] of logs) writeFileSync(path, Buffer.concat([bytes], readFileSync(path).length));

  await Promise.all([cluster.startNode(2), cluster.startNode(3)]);
  await expect.poll(() => command(3, 'SET', 'later', 'v'), { timeout: 60_000 }).toBe('OK');
  expect(await command(3, 'GET', 'undone')).toBe(null);
  await cluster.startNode(1);
  const status = async () => (await cluster.kvctl(3, 'status')).output;
  await expect.poll(status, { timeout: 20_000 }).toContain('consistent database 1 has lost acknowledged writes');
  expect(cluster.log()).toContain('database-replica-set-aside');
  const [folder] = globSync(`${cluster.folderOf(1)}/consistent/1/set-aside-*`);
  expect(await status()).toContain(`node-1 has set its replica with them aside in ${folder}`);
  expect((await run([...fromSources.kvd, 'db', 'dump', folder])).output).toMatch(/undone.*acknowledged/);

  rmSync(folder, { recursive: true });
  await cluster.until(3, 'status');
  expect(await command(1, 'MGET', 'kept', 'later')).toEqual(['v', 'v']);
});
