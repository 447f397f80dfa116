/**
 * The same random commands to redis-server 7.0 and to one node: pipelined, in RESP2 and RESP3, each reply the same bytes. What
 * is left out on purpose stands in docs/reference/commands.md "Differences from Redis". A failure prints the seed and what had been done
 * to the key; KVD_DIFFERENTIAL_SEED and KVD_DIFFERENTIAL_COMMANDS repeat it, or look further.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { COLLECTION_COMMANDS } from './support/collection-commands.ts';
import { type Comparison, CommandGenerator, type Generated, type Word } from './support/command-generator.ts';
import { largeCollections, onLargeCollections } from './support/large-collections.ts';
import { RawClient } from './support/raw-resp.ts';
import { RedisServer, redisServerVersion } from './support/redis-server.ts';
import { startSingleNode } from './support/single-node.ts';
import { sized } from '../size.ts';

const COMMANDS = Number(process.env['KVD_DIFFERENTIAL_COMMANDS'] ?? sized({ full: 60_000, short: 15_000 }));
const SEED = Number(process.env['KVD_DIFFERENTIAL_SEED'] ?? 20_261_121);
/** Of each large collection. */
const PARTS = Number(process.env['KVD_DIFFERENTIAL_PARTS'] ?? 20_000);
const LARGE_COMMANDS = COMMANDS / 20;
const PIPELINE = 250;
/** What may pass between two servers' looks at their clocks. */
const APART_MS = 2000;

const version = redisServerVersion();
const isRedis7 = version?.includes('v=7.0.') ?? false;

let redis: RedisServer;
let node: Awaited<ReturnType<typeof startSingleNode>>;

beforeAll(async () => {
  if (isRedis7) [redis, node] = await Promise.all([RedisServer.start(), startSingleNode()]);
});
afterAll(() => Promise.all([redis?.stop(), node?.stop()]));

test('redis-server 7.0 is there to compare with', ({ skip }) => {
  if (!process.env['CI']) skip(!isRedis7, 'apt-get install redis-server (7.0) to compare with it');
  expect(version, 'apt-get install redis-server').toContain('v=7.0.');
});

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

function agree(comparison: Comparison, want: Buffer, have: Buffer): boolean {
  if (want.equals(have)) return true;
  const [left, right] = [asSet(want), asSet(have)];
  if (left === right) return true;
  if (comparison === 'exact') return false;
  if (comparison === 'shape') return left.replace(/\d+/g, '#') === right.replace(/\d+/g, '#');
  if (comparison === 'members') return sortedLines(left) === sortedLines(right);
  const numbers = [left, right].map((reply) => (/^:\d+\r\n$/.test(reply) ? Number(reply.slice(1, -2)) : NaN));
  const apart = Math.abs((numbers[0] as number) - (numbers[1] as number));
  return apart <= (comparison === 'seconds' ? Math.ceil(APART_MS / 1000) : APART_MS);
}

/** Collections expire in 100 000 000 seconds, and some have passed: on a busy machine not the same on both sides. */
function asSet(reply: Buffer): string {
  return reply.toString('latin1').replace(/(?<=:)9999\d{4}(?=\r\n)/g, '100000000');
}

/** No key of the generator has a line end in it, but one, which both sides list alike. */
function sortedLines(reply: string): string {
  return reply.split('\r\n').sort().join('\r\n');
}

/** The last commands that share a word with the one that was answered differently; for EXEC, all of the last. */
function report(done: readonly Generated[], want: Buffer, have: Buffer): string {
  const failed = done.at(-1) as Generated;
  const key = String(failed.words[1]);
  const hasKey = ({ words }: Generated) => words.slice(1).some((word) => String(word) === key);
  const about = (failed.words.length === 1 ? done : done.filter(hasKey)).slice(-12);
  const lines = about.map(({ words }) => `  ${words.map(shown).join(' ')}`);
  return [
    `command ${done.length} of seed ${SEED}: ${failed.words.map(shown).join(' ')}`,
    `  redis-server: ${shown(want)}`,
    `  kvd:          ${shown(have)}`,
    'before it, on that key:',
    ...lines,
  ].join('\n');
}

function shown(word: Word): string {
  const text = JSON.stringify(typeof word === 'string' ? word : word.toString('latin1'));
  return text.length > 200 ? `${text.slice(0, 200)}… (${word.length})` : text;
}
