/** RESTORE of payloads in Redis's format and in kvd's own, well formed or not. */
import { KEY_TYPES, murmur3 } from '@kvd/replication';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { RawClient } from '../../../../../test/integration/support/raw-resp.ts';
import { startSingleNode } from '../../../../../test/integration/support/single-node.ts';
import {
  bytes,
  length,
  little,
  mutated,
  payloadOf,
  SAMPLES,
  seeded,
  string,
} from '../../../../redis/test/rdb/samples.ts';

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

const range = (count) => Array.from({ length: count }, (_, i) => i);
const word = (value) => little(value, 4).reverse();
/** One element in the format that DUMP wrote up to 0.2.0, without the check. */
const ownContent = (type, name, value) =>
  bytes(
    'KVD',
    1,
    KEY_TYPES.indexOf(type),
    word(1),
    word(name.length),
    name,
    Buffer.alloc(8),
    word(value.length),
    value,
  );
const OWN = {
  string: [ownContent('string', '', 'v'), 'GET k', 'v'],
  hash: [ownContent('hash', 'f', 'v'), 'HGETALL k', 'f v'],
  set: [ownContent('set', 'm', ''), 'SMEMBERS k', 'm'],
  zset: [ownContent('zset', 'm', '1.5'), 'ZSCORE k m', '1.5'],
  list: [ownContent('list', Buffer.alloc(14, 1), 'v'), 'LRANGE k 0 -1', 'v'],
  stream: [
    ownContent(
      'stream',
      bytes(0, Buffer.alloc(15), 1, Buffer.alloc(8, 1)),
      bytes(0, 16, Buffer.alloc(16), 1, 'f', 1, 'v'),
    ),
    'XRANGE k - +',
    '0-1 f v',
  ],
};

it.each(Object.entries(OWN))(
  'restores a %s that an earlier release has dumped',
  async (_, [content, read, expected]) => {
    expect([await say(restoring(withOwnCheck(content))), await say(read)]).toEqual(['+OK', expected]);
  },
);

it('a stream whose stored length differs from its entries loads', async () => {
  expect([await say(restoring(payloadOf(bytes(15, 0, 1, 0, 0, 0)))), await say('XLEN k')]).toEqual(['+OK', ':0']);
});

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
  ['a newer version', payloadOf(bytes(0, string('a')), 15), 'version or checksum are wrong'],
  ['an empty set', payloadOf(bytes(2, 0)), 'Bad data format'],
  ['a score that is no number', payloadOf(bytes(3, 1, string('a'), 253)), 'Bad data format'],
  [
    'a large sorted set whose last score is no number',
    payloadOf(bytes(3, length(40_001), ...range(40_000).map((i) => bytes(string(`${i}`), 1, '1')), string('a'), 253)),
    'Bad data format',
  ],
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
    const [own] = OWN[type];
    const payloads = Array.from({ length: 30 }, (_, i) =>
      i % 2 === 0 ? payloadOf(mutated(value, below)) : withOwnCheck(mutated(own, below)),
    );
    const replies = await client.pipeline(payloads.flatMap((payload) => [restoring(payload), ...uses.map(words)]));
    for (const reply of replies.map(String)) if (/^-(?!WRONGTYPE)/.test(reply)) errors.add(reply.trim());
  }
  expect([...errors].sort()).toEqual(['-ERR Bad data format', '-ERR DUMP payload version or checksum are wrong']);
});
