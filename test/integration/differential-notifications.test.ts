/** The same random commands go to redis-server and to one node, and both must publish the same keyspace events. */
import { Redis } from 'ioredis';
import { describe, expect, onTestFinished, test } from 'vitest';
import { sized } from '../size.ts';
import { COLLECTION_COMMANDS } from './support/collection-commands.ts';
import { CommandGenerator } from './support/command-generator.ts';
import { RawClient } from './support/raw-resp.ts';
import { RedisServer, referenceServer } from './support/redis-server.ts';
import { KINDS, startSingleNode } from './support/single-node.ts';
import { hasChangedSince70, streamCommands } from './support/stream-commands.ts';

const COMMANDS = sized({ full: 3000, short: 1000 });
const SEED = Number(process.env['KVD_DIFFERENTIAL_SEED'] ?? 20_261_230);
const reference = referenceServer();

function generated(commands?) {
  const generator = new CommandGenerator(SEED, Date.now(), commands);
  return () => [generator.next().words];
}

/** Returns a function that runs commands, and resolves with their events. */
async function observe(server) {
  const [client, subscriber] = [await RawClient.connect(server.port, 2), new Redis(server.port, '127.0.0.1')];
  onTestFinished(async () => {
    client.close();
    subscriber.disconnect();
    await server.stop();
  });
  const events = [];
  subscriber.on('pmessage', (_, channel, key) => events.push(`${channel.split(':')[1]} ${key}`));
  await subscriber.psubscribe('*');
  await client.pipeline([['CONFIG', 'SET', 'notify-keyspace-events', 'Eg$lshztn']]);
  return async (commands) => {
    await client.pipeline(commands);
    await subscriber.ping();
    // Keys of different slots are written side by side, and a repeated key only once.
    return /^(mset|del|unlink)$/i.test(commands[0][0]) ? [...new Set(events.splice(0))].sort() : events.splice(0);
  };
}

describe.runIf(reference.isPresent).each(KINDS)('a %s database', (_, settings) => {
  test.each([
    ['strings', generated()],
    ['collections', generated(COLLECTION_COMMANDS)],
    ['streams', streamCommands(SEED)],
  ])('publishes the events of redis-server for %s', async (_, next) => {
    const sides = [
      await observe(await RedisServer.start([], reference.program)),
      await observe(await startSingleNode(settings)),
    ];
    const differences = new Map();
    let count = 0;
    for (let i = 0; i < COMMANDS; i++) {
      const commands = next().filter((words) => reference.is74 || !hasChangedSince70(words));
      if (commands.length === 0) continue;
      const [theirs, ours] = await Promise.all(sides.map((run) => run(commands)));
      count += theirs.length;
      const name = String(commands[0][0]).toUpperCase();
      if (`${theirs}` !== `${ours}`) differences.set(name, `${commands.flat().join(' ')}: [${ours}] for [${theirs}]`);
    }
    expect([...differences.values()]).toEqual([]);
    expect(count).toBeGreaterThan(COMMANDS / 20);
  });
});
