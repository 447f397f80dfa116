/** Copies of data directories acknowledge nothing that they would drop when they hear of a later flush. */
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ElasticCluster } from './support/elastic-cluster.ts';
import { connectTo, scratchDirectory } from './support/migration.ts';

test('copies wait for a member with data, or for all members, or for the operator', async () => {
  const cluster = await ElasticCluster.start(3);
  onTestFinished(() => cluster.stop());
  const copies = scratchDirectory();
  const stop = (...nodes) => Promise.all(nodes.map((node) => cluster.kill(node, 'SIGTERM')));
  const start = (...nodes) => Promise.all(nodes.map((node) => cluster.startNode(node)));
  const putBack = (...nodes) => {
    for (const node of nodes) {
      cluster.loseDisk(node);
      cpSync(join(copies, `${node}`), cluster.folderOf(node), { recursive: true });
    }
  };
  const say = async (...words) => {
    const channel = await connectTo(cluster.portOf(1));
    return channel
      .send(words)
      .then(String, String)
      .finally(() => channel.close());
  };
  await cluster.until(1, 'put', 'order', 'old');
  await cluster.until(1, 'status');
  expect(await say('ACL', 'SETUSER', 'app', 'on', '>leaked')).toBe('OK');
  await stop(1, 2, 3);
  for (const node of [1, 2, 3]) cpSync(cluster.folderOf(node), join(copies, `${node}`), { recursive: true });

  // The originals need no third member.
  await start(1, 2);
  await expect.poll(() => say('GET', 'order')).toBe('old');
  await start(3);
  await expect.poll(() => say('FLUSHDB')).toBe('OK');
  await stop(1, 2, 3);

  putBack(1, 2);
  await start(1, 2);
  await expect.poll(() => say('SET', 'order', 'lost')).toMatch(/directory is a copy.* waits for node-3;/);
  expect(await say('AUTH', 'app', 'leaked')).toMatch(/only the user default can log in/);
  await start(3);
  await expect.poll(() => say('GET', 'order').catch(String)).toBe('null');
  await stop(1, 2, 3);

  putBack(1, 2, 3);
  await start(1, 2, 3);
  await expect.poll(() => say('GET', 'order')).toBe('old');
  await stop(1, 2, 3);

  putBack(1, 2);
  for (const node of [1, 2]) rmSync(join(cluster.folderOf(node), 'ORIGIN'));
  await start(1, 2);
  await expect.poll(() => say('GET', 'order')).toBe('old');
});
