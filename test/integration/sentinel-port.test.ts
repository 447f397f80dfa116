/** The Sentinel port beside a real Redis Sentinel, and the settings of the client port. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { DevCluster } from './support/dev-cluster.ts';
import { freeBasePort, SENTINEL_OFFSET } from './support/free-ports.ts';
import { fromSources, Program, run } from './support/program.ts';
import { RawClient } from './support/raw-resp.ts';
import { redisServerVersion } from './support/redis-server.ts';

const PASSWORD = 'sesame';
const directory = mkdtempSync(join(tmpdir(), 'kvd-sentinel-'));
let cluster: DevCluster;

/** The raw reply to the last line, on a new connection. */
async function ask(port, ...lines) {
  const client = await RawClient.connect(port, 2);
  try {
    return String((await client.pipeline(lines.map((line) => line.split(' ')))).at(-1));
  } finally {
    client.close();
  }
}

beforeAll(async () => {
  const flags = `--requirepass ${PASSWORD} --sentinel-names mymaster=0 --client-port-sentinel no`;
  cluster = await DevCluster.start(2, flags.split(' '));
});
afterAll(async () => {
  await cluster?.stop();
  rmSync(directory, { recursive: true, force: true });
});

describe.runIf(redisServerVersion())('like a Redis Sentinel', () => {
  let sentinel: ChildProcess;
  let port: number;
  const both = (...lines) => Promise.all([cluster.port + SENTINEL_OFFSET, port].map((each) => ask(each, ...lines)));
  const loggedIn = (...lines) => both(`AUTH ${PASSWORD}`, ...lines);

  beforeAll(async () => {
    port = await freeBasePort(1);
    const config = join(directory, 'sentinel.conf');
    const lines = [
      `port ${port}`,
      'bind 127.0.0.1',
      `requirepass ${PASSWORD}`,
      `sentinel monitor mymaster 127.0.0.1 ${cluster.port} 1`,
    ];
    writeFileSync(config, lines.join('\n'));
    sentinel = spawn('redis-server', [config, '--sentinel'], { stdio: 'ignore' });
    await vi.waitFor(() => ask(port, 'PING'), 30_000);
  });
  afterAll(async () => {
    sentinel.kill('SIGKILL');
    await once(sentinel, 'exit');
  });

  test.each([
    ...[
      'PING',
      'GET k',
      'SET k v',
      'SELECT 0',
      'MULTI',
      'EVAL return 0',
      'CONFIG GET port',
      'CLUSTER NODES',
      'KVD.MEMBERS',
    ],
    ...['PUBLISH channel text', 'PSUBSCRIBE *', 'CLIENT SETNAME me', 'ACL WHOAMI', 'INFO replication', 'INFO keyspace'],
    ...['COMMAND INFO get', 'SENTINEL GET-MASTER-ADDR-BY-NAME other', 'SENTINEL REPLICAS mymaster', 'SENTINEL MASTER'],
  ])('%s gets the same reply', async (line) => {
    const [own, real] = await loggedIn(line);
    expect(own).toBe(real);
  });

  test.each(['SENTINEL MASTERS', 'ROLE', 'SUBSCRIBE +switch-master'])('%s needs the password', async (line) => {
    const [own, real] = await both(line);
    expect([own, real]).toEqual([real, expect.stringMatching(/^-NOAUTH/)]);
  });

  test.each([
    ['HELLO 2', /^(?:[a-z]+)(?=\r)/gm],
    ['ROLE', /^\*2\r\n\$8\r\nsentinel|mymaster/g],
    ['INFO', /^# \w+|redis_mode:\w+/gm],
    ['INFO sentinel', /^(?:sentinel_\w+|master0)(?=:)/gm],
    ['SENTINEL MASTER mymaster', /^(?!s-down-time|o-down-time)[a-z-]+(?=\r)(?<!^master)/gm],
  ])('%s has the same fields', async (line, field) => {
    const [own, real] = (await loggedIn(line)).map((reply) => reply.match(field));
    expect([own, own.length > 1]).toEqual([real, true]);
  });
});

test('a client that knows one sentinel finds its master by the given name, and learns the other Sentinel port', async () => {
  const sentinels = [{ host: '127.0.0.1', port: cluster.port + SENTINEL_OFFSET }];
  const client = new Redis({ sentinels, name: 'mymaster', password: PASSWORD, sentinelPassword: PASSWORD });
  onTestFinished(() => client.disconnect());
  expect(await client.info('server')).toContain('redis_mode:standalone');
  await expect
    .poll(() => ask(sentinels[0].port, `AUTH ${PASSWORD}`, 'SENTINEL SENTINELS mymaster'))
    .toContain(`\n${sentinels[0].port + 1}\r`);
});

test('with --client-port-sentinel no, the client port does not know SENTINEL', async () => {
  expect(await ask(cluster.port, `AUTH ${PASSWORD}`, 'SENTINEL MASTERS')).toMatch(/^-ERR unknown command 'SENTINEL'/);
});

test('kvd dev starts without a default Sentinel port that is taken, and refuses one that was asked for', async () => {
  const port = await freeBasePort(1);
  const other = createServer().listen(port + SENTINEL_OFFSET, '127.0.0.1');
  onTestFinished(() => void other.close());
  const command = [
    ...fromSources.kvd,
    'dev',
    '--supervised',
    '--nodes',
    '1',
    '--port',
    `${port}`,
    '--data',
    join(directory, 'taken'),
  ];
  const refused = await run([...command, '--sentinel-port', `${port + SENTINEL_OFFSET}`]);
  expect([refused.code === 0, refused.output]).toEqual([
    false,
    expect.stringContaining('(Sentinel of node-1) is taken'),
  ]);
  const dev = new Program(command);
  onTestFinished(async () => {
    dev.child.kill('SIGTERM');
    await dev.ended;
  });
  await dev.line('starting without Sentinel ports');
  await dev.line('kvd ready');
});
