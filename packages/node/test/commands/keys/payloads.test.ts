/** RESTORE of payloads in Redis's format and in kvd's own, well formed or not. */
import { murmur3 } from '@kvd/replication';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { RawClient } from '../../../../../test/integration/support/raw-resp.ts';
import { startSingleNode } from '../../../../../test/integration/support/single-node.ts';
import { bytes, length, mutated, payloadOf, SAMPLES, seeded, string } from '../../rdb/samples.ts';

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

const words = (line: string) => line.split(' ').map((word) => bytes(word));
const restoring = (payload: Buffer) => [...words('RESTORE k 0'), payload, bytes('REPLACE')];

async function say(command: string | Buffer[]): Promise<string> {
  const [reply] = await client.pipeline([typeof command === 'string' ? words(command) : command]);
  return String(reply)
    .replace(/[$*]\d+\r\n/g, '')
    .replaceAll('\r\n', ' ')
    .trim();
}

const sampleOf = (name: string) => payloadOf(SAMPLES.find(([each]) => each === name)?.[1] as Buffer);

function withOwnCheck(content: Buffer): Buffer {
  const check = Buffer.alloc(4);
  check.writeUInt32BE(murmur3(content, content.length, 0)[0]);
  return bytes(content, check);
}

it.each([
  ['LZF string', 'GET k', 'ababababababab'],
  ['quicklist 2', 'LRANGE k 0 -1', 'plain a 5'],
  ['intset', 'SMEMBERS k', '-1 5'],
  ['text scores', 'ZRANGE k 0 -1 WITHSCORES', 'b -inf a 1.5'],
  ['field expiry', 'HPEXPIRETIME k FIELDS 2 f g', ':4102444800000 :-1'],
])("restores Redis's %s", async (name, read, expected) => {
  expect(await say(restoring(sampleOf(name)))).toBe('+OK');
  expect(await say(read)).toBe(expected);
});

it.each([
  ['a wrong checksum', bytes(sampleOf('string').subarray(0, -1), 0), 'version or checksum are wrong'],
  ['a newer version', payloadOf(bytes(0, string('a')), 13), 'version or checksum are wrong'],
  ['an empty set', payloadOf(bytes(2, 0)), 'Bad data format'],
  ['a score that is no number', payloadOf(bytes(3, 1, string('a'), 253)), 'Bad data format'],
  ['a stream with a false length', payloadOf(bytes(15, 0, 1, 0, 0, 0)), 'Bad data format'],
  [
    "kvd's format with a malformed stream entry",
    withOwnCheck(bytes('KVD', 1, 5, 0, 0, 0, 1, 0, 0, 0, 1, 0, Buffer.alloc(12))),
    'Bad data format',
  ],
  [
    'a string that expands to 80 MB',
    payloadOf(bytes(0, 0xc3, length(1e6), length(8e7), Buffer.alloc(1e6))),
    'exceeds max-value',
  ],
  ["kvd's format with a false count", withOwnCheck(bytes('KVD', 1, 1, 255, 255, 255, 255)), 'Bad data format'],
])('refuses %s, and keeps the key', async (_, payload, error) => {
  await say('SET k before');
  expect(await say(restoring(payload))).toContain(error);
  expect(await say('GET k')).toBe('before');
});

it('random edits under a right checksum give an ordinary error, or a key that works', async () => {
  const below = seeded(2);
  const uses = [
    'RPUSH k a',
    'LPUSH k a',
    'LINSERT k BEFORE a b',
    'ZADD k 1 a',
    'ZRANGE k 0 -1 WITHSCORES',
    'HGETALL k',
    'SMEMBERS k',
  ];
  const errors = new Set<string>();
  for (const [, value, type] of SAMPLES) {
    if (type === 'unsupported') continue;
    await say(restoring(payloadOf(value)));
    const [dumped] = (await client.pipeline([words('DUMP k')])) as [Buffer];
    const own = dumped.subarray(dumped.indexOf('\n') + 1, -6);
    const payloads = Array.from({ length: 30 }, (_, i) =>
      i % 2 === 0 ? payloadOf(mutated(value, below)) : withOwnCheck(mutated(own, below)),
    );
    const replies = await client.pipeline(payloads.flatMap((payload) => [restoring(payload), ...uses.map(words)]));
    for (const reply of replies.map(String)) if (/^-(?!WRONGTYPE)/.test(reply)) errors.add(reply.trim());
  }
  expect([...errors].sort()).toEqual(['-ERR Bad data format', '-ERR DUMP payload version or checksum are wrong']);
});
