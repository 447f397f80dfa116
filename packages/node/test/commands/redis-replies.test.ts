/**
 * Replies as redis-server 7.0.15 gave them (redis-replies.json), byte for byte, in both protocols: over a store in memory whose
 * clock stands still, so that times to live are exact.
 */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { execute } from '../execute.ts';
import { encodeReply, type RespProtocol } from '../../../redis/src/resp/encoder.ts';
import type { RespValue } from '../../../redis/src/resp/value.ts';
import { Session } from '../../src/sessions/session.ts';
import { MemoryServices } from '../fakes/memory-services.ts';
import { REDIS_ROWS, REDIS_SCENARIOS, REDIS_SHAPES, shapeOf, withoutProse, wordsOf } from './redis-scenarios.ts';

type Recorded = readonly [line: string, resp2: string, resp3: string];

const recorded: {
  readonly version: string;
  readonly scenarios: Readonly<Record<string, readonly Recorded[]>>;
  readonly shapes: readonly Recorded[];
  readonly rows: readonly Recorded[];
} = JSON.parse(readFileSync(new URL('./redis-replies.json', import.meta.url), 'utf8'));

/** One connection, whose commands are done one after the other. */
function connection(protocol: RespProtocol): (line: string) => string {
  const services = new MemoryServices({ config: { initialMembers: 'n1=127.0.0.1:7379' } });
  const session = new Session();
  session.protocol = protocol;
  return (line) => {
    let reply: RespValue | undefined;
    execute(services, session, wordsOf(line), (value) => {
      reply = value;
    });
    return encodeReply(reply as RespValue, session.protocol).toString('latin1');
  };
}

test('everything is recorded as it stands', () => {
  expect(recorded.version).toBe('7.0.15');
  const lines = Object.entries(recorded.scenarios).map(([name, replies]) => [name, replies.map(([line]) => line)]);
  expect(Object.fromEntries(lines)).toEqual(REDIS_SCENARIOS);
});

describe.each([2, 3] as const)('RESP%i', (protocol) => {
  test.each(Object.keys(recorded.scenarios))('%s', (name) => {
    const replyTo = connection(protocol);
    const replies = recorded.scenarios[name] as readonly Recorded[];
    const got = replies.map(([line]) => [line, replyTo(line)]);
    expect(got).toEqual(replies.map((reply) => [reply[0], reply[protocol - 1]]));
  });

  test('replies that say when or where they were made have the shape of those of Redis', () => {
    expect(recorded.shapes.map(([line]) => line)).toEqual(REDIS_SHAPES);
    const replyTo = connection(protocol);
    const got = recorded.shapes.map(([line]) => [line, shapeOf(replyTo(line))]);
    expect(got).toEqual(recorded.shapes.map((reply) => [reply[0], reply[protocol - 1]]));
  });

  /** The COMMAND DOCS of these commands differ from Redis's in more than prose, such as arguments or history. */
  const OWN_DOCS = new Set(
    [
      'append getrange substr setrange msetnx touch mset',
      'acl|list acl|users asking auth del hello info keys lastsave module|list randomkey readonly readwrite role scan',
      'unlink client|list client|kill client|unblock client|tracking client|caching client|getredir client|trackinginfo',
      'client|pause client|unpause cluster|countkeysinslot cluster|getkeysinslot cluster|links cluster|info',
      'cluster|nodes cluster|shards cluster|slots command|count command|docs command|getkeys command|getkeysandflags',
      'command|info command|list config|get config|set config|resetstat config|rewrite latency|graph latency|histogram',
      'latency|history memory|doctor memory|malloc-stats memory|purge memory|stats memory|usage object|encoding',
      'object|freq object|idletime object|refcount slowlog|get slowlog|len slowlog|reset',
    ]
      .join(' ')
      .split(' '),
  );

  /** Any node answers these for the whole cluster. A client that asked all shards would get each key several times. */
  const OF_WHOLE_CLUSTER = new Set(['keys', 'randomkey']);
  const ASK_ALL_SHARDS = '2\r\n$25\r\nrequest_policy:all_shards\r\n';

  test.each(REDIS_ROWS)('COMMAND INFO and DOCS of %s', (name) => {
    const replyTo = connection(protocol);
    for (const reply of recorded.rows) {
      const [line] = reply;
      if (!line.endsWith(` ${name}`) || (line.includes('DOCS') && OWN_DOCS.has(name))) continue;
      const ofRedis = reply[protocol - 1] as string;
      expect(withoutProse(replyTo(line))).toBe(
        OF_WHOLE_CLUSTER.has(name) ? ofRedis.replace(ASK_ALL_SHARDS, '1\r\n') : ofRedis,
      );
    }
  });
});
