/** KVD.LOAD on whole nodes. Keys begin with u: see key-names.ts. */
import { encodeLoadedKey, slotOf } from '@kvd/node/internal';
import { expect, test } from 'vitest';
import { kindOf } from '../../../../packages/node/src/database/database.ts';
import { textOf } from '../../workloads/kind.ts';
import { DatabaseScenario } from '../consistent/database-scenario.ts';

const SLOT = slotOf(Buffer.from('t'));
const LATER = 4e12;
const element = (name, value, more = {}) => ({ name: Buffer.from(name), value: Buffer.from(value), ...more });
const keyOf = (name, type, elements, expiresAtMs?) => ({
  database: 0,
  key: Buffer.from(name),
  type,
  elements,
  expiresAtMs,
});
const stringOf = (name, value, expiresAtMs?) => keyOf(name, 'string', [element('', value)], expiresAtMs);
const loadOf = (keys) => ['KVD.LOAD', 'KEYS', `${SLOT}`, Buffer.concat(keys.map(encodeLoadedKey))];
const everyType = (prefix) => [
  stringOf(`${prefix}e`, 'v', LATER),
  keyOf(`${prefix}h`, 'hash', [element('b', '2', { expiresAtMs: LATER }), element('a', '1')], LATER + 1),
  keyOf(`${prefix}l`, 'list', [element('', 'y'), element('', 'x'), element('', 'y')]),
  stringOf(`${prefix}n`, '500'),
  keyOf(`${prefix}s`, 'set', [element('b', ''), element('', '')]),
  keyOf(`${prefix}z`, 'zset', [element('a', '', { score: 1.5 }), element('b', '', { score: -Infinity })]),
];
const WRITES = `SET #e v PXAT ${LATER}|HSET #h b 2 a 1|HPEXPIREAT #h ${LATER} FIELDS 1 b|PEXPIREAT #h ${LATER + 1}|RPUSH #l y x y|SET #n 500|SADD #s  b|ZADD #z 1.5 a -inf b`;
const READS =
  'MGET #e #n|PEXPIRETIME #e|HGETALL #h|HLEN #h|PEXPIRETIME #h|HPEXPIRETIME #h FIELDS 2 a b|LRANGE #l 0 -1|LLEN #l|SMEMBERS #s|ZRANGE #z 0 -1 WITHSCORES|ZRANK #z a';
const CHANGES = 'INCR #n|PERSIST #e|HINCRBY #h a 1|HDEL #h b|LINSERT #l AFTER x w|LPOP #l|DEL #s|SADD #s c|ZADD #z 2 b';

async function start() {
  const scenario = new DatabaseScenario({ mode: 'sloppy', datacenters: undefined, consistent: false });
  await scenario.boot();
  await scenario.wait(3000);
  const row = scenario.machine(0).node.services.ring().row(SLOT);
  const owners = row.map((id) => scenario.cluster.machines.find((machine) => machine.id === id));
  const begin = (commands, machine = owners[1]) => {
    const socket = scenario.open(machine);
    socket.send(...commands);
    return socket.received;
  };
  const send = async (commands, machine?) => {
    const replies = begin(commands, machine);
    await scenario.until(() => replies.length >= commands.length);
    return replies;
  };
  const say = async (lines, prefix = 'u{t}', machine?) => {
    const commands = lines
      .replaceAll('#', prefix)
      .split('|')
      .map((line) => line.split(' '));
    return (await send(commands, machine)).map((reply) => reply?.text ?? textOf(reply));
  };
  const held = () => owners.map(({ node }) => kindOf(node.services).keysHeld().keys);
  return { scenario, owners, begin, send, say, held };
}

test('loaded keys behave like written ones, after a power cut and at another coordinator', async () => {
  const { scenario, owners, send, say, held } = await start();
  await say(WRITES, 'u{t}w');
  expect(await send([loadOf(everyType('u{t}'))])).toEqual([[]]);
  expect(held()).toEqual([12, 12, 12]);
  expect(await say(READS)).toEqual(await say(READS, 'u{t}w'));
  scenario.kill(...owners);
  for (const machine of owners.slice(1)) await scenario.restart(machine);
  await scenario.wait(10_000);
  const replies = await say(`${READS}|${CHANGES}|${READS}`);
  expect(replies).toEqual(await say(`${READS}|${CHANGES}|${READS}`, 'u{t}w'));
  expect(replies).toContain('501');
  await scenario.restart(owners[0]);
  await scenario.heal();
});

test('it skips keys that exist, were deleted or are invalid, and the others expire', async () => {
  const { scenario, owners, send, say, held } = await start();
  await say('HSET #h own 1|SET #n 1|DEL #n');
  const soon = owners[0].node.services.nowMs() + 2000;
  const more = [
    stringOf('u{t}z1', 'v', 5),
    keyOf('u{t}z2', 'set', [element('a', ''), element('a', '')]),
    stringOf('u{t}z3', 'v', Math.ceil(soon)),
  ];
  expect(await send([loadOf([...everyType('u{t}'), ...more])])).toEqual([[1, 3, 6, 7]]);
  expect(await say('HGETALL #h|EXISTS #n #z1 #z2|DBSIZE')).toEqual(['own,1', '0', '6']);
  await scenario.wait(10_000);
  expect(held()).toEqual([5, 5, 5]);
});

test('a write that races with the load comes wholly before or after it', async () => {
  const { scenario, owners, begin, say } = await start();
  const seen = new Set();
  for (let i = 10; i < 70; i++) {
    const prefix = `u{t}${i}`;
    const load = begin([loadOf(everyType(prefix))], owners[0]);
    await scenario.wait(1.13 ** (i - 10) / 10);
    const [count] = await say('INCR #n|HSET #h own 1', prefix, owners[0]);
    await scenario.until(() => load.length > 0);
    expect(count).toBe(load[0].includes(3) ? '1' : '501');
    expect(await say('KVD.WITH R 3 GET #n|KVD.WITH R 3 HGETALL #h', prefix)).toEqual([
      count,
      load[0].includes(1) ? 'own,1' : 'a,1,b,2,own,1',
    ]);
    seen.add(count);
  }
  expect(seen.size).toBe(2);
  await scenario.heal();
});

test.each([0, 2])('a crash of owner %i leaves a page on all owners or on none', async (position) => {
  const { scenario, owners, begin, say, held } = await start();
  await say(WRITES, 'u{t}w');
  const [whole, absent] = [await say(READS, 'u{t}w'), await say(READS, 'u{t}none')];
  let pages = 1;
  for (let i = 10; i < 22; i++) {
    const load = begin([loadOf(everyType(`u{t}${i}`))]);
    await scenario.wait(1.6 ** (i - 10));
    await scenario.restart(owners[position]);
    await scenario.until(() => load.length > 0);
    await scenario.heal();
    await scenario.wait(3000);
    const found = await say(READS, `u{t}${i}`);
    const possible = Array.isArray(load[0])
      ? [whole]
      : load[0].text.startsWith('UNCERTAIN')
        ? [whole, absent]
        : [absent];
    expect(possible).toContainEqual(found);
    pages += Number(found[0] === whole[0]);
    expect(held()).toEqual(owners.map(() => 6 * pages));
  }
  expect(pages).toBeGreaterThan(2);
});

test('it wakes blocked clients, and invalidates cached misses', async () => {
  const { scenario, owners, begin, send } = await start();
  const tracked = scenario.open(owners[1]);
  tracked.session.protocol = 3;
  tracked.send(['CLIENT', 'TRACKING', 'ON']);
  await scenario.wait(500);
  tracked.send(['GET', 'u{t}n']);
  await scenario.wait(500);
  await send([loadOf(everyType('u{t}'))]);
  await scenario.wait(200);
  expect(textOf(tracked.received.at(-1).items)).toBe('invalidate,u{t}n');
  const blocked = begin([['BLPOP', 'u{t}2l', '0']], owners[2]);
  await scenario.wait(100);
  await send([loadOf(everyType('u{t}2'))]);
  await scenario.wait(200);
  expect(textOf(blocked)).toBe('u{t}2l,y');
});

test('what it cannot load is refused, and nothing is stored', async () => {
  const { scenario, owners, send, say, held } = await start();
  const keys = everyType('u{t}');
  const refusalOf = async (...commands) => JSON.stringify((await send(commands)).at(-1));
  expect(await refusalOf(loadOf(keys.toReversed()))).toMatch(/ERR kvd: the keys are not in order/);
  expect(await refusalOf(['KVD.LOAD', 'KEYS', '0', 'text'])).toMatch(/ERR /);
  expect(await refusalOf(loadOf([stringOf('u{b}', 'v'), ...keys]))).toMatch(/different owners/);
  expect(await say('KVD.DATABASE LIMIT 1 MAXBYTES 1000')).toEqual([expect.stringContaining('OK')]);
  expect(await refusalOf(loadOf([{ ...keys[0], database: 1 }]))).toMatch(/has a size limit/);
  await say('ACL SETUSER app on >pw ~app:* +@all');
  expect(await refusalOf(['AUTH', 'app', 'pw'], loadOf(keys))).toMatch(/NOPERM/);
  scenario.isolate(owners[2]);
  await scenario.wait(10_000);
  expect(await refusalOf(loadOf(keys))).toMatch(/cannot be reached/);
  expect(held()).toEqual([0, 0, 0]);
});
