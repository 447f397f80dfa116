/** Streams on one node: long ones, and in scripts. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { RawClient } from './support/raw-resp.ts';
import { startSingleNode } from './support/single-node.ts';

let node: Awaited<ReturnType<typeof startSingleNode>>;
let client: RawClient;

beforeAll(async () => {
  node = await startSingleNode();
  client = await RawClient.connect(node.port, 2);
});
afterAll(async () => {
  client.close();
  await node.stop();
});

const say = async (...lines: string[]): Promise<string[]> =>
  (await client.pipeline(lines.map((line) => line.split(' ')))).map((reply) => String(reply).trim());

test('an exact trim that exceeds one write runs in steps, and the empty stream stays a key', async () => {
  for (let i = 0; i < 20; i++) await say(...Array.from({ length: 900 }, () => 'XADD long * f v'));
  expect(await say('XTRIM long MAXLEN 7', 'XLEN long', 'XTRIM long MAXLEN 0')).toEqual([':17993', ':7', ':7']);
  expect(await say('TYPE long', 'EXPIRE long 1000', 'DBSIZE')).toEqual(['+stream', ':1', ':1']);
  expect(await say('SCAN 0 TYPE stream COUNT 100000', 'MEMORY USAGE long')).toEqual([
    expect.stringContaining('long'),
    expect.stringMatching(/^:\d+$/),
  ]);
  expect(await say('UNLINK long', 'XADD long 1-1 f v', 'XLEN long', 'TTL long')).toEqual([
    ':1',
    '$3\r\n1-1',
    ':1',
    ':-1',
  ]);
});

test('a script gets the reply of XREAD as a client does', async () => {
  await say('XADD short 1-1 f v');
  const [direct, scripted] = await client.pipeline([
    ['XREAD', 'STREAMS', 'short', '0'],
    ['EVAL', "return redis.call('XREAD', 'STREAMS', KEYS[1], '0')", '1', 'short'],
  ]);
  expect(String(scripted)).toBe(String(direct));
});
