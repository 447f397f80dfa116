/** Compares with Redis, for each command on keys, which keys it uses and whether a full database refuses it. */
import { delimiter } from 'node:path';
import { Redis } from 'ioredis';
import { describe, expect, onTestFinished, test } from 'vitest';
import { takesKeys } from '../../packages/node/src/database/command-traits.ts';
import { COMMAND_TABLE } from '../simulation/world/command-table.ts';
import { start } from '../simulation/scenarios/commands/cache-scenario.ts';
import { textOf } from '../simulation/workloads/kind.ts';
import { KEY_COMMANDS, KEY_SETUP } from './support/key-commands.ts';
import { RedisServer, redisServerVersion, referenceServer } from './support/redis-server.ts';

const PROGRAMS = [referenceServer().program, ...(process.env['OTHER_REDIS_SERVERS']?.split(delimiter) ?? [])];
const FORMS = {
  alone: (line) => [line],
  transaction: (line) => ['MULTI', line, 'EXEC'],
  script: (line, keys) => [`EVAL return(redis.pcall(unpack(ARGV))) ${keys.length} ${keys.join(' ')} ${line}`],
};
/** Redis 7.4 refuses these in a full database, and later releases do not. */
const FIELD_EXPIRY = /^hp?expire(at)?$/;

/** Each example in each form, with keys of its own. */
function trials(isTagged) {
  return KEY_COMMANDS.flatMap(({ name, line }, i) =>
    Object.entries(FORMS).map(([form, linesOf]) => {
      const [keys, setup] = [[], []];
      const filled = line.replace(/<([a-z]+)(\d?)>/g, (_, type, number) => {
        const key = isTagged ? `u{${form}${i}}${type}${number}` : `u${form}${i}${type}${number}`;
        keys.push(key);
        setup.push(...KEY_SETUP[type].map((each) => each.replace('<>', key)));
        return key;
      });
      const existing = keys.filter((key) => !key.endsWith('none'));
      return { name, title: `${line} (${form})`, keys: existing, setup, lines: linesOf(filled, keys) };
    }),
  );
}

/** Every use raises a key's counter in this Redis, so the test need not wait. */
async function startRedis(program) {
  const server = await RedisServer.start(
    '--maxmemory-policy volatile-lfu --lfu-log-factor 0 --lfu-decay-time 0'.split(' '),
    program,
  );
  const client = new Redis({ host: '127.0.0.1', port: server.port });
  const admin = client.duplicate();
  onTestFinished(() => {
    admin.disconnect();
    client.disconnect();
    return server.stop();
  });
  const send = (lines) => Promise.all(lines.map((line) => client.call(...line.split(' ')).then(String, String)));
  return Object.assign(send, { configure: (name, value) => admin.config('SET', name, value) });
}

const isUnsupported = (replies) => /unknown (redis )?command|not allowed (with|from)|CROSSSLOT/i.test(replies.join());

test('there is an example of each command on keys', () => {
  const names = COMMAND_TABLE.specs.flatMap((spec) =>
    (spec.subcommands ?? [spec])
      .filter(takesKeys)
      .map(({ name }) => (spec.subcommands ? `${spec.name}|${name}` : name)),
  );
  const missing = names.filter((name) => !KEY_COMMANDS.some((each) => each.name === name));
  expect(missing.filter((name) => !/^(kvd\.|eval|fcall|move$|watch$|s(un)?subscribe|spublish)/.test(name))).toEqual([]);
});

describe.each(PROGRAMS.filter((program) => redisServerVersion(program)))('as in %s', (program) => {
  describe.each([
    ['one slot', 2, true, {}],
    ['several slots', 2, false, { nodes: 5 }],
    ['one shard', 1, false, {}],
    ['several shards', 1, false, { shards: 8 }],
  ])('with keys in %s', (_, database, isTagged, settings) => {
    const prepare = async (bytes, policy) => {
      const [redis, all] = [await startRedis(program), trials(isTagged)];
      const { scenario, open, limit } = await start(database, settings);
      const kvd = async (lines) => (await open(lines)).map(textOf);
      for (const send of [redis, kvd]) await send(all.flatMap(({ setup }) => setup));
      await limit(bytes, policy);
      await scenario.wait(20_000);
      return { scenario, redis, kvd, all };
    };

    test('commands use the same keys', async () => {
      const { scenario, redis, kvd, all } = await prepare(0, 'allkeys-lru');
      const differences = [];
      for (const { title, keys, lines } of all) {
        const counters = () => redis(keys.map((key) => `OBJECT FREQ ${key}`));
        const before = await counters();
        if (isUnsupported([await redis(lines), await kvd(lines)])) continue;
        await scenario.wait(100);
        const [after, idle] = [await counters(), await kvd(keys.map((key) => `OBJECT IDLETIME ${key}`))];
        for (const [i, key] of keys.entries())
          if (after[i] !== 'null' && (after[i] !== before[i]) !== Number(idle[i]) < 10)
            differences.push(`${title}: ${key} is idle for ${idle[i]} s`);
      }
      expect(differences).toEqual([]);
    });

    test('a full database refuses the same commands', async () => {
      const { redis, kvd, all } = await prepare(1, 'noeviction');
      const differences = [];
      for (const { name, title, lines } of all) {
        // A full Redis queues no command at all, so it becomes full just before EXEC.
        await redis.configure('maxmemory', '0');
        const queued = await redis(lines.slice(0, -1));
        await redis.configure('maxmemory', '1');
        const [expected, found] = [await redis(lines.slice(-1)), await kvd(lines)];
        const isRefused = expected.join().includes('OOM') && !FIELD_EXPIRY.test(name);
        if (!isUnsupported([queued, expected, found]) && found.join().includes('OOM') !== isRefused)
          differences.push(`${title}: ${found}`);
      }
      expect(differences).toEqual([]);
    });
  });
});
