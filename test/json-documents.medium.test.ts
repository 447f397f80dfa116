/** JSON documents meet the commands on keys, in each kind of database on three nodes. */
import { beforeEach, describe, expect, test } from 'vitest';
import { startCluster } from '../benchmarks/requests/work/cluster.ts';
import { connectIn } from './inline-client.ts';

const world = await startCluster(1, { consistentDatabases: '1' });
const send = connectIn(world, 0);
await send('KVD.DATABASE SET 2 CONSISTENT SHARDS 4');
await world.wait(10_000);
const say = (text) => send(...text.split('; ').map((command) => command.split(' ')));
const FAR = 40_000_000_000;

describe.each([0, 1, 2].flatMap((database) => [3, 100_000].map((bytes) => [database, bytes])))(
  'database %i, %i bytes',
  (database, bytes) => {
    const text = `{"2":1.0,"1":"${'x'.repeat(bytes)}"}`;
    beforeEach(() => say(`RESET; FLUSHALL; SELECT ${database}; JSON.SET k $ ${text}`));

    test('a document has a type of its own', async () => {
      expect(await say('SET s 1; TYPE k; MGET k; SCAN 0 COUNT 1000 TYPE ReJSON-RL; DBSIZE; EXISTS k')).toMatch(
        /^\+OK \+ReJSON-RL \*1 \$-1 \*2 0 \*1 k :2 :1$/,
      );
      const refused =
        'GET k,STRLEN k,APPEND k x,INCR k,SETRANGE k 0 x,SETBIT k 0 1,GETDEL k,GETEX k PERSIST,SET k x GET,PFADD k x,HGET k f,LPUSH k x,SORT k,JSON.GET s,JSON.SET s $ 1';
      for (const command of refused.split(','))
        expect(
          (await say(`${command}; ${command}; MULTI; ${command}; EXEC`)).match(/WRONGTYPE/g),
          command,
        ).toHaveLength(3);
      expect(await say('JSON.GET k; SET k x; TYPE k; GET k')).toBe(`${text} +OK +string x`);
    });

    test('changes keep the deadline, which then removes the document', async () => {
      expect(
        await say(`EXPIREAT k ${FAR}; JSON.NUMINCRBY k .2 1; JSON.SET k $ ${text}; EXPIRETIME k; PEXPIRE k 50`),
      ).toBe(`:1 2.0 +OK :${FAR} :1`);
      await world.wait(100);
      expect(await say('JSON.GET k; JSON.SET k $ 1; TTL k')).toBe('$-1 +OK :-1');
    });

    test('COPY, RENAME and MOVE keep the text and the deadline', async () => {
      const [copy, other] = [database === 0 ? '{k}2' : 'a', (database + 1) % 3];
      expect(
        await say(
          `EXPIREAT k ${FAR}; COPY k ${copy}; RENAME ${copy} {k}3; MOVE {k}3 ${other}; SELECT ${other}; EXPIRETIME {k}3; JSON.GET {k}3`,
        ),
      ).toBe(`:1 :1 +OK :1 +OK :${FAR} ${text}`);
    });

    test.each([2, 3])(
      'commands take keys of several slots in RESP%i, and a syntax error writes none',
      async (protocol) => {
        await say(`HELLO ${protocol}`);
        expect(
          await say('JSON.MSET a $ {"2":5} b $ {} b $ {"2":7}; JSON.MSET k $.2 6; MSETEX 2 s 1 t 2 EX 99; TTL t'),
        ).toBe('+OK +OK :1 :99');
        expect(await say('JSON.MSET a $.2 0 a $.missing.name 1')).toMatch(/^-ERR .*no parent object/);
        expect(await say('JSON.MSET a $.2 0 b $ {')).toMatch(/^-ERR key must be a string/);
        expect((await say('JSON.MGET a {k}none k s b $.2')).replaceAll('$-1', '_')).toBe('*5 [5] _ [6] _ [7]');
      },
    );

    test('scripts and rights apply', async () => {
      const script = (path) => send(['EVAL', `return { redis.call('json.numincrby', 'k', '${path}', 1) }`, 1, 'k']);
      expect([await script('.2'), await script('.1')]).toEqual([
        '*1 2.0',
        expect.stringMatching(/^-ERR Path does not/),
      ]);
      await say('ACL SETUSER u reset on >p %R~k +@json +@connection; AUTH u p');
      expect(await say('JSON.GET k .2; JSON.MGET k $.2; JSON.DEL k; JSON.MGET k a $')).toMatch(
        /^2.0 \*1 \[2.0\] -NOPERM.* -NOPERM/,
      );
    });
  },
);

test.each([0, 1, 2])('documents are evicted from database %i', async (database) => {
  await say(`RESET; FLUSHALL; SELECT ${database}; CONFIG SET maxmemory-policy allkeys-lru; CONFIG SET maxmemory 1mb`);
  for (let i = 0; i < 60; i++) expect(await say(`JSON.SET k${i} $ "${'x'.repeat(50_000)}"`)).toBe('+OK');
  await world.wait(15_000);
  expect(await say('DBSIZE')).toMatch(/^:[12]\d$/);
});
