/** What a transaction may hold with the default settings, beside commands on one slot. */
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { RawClient } from '../../../../../test/integration/support/raw-resp.ts';
import { startSingleNode } from '../../../../../test/integration/support/single-node.ts';

let node: Awaited<ReturnType<typeof startSingleNode>>;
let client: RawClient;

beforeAll(async () => {
  node = await startSingleNode();
  client = await RawClient.connect(node.port, 2);
});
beforeEach(() => say('FLUSHALL'));
afterAll(async () => {
  client.close();
  await node.stop();
});

/** The reply to the last command, each line end as a blank. */
async function say(commands: string): Promise<string> {
  const lines = commands.split(', ').map((line) => line.split(' ').map((word) => Buffer.from(word)));
  return String((await client.pipeline(lines)).at(-1))
    .replaceAll('\r\n', ' ')
    .trim();
}

it('plain writes and EXISTS may have keys of several slots', async () => {
  expect(await say('MULTI, SET a 1, MSET b 2 c 3, PING, EXPIRE b 90, EXEC')).toBe('*4 +OK +OK +PONG :1');
  expect(await say('MULTI, UNLINK a x, SETEX d 90 4, PERSIST b, DEL c, EXEC')).toBe('*4 :1 +OK :1 :1');
  expect(await say('MULTI, EXISTS a, EXISTS b c d, EXEC')).toBe('*2 :0 :2');
});

it.each([
  'SET b 1 NX',
  'SET b 1 GET',
  'EXPIRE b 9 GT',
  'INCR b',
  'GET b',
  'EXISTS b',
  'LPUSH b 1',
  'SET b 1, EVAL return 0',
])('with %s, a transaction across slots is refused and does nothing', async (commands) => {
  expect(await say(`MULTI, SET a 1, ${commands}, EXEC`)).toMatch(/^-CROSSSLOT/);
  expect(await say('DBSIZE')).toBe(':0');
});

it('JSON.MSET across slots takes only whole documents', async () => {
  expect(await say('JSON.MSET a $ {} b . {}')).toBe('+OK');
  expect(await say('JSON.MSET a $ 1 b $.x 1')).toMatch(/^-CROSSSLOT .* JSON.SET$/);
  expect(await say('JSON.GET a')).toBe('$2 {}');
});

it.each([
  ['MULTI, DBSIZE, SET a 1', 'DBSIZE runs after'],
  ['MULTI, KEYS *, SET a 1', 'KEYS runs after'],
  ['MULTI, SCAN 0, SET a 1', 'SCAN runs after'],
  ['MULTI, SET a 1, RANDOMKEY, EVAL return 1 a', 'RANDOMKEY runs after'],
  ['MULTI, CLUSTER COUNTKEYSINSLOT 15495, SET a 1', 'CLUSTER COUNTKEYSINSLOT runs after'],
  ['MULTI, CONFIG SET notify-keyspace-events KA, SET a 1', 'CONFIG SET runs after'],
  ['MULTI, SET a 1, SCRIPT FLUSH, EVALSHA 0 1 a', 'SCRIPT FLUSH runs after'],
  ['MULTI, SET a 1, SCRIPT EXISTS 0, EVAL return 1 a', 'SCRIPT EXISTS runs after'],
  ['MULTI, EVAL return 0, EVAL return 0', 'scripts that declare no keys'],
  ['WATCH a, MULTI, SET a 1, MOVE a 1', 'MOVE and COPY'],
])('%s is refused and does nothing', async (commands, why) => {
  expect(await say(`${commands}, EXEC`)).toContain(`-EXECABORT kvd: ${why}`);
  expect(await say('DBSIZE')).toBe(':0');
});

it('a command on all keys may follow the last write', async () => {
  expect(await say('MULTI, INFO nothing, SET a 1, DBSIZE, GET a, EXEC')).toBe('*4 $0  +OK :1 $1 1');
});
