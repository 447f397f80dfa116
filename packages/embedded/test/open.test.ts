import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { open } from '@kvd/embedded';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test, vi } from 'vitest';
import { errorLike, opened, temporaryFolder } from './support.ts';

test('it behaves as one Redis, behind a random password', async () => {
  const [{ kvd, redis }, other] = await Promise.all([opened(), opened()]);
  expect(kvd.url).toBe(`redis://default:${kvd.password}@127.0.0.1:${kvd.port}`);
  expect(kvd.password).toMatch(/^\w{32,}$/);
  expect(other.kvd.password).not.toBe(kvd.password);
  await redis.select(9);
  await redis.multi().set('a', '1').lpush('b', 'x').exec();
  expect(await redis.eval("return redis.call('get', 'a') .. redis.call('lpop', 'b')", 0)).toBe('1x');
  expect(await other.redis.get('a')).toBe(null);
  expect(await redis.info()).toContain('redis_mode:standalone');
  const stranger = new Redis(kvd.port, { enableReadyCheck: false, protocol: 2 });
  await expect(stranger.get('a')).rejects.toThrow('NOAUTH');
  stranger.disconnect();
});

test('options give a fixed port, and no password or one of any characters', async () => {
  const first = await open({ password: false });
  expect(first.url).toBe(`redis://127.0.0.1:${first.port}`);
  await expect(open({ port: first.port })).rejects.toMatchObject(
    errorLike('EMBEDDED_PORT_IN_USE', /taken; give another/),
  );
  await first.close();
  const { kvd, redis } = await opened({ port: `${first.port}`, password: 'a@b:c/d %é' });
  expect([kvd.port, await redis.ping()]).toEqual([first.port, 'PONG']);
});

test('require gives the same package', async () => {
  await using kvd = await createRequire(import.meta.url)('@kvd/embedded').open();
  expect(kvd.urls).toEqual([kvd.url]);
});

test.each([
  ['./data', /an object, such as \{ directory/],
  [{ dir: './data' }, /no option 'dir'; use directory, port/],
  [{ nodes: 0 }, /nodes must be a whole number from 1 to 9, not 0/],
  [{ port: 65_535, nodes: 2 }, /from 0 to 65534/],
  [{ password: '' }, /false for none/],
  [{ directory: '' }, /left out to keep the data in memory/],
  [{ alwaysWritable: [16] }, /from 0 to 15/],
  [{ maxDataBytes: 1000 }, /at least 33554432/],
  [{ settings: { peerPort: 1 } }, /cannot have 'peerPort'; use .*maxValueBytes/],
  [{ settings: { scriptStepsMax: 1 } }, /^settings.scriptStepsMax is '1': it must be/],
])('the option %o is refused with the way out', async (options, message) => {
  await expect(open(options)).rejects.toMatchObject(errorLike('EMBEDDED_BAD_OPTION', message));
});

test('a directory keeps the data at another port, and has only the databases in use', async () => {
  const directory = join(temporaryFolder(), 'new/data');
  const first = await opened({ directory });
  await first.redis.select(3);
  await first.redis.set('a', '1');
  await first.redis.info();
  await expect(open({ directory })).rejects.toMatchObject(errorLike('EMBEDDED_DIRECTORY_IN_USE', /connect to its URL/));
  await first.kvd.close();
  await expect(first.kvd.reset()).rejects.toMatchObject(errorLike('EMBEDDED_CLOSED', /open another/));
  await expect(open({ directory, nodes: 3 })).rejects.toMatchObject(errorLike('EMBEDDED_BAD_DIRECTORY', /nodes: 1/));
  await expect(open({ directory, alwaysWritable: [3] })).rejects.toMatchObject(
    errorLike('EMBEDDED_BAD_DIRECTORY', /database 3 is not of the kind/),
  );

  const { kvd, redis } = await opened({ directory: pathToFileURL(directory) });
  await redis.select(3);
  expect(await redis.get('a')).toBe('1');
  expect(JSON.stringify(await redis.cluster('SLOTS'))).toContain(`${kvd.port}`);
  await redis.flushall();
  expect(readdirSync(join(directory, 'consistent'))).toEqual(['3']);
});

test('a file in place of the directory is refused', async () => {
  const directory = join(temporaryFolder(), 'file');
  writeFileSync(directory, '');
  await expect(open({ directory })).rejects.toMatchObject(errorLike('EMBEDDED_BAD_DIRECTORY', /cannot be opened/));
});

test.each([[[]], [[0]]])(
  'full memory refuses writes with the way out (always writable: %o)',
  async (alwaysWritable) => {
    const { kvd, redis } = await opened({ maxDataBytes: 32 * 2 ** 20, alwaysWritable });
    let count = 0;
    const fill = async () => {
      for (; count < 400; count++) await redis.set(`key:${count}`, randomBytes(100_000));
    };
    await expect(fill()).rejects.toThrow(/maxDataBytes \(33554432\); delete keys, raise that option/);
    expect(count).toBeGreaterThan(150);
    expect(await redis.strlen(`key:${count - 1}`)).toBe(100_000);
    await kvd.reset();
    await expect.poll(() => redis.set('a', randomBytes(100_000)).catch(String)).toBe('OK');
  },
);

test('if the thread ends, the host gets an error and can open the directory again', async () => {
  const directory = temporaryFolder();
  const [[worker], { kvd, redis }] = await Promise.all([once(process, 'worker'), opened({ directory })]);
  await redis.set('a', '1');
  await worker.terminate();
  expect(await kvd.failed).toMatchObject(errorLike('EMBEDDED_FAILED', /open it again/));
  await expect(kvd.reset()).rejects.toMatchObject({ code: 'EMBEDDED_FAILED' });
  expect(await (await opened({ directory })).redis.get('a')).toBe('1');
});

test('reset and a new start leave other files in the directory', async () => {
  const directory = temporaryFolder();
  mkdirSync(join(directory, 'trash'));
  const paths = ['upload.tmp', '000001.log', 'trash/photo.jpg'].map((name) => join(directory, name));
  for (const path of paths) writeFileSync(path, 'mine');
  const { kvd, redis } = await opened({ directory });
  await redis.set('a', '1');
  await kvd.reset();
  await kvd.restart();
  expect(paths.filter(existsSync)).toEqual(paths);
});

test.each([[['index.js']], [['index.js', 'thread/kvd-worker.js']]])(
  'a bundle of %o says to leave the package external',
  async (files) => {
    const folder = temporaryFolder();
    writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
    for (const file of files) cpSync(new URL(`../dist/${file}`, import.meta.url), join(folder, file));
    const bundled = await import(`${pathToFileURL(join(folder, 'index.js'))}`);
    await expect(bundled.open()).rejects.toMatchObject(errorLike('EMBEDDED_BUNDLED', /leave it external/));
  },
);

test("the thread gets Yarn's hooks, and no other preloaded module", async () => {
  const folder = temporaryFolder();
  const preloads = ['with space.pnp.cjs', 'tracer.cjs'].map((name) => join(folder, name));
  for (const path of preloads) writeFileSync(path, "require('node:fs').writeFileSync(__filename + '.ran', '')");
  vi.stubEnv('NODE_OPTIONS', preloads.map((path) => `--require "${path}"`).join(' '));
  onTestFinished(() => vi.unstubAllEnvs());
  await opened();
  expect(preloads.map((path) => existsSync(`${path}.ran`))).toEqual([true, false]);
});

test('the log goes to the given function', async () => {
  const lines = [];
  const { redis } = await opened({ log: (line) => lines.push(line) });
  await redis.set('a', '1');
  await expect.poll(() => lines.join('\n')).toMatch(/^node-1 .*database-created database=0$/m);
});
