/**
 * The same scripts to redis-server and to one node, in RESP2 and RESP3: each reply must be the same bytes. The known
 * differences are in docs/manual/reference/scripts.md.
 */
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { RawClient } from './support/raw-resp.ts';
import { RedisServer, referenceServer } from './support/redis-server.ts';
import { CASES_OF_74, SCRIPT_CASES } from './support/script-cases.ts';
import { KINDS, startSingleNode } from './support/single-node.ts';

type Command = readonly (string | Buffer)[];

const SAMPLES = { seed: 20_261_228, numRuns: 400 };
const CLEAR = ['DEL', '{k}', ...Array.from({ length: 9 }, (_, i) => `{k}${i + 1}`)];
const DIGEST_OF_RETURN_1 = 'e0e1f9fabfc9d4800c877a703b823ac0578ff8db';

const reference = referenceServer();

describe.runIf(reference.isPresent).each(KINDS)('a %s database, as redis-server', (_, settings) => {
  let redis: RedisServer;
  let node: Awaited<ReturnType<typeof startSingleNode>>;

  beforeAll(async () => {
    const consistency = { n: 1, r: 1, w: 1, durability: 'memory', timeoutMs: 30_000 } as const;
    [redis, node] = await Promise.all([
      RedisServer.start([], reference.program),
      startSingleNode({ consistency, ...settings }),
    ]);
  });
  afterAll(() => Promise.all([redis?.stop(), node?.stop()]));

  async function compare(commands: readonly Command[]): Promise<void> {
    for (const protocol of [2, 3] as const) {
      const [expected, got] = await Promise.all(
        [redis, node].map(async ({ port }) => {
          const client = await RawClient.connect(port, protocol);
          const replies = await client.pipeline([CLEAR, ...commands]).finally(() => client.close());
          return replies.slice(1).map((reply) => reply.toString('latin1'));
        }),
      );
      const differing = commands.flatMap((command, i) =>
        got?.[i] === expected?.[i] ? [] : { command: command.join(' '), redis: expected?.[i], kvd: got?.[i] },
      );
      expect(differing.slice(0, 5), `RESP${protocol}`).toEqual([]);
    }
  }

  const onEach = (script: string, inputs: readonly (string | Buffer)[]): Promise<void> =>
    compare(inputs.map((input) => ['EVAL', script, '0', input]));

  test.each(Object.entries({ ...SCRIPT_CASES, ...(reference.is74 && { 'changes since Redis 7.0': CASES_OF_74 }) }))(
    '%s',
    (_, scripts) =>
      compare(scripts.flatMap((script) => [['EVAL', script, '1', '{k}', 'a', ''], ['TYPE', '{k}'], CLEAR])),
  );

  test('the arguments of EVAL and SCRIPT', () =>
    compare([
      ['SCRIPT', 'FLUSH'],
      ['EVALSHA', DIGEST_OF_RETURN_1, '0'],
      ['EVALSHA', DIGEST_OF_RETURN_1, '1', '{k}'],
      ['EVALSHA', 'short', 'x'],
      ['SCRIPT', 'LOAD', 'return 1'],
      ['SCRIPT', 'LOAD', 'return +'],
      ['SCRIPT', 'EXISTS', DIGEST_OF_RETURN_1, DIGEST_OF_RETURN_1.toUpperCase(), 'other'],
      ['EVALSHA', DIGEST_OF_RETURN_1.toUpperCase(), '1', '{k}'],
      ['EVALSHA_RO', DIGEST_OF_RETURN_1, '0'],
      ...['-1', '2', 'x', '1.0'].map((count) => ['EVAL', 'return 1', count, '{k}']),
      ['EVAL', 'return 1'],
      ['EVAL_RO', 'return redis.call("set", KEYS[1], 1)', '1', '{k}'],
      ['EVAL_RO', '#!lua\nreturn 1', '0'],
      ['EVAL_RO', '#!lua flags=no-writes\nreturn redis.call("get", KEYS[1])', '1', '{k}'],
      ['SCRIPT', 'KILL'],
      ['SCRIPT', 'FLUSH', 'LATER'],
      ['SCRIPT', 'FLUSH', 'ASYNC'],
      ['SCRIPT', 'EXISTS', DIGEST_OF_RETURN_1],
      ['COMMAND', 'GETKEYS', 'EVAL', 'return 1', '2', 'a', 'b', 'c'],
      ['COMMAND', 'GETKEYS', 'EVAL', 'return 1', '0'],
    ]));

  test('scripts keep their place in a pipeline and in MULTI, with or without keys', () => {
    const append = (letter: string): Command => ['EVAL', `return redis.call('append', '{k}', '${letter}')`, '0'];
    return compare([
      ['SCRIPT', 'FLUSH'],
      ['APPEND', '{k}', 'a'],
      append('b'),
      ['APPEND', '{k}', 'c'],
      ['MULTI'],
      append('d'),
      ['APPEND', '{k}', 'e'],
      ['EVALSHA', 'f'.repeat(40), '1', '{k}'],
      ['SCRIPT', 'LOAD', 'return 1'],
      ['EVALSHA', DIGEST_OF_RETURN_1, '1', '{k}'],
      ['EVAL', 'redis.call("append", KEYS[1], "f") error("stop")', '1', '{k}'],
      ['EXEC'],
      ['MULTI'],
      append('g'),
      ['EXEC'],
      ['APPEND', '{k}', 'h'],
      ['GET', '{k}'],
    ]);
  });

  test('random numbers are converted and packed', async () => {
    const numbers = fc.oneof(
      fc.double({ noNaN: true, noDefaultInfinity: true }),
      fc.maxSafeInteger(),
      fc.integer(),
      fc.float({ min: -1e6, max: 1e6, noNaN: true }),
    );
    return onEach(
      `local n = tonumber(ARGV[1])
       return {n, tostring(n), ${reference.is74 ? "redis.call('echo', n), {double = n}," : ''}
         cjson.encode(n), cmsgpack.pack(n), bit.tobit(n),
         string.format('%d %.3f', n, n), struct.pack('>di6', n, n % 2^60), tostring(cmsgpack.unpack(cmsgpack.pack(n)))}`,
      (await fc.sample(numbers, SAMPLES)).map(String),
    );
  });

  test('random JSON, whole and cut short, is decoded, packed and encoded', async () => {
    const documents = await fc.sample(fc.json({ stringUnit: 'binary' }), SAMPLES);
    return onEach('local value = cjson.decode(ARGV[1]) return {cjson.encode(value), cmsgpack.pack(value)}', [
      ...documents,
      ...documents.map((text, i) => Buffer.from(text).subarray(0, i % text.length)),
    ]);
  });

  test('random bytes are unpacked, or refused', async () =>
    onEach(
      'return cmsgpack.pack(0, cmsgpack.unpack(ARGV[1]))',
      (await fc.sample(fc.uint8Array({ maxLength: 6 }), SAMPLES)).map((bytes) => Buffer.from(bytes)),
    ));
});
