/** When a node disconnects a subscriber, and what a user without a channel's right can do. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { encodeCommand, RawClient } from './support/raw-resp.ts';
import { startSingleNode } from './support/single-node.ts';

const MIB = 1024 * 1024;

let node: Awaited<ReturnType<typeof startSingleNode>>;
let admin: RawClient;

beforeAll(async () => {
  node = await startSingleNode();
  admin = await RawClient.connect(node.port, 2);
});
afterAll(async () => {
  admin.close();
  await node.stop();
});

const say = async (client: RawClient, ...lines: string[]): Promise<string[]> =>
  (await client.pipeline(lines.map((line) => line.split(' ')))).map((reply) => String(reply).trim());

/** Resolves when the last line, which subscribes, is confirmed. */
async function subscriber(...lines: string[]) {
  const socket = connect({ port: node.port, host: '127.0.0.1' }).on('error', () => {});
  onTestFinished(() => void socket.destroy());
  socket.write(Buffer.concat(lines.map((line) => encodeCommand(line.split(' ')))));
  while (!String(await once(socket, 'data')).includes('subscribe'));
  return socket;
}

test('a subscriber that leaves 32 MiB unread is disconnected, and one that reads gets everything', async () => {
  const [slow, quick] = [await subscriber('SUBSCRIBE news'), await subscriber('SUBSCRIBE news')];
  slow.pause();
  const message = 'x'.repeat(MIB / 2);
  const pushBytes = encodeCommand(['message', 'news', message]).length;
  const before = quick.bytesRead;
  const receivers: string[] = [];
  while (receivers.length < 128) {
    receivers.push(...(await say(admin, `PUBLISH news ${message}`)));
    await expect.poll(() => quick.bytesRead - before, { interval: 1 }).toBe(receivers.length * pushBytes);
  }
  // The buffers of the operating system hold a few more MiB.
  expect(receivers.slice(0, 64)).toEqual(Array(64).fill(':2'));
  expect(receivers.at(-1)).toBe(':1');
  await expect.poll(() => slow.resume().closed).toBe(true);
});

test('a subscriber that loses the right to its channel or pattern is disconnected, and the others stay', async () => {
  await say(admin, 'ACL SETUSER reader on >secret +@all &kept &lost &lost:*');
  const lines = ['SUBSCRIBE kept', 'SUBSCRIBE kept lost', 'SSUBSCRIBE lost', 'PSUBSCRIBE lost:*'];
  const sockets = await Promise.all(lines.map((line) => subscriber('AUTH reader secret', line)));
  await say(admin, 'ACL SETUSER reader resetchannels &kept');
  await expect.poll(() => sockets.map(({ closed }) => closed)).toEqual([false, true, true, true]);
  const kept = once(sockets[0], 'data');
  expect(await say(admin, 'PUBLISH kept x', 'PUBLISH lost x')).toEqual([':1', ':0']);
  expect(String(await kept)).toContain('kept');
});

test('no message reaches a subscriber after it has lost the right to the channel', async () => {
  await say(admin, 'ACL SETUSER former on >secret +@all &private');
  const socket = await subscriber('AUTH former secret', 'SUBSCRIBE private');
  const before = socket.bytesRead;
  await say(admin, 'ACL SETUSER former resetchannels', 'PUBLISH private x');
  await expect.poll(() => socket.closed).toBe(true);
  expect(socket.bytesRead - before).toBe(0);
});

test('a user cannot use another channel directly, in MULTI or in a script', async () => {
  await say(admin, 'ACL SETUSER writer on >secret +@all ~* &own');
  const listener = await subscriber('PSUBSCRIBE *');
  let heard = '';
  listener.on('data', (bytes) => (heard += bytes));
  const writer = await RawClient.connect(node.port, 2);
  onTestFinished(() => writer.close());
  const script = "EVAL return(redis.call('publish',ARGV[1],'x')) 0";
  const lines = ['AUTH writer secret', 'PUBLISH other x', 'SUBSCRIBE own other', 'MULTI', 'PUBLISH other x', 'EXEC'];
  const replies = await say(writer, ...lines, `${script} other`, `${script} own`);
  const kinds = ['+OK', '-NOPERM', '-NOPERM', '+OK', '-NOPERM', '-EXECABORT', '-ERR', ':1'];
  expect(replies.map((reply) => reply.split(' ')[0])).toEqual(kinds);
  await expect.poll(() => heard).toContain('own');
  expect(heard).not.toContain('other');
});
