/** Reading a key while a client changes it, through a proxy that can cut a long reply. */
import { connect, createServer } from 'node:net';
import { afterAll, beforeEach, expect, it } from 'vitest';
import { itemOfElement } from '@kvd/node/rdb';
import { startSingleNode } from '../../../../../test/integration/support/single-node.ts';
import { ClusterClient } from '../../../src/kvctl/transfer/cluster-client.ts';
import { readKey } from '../../../src/kvctl/transfer/reading/cluster-reader.ts';

const node = await startSingleNode();
let cutAfterBytes = Infinity;
const proxy = createServer((socket) => {
  const server = connect(node.port, '127.0.0.1').on('error', () => {});
  socket.on('error', () => {}).pipe(server);
  server.on('data', (chunk) => {
    socket.write(chunk);
    if (server.bytesRead < cutAfterBytes || socket.bytesRead > 100) return;
    cutAfterBytes = Infinity;
    server.destroy();
    socket.end();
  });
});
await new Promise((resolve) => proxy.listen(0, '127.0.0.1', resolve));
const throughProxy = () => ClusterClient.open({ host: '127.0.0.1', port: proxy.address().port, timeoutMs: 30_000 });
let client = await throughProxy();
const say = (line, ...more) => client.command(0, [...line.split(' '), ...more]);

beforeEach(() => say('FLUSHALL'));
afterAll(async () => {
  client.close();
  proxy.close();
  await node.stop();
});

async function readWhile(line) {
  const elements = [];
  for await (const page of (await readKey(client, { database: 0, key: Buffer.from('k') })).pages()) {
    elements.push(...page);
    await say(line);
  }
  return elements;
}

async function pushItems(count, sizeBytes) {
  const numbers = Array.from({ length: count }, (_, i) => i);
  await say('RPUSH k', ...numbers.map((i) => `${i}`.padEnd(sizeBytes)));
  return numbers;
}

const numbersOf = (elements) => elements.map(({ value }) => Number(value));

it.each([
  [600, 1, 'LPOP k'],
  [600, 4000, 'LPOP k'],
  [600, 4000, 'LPUSH k -1'],
])('a list of %i items of %i bytes is read as of one moment during %s', async (count, sizeBytes, line) => {
  const numbers = await pushItems(count, sizeBytes);
  expect(numbersOf(await readWhile(line))).toEqual(numbers);
});

it('a reply that breaks off is continued only if the items before the break are unchanged', async () => {
  const numbers = await pushItems(600, 4000);
  cutAfterBytes = 1_500_000;
  expect(numbersOf(await readWhile('PING'))).toEqual(numbers);
  expect(cutAfterBytes).toBe(Infinity);
  // After the cut, the client has moved on to the node's own address.
  client.close();
  client = await throughProxy();
  cutAfterBytes = 1_500_000;
  await expect(readWhile('LPOP k')).rejects.toThrow('the list has changed since');
});

it("a group that is destroyed meanwhile does not take the stream's entries along", async () => {
  await say('XADD k 1-1 a 1');
  await say('XGROUP CREATE k g 0');
  const kinds = (await readWhile('XGROUP DESTROY k g')).map((element) => itemOfElement(element).kind);
  expect(kinds).toEqual(['group', 'entry', 'counters']);
});

it('a set that is replaced meanwhile is not mixed with its successor', async () => {
  const members = Array.from({ length: 1100 }, (_, i) => `${1000 + i}`);
  await say('SADD k', ...members);
  await say('SADD {k}next other');
  expect((await readWhile('COPY {k}next k REPLACE')).map(({ name }) => `${name}`)).toEqual(members);
});

it('a page that ends after a large member still has its score', async () => {
  const numbers = Array.from({ length: 1010 }, (_, i) => i);
  await say('ZADD k', ...numbers.flatMap((i) => [`${i}`, `${i}`.padEnd(i < 20 ? 60_000 : 1)]));
  expect((await readWhile('ZPOPMIN k')).map(({ name, score }) => [Number(name), score])).toEqual(
    numbers.map((i) => [i, i]),
  );
});
