/**
 * Many clients at once, and clients that send much before they read anything: against real processes and sockets. None of it may cost a
 * request of somebody else.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { DevCluster } from './support/dev-cluster.ts';
import { freeBasePort } from './support/free-ports.ts';
import { fromSources, Program } from './support/program.ts';
import { encodeCommand, RawClient, replyEnd } from './support/raw-resp.ts';

let cluster: DevCluster;

beforeAll(async () => {
  cluster = await DevCluster.start(3);
});
afterAll(() => cluster?.stop());

function client(port: number, options = {}): Redis {
  const made = new Redis({ port, host: '127.0.0.1', retryStrategy: () => null, ...options });
  made.on('error', () => {});
  onTestFinished(() => made.disconnect());
  return made;
}

test('64 ordinary clients connect at once, each with INFO: all are served, and no write of others fails', async () => {
  const writer = client(cluster.port, { enableReadyCheck: false });
  for (let from = 0; from < 5000; from += 1000) {
    const line = writer.pipeline();
    for (let i = from; i < from + 1000; i++) line.set(`key:${i}`, 'x'.repeat(100));
    await line.exec();
  }
  let isOn = true;
  const errors: string[] = [];
  const others = [0, 1, 2].map(async (node) => {
    const other = client(cluster.port + node, { enableReadyCheck: false, maxRetriesPerRequest: 0 });
    for (let i = 0; isOn; i++) await other.set(`key:${i % 5000}`, 'y').catch((e: Error) => errors.push(e.message));
  });
  const crowd = Array.from({ length: 64 }, () => client(cluster.port));
  const answers = await Promise.all(crowd.map((one) => one.ping().catch((error: Error) => error.message)));
  isOn = false;
  await Promise.all(others);
  expect([new Set(answers), errors]).toEqual([new Set(['PONG']), []]);
});

test('a pipeline that is sent before anything is read is answered, 15 MB each way', async () => {
  const value = Buffer.alloc(50_000, 'v');
  const pairs = 300;
  const socket = connect({ port: cluster.port, host: '127.0.0.1' });
  onTestFinished(() => void socket.destroy());
  socket.pause();
  const sent = Buffer.concat(
    Array.from({ length: pairs }, (_, i) =>
      Buffer.concat([encodeCommand(['SET', `large:${i % 50}`, value]), encodeCommand(['GET', `large:${i % 50}`])]),
    ),
  );
  await new Promise((resolve) => socket.write(sent, resolve));
  const chunks: Buffer[] = [];
  const wanted = pairs * ('+OK\r\n'.length + '$50000\r\n'.length + value.length + 2);
  await new Promise<void>((resolve, reject) => {
    let bytes = 0;
    socket.on('close', () => reject(new Error(`closed after ${bytes} of ${wanted} bytes`)));
    socket.on('data', (chunk: Buffer) => {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes >= wanted) resolve();
    });
    socket.resume();
  });
  const replies = Buffer.concat(chunks);
  let at = 0;
  let count = 0;
  for (; at < replies.length; count++) at = replyEnd(replies, at) as number;
  expect([replies.length, count]).toEqual([wanted, 2 * pairs]);
});

test('more clients than open files: those beyond are told so, and the node goes on writing', async () => {
  const port = await freeBasePort(1);
  const data = mkdtempSync(join(tmpdir(), 'kvd-files-'));
  const flags = ['--id', 'n1', '--port', `${port}`, '--data', data, '--initial-members', `n1=127.0.0.1:${port}`];
  const program = new Program([...fromSources.kvd, 'start', ...flags], { openFilesMax: 300 });
  onTestFinished(async () => {
    program.child.kill('SIGTERM');
    await program.ended;
    rmSync(data, { recursive: true, force: true });
  });
  await program.line('few-open-files');
  await program.line('ready');
  const first = await RawClient.connect(port, 2);
  const [told] = await first.pipeline([['CONFIG', 'GET', 'maxclients']]);
  expect(`${told}`).toContain('129');
  const words = await Promise.all(
    Array.from(
      { length: 600 },
      () =>
        new Promise<string>((resolve) => {
          const socket = connect({ port, host: '127.0.0.1' });
          onTestFinished(() => void socket.destroy());
          socket.on('error', () => resolve('closed')).on('close', () => resolve('closed'));
          socket.on('data', (chunk: Buffer) => resolve(chunk.toString('latin1')));
          socket.write('SET k v\r\n');
        }),
    ),
  );
  expect(words.filter((word) => word === '+OK\r\n')).toHaveLength(128);
  expect(new Set(words).has('-ERR max number of clients reached\r\n')).toBe(true);
  const [written] = await first.pipeline([['SET', 'after', 'it']]);
  expect(`${written}`).toBe('+OK\r\n');
  first.close();
});

test('twelve clients watch 60 000 keys each, and nine of them send EXEC at once, with the least memory', async () => {
  const small = await DevCluster.start(3, ['--max-memory-bytes', '384MiB', '--restart-delay', '1h']);
  onTestFinished(() => small.stop());
  const groups = Array.from({ length: 60 }, (_, i) => Array.from({ length: 1000 }, (_, j) => `{a}${i}:${j}`));
  const watchers = Array.from({ length: 12 }, (_, i) => client(small.port + (i % 3)));
  for (const keys of groups) await watchers[0].mset(keys.flatMap((key) => [key, 'v']));
  for (const keys of groups) await Promise.all(watchers.map((each) => each.watch(keys)));
  const exec = (watcher, i) => watcher.multi().set(`{a}${i}`, 'v').exec();
  expect(await Promise.all(watchers.slice(0, 9).map(exec))).toEqual(Array(9).fill([[null, 'OK']]));
  await watchers[0].set('{a}59:999', 'changed');
  expect(await exec(watchers[9], 9)).toBeNull();
}, 240_000);
