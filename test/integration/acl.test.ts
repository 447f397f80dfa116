/** kvd's categories and key permissions against those of a real redis-server. */
import { createClient } from 'redis';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { RedisServer } from './support/redis-server.ts';
import { startSingleNode } from './support/single-node.ts';

let servers = [];
let clients = [];

beforeAll(async () => {
  servers = [await startSingleNode(), await RedisServer.start()];
  clients = await Promise.all(servers.map(({ port }) => createClient({ socket: { port }, RESP: 2 }).connect()));
});

afterAll(async () => {
  for (const client of clients) client.destroy();
  await Promise.all(servers.map((server) => server.stop()));
});

const askBoth = (...words) =>
  Promise.all(clients.map((client) => client.sendCommand(words).catch(({ message }) => message)));

async function sharedCommands() {
  const [ours, theirs] = await askBoth('COMMAND', 'LIST');
  return ours.filter((name) => theirs.includes(name));
}

test('every command that both have is in the same categories', async () => {
  const shared = await sharedCommands();
  const differences = [];
  for (const category of (await askBoth('ACL', 'CAT'))[1]) {
    const [ours, theirs] = await askBoth('ACL', 'CAT', category);
    const differing = shared.filter((name) => ours.includes(name) !== theirs.includes(name));
    differences.push(...differing.map((name) => `${name} ${ours.includes(name) ? '+' : '-'}@${category}`));
  }
  expect(differences).toEqual([]);
});

test('every command needs the same rights on each of its keys', async () => {
  const users = { reader: ['%R~k', '~1'], writer: ['%W~k', '~1'], neither: ['~1'] };
  for (const [name, keys] of Object.entries(users)) await askBoth('ACL', 'SETUSER', name, '+@all', ...keys);
  const lines = [
    'set k 1 get',
    'sort 1 store k',
    'sort 1 by w*',
    'sort_ro 1 get w*',
    'bitfield k get u8 0',
    'georadius 1 1 1 1 m store k',
  ].map((line) => line.split(' '));
  for (const name of (await sharedCommands()).filter((each) => !each.includes('|'))) {
    const [[, arity]] = (await askBoth('COMMAND', 'INFO', name))[1];
    // `1` is a key that all may use, and also serves as a count of keys.
    const ones = Array(Math.abs(arity) - 1).fill('1');
    lines.push(...ones.map((_, i) => [name, ...ones.with(i, 'k')]));
  }
  const differences = [];
  for (const line of lines) {
    for (const user of Object.keys(users)) {
      const [ours, theirs] = (await askBoth('ACL', 'DRYRUN', user, ...line)).map(
        (reply) => !/no permissions/.test(reply),
      );
      if (ours !== theirs) differences.push(`${user} ${ours ? 'may' : 'may not'} ${line.join(' ')}`);
    }
  }
  expect(lines.length).toBeGreaterThan(300);
  // Redis refuses these when they run.
  const patterns = ['sort 1 by w*', 'sort_ro 1 get w*'];
  // Redis 7.0 overlooks the key of a PFMERGE without sources.
  expect(differences).toEqual(
    [...patterns, 'pfmerge k'].flatMap((line) => Object.keys(users).map((user) => `${user} may not ${line}`)),
  );
});

test('the commands of pub/sub need the same rights on their channels', async () => {
  const users = { all: ['allchannels'], none: [], some: ['&news:*', '&one'], selected: ['&one', '(+publish &two)'] };
  const commands = ['subscribe', 'ssubscribe', 'psubscribe', 'unsubscribe', 'publish', 'spublish', 'pubsub numsub'];
  const [ours, theirs] = [[], []];
  for (const [user, rules] of Object.entries(users)) {
    await askBoth('ACL', 'SETUSER', user, '+@all', ...rules);
    for (const command of commands) {
      for (const channels of ['one one', 'one two', 'two one', 'news:a one', 'news:* one', 'news:a* one', '* one']) {
        const replies = await askBoth('ACL', 'DRYRUN', user, ...`${command} ${channels}`.split(' '));
        for (const [i, allowed] of [ours, theirs].entries())
          if (replies[i] === 'OK') allowed.push(`${user}: ${command} ${channels}`);
      }
    }
  }
  expect(ours).toEqual(theirs);
  expect(ours).toContain('some: psubscribe news:* one');
  expect(ours).not.toContain('some: psubscribe news:a* one');
});

test('the lines of ACL LIST, sent to the other server, make users with the same passwords and rights', async () => {
  const rules = ['on', '>secret', '~a:*', '%R~b:*', '&news', '+@read', '-keys', '+config|get', '(%W~c:* +set)'];
  await askBoth('ACL', 'SETUSER', 'app', ...rules);
  const lines = (await askBoth('ACL', 'LIST')).map((all) => all.find((line) => line.startsWith('user app ')));
  for (const [i, client] of clients.entries()) {
    await client.sendCommand(['ACL', 'SETUSER', 'copy', ...lines[1 - i].split(' ').slice(2)]);
  }
  const commands = [
    'get a:1',
    'get b:1',
    'get c:1',
    'set c:1 v',
    'set a:1 v',
    'keys *',
    'config get x',
    'config set x y',
  ];
  const allowed = [];
  for (const command of commands)
    allowed.push((await askBoth('ACL', 'DRYRUN', 'copy', ...command.split(' '))).map((reply) => reply === 'OK'));
  expect(allowed).toEqual([true, true, false, true, false, false, true, false].map((each) => [each, each]));
  expect(await askBoth('AUTH', 'copy', 'secret')).toEqual(['OK', 'OK']);
});
