import { execFile } from 'node:child_process';
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { open } from '@kvd/embedded';
import { expect, test } from 'vitest';
import { errorLike, opened, temporaryFolder } from './support.ts';

const runProgram = (code, ...flags) =>
  promisify(execFile)(process.execPath, [...flags, '--input-type=module', '-e', code], { cwd: import.meta.dirname });

test('a majority serves through a kill and a partition, and reset brings all nodes back', async () => {
  const { kvd, connect } = await opened({ nodes: 3 });
  const clients = await Promise.all([0, 1, 2].map((node) => connect(node)));
  await clients[0].set('a', '1', 'EX', 100);
  const first = await kvd.leader();
  const survivor = clients[(first + 1) % 3];
  const cut = new Promise((resolve) => clients[first].once('close', resolve));
  await kvd.kill(first);
  await cut;
  expect(await kvd.leader()).not.toBe(first);
  expect(await survivor.incr('a')).toBe(2);
  await kvd.restart(first);
  expect(await clients[first].get('a')).toBe('2');

  const second = await kvd.leader();
  await kvd.partition([second]);
  expect(await kvd.leader()).not.toBe(second);
  expect(await clients[(second + 1) % 3].incr('a')).toBe(3);
  await expect(clients[second].call('KVD.WITH', 'TIMEOUT', 300, 'GET', 'a')).rejects.toThrow('CLUSTERDOWN');
  await kvd.heal();
  expect(await clients[second].get('a')).toBe('3');
  await kvd.advance(100_000);
  expect(await Promise.all(clients.map((client) => client.get('a')))).toEqual([null, null, null]);

  await survivor.set('b', '1');
  await kvd.kill(0);
  await kvd.partition([1]);
  await expect(kvd.leader()).rejects.toMatchObject(errorLike('EMBEDDED_UNAVAILABLE', /restart or heal/));
  await kvd.reset();
  expect(await Promise.all(clients.map((client) => client.dbsize()))).toEqual([0, 0, 0]);
});

test('three nodes keep their data in a directory, and open it at other ports', async () => {
  const directory = temporaryFolder();
  const first = await opened({ directory, nodes: 3 });
  await first.redis.set('a', '1');
  await first.kvd.close();
  await expect(open({ directory })).rejects.toMatchObject(errorLike('EMBEDDED_BAD_DIRECTORY', /nodes: 3/));
  const { connect } = await opened({ directory, nodes: 3 });
  expect(await (await connect(2)).get('a')).toBe('1');
});

test('three nodes open after a kill that has left the last one without data', async () => {
  const directory = temporaryFolder();
  await (await open({ directory, nodes: 3 })).close();
  for (const name of readdirSync(join(directory, 'node-3')))
    rmSync(join(directory, 'node-3', name), { recursive: true });
  const { connect } = await opened({ directory, nodes: 3 });
  expect(await (await connect(2)).set('a', '1')).toBe('OK');
});

test('every call works while all timers of the host are fake', async () => {
  const { stdout } = await runProgram(`
    import { writeSync } from 'node:fs';
    import { mock } from 'node:test';
    import { open } from '@kvd/embedded';
    mock.timers.enable();
    process.nextTick = globalThis.queueMicrotask = () => {};
    const kvd = await open();
    await kvd.advance(1000);
    await kvd.reset();
    await kvd.restart();
    await kvd.close();
    writeSync(1, 'closed');
  `);
  expect(stdout).toBe('closed');
});

test('every acknowledged write survives kill -9 of the host', async () => {
  const directory = temporaryFolder();
  const killed = await runProgram(`
    import { writeSync } from 'node:fs';
    import { open } from '@kvd/embedded';
    import Redis from 'ioredis';
    const redis = new Redis((await open({ directory: ${JSON.stringify(directory)} })).url);
    for (let i = 0; i < 20_000; i++)
      redis.rpush('list', String(i).padEnd(1000)).then((length) => {
        if (length < 15_000) return;
        writeSync(1, String(length));
        process.kill(process.pid, 'SIGKILL');
      });
  `).catch((error) => error);
  expect([killed.signal, killed.stdout]).toEqual(['SIGKILL', '15000']);
  const { redis } = await opened({ directory });
  const list = await redis.lrange('list', 0, 14_999);
  expect(list.map(Number)).toEqual(Array.from({ length: 15_000 }, (_, i) => i));
});

test('it prints nothing, changes no global, and lets the process end', async () => {
  const { stdout, stderr } = await runProgram(`
    import assert from 'node:assert/strict';
    import { readdirSync } from 'node:fs';
    import Redis from 'ioredis';
    const state = () => [Reflect.ownKeys(globalThis), Buffer.poolSize, process.eventNames(), { ...process.env }, readdirSync('.')];
    const before = state();
    const kvd = await (await import('@kvd/embedded')).open();
    const redis = new Redis(kvd.url);
    await redis.eval("redis.log(redis.LOG_WARNING, 'hello') return redis.call('set', 'a', 1)", 0);
    assert.deepEqual(state(), before);
    await redis.quit();
    await kvd.close();
  `);
  expect(stdout + stderr).toBe('');
});

test('every database has all its voters when open resolves', async () => {
  await using kvd = await open({ nodes: 3 });
  await kvd.kill(await kvd.leader(5));
  for (let database = 0; database < 16; database++) expect(await kvd.leader(database)).toBeLessThan(3);
});
