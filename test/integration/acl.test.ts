/** kvd's categories and key permissions against those of every installed Redis and Valkey. */
import * as fc from 'fast-check';
import { createClient } from 'redis';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { SERVER_PROGRAMS } from './support/migration.ts';
import { RedisServer, redisServerVersion } from './support/redis-server.ts';
import { startSingleNode } from './support/single-node.ts';

describe.each(SERVER_PROGRAMS.filter(({ isInstalled }) => isInstalled))('beside $program', ({ program }) => {
  const version = / v=(\d+\.\d+)/.exec(redisServerVersion(program))[1];
  let servers = [];
  let clients = [];

  beforeAll(async () => {
    servers = [await startSingleNode(), await RedisServer.start([], program)];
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
    expect(differences).toEqual(version === '7.0' ? ['wait +@blocking'] : []);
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
    // Redis refuses these patterns of SORT when it runs, and some versions overlook the key of a PFMERGE without sources.
    // Unlike Redis, Valkey lets a reader run HGETEX without options.
    expect(differences.filter((line) => !/may not (?:sort.* w\*|pfmerge k|hgetex k.*)$/.test(line))).toEqual([]);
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
    await askBoth('RESET');
  });

  test('a rule may name each of its commands and categories', async () => {
    const [commands, categories] = [(await askBoth('COMMAND', 'LIST'))[1], (await askBoth('ACL', 'CAT'))[1]];
    for (const name of [...commands, ...categories.map((category) => `@${category}`)])
      expect((await askBoth('ACL', 'SETUSER', 'named', '+@all', `-${name}`))[0]).toBe('OK');
  });

  test('random users load from its ACL LIST, and may run the same commands', async () => {
    const [ours, theirs] = clients;
    const names =
      '@all @read @write @admin @dangerous @slow @connection get debug save client client|kill cluster|meet';
    const others = '~* ~1 %R~1 %W~? ~x &* &1 +select|1 +get|1 +get|2 +debug|sleep db=0 db=1,2 resetdbs alldbs';
    const right = fc.constantFrom(
      ...names.split(' ').flatMap((name) => [`+${name}`, `-${name}`]),
      ...others.split(' '),
    );
    const selector = fc.array(right).map((rights) => `(${rights.join(' ')})`);
    const infos = await ours.sendCommand(['COMMAND', 'INFO', ...(await sharedCommands())]);
    const lines = infos
      .filter((info) => info[9].length === 0)
      .map(([name, arity]) => [...name.split('|'), ...Array(9).fill('1')].slice(0, Math.abs(arity)));
    let allowed = 0;
    for (const rules of await fc.sample(fc.tuple(fc.array(right, { minLength: 8 }), selector), {
      seed: 1,
      numRuns: 30,
    })) {
      // Not every server has every rule.
      for (const rule of ['reset', ...rules.flat()])
        await theirs.sendCommand(['ACL', 'SETUSER', 'random', rule]).catch(() => {});
      const listed = (await theirs.sendCommand(['ACL', 'LIST'])).filter((line) =>
        /^user (?:random|default) /.test(line),
      );
      for (const [, name, ...rest] of listed.map((line) => line.split(' ')))
        await ours.sendCommand(['ACL', 'SETUSER', name, 'reset', ...rest]);
      const replies = await Promise.all(lines.map((line) => askBoth('ACL', 'DRYRUN', 'random', ...line)));
      const onlyAt = (at) =>
        lines.filter((_, i) => replies[i][at] === 'OK' && replies[i][1 - at] !== 'OK').map((line) => line.join(' '));
      expect(onlyAt(0), listed[1]).toEqual([]);
      // Valkey does not check the database of COPY and of the keys of a slot.
      expect(
        onlyAt(1).filter((line) => !/^pfmerge|^copy|keysinslot/.test(line)),
        listed[1],
      ).toEqual([]);
      allowed += replies.filter(([reply]) => reply === 'OK').length;
    }
    expect(allowed).toBeGreaterThan(1000);
  });

  test.runIf(version === '7.4')('replies and the log are the same', async () => {
    const rules = `~a ~* &a &*, %R~a ~b %W~a &c, +client|id -client +get|a -get, >a >b >a, +get|a|b, +config|get|a,
    +config|foo, -get|a, +get|, %~a, %RR~a, (+get, (+foo), (), on nopass +@all -debug (~a +get), +mget ~a (+mget ~a ~b)`;
    const commands = `acl dryrun v mget a b c, acl cat FOO, acl cat a b, acl log x, acl log -1, acl genpass 0, acl dryrun v FOO,
    acl dryrun v get, acl deluser v v, client kill user v, acl log reset, acl setuser u on >p ~a &c +@all -hget, auth u p,
    acl whoami, get b, get b, publish b b, hget a b, multi, get b, exec, auth u x, hello 2 auth u x`;
    const lines = rules.split(/,\s+/).flatMap((each) => [`acl setuser v reset ${each}`, 'acl getuser v']);
    for (const line of [...lines, ...commands.split(/,\s+/)]) {
      const [ours, theirs] = await askBoth(...line.split(' '));
      expect(ours, line).toEqual(theirs);
    }
    const [ours, theirs] = (await askBoth('ACL', 'LOG')).map((log) =>
      log.map((entry) => [...entry.slice(0, 10), entry[13].replace(/(?<!cmd|user)=\S*/g, '')]),
    );
    expect(ours).toEqual(theirs);
    const listed = (await askBoth('ACL', 'LIST')).map((all) => all.filter((line) => /^user (?:u|default) /.test(line)));
    expect(listed[0]).toEqual(listed[1]);
  });
});
