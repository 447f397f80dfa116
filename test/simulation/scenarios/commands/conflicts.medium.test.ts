/** `SCAN … TYPE siblings` and the counts of conflicts agree with what KVD.GET shows. `heal` also checks each index. */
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
  ['DEL KEY', 'SET KEY b', false],
  ['DEL KEY', 'DEL KEY', false],
  ['SET KEY a PX 12000', 'SET KEY b', false],
  ['INCR KEY', 'INCR KEY', false],
  ['DEL KEY; SADD KEY a', 'DEL KEY; SADD KEY b', false],
  ['DEL KEY; SADD KEY a', 'SET KEY b', false],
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
  expect(await scenario.say('KVD.STATS CONFLICTS')).toBe('{"0":4}');
  expect(await scenario.say('INFO kvd')).toMatch(/\\nconflicts:4\b/);
  for (const key of expected) {
    const [context] = (await scenario.say(`KVD.GET ${key}`)).split(',');
    await scenario.say(`KVD.PUT ${key} merged CONTEXT ${context}`);
  }
  await scenario.wait(500);
  expect([await scenario.listed(), await scenario.say('KVD.STATS CONFLICTS')]).toEqual([[], '{}']);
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
