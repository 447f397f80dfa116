/** A member serves no client with less protection than another member requires. */
import { createClient } from 'redis';
import { expect, onTestFinished, test } from 'vitest';
import { ElasticCluster } from './support/elastic-cluster.ts';
import { connectTo, scratchDirectory } from './support/migration.ts';
import { fromSources, run } from './support/program.ts';

async function startTwo(): Promise<ElasticCluster> {
  const cluster = await ElasticCluster.start(2);
  onTestFinished(() => cluster.stop());
  await cluster.until(1, 'put', 'salary', 'secret');
  return cluster;
}

async function restart(cluster: ElasticCluster, node: number, ...flags: string[]): Promise<void> {
  await cluster.kill(node, 'SIGTERM');
  cluster.flags = flags;
  await cluster.startNode(node);
}

const read = async (cluster: ElasticCluster, node: number, ...flags: string[]): Promise<string> =>
  (await cluster.kvctl(node, ...flags, 'get', 'salary')).output;

test('a password on one member closes the others, until they have one too or none has', async () => {
  const cluster = await startTwo();
  const channel = await connectTo(cluster.portOf(2));
  await expect(channel.send(['CONFIG', 'SET', 'requirepass', 'sesame'])).rejects.toThrow(/restart all nodes/);
  channel.close();
  const early = createClient({ socket: { port: cluster.portOf(2), reconnectStrategy: false } }).on('error', () => {});
  await early.connect();

  await restart(cluster, 1, '--requirepass', 'sesame');
  await expect.poll(() => early.isOpen).toBe(false);
  expect(await read(cluster, 2)).toMatch(/node-1 requires a password and node-2 does not/);
  await expect.poll(() => read(cluster, 1, '--password', 'sesame')).toContain('secret');

  const status = async () => (await cluster.kvctl(1, '--password', 'sesame', 'status')).output;
  await expect.poll(status).toContain('node-2 serves no clients');

  await cluster.kill(1, 'SIGTERM');
  await restart(cluster, 2);
  expect(await read(cluster, 2)).toMatch(/node-1 requires a password/);
  await cluster.startNode(1);
  await expect.poll(() => read(cluster, 2)).toContain('secret');
});

test('once a member requires TLS, one that allows it serves only clients that use it', async () => {
  const cluster = await startTwo();
  const certs = scratchDirectory();
  await run([...fromSources.kvd, 'certs', certs]);
  const files = { cert: 'localhost.crt', key: 'localhost.key', ca: 'ca.crt' };
  const tls = Object.entries(files).flatMap(([name, file]) => [`--tls-${name}-file`, `${certs}/${file}`]);
  await restart(cluster, 1, ...tls, '--tls-peers', 'allow');
  await expect.poll(() => read(cluster, 2)).toMatch(/node-1 requires TLS and node-2 does not/);
  await restart(cluster, 2, ...tls, '--tls-peers', 'allow', '--tls-clients', 'allow');
  await expect.poll(() => read(cluster, 2, '--cacert', `${certs}/ca.crt`)).toContain('secret');
  expect(await read(cluster, 2)).toMatch(/node-1 requires TLS, so all members do/);
});
