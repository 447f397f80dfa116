/**
 * `SCAN … TYPE siblings` and the counts of conflicts agree with what KVD.GET shows, and commands on whole keys carry
 * siblings. `heal` also checks each index.
 */
import { WriteBatch } from '@kvd/lsm';
import { FAMILY, localKey, prefixEnd } from '@kvd/replication';
import { expect, onTestFinished, test } from 'vitest';
import { conflictsAreIndexed } from '../../final/conflicts.ts';
import { records } from '../../observers/store-tap.ts';
import type { Settings } from '../../swarm.ts';
import { textOf } from '../../workloads/kind.ts';
import type { Machine } from '../../world/cluster.ts';
import { Scenario } from '../scenario.ts';

class Conflicts extends Scenario {
  static async start(settings: Partial<Settings>): Promise<Conflicts> {
    const scenario = new Conflicts(1, { n: 3, r: 1, w: 1, mode: 'sloppy', gossipIntervalMs: 1000, ...settings });
    onTestFinished(() => scenario.end());
    await scenario.boot();
    await scenario.wait(3000);
    return scenario;
  }

  /** Runs commands that are separated by semicolons, on one connection. Returns the last reply. */
  async say(commands: string, machine: Machine = this.machine(0)): Promise<string> {
    const send = this.connect(machine);
    let reply = '';
    for (const command of commands.split('; ')) reply = textOf(await send(command.split(' ')));
    return reply;
  }

  async values(key: string, database = 0): Promise<string[]> {
    return (await this.say(`SELECT ${database}; KVD.WITH R 3 KVD.GET ${key}`))
      .split(',')
      .slice(1)
      .filter(Boolean)
      .sort();
  }

  /** Each page goes to the next node, which has to find the cursor's position by itself. */
  async listed(...options: string[]): Promise<string[]> {
    const [keys, { up }] = [[] as string[], this.cluster];
    for (let cursor = '0', page = 0; cursor !== '0' || page === 0; page++) {
      const reply = await this.send(up[page % up.length] as Machine, 'SCAN', cursor, 'TYPE', 'siblings', ...options);
      const [next, found] = reply as [Buffer, Buffer[]];
      keys.push(...found.map(String));
      cursor = String(next);
    }
    return keys.sort();
  }

  /** The checkers leave keys alone that begin with `o`. */
  async makeConflicts(count: number, prefix = 'o'): Promise<string[]> {
    const keys = Array.from({ length: count }, (_, i) => `${prefix}${i}`);
    for (const key of keys) await this.say(`KVD.PUT ${key} a; KVD.PUT ${key} b; SET ${key}:plain v`);
    await this.wait(500);
    return keys.sort();
  }

  checkIndexes(): void {
    const machines = this.cluster.up.map((machine) => ({ machine, records: records(machine.engine!) }));
    conflictsAreIndexed({ machines });
  }
}

/** What the two sides of a partition run, one after the other, and whether a conflict results. */
const CASES: readonly (readonly [string, string, boolean])[] = [
  ['SET KEY a', 'SET KEY b', true],
  ['SET KEY a', 'DEL KEY', true],
  ['SET KEY a', 'SET KEY b PX 1000', true],
  ['SET KEY 1', 'SET KEY 2; INCR KEY', true],
  ['SET KEY text', 'KVD.WITH DECISIONS local INCR KEY', true],
  ['INCR KEY; SET KEY text', 'PING', false],
  ['DEL KEY', 'SET KEY b', false],
  ['DEL KEY', 'DEL KEY', false],
  ['SET KEY a PX 12000', 'SET KEY b', false],
  ['INCR KEY', 'INCR KEY', false],
  ['DEL KEY; SADD KEY a', 'DEL KEY; SADD KEY b', false],
  ['DEL KEY; JSON.SET KEY $ 1', 'DEL KEY; JSON.SET KEY $ 2', false],
];

test('after a partition, the listed keys are those that KVD.GET can resolve', async () => {
  const scenario = await Conflicts.start({ nodes: 3 });
  const [a, b, c] = [0, 1, 2].map((i) => scenario.machine(i)) as [Machine, Machine, Machine];
  const keys = CASES.map((_, i) => `o${i}`);
  for (const key of keys) await scenario.say(`SET ${key} 0`);
  await scenario.wait(500);
  scenario.cut([a], [b, c]);
  for (const side of [0, 1] as const) {
    await scenario.wait(8000);
    for (const [i, each] of CASES.entries()) await scenario.say(each[side].replaceAll('KEY', `o${i}`), side ? b : a);
  }
  await scenario.heal();
  await scenario.wait(15_000);
  const expected = keys.filter((_, i) => CASES[i]?.[2]);
  expect(await scenario.listed()).toEqual(expected);
  expect(await scenario.say('KVD.STATS CONFLICTS')).toBe('{"0":5}');
  expect(await scenario.say('INFO kvd')).toMatch(/\\nconflicts:5\b/);
  for (const key of expected) {
    const [context] = (await scenario.say(`KVD.GET ${key}`)).split(',');
    await scenario.say(`KVD.PUT ${key} merged CONTEXT ${context}`);
  }
  await scenario.wait(500);
  expect([await scenario.listed(), await scenario.say('KVD.STATS CONFLICTS')]).toEqual([[], '{}']);
  scenario.checkIndexes();
});

test('siblings of several types are listed, and no command copies just one of them', async () => {
  const scenario = await Conflicts.start({ nodes: 3 });
  const [a, b, c] = [0, 1, 2].map((i) => scenario.machine(i)) as [Machine, Machine, Machine];
  await scenario.say('KVD.KEYSPACE SET PREFIX ulww RULE lww');
  scenario.cut([a], [b, c]);
  await scenario.wait(8000);
  await scenario.say('SET u{1}hash a; SADD u{1}text a; JSON.SET u{1}list $ 1; SET ulww{1} a; HSET u{1}n f a', a);
  await scenario.wait(8000);
  await scenario.say('HSET u{1}hash f b; SET u{1}text b; RPUSH u{1}list b; SADD ulww{1} b; INCRBY u{1}n 5', b);
  await scenario.heal();
  const keys = ['u{1}hash', 'u{1}list', 'u{1}n', 'u{1}text'];
  expect(await scenario.listed()).toEqual(keys);
  for (const key of keys) {
    for (const command of ['RENAME KEY u{1}', 'COPY KEY u{1}', 'COPY KEY u DB 2', 'MOVE KEY 2'])
      expect(await scenario.say(command.replace('KEY', key)), command).toMatch(/siblings of several types/);
    const [type, payload] = [await scenario.say(`TYPE ${key}`), await scenario.send(a, 'DUMP', key)];
    await scenario.connect(a)(['RESTORE', key, '0', payload as Buffer, 'REPLACE']);
    expect(await scenario.say(`RENAME ${key} u{1}; TYPE u{1}`)).toBe(type);
  }
  expect(await scenario.say('MOVE ulww{1} 2')).toBe('1');
  await scenario.wait(500);
  expect(await scenario.listed()).toEqual([]);
  scenario.checkIndexes();
});

test('five nodes list and count each conflict once, also with a node down and after a flush', async () => {
  const scenario = await Conflicts.start({ nodes: 5, r: 2, w: 2 });
  const keys = [...(await scenario.makeConflicts(30)), ...(await scenario.makeConflicts(20, 'o{tag}'))];
  await scenario.say('SELECT 2; KVD.PUT o a; KVD.PUT o b');
  expect(await scenario.listed('COUNT', '3')).toEqual(keys);
  expect(await scenario.listed('MATCH', 'o2?')).toEqual(keys.filter((key) => /^o2.$/.test(key)));
  scenario.cluster.stop(scenario.machine(4));
  await scenario.wait(8000);
  expect(await scenario.listed()).toEqual(keys);
  expect(await scenario.say('KVD.STATS CONFLICTS')).toBe('{"0":50,"2":1}');
  scenario.cluster.start(scenario.machine(4));
  await scenario.wait(8000);
  scenario.checkIndexes();
  expect(await scenario.say('FLUSHDB; KVD.STATS CONFLICTS')).toBe('{"2":1}');
  expect(await scenario.listed()).toEqual([]);
});

test('a conflict ends when the base of a counter expires, although its record stays as it is', async () => {
  const scenario = await Conflicts.start({ nodes: 3 });
  const [a, b, c] = [0, 1, 2].map((i) => scenario.machine(i)) as [Machine, Machine, Machine];
  scenario.cut([a], [b, c]);
  await scenario.wait(8000);
  await scenario.say('SET o 1 EX 100', a);
  await scenario.say('SET o 2; INCR o', b);
  await scenario.heal();
  expect([await scenario.listed(), await scenario.say('KVD.STATS CONFLICTS')]).toEqual([['o'], '{"0":1}']);
  await scenario.wait(100_000);
  expect([await scenario.listed(), await scenario.say('KVD.STATS CONFLICTS')]).toEqual([[], '{}']);
});

test('siblings from before a keyspace became lww are no conflicts', async () => {
  const scenario = await Conflicts.start({ nodes: 3, r: 2, w: 2 });
  await scenario.makeConflicts(2);
  expect(await scenario.say('KVD.KEYSPACE SET PREFIX o1 RULE lww')).not.toContain('error');
  expect(await scenario.say('KVD.STATS CONFLICTS')).toBe('{"0":1}');
  expect(await scenario.listed()).toEqual(['o0']);
  expect((await scenario.say('KVD.GET o1')).split(',').slice(1)).toEqual(['b']);
});

test('a directory without the index finds its conflicts, and lists them meanwhile', async () => {
  const scenario = await Conflicts.start({ nodes: 1, n: 1 });
  const machine = scenario.machine(0);
  const keys = await scenario.makeConflicts(700);
  const prefix = localKey(FAMILY.nodeState, Buffer.from('conflict'));
  machine.engine?.commit(new WriteBatch().deleteRange(prefix, prefixEnd(prefix) as Buffer), 'sync', () => {});
  scenario.cluster.stop(machine);
  await scenario.until(() => machine.state === 'down');
  await scenario.boot();
  expect(await scenario.listed('COUNT', '1000')).toEqual(keys);
  await scenario.wait(3000);
  expect(await scenario.say('KVD.STATS CONFLICTS')).toBe('{"0":700}');
  scenario.checkIndexes();
});

test.each([
  ['RENAME o{1}a o{1}b', 'o{1}b', 0],
  ['RENAMENX o{1}a o{1}b', 'o{1}b', 0],
  ['KVD.WITH REQUEST r1 RENAME o{1}a o{1}b', 'o{1}b', 0],
  ['COPY o{1}a o{1}b', 'o{1}b', 0],
  ['SET o{1}b old; MULTI; COPY o{1}a o{1}b REPLACE; EXEC', 'o{1}b', 0],
  ['MULTI; RENAME o{1}a o{1}c; RENAME o{1}c o{1}b; EXEC', 'o{1}b', 0],
  ["EVAL redis.call('rename',KEYS[1],KEYS[2]) 2 o{1}a o{1}b", 'o{1}b', 0],
  ['SELECT 2; SET o2 old; SELECT 0; COPY o{1}a o2 DB 2 REPLACE', 'o2', 2],
  ['MOVE o{1}a 2', 'o{1}a', 2],
  ['MULTI; MOVE o{1}a 2; EXEC', 'o{1}a', 2],
])('%s carries the siblings with their deadlines', async (commands, target, database) => {
  const scenario = await Conflicts.start({ nodes: 3, r: 2, w: 2 });
  await scenario.say('KVD.PUT o{1}a first; KVD.PUT o{1}a brief EX 5; KVD.PUT o{1}a last EX 1000');
  expect(await scenario.say(commands)).not.toContain('error');
  expect(await scenario.values('o{1}a')).toEqual(commands.includes('COPY') ? ['brief', 'first', 'last'] : []);
  expect(await scenario.values(target, database)).toEqual(['brief', 'first', 'last']);
  expect(await scenario.say(`SELECT ${database}; GET ${target}`)).toBe('last');
  await scenario.wait(6000);
  expect(await scenario.values(target, database)).toEqual(['first', 'last']);
  expect(Number(await scenario.say(`SELECT ${database}; TTL ${target}`))).toBeGreaterThan(980);
  scenario.checkIndexes();
});

test('a target that cannot take the siblings leaves both keys as they were', async () => {
  const scenario = await Conflicts.start({ nodes: 3, r: 2, w: 2 });
  await scenario.say('KVD.DATABASE SET 1 CONSISTENT; KVD.KEYSPACE SET PREFIX olww RULE lww');
  await scenario.say('KVD.PUT o{1} a; KVD.PUT o{1} b; SET olww{1} old; SELECT 2; SET o{1} other');
  for (const [command, expected] of [
    ['MOVE o{1} 1', 'siblings, which a consistent database cannot hold'],
    ['COPY o{1} o DB 1', 'siblings, which a consistent database cannot hold'],
    ['RENAME o{1} olww{1}', 'siblings, which a keyspace with the rule lww cannot hold'],
    ['COPY o{1} olww DB 2', 'siblings, which a keyspace with the rule lww cannot hold'],
    ['MOVE o{1} 2', /^0$/],
  ] as const) {
    expect(await scenario.say(command)).toMatch(expected);
    expect(await scenario.values('o{1}')).toEqual(['a', 'b']);
  }
  expect([await scenario.values('olww{1}'), await scenario.values('o{1}', 2)]).toEqual([['old'], ['other']]);
  expect(await scenario.say('SELECT 1; DBSIZE')).toBe('0');
  expect(await scenario.say('SELECT 1; SET o v; SCAN 0 COUNT 1000 TYPE siblings')).toBe('0,');
});

test('RENAME loses nothing of a key behind a delete, or of more siblings than a write may leave', async () => {
  const scenario = await Conflicts.start({ nodes: 3 });
  const [a, b, c] = [0, 1, 2].map((i) => scenario.machine(i)) as [Machine, Machine, Machine];
  await scenario.say('KVD.WITH W 3 SET o{1}hidden old');
  scenario.cut([a], [b, c]);
  await scenario.wait(8000);
  for (const side of [a, b]) for (let i = 0; i < 40; i++) await scenario.say(`KVD.PUT o{1}many ${side.id}-${i}`, side);
  await scenario.say('SET o{1}hidden new', a);
  await scenario.wait(2000);
  await scenario.say('DEL o{1}hidden', b);
  await scenario.heal();
  expect(await scenario.say('RENAME o{1}hidden o{1}to')).toContain('no such key');
  expect(await scenario.values('o{1}hidden')).toEqual(['new']);
  for (const command of [
    'RENAME o{1}many o{1}to',
    'MULTI; SET o{1}x 1; RENAME o{1}many o{1}to; EXEC',
    'MOVE o{1}many 2',
  ]) {
    expect(await scenario.say(command)).toContain('KVD.GET the key and KVD.PUT one value');
    expect(await scenario.values('o{1}many')).toHaveLength(80);
    expect([await scenario.values('o{1}to'), await scenario.values('o{1}many', 2)]).toEqual([[], []]);
  }
});
