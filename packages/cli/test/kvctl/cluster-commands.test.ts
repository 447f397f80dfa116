import { clusterIdOf } from '@kvd/node/internal';
import { expect, test } from 'vitest';
import { bulk, resp3 } from './resp-server.ts';
import { runAlone, runKvctl } from './run-kvctl.ts';

const member = { host: 'h', state: 'alive', health: 'OK', suspectedBy: [], reachable: true };
const members = bulk(
  JSON.stringify([
    { ...member, id: 'node-1', port: 1 },
    { ...member, id: 'node-2', port: 2, reachable: false, datacenter: 'us' },
  ]),
);
/** With direct ports, which KVD.MEMBERS does not show. */
const [first, second] = [1, 2].map((i) => ({ id: clusterIdOf(`node-${i}`), ip: 'h', port: 7400 + i }));
const shards = resp3([
  { slots: [12_288, 16_383], nodes: [second] },
  { slots: [0, 12_287], nodes: [first, second] },
]);

test('ring shows the share of each member, and its runs when asked', async () => {
  const answers = { 'KVD.MEMBERS': members, 'KVD.CLUSTER RING': shards };
  const { output } = await runKvctl(answers, 'ring', '--runs');
  expect(output).toEqual([
    '16384 slots in 2 runs, 2 members',
    'MEMBER  FIRST OWNER OF  KEEPS',
    `node-1  12288 (75.0 %)  12288 (75.0 %)   ${'█'.repeat(30)}`,
    `node-2  4096 (25.0 %)   16384 (100.0 %)  ${'█'.repeat(10)}`,
    'SLOTS        OWNERS',
    '0-12287      node-1, node-2',
    '12288-16383  node-2',
  ]);
  const json = JSON.parse((await runKvctl(answers, 'ring', '--json')).output[0] ?? '');
  expect(json.members[1]).toEqual({ id: 'node-2', primary: 4096, kept: 16_384 });
});

test('hints are told by target, with whether it is back', async () => {
  const stats = bulk(JSON.stringify({ hintsPending: { 'node-2': 7, 'node-9': 9, 'node-3': 0, '@us': 5 } }));
  const { exitCode, output } = await runKvctl({ 'KVD.STATS': stats, 'KVD.MEMBERS': members }, 'hints');
  expect([exitCode, output]).toEqual([
    0,
    [
      'TARGET          SLOTS WITH HINTS  MEMBER',
      'node-9          9                 no member',
      'node-2          7                 not reachable',
      'data centre us  5                 not reachable',
    ],
  ]);
  const none = await runKvctl({ 'KVD.STATS': bulk('{"hintsPending":{}}') }, 'hints');
  expect(none.output).toEqual(['this node keeps no hints']);
});

const keyspace = { n: 3, r: 2, w: 2, pr: 0, pw: 0, dw: 0, mode: 'sloppy', durability: 'sync', timeout: 5000 };
const ofAll = { prefix: '', version: 0, ...keyspace, rule: 'siblings', set: [] };
const ofCache = { prefix: 'cache:', version: 2, ...keyspace, r: 1, w: 1, rule: 'lww', set: ['r', 'w', 'rule'] };

test('keyspaces are listed as a table, or one of them is shown', async () => {
  const { output } = await runKvctl({ 'KVD.KEYSPACE LIST': resp3([ofAll, ofCache]) }, 'keyspace', 'list');
  expect(output).toEqual([
    'PREFIX     N/R/W  PR/PW/DW  MODE    DURABILITY  DECISIONS  TIMEOUT  RULE      SET',
    '(default)  3/2/2  0/0/0     sloppy  sync        exact      5000 ms  siblings  -',
    'cache:     3/1/1  0/0/0     sloppy  sync        local      5000 ms  lww       r w rule',
  ]);
  const shown = { 'KVD.KEYSPACE SHOW cache:1': resp3(ofCache) };
  expect((await runKvctl(shown, 'keyspace', 'show', 'cache:1')).output).toEqual([
    'keyspace    cache:',
    'replicas    N=3 R=1 W=1 PR=0 PW=0 DW=0, sloppy',
    'durability  sync',
    'decisions   local',
    'timeout     5000 ms',
    'rule        lww',
    'set         r w rule (version 2)',
  ]);
  const json = JSON.parse((await runKvctl(shown, 'keyspace', 'show', 'cache:1', '--json')).output[0] ?? '');
  expect(json).toMatchObject({ prefix: 'cache:', r: 1, timeoutMs: 5000, rule: 'lww' });
});

test('keyspace set and unset say in the words of the grammar what is to hold, and how far it has come', async () => {
  const all = resp3({ version: 1, members: 3, holders: ['n1', 'n2', 'n3'], missing: [] });
  const some = resp3({ version: 1, members: 3, holders: ['n1', 'n2'], missing: ['n3'] });
  const answers = {
    'KVD.KEYSPACE SET PREFIX cache: N 3 R 1 PR 0 TIMEOUT 2000 SLOPPY DURABILITY os RULE lww': all,
    'KVD.KEYSPACE SET DEFAULT STRICT PRESET quorum': some,
    'KVD.KEYSPACE UNSET PREFIX cache:': all,
  };
  const words = '--n 3 --r 1 --pr 0 --request-timeout 2s --sloppy --durability os --rule lww'.split(' ');
  expect((await runKvctl(answers, 'keyspace', 'set', 'cache:', ...words)).output).toEqual(['3 of 3 members hold it']);
  const partly = await runKvctl(answers, 'keyspace', 'set', '--default', '--strict', '--preset', 'quorum');
  expect([partly.exitCode, partly.output]).toEqual([0, ['2 of 3 members hold it; n3 will, once in reach']]);
  const local = { 'KVD.KEYSPACE SET PREFIX hits: DECISIONS local': all };
  expect((await runKvctl(local, 'keyspace', 'set', 'hits:', '--decisions', 'local')).exitCode).toBe(0);
  const apart = { 'KVD.KEYSPACE SET PREFIX eu: N eu=3,us=1 W 2': all };
  expect((await runKvctl(apart, 'keyspace', 'set', 'eu:', '--n', 'eu=3,us=1', '--w', '2')).exitCode).toBe(0);
  expect((await runKvctl(answers, 'keyspace', 'unset', 'cache:')).exitCode).toBe(0);
});

test.each([
  [['set', 'cache:'], 'at least one setting'],
  [['set', '--r', '1'], 'a prefix or --default'],
  [['set', 'cache:', '--default', '--r', '1'], 'a prefix or --default'],
  [['set', '', '--r', '1'], 'a prefix or --default'],
  [['set', 'cache:', '--r', 'one'], "r is 'one' (from the flag --r)"],
  [['set', 'cache:', '--n', 'eu=3,us'], 'eu=3,us=2 by data centre'],
  [['set', 'cache:', '--rule', 'newest'], 'siblings, lww'],
  [['unset', 'cache:', '--r', '1'], 'takes no settings'],
  [['show'], 'a key'],
  [['list', 'cache:'], 'takes nothing'],
  [['drop', 'cache:'], 'list, show, set, unset'],
])('keyspace %j is wrong usage, and no node is asked', async (words, message) => {
  const { exitCode, errors } = await runKvctl({}, 'keyspace', ...words);
  expect([exitCode, errors[0]]).toEqual([2, expect.stringContaining(message)]);
});

test('the environment names node and password, and a flag wins', async () => {
  const refused = await runAlone({ KVCTL_PORT: 'x' }, 'members');
  expect(refused).toMatchObject({ exitCode: 2, errors: [expect.stringContaining("port is 'x' (from KVCTL_PORT)")] });
  expect((await runAlone({ KVCTL_PORT: 'x' }, '-p', '1', 'members')).exitCode).toBe(4);
  const mistyped = await runAlone({ KVCTL_HSOT: 'x' }, 'members');
  expect(mistyped).toMatchObject({ exitCode: 2, errors: [expect.stringContaining('did you mean KVCTL_HOST?')] });
});

test('the password is given with the first words of a connection', async () => {
  const asked = 'HELLO 3 AUTH default secret';
  const wrong = '-WRONGPASS invalid username-password pair or user is disabled.\r\n';
  const { exitCode, errors } = await runKvctl({ [asked]: wrong }, '--password', 'secret', 'members');
  expect([exitCode, errors[0]]).toEqual([1, expect.stringContaining('KVCTL_PASSWORD gives the password')]);
});

test('every command has help with examples', async () => {
  const { output } = await runAlone({}, '--help');
  const names = [...(output[0] ?? '').matchAll(/^ {2}([a-z]+)[ |]/gm)].map(([, name]) => name ?? '');
  expect(names).toEqual(
    expect.arrayContaining(['get', 'put', 'del', 'scan', 'locate', 'explain', 'status', 'members', 'ring', 'hints']),
  );
  expect(names).toHaveLength(25);
  for (const name of names.filter((name) => name !== 'help')) {
    const help = await runAlone({}, name, '--help');
    expect([help.exitCode, help.output.join('\n')]).toEqual([0, expect.stringContaining(`kvctl ${name}`)]);
    expect(help.output.join('\n')).toContain('Examples:');
  }
});

test('the preview of force says what each consistent database loses', async () => {
  const consistent = ['abc', 'acd', 'cde'].map((voters, database) => ({ database, voters: [...voters] }));
  const forced = { isForced: false, staying: [...'ab'], lost: [...'cde'], slotsLost: 0, consistent };
  const { output } = await runKvctl({ 'KVD.CLUSTER FORCE': bulk(JSON.stringify(forced)) }, 'cluster', 'force');
  expect(output.filter((line) => line.includes('consistent'))).toEqual([
    expect.stringMatching(/database 0 .* loses no write/),
    expect.stringMatching(/database 1 .* fencing tokens/),
    expect.stringMatching(/database 2 loses all .* --empty/),
  ]);
});
