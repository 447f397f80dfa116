/** The rolling change of the password in docs/manual/security.md. */
import { expect, onTestFinished, test } from 'vitest';
import { ElasticCluster } from './support/elastic-cluster.ts';

test('while members have different passwords, safe-to-stop gives the right answer with either', async () => {
  const cluster = await ElasticCluster.start(3, { flags: ['--requirepass', 'old'] });
  onTestFinished(() => cluster.stop());
  const ask = (at, password, node) => cluster.kvctl(at, '-a', password, '--json', 'cluster', 'safe-to-stop', node);
  await cluster.until(1, '-a', 'old', 'status');
  cluster.flags = ['--requirepass', 'new'];
  await cluster.kill(1, 'SIGTERM');
  await cluster.startNode(1);
  await expect.poll(() => ask(2, 'old', 'node-2')).toMatchObject({ code: 0 });
  await expect.poll(() => ask(1, 'new', 'node-2')).toMatchObject({ code: 0 });
  await cluster.kill(2, 'SIGTERM');
  expect(JSON.parse((await ask(3, 'old', 'node-3')).output)).toMatchObject({
    safe: false,
    faults: [expect.stringMatching(/^node-2 does not answer/)],
  });
});
