/**
 * The same conversations with redis-server and with one node, in RESP2 and RESP3: each client must get the same
 * bytes. The known differences are in docs/manual/reference/messaging.md.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { converse } from './support/conversation.ts';
import {
  BLOCKING_CASES,
  CASES_OF_74,
  PUBSUB_CASES,
  SCRIPTED_CASES,
  TRACKING_CASES,
} from './support/messaging-cases.ts';
import { RedisServer, referenceServer } from './support/redis-server.ts';
import { KINDS, startSingleNode } from './support/single-node.ts';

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

  describe.each([2, 3] as const)('RESP%i', (protocol) => {
    test.each(
      Object.entries({ ...BLOCKING_CASES, ...PUBSUB_CASES, ...TRACKING_CASES, ...(reference.is74 && CASES_OF_74) }),
    )('%s', async (_, steps) => {
      const expected = await converse(redis.port, protocol, steps);
      expect(await converse(node.port, protocol, steps)).toEqual(expected);
    });

    test.each(SCRIPTED_CASES)('%s do not wait in a script', async (_, ours, theirs) => {
      const replies = (transcript: string[]) => transcript.map((line) => line.split(' => ')[1]);
      const expected = replies(await converse(redis.port, protocol, theirs));
      expect(replies(await converse(node.port, protocol, ours))).toEqual(expected);
    });
  });
});
