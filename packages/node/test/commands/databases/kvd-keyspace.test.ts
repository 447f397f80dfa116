import { beforeEach, describe, expect, test } from 'vitest';
import { execute } from '../../execute.ts';
import { encodeReply } from '../../../../redis/src/resp/encoder.ts';
import type { RespValue } from '../../../../redis/src/resp/value.ts';
import { Session } from '../../../src/sessions/session.ts';
import { plain } from '../../client.ts';
import { MemoryServices } from '../../fakes/memory-services.ts';

let services: MemoryServices;
let session: Session;

beforeEach(() => {
  services = new MemoryServices();
  session = new Session();
});

function reply(words: string): RespValue {
  const replies: RespValue[] = [];
  const args = words.split(' ').map((word) => Buffer.from(word));
  execute(services, session, args, (value) => replies.push(value));
  expect(replies).toHaveLength(1);
  return replies[0] as RespValue;
}

function run(words: string): ReturnType<typeof plain> {
  const told = plain(reply(words));
  return typeof told === 'string' ? told.replace(/^Error: /, '') : told;
}

/** Of the last request that the words make: what it asks for. */
function asked(words: string): string {
  services.hold = true;
  execute(
    services,
    session,
    words.split(' ').map((word) => Buffer.from(word)),
    () => {},
  );
  const { n, r, w, durability } = services.requests.at(-1)?.consistency ?? { n: 0, r: 0, w: 0, durability: '' };
  services.releaseAll();
  services.hold = false;
  return `${n}/${r}/${w} ${durability}`;
}

const DEFAULTS = {
  prefix: '',
  version: 0,
  n: 3,
  r: 2,
  w: 2,
  pr: 0,
  pw: 0,
  dw: 0,
  mode: 'sloppy',
  durability: 'sync',
  timeout: 5000,
  rule: 'siblings',
  set: [],
};

describe('KVD.KEYSPACE', () => {
  test('lists the default keyspace where nothing is set, as the node is configured', () => {
    expect(run('KVD.KEYSPACE LIST')).toEqual([DEFAULTS]);
    expect(run('KVD.KEYSPACE SHOW some:key')).toEqual(DEFAULTS);
  });

  test('sets what is named, keeps what was set, and says who has heard of it', () => {
    services.unreachable.add('n3');
    const first = { version: 1, members: 3, holders: ['n1', 'n2'], missing: ['n3'] };
    expect(run('KVD.KEYSPACE SET PREFIX cache: R 1 W 1 DURABILITY os')).toEqual(first);
    expect(run('kvd.keyspace set prefix cache: rule lww timeout 250')).toEqual({ ...first, version: 2 });
    const cache = {
      ...DEFAULTS,
      prefix: 'cache:',
      version: 2,
      r: 1,
      w: 1,
      durability: 'os',
      timeout: 250,
      rule: 'lww',
    };
    expect(run('KVD.KEYSPACE SHOW cache:x')).toMatchObject({ ...cache, set: expect.arrayContaining(['r', 'timeout']) });
    expect(run('KVD.KEYSPACE LIST')).toHaveLength(2);
    expect(run('KVD.KEYSPACE SHOW other')).toEqual(DEFAULTS);
    expect(run('KVD.KEYSPACE UNSET PREFIX cache:')).toMatchObject({ version: 3 });
    expect(run('KVD.KEYSPACE SHOW cache:x')).toEqual(DEFAULTS);
    expect(run('KVD.KEYSPACE UNSET PREFIX cache:')).toBe('ERR kvd: nothing is set for this prefix');
  });

  test('holds for every command on a key, each key of several by its own; KVD.WITH and the session are above it', () => {
    run('KVD.KEYSPACE SET PREFIX a: R 1 W 1');
    run('KVD.KEYSPACE SET DEFAULT R 3 DURABILITY memory');
    for (const command of [
      'GET',
      'STRLEN',
      'TTL',
      'TYPE',
      'KVD.GET',
      'KVD.SIBLINGS',
      'GETDEL',
      'DEL',
      'EXISTS',
      'INCR',
    ]) {
      expect([command, asked(`${command} a:k`)]).toEqual([command, '3/1/1 memory']);
      expect([command, asked(`${command} b:k`)]).toEqual([command, '3/3/2 memory']);
    }
    for (const command of [
      'SET a:k v',
      'APPEND a:k v',
      'KVD.PUT a:k v',
      'EXPIRE a:k 10',
      'MSET b:k v a:k v',
      'MGET b:k a:k',
    ]) {
      expect([command, asked(command)]).toEqual([command, '3/1/1 memory']);
    }
    expect(asked('KVD.WITH W 2 DURABILITY sync SET a:k v')).toBe('3/1/2 sync');
    run('KVD.SESSION R 2 DURABILITY os');
    expect(asked('GET a:k')).toBe('3/2/1 os');
    expect(run('KVD.SESSION')).toMatchObject({ r: 2, durability: 'os', set: ['r', 'durability'] });
    run('KVD.KEYSPACE UNSET PREFIX a:');
    expect(asked('SET a:k v')).toBe('3/2/2 os');
  });

  test('takes a preset for what a keyspace with its N needs', () => {
    run('KVD.KEYSPACE SET PREFIX f: N 2 PRESET fast-read');
    expect(run('KVD.KEYSPACE SHOW f:')).toMatchObject({ n: 2, r: 1, w: 2, dw: 0 });
    run('KVD.KEYSPACE SET PREFIX f: PRESET one-of-n');
    expect(run('KVD.KEYSPACE SHOW f:')).toMatchObject({ n: 2, r: 2, w: 2, dw: 1, durability: 'os' });
  });

  test.each([
    [
      'SET PREFIX a: N 4',
      'ERR kvd: N 4 is more than the 3 replicas that the ring keeps; more replicas need a ring change',
    ],
    ['SET PREFIX a: N 1 W 2', "ERR kvd: W=2 is more than N=1 (prefix 'a:')"],
    ['SET DEFAULT TIMEOUT 60000', 'ERR kvd: TIMEOUT must be at most 30000 milliseconds (the default keyspace)'],
    ['SET PREFIX a: RULE newest', 'ERR kvd: there is no such rule; there are siblings, lww'],
    ['SET PREFIX a: DURABILITY fast', 'ERR kvd: DURABILITY is one of memory, os, interval, sync'],
    ['SET PREFIX a: PRESET fastest', 'ERR kvd: there is no such preset'],
    ['SET PREFIX a: PRESET quorum R 1', 'ERR syntax error: PRESET sets R, W, PR, PW and DW; leave them out'],
    ['SET PREFIX a: R 1 R 2', 'ERR syntax error: R is given twice'],
    ['SET PREFIX a: RULE lww R 1 RULE lww', 'ERR syntax error: RULE is given twice'],
    ['SET PREFIX a: R 1 RULE lww R 2', 'ERR syntax error: R is given twice'],
    ['SET PREFIX a: STRICT RULE lww SLOPPY', 'ERR syntax error: give only one of STRICT and SLOPPY'],
    ['SET PREFIX a: R', 'ERR syntax error'],
    ['SET PREFIX a: RULE', 'ERR syntax error'],
    ['SET PREFIX a: R 1 nonsense 2', 'ERR syntax error'],
    ['SET PREFIX a: REQUEST id', 'ERR syntax error: REQUEST names one request; use it with KVD.WITH'],
    ['SET PREFIX a:', 'ERR syntax error: name a setting'],
    ['SET a: R 1', 'ERR syntax error: expected DEFAULT, or PREFIX and a key prefix'],
    ['SET PREFIX', "ERR wrong number of arguments for 'kvd.keyspace|set' command"],
    ['UNSET PREFIX a: R', 'ERR syntax error'],
    [`SET PREFIX ${'x'.repeat(257)} R 1`, 'ERR kvd: a prefix has at most 256 bytes'],
  ])('%s: an error, and nothing is changed', (words, error) => {
    expect(run(`KVD.KEYSPACE ${words}`)).toMatch(new RegExp(`^${error.replace(/[()|.]/g, '\\$&')}`));
    expect(run('KVD.KEYSPACE LIST')).toEqual([DEFAULTS]);
  });

  test('a default that no longer fits what a prefix says is refused, and the message names the prefix', () => {
    run('KVD.KEYSPACE SET PREFIX a: W 3');
    expect(run('KVD.KEYSPACE SET DEFAULT N 2')).toBe("ERR kvd: W=3 is more than N=2 (prefix 'a:')");
  });

  test('answers with maps in RESP3 and flat lists in RESP2', () => {
    const bytes = (protocol: 2 | 3): string =>
      encodeReply(reply('KVD.KEYSPACE SET PREFIX a R 1'), protocol).toString('latin1').split('\r\n').join(' ');
    expect(bytes(3)).toMatch(/^%4 \$7 version :1 \$7 members :3 \$7 holders \*3 /);
    expect(bytes(2)).toMatch(/^\*8 \$7 version :2 /);
  });

  test('runs neither behind KVD.WITH nor without a subcommand, and has help', () => {
    expect(run('KVD.WITH R 1 KVD.KEYSPACE LIST')).toMatch(/^ERR kvd: /);
    expect(run('KVD.KEYSPACE')).toMatch(/^ERR wrong number of arguments/);
    expect(run('KVD.KEYSPACE HELP')).toContain('UNSET DEFAULT | PREFIX <prefix>');
  });
});
