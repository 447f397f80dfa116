/** kvd describes its commands in its own words: COMMAND DOCS repeats no text of Redis 7 or 8. */
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { SERVER_PROGRAMS } from './support/migration.ts';
import { RedisServer, redisServerVersion, referenceServer } from './support/redis-server.ts';
import { startSingleNode } from './support/single-node.ts';

/** Shorter texts, such as `O(1)`, can be equal by chance. */
const LENGTH_MIN = 30;
const PROGRAMS = [...new Set([referenceServer().program, ...SERVER_PROGRAMS.map(({ program }) => program)])];
const SERVERS = PROGRAMS.flatMap((program) => {
  const version = redisServerVersion(program)?.match(/^Redis server v=([78]\.\S+)/)?.[1];
  return version === undefined ? [] : [{ program, version }];
});

/** The long texts of all commands and subcommands: summaries, complexities, history and replacements. */
async function textsOf(port: number): Promise<Set<string>> {
  const client = new Redis({ host: '127.0.0.1', port, protocol: 2 });
  onTestFinished(() => client.disconnect());
  const words = ((await client.call('COMMAND', 'DOCS')) as unknown[]).flat(Infinity).map(String);
  const texts = words.filter((word) => word.length >= LENGTH_MIN && word.includes(' '));
  return new Set(texts.map((text) => text.toLowerCase().replace(/\.$/, '')));
}

if (SERVERS.length === 0) test.skip('the comparison needs a redis-server 7 or 8');

test.for(SERVERS)('no long text equals one of Redis $version', async ({ program }) => {
  const node = await startSingleNode();
  onTestFinished(() => node.stop());
  const redis = await RedisServer.start([], program);
  onTestFinished(() => redis.stop());
  const [own, theirs] = [await textsOf(node.port), await textsOf(redis.port)];
  expect(Math.min(own.size, theirs.size)).toBeGreaterThan(300);
  expect([...own.intersection(theirs)]).toEqual([]);
});
