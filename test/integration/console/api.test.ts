/** The console's HTTP side, on a node with two cores, TLS and a password. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Connection, connect } from '../../../packages/cli/src/kvctl/connection.ts';
import { DevCluster } from '../support/dev-cluster.ts';
import { fromSources, run } from '../support/program.ts';

const password = 'console-test';
const folder = mkdtempSync(join(tmpdir(), 'kvd-console-'));
const FILES = { ca: 'ca.crt', cert: 'localhost.crt', key: 'localhost.key' };
let cluster: DevCluster;
let client: Connection;
let tls: Record<string, string>;
let address: string;
let authorization: string;

function post(name: string, input: unknown = {}, headers: object = { authorization }, files: object = tls) {
  return new Promise<{ status: number | undefined; body: string }>((resolve, reject) => {
    const options = {
      ...files,
      servername: 'localhost',
      method: 'POST',
      headers: { 'content-type': 'application/json', ...headers },
    };
    request(`https://${address}/console/api/${name}`, options, async (response) =>
      resolve({ status: response.statusCode, body: await text(response) }),
    )
      .on('error', reject)
      .end(JSON.stringify(input));
  });
}

async function ask(name: string, input: object = {}) {
  const { status, body } = await post(name, input);
  expect(status, body).toBe(200);
  return JSON.parse(body);
}

const logIn = async () => `Bearer ${JSON.parse((await post('login', { password }, {})).body).token}`;

beforeAll(async () => {
  await run([...fromSources.kvd, 'certs', folder]);
  const files = Object.entries(FILES).map(([name, file]) => [name, join(folder, file)] as const);
  tls = Object.fromEntries(files.map(([name, path]) => [name, readFileSync(path, 'utf8')]));
  cluster = await DevCluster.start(1, [
    ...files.flatMap(([name, path]) => [`--tls-${name}-file`, path]),
    ...['--cores', '2', '--tls-clients', 'mutual', '--requirepass', password, '--console-hosts', 'kvd.test'],
  ]);
  address = `127.0.0.1:${cluster.port + 20_000}`;
  await cluster.program.line(`Web console: https://${address}/`);
  client = await connect({ host: '127.0.0.1', port: cluster.port, password, tls, timeoutMs: 30_000 });
  authorization = await logIn();
});

afterAll(async () => {
  client?.close();
  await cluster?.stop();
  rmSync(folder, { recursive: true });
});

test('metrics and probes stay plain, while the console needs TLS and a client certificate', async () => {
  const status = async (path: string) => (await fetch(`http://${address}${path}`, { redirect: 'manual' })).status;
  for (const path of ['/metrics', '/healthz', '/readyz']) await expect.poll(() => status(path)).toBe(200);
  expect([await status('/'), await status('/console/api/login')]).toEqual([307, 403]);
  await expect(post('session', {}, { authorization }, { ca: tls['ca'] })).rejects.toThrow();
});

test('nothing is answered without a login, or after a logout', async () => {
  const ended = { authorization: await logIn() };
  await post('logout', {}, ended);
  const reads = 'session cluster consoles rings databases hot slow search describe value groups replicas siblings';
  for (const name of `${reads} resolve trace editable edit expire deleteKey deleteElement`.split(' ')) {
    for (const headers of [{}, ended]) expect((await post(name, {}, headers)).status, name).toBe(401);
  }
});

test('other origins, unknown host names and bad input are refused', async () => {
  const status = async (headers: object, input: unknown = { key: 'a' }) =>
    (await post('value', input, { authorization, ...headers })).status;
  expect(await status({ host: 'kvd.test', origin: 'https://kvd.test' })).toBe(200);
  expect(await status({ host: 'other.test' })).toBe(403);
  for (const origin of ['https://other.test', 'null', `http://${address}`]) expect(await status({ origin })).toBe(403);
  expect(await status({ 'content-type': 'text/plain' })).toBe(415);
  for (const input of [null, { key: 1 }, { key: 'a', database: -1 }]) expect(await status({}, input)).toBe(400);
  expect(await status({}, { key: 'a'.repeat(600_000) })).toBe(413);
});

test('every core is reported', async () => {
  expect((await ask('cluster')).members).toMatchObject([{ hintSlots: 0 }, { hintSlots: 0 }]);
  expect((await ask('hot')).missing).toEqual([]);
  const { rings, members } = await ask('rings');
  for (const { id } of members) expect(JSON.stringify(rings)).toContain(`"${id}"`);
  for (const key of 'abcd') {
    await client.command('SET', key, key);
    expect((await ask('replicas', { key })).copies[0]).toMatchObject({ result: { values: [key] } });
  }
});

test.each(['APPEND', 'RPUSH', 'SADD', 'HSET #', 'ZADD #', 'XADD * field'])(
  'the pages hold all that %s has written',
  async (form) => {
    const [command = '', ...args] = form.split(' ');
    const elements = Array.from({ length: 600 }, (_, i) => `<${i}>`.padEnd(128));
    const key = Buffer.from(`${command}\xff`, 'latin1');
    await Promise.all(
      elements.map((element, i) =>
        client.command(command, key, ...args.map((each) => each.replace('#', `${i}`)), element),
      ),
    );
    const { keys } = await ask('search', { pattern: `${command}*` });
    const pages = [];
    for (let cursor = '0'; cursor !== undefined; cursor = pages.at(-1).next)
      pages.push(await ask('value', { key: keys[0], cursor }));
    expect(pages.length).toBeGreaterThan(1);
    expect(
      JSON.stringify(pages, ['rows', 'cells'])
        .match(/<\d+> +/g)
        ?.sort(),
    ).toEqual(elements.sort());
    expect((await ask('replicas', { key: keys[0] })).copies[0].error).toBeUndefined();
  },
);

test('resolving keeps the whole value, the chosen expiry, and a write that the user has not seen', async () => {
  const [key, long] = ['cart', 'x'.repeat(10_000)];
  await client.kvd.put(key, long, { ex: 1000 });
  await client.kvd.put(key, 'short');
  const { context, values } = await ask('siblings', { key });
  const digest = (start: string) => values.find(({ text }: { text: string }) => text.startsWith(start)).digest;
  await client.kvd.put(key, 'unseen');
  const choice = { key, context, keep: digest('x') };
  for (const expiresMs of [undefined, '1']) expect((await post('resolve', { ...choice, expiresMs })).status).toBe(409);
  await ask('resolve', { ...choice, expiresMs: `${Date.now() + 1_000_000}` });
  expect((await client.kvd.get(key)).values.map(String).sort()).toEqual(['unseen', long]);
  expect(await client.command('TTL', key)).toBeGreaterThan(0);
  expect((await post('resolve', { key, context, keep: digest('short') })).status).toBe(409);
  await ask('resolve', {
    key,
    context: (await ask('siblings', { key })).context,
    value: 'merged\\x00',
    expiresMs: '0',
  });
  expect((await client.kvd.get(key)).values.map(String)).toEqual(['merged\0']);
});

test('polling the stats does not fill the slow log', async () => {
  await client.command('CONFIG', 'SET', 'slowlog-log-slower-than', '0');
  await ask('cluster');
  const log = JSON.stringify(await ask('slow'));
  expect(log).toContain('CLUSTER INFO');
  expect(log).not.toContain('KVD.STATS');
});
