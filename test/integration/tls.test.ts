/** TLS in a cluster of real processes. The tests run in order. */
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import tls from 'node:tls';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { makeCertificate } from '../../packages/cli/src/kvd/certificates.ts';
import { ElasticCluster } from './support/elastic-cluster.ts';
import { fromSources, run } from './support/program.ts';
import { RollingRestart } from './support/rolling-restart.ts';

const root = mkdtempSync(join(tmpdir(), 'kvd-tls-'));
const [ours, foreign] = [join(root, 'ours'), join(root, 'foreign')];
const filesIn = (directory) =>
  ['cert', 'key', 'ca'].flatMap((kind) => [
    `--tls-${kind}-file`,
    join(directory, { cert: 'localhost.crt', key: 'localhost.key', ca: 'ca.crt' }[kind]),
  ]);
const TRUST = ['--cacert', join(ours, 'ca.crt')];
let cluster: ElasticCluster;

async function makeCertificates(directory, ...flags) {
  expect(await run([...fromSources.kvd, 'certs', directory, ...flags])).toMatchObject({ code: 0 });
}

beforeAll(async () => {
  await Promise.all([makeCertificates(ours, '--days', '10'), makeCertificates(foreign)]);
  cluster = await ElasticCluster.start(3, { hasSentinelPorts: true });
});

afterAll(async () => {
  await cluster?.stop();
  rmSync(root, { recursive: true });
});

test('a running cluster switches to TLS node by node, and no request fails', async () => {
  const rolling = await RollingRestart.start(cluster);
  for (const step of ['allow', 'prefer', 'require']) {
    cluster.flags = [...filesIn(ours), '--tls-clients', 'allow', '--tls-peers', step];
    await rolling.roll();
  }
  await rolling.finish();
});

test('status shows versions and warns of expiry; a renewed certificate is used without a restart', async () => {
  const status = () => cluster.until(1, 'status', ...TRUST);
  expect(await status()).toMatch(
    /VERSION\nnode-1 .* \d+\.\d+\.\d+\n.*warning: the certificate of node-1 expires in 10 days/s,
  );
  await makeCertificates(ours);
  expect(statSync(join(ours, 'localhost.key')).mode & 0o077).toBe(0);
  await expect.poll(status).not.toContain('warning');
});

test('status and safe-to-stop object to a renewed certificate with the wrong name', async () => {
  const [certificate, key] = ['ca.crt', 'ca.key'].map((name) => readFileSync(join(ours, name), 'utf8'));
  const misnamed = await makeCertificate(
    { certificate, key },
    { names: ['other'], expiresAt: new Date(Date.now() + 1e9) },
  );
  writeFileSync(join(ours, 'localhost.crt'), misnamed.certificate);
  writeFileSync(join(ours, 'localhost.key'), misnamed.key);
  const objection = {
    code: 1,
    output: expect.stringMatching(/node-2 would not start again.* the name that peers dial/),
  };
  await expect.poll(() => cluster.kvctl(1, 'status', ...TRUST)).toMatchObject(objection);
  expect(await cluster.kvctl(1, 'cluster', 'safe-to-stop', 'node-2', ...TRUST)).toMatchObject(objection);
  await makeCertificates(ours);
  await cluster.until(1, 'status', ...TRUST);
});

test('a Sentinel client finds its node over TLS, as a user', async () => {
  const tls = { ca: readFileSync(join(ours, 'ca.crt')) };
  const sentinels = [1, 2, 3].map((node) => ({ host: '127.0.0.1', port: cluster.sentinelPortOf(node) }));
  const admin = new Redis({ host: '127.0.0.1', port: cluster.portOf(1), tls });
  onTestFinished(() => admin.disconnect());
  await admin.acl('SETUSER', ...'app on >secret ~* &* +@all -@admin -@dangerous +info +role'.split(' '));
  const client = new Redis({
    ...{ sentinels, name: 'db2', db: 2, tls, sentinelTLS: tls, enableTLSForSentinelMode: true },
    ...{ username: 'app', password: 'secret', sentinelUsername: 'app', sentinelPassword: 'secret' },
  });
  onTestFinished(() => client.disconnect());
  expect(await client.client('INFO')).toMatch(/ db=2 .* user=app /);
  expect(client.stream.encrypted).toBe(true);
});

test("kvctl --tls trusts the system's authorities", async () => {
  expect((await cluster.kvctl(1, 'members', '--tls')).output).toContain('not signed by a trusted authority');
  vi.stubEnv('SSL_CERT_FILE', join(ours, 'ca.crt'));
  onTestFinished(() => vi.unstubAllEnvs());
  expect(await cluster.kvctl(1, 'members', '--tls')).toMatchObject({ code: 0 });
});

test('a node joins over TLS; one with the certificate of another authority is told why it cannot', async () => {
  cluster.flags = filesIn(foreign);
  void cluster.apply(1, 5).catch(() => {});
  expect(await cluster.line(5, 'tls-handshake-failed')).toMatch(/self.signed|unable to verify/);
  await cluster.kill(5);
  cluster.flags = filesIn(ours);
  await cluster.apply(2, 4);
  await cluster.until(2, 'cluster', 'join', 'node-4');
  await cluster.until(2, 'cluster', 'commit');
  await cluster.line(4, 'node-4 ready');
  expect(await cluster.until(4, 'get', 'key:1:1', ...TRUST)).toBe('v');
});

test('kvctl says what is wrong with its TLS flags', async () => {
  const outputOf = async (...flags) => (await cluster.kvctl(4, 'members', ...flags)).output;
  expect(await outputOf()).toContain('this port requires TLS');
  expect(await outputOf('--cacert', join(foreign, 'ca.crt'))).toContain('not signed by a trusted authority');
});

test('10 000 idle connections are closed, take bounded memory, and keep no client out', async () => {
  cluster.flags = [...filesIn(ours), '--requirepass', 'sesame'];
  await cluster.kill(1, 'SIGTERM');
  await cluster.startNode(1);
  const port = cluster.portOf(1);
  const ca = readFileSync(join(ours, 'ca.crt'));
  const residentMiB = async () => {
    const client = await createClient({
      url: `rediss://:sesame@localhost:${port}`,
      socket: { tls: true, ca },
    }).connect();
    const info = await client.info('memory').finally(() => client.destroy());
    return Number(/used_memory_rss:(\d+)/.exec(info)[1]) / 2 ** 20;
  };
  const before = await residentMiB();
  let open = 0;
  for (let i = 0; i < 10_000; i += 100) {
    const batch = Array.from({ length: 100 }, (_, n) =>
      n < 20 ? tls.connect({ port, host: '127.0.0.1', ca }) : net.connect(port, '127.0.0.1'),
    );
    for (const socket of batch)
      socket
        .on('error', () => {})
        .on('close', () => open--)
        .resume();
    open += batch.length;
    await Promise.all(
      batch.map((socket) => once(socket, socket instanceof tls.TLSSocket ? 'secureConnect' : 'connect')),
    );
  }
  expect(open).toBeLessThan(2200);
  expect((await residentMiB()) - before).toBeLessThan(150);
  await cluster.line(1, 'connections wait for their handshake');
  await expect.poll(() => open).toBe(0);
});
