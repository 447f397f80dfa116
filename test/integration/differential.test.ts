/**
 * The same random commands to redis-server 7.0 and to one node: pipelined, in RESP2 and RESP3, each reply the same bytes. What
 * is left out on purpose stands in docs/internals/edge-cases.md "Differences from Redis". A failure prints the
 * seed and what had been done to the key; KVD_DIFFERENTIAL_SEED and KVD_DIFFERENTIAL_COMMANDS repeat it, or look
 * further.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { COLLECTION_COMMANDS } from './support/collection-commands.ts';
import { CommandGenerator, type Generated } from './support/command-generator.ts';
import { largeCollections, onLargeCollections } from './support/large-collections.ts';
import { RawClient } from './support/raw-resp.ts';
import { RedisServer, redisServerVersion } from './support/redis-server.ts';
import { agree, report, SEED } from './support/reply-comparison.ts';
import { KINDS, startSingleNode } from './support/single-node.ts';
import { sized } from '../size.ts';

const COMMANDS = Number(process.env['KVD_DIFFERENTIAL_COMMANDS'] ?? sized({ full: 60_000, short: 15_000 }));
/** Of each large collection. */
const PARTS = Number(process.env['KVD_DIFFERENTIAL_PARTS'] ?? 20_000);
const LARGE_COMMANDS = COMMANDS / 20;
const PIPELINE = 250;

const version = redisServerVersion();
const isRedis7 = version?.includes('v=7.0.') ?? false;

let redis: RedisServer;
let node: Awaited<ReturnType<typeof startSingleNode>>;

test('redis-server 7.0 is there to compare with', ({ skip }) => {
  if (!process.env['CI']) skip(!isRedis7, 'apt-get install redis-server (7.0) to compare with it');
  expect(version, 'apt-get install redis-server').toContain('v=7.0.');
});

async function compare(generator: CommandGenerator, count = COMMANDS): Promise<void> {
  const sides = await Promise.all(([2, 3] as const).map(connectBoth));
  const done: Generated[] = [];
  try {
    for (let batch = 0; done.length < count; batch++) {
      const [theirs, ours] = sides[batch % 2] as readonly [RawClient, RawClient];
      const commands = Array.from({ length: PIPELINE }, () => generator.next());
      const words = commands.map((command) => command.words);
      const [expected, got] = await Promise.all([theirs.pipeline(words), ours.pipeline(words)]);
      for (const [i, command] of commands.entries()) {
        done.push(command);
        const [want, have] = [expected[i] as Buffer, got[i] as Buffer];
        if (!agree(command.comparison, want, have)) expect.fail(report(done, want, have));
      }
    }
  } finally {
    for (const client of sides.flat()) client.close();
  }
}

async function connectBoth(protocol: 2 | 3): Promise<readonly [RawClient, RawClient]> {
  return Promise.all([RawClient.connect(redis.port, protocol), RawClient.connect(node.port, protocol)]);
}

describe.each(KINDS)('a %s database', (_, settings) => {
  beforeAll(async () => {
    if (isRedis7) [redis, node] = await Promise.all([RedisServer.start(), startSingleNode(settings)]);
  });

  afterAll(() => Promise.all([redis?.stop(), node?.stop()]));

  test.runIf(isRedis7)(`${COMMANDS} random commands on strings are answered as by redis-server 7.0`, () =>
    compare(new CommandGenerator(SEED, Date.now())),
  );

  test.runIf(isRedis7)(`${COMMANDS} random commands on collections are answered as by redis-server 7.0`, () =>
    compare(new CommandGenerator(SEED, Date.now(), COLLECTION_COMMANDS)),
  );

  test.runIf(isRedis7)(`${LARGE_COMMANDS} on collections of ${PARTS} parts are, too`, async () => {
    const [theirs, ours] = await connectBoth(2);
    for (const command of largeCollections(PARTS)) {
      const [expected, got] = await Promise.all([theirs.pipeline([command]), ours.pipeline([command])]);
      expect(got).toEqual(expected);
    }
    for (const client of [theirs, ours]) client.close();
    await compare(new CommandGenerator(SEED, Date.now(), onLargeCollections(PARTS)), LARGE_COMMANDS);
  });
});
