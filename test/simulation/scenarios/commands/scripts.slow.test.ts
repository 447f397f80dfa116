/** Scripts in a cluster: who knows them, and what they see and write while nodes are away. */
import { createHash } from 'node:crypto';
import { slotOf } from '@kvd/ring';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { Machine } from '../../world/cluster.ts';
import { failureText } from '../../runner/report.ts';
import { Scenario } from '../scenario.ts';
import { simulate } from '../../simulator.ts';
import { textOf } from '../../workloads/kind.ts';

const digestOf = (script: string): string => createHash('sha1').update(script).digest('hex');

describe('in a cluster of three', () => {
  let scenario: Scenario;
  /** The owners of the slot of `{t}`. */
  let [first, second, third] = [] as unknown as [Machine, Machine, Machine];

  const say = async (machine: Machine, ...words: string[]): Promise<string> =>
    textOf(await scenario.send(machine, ...words));
  const knownAt = ({ node }: Machine): number | undefined => node?.services.scripts.size;

  async function restart(machine: Machine): Promise<void> {
    scenario.cluster.crash(machine, 'keep-all', false);
    scenario.cluster.start(machine);
    await scenario.until(() => machine.isUp);
    await scenario.wait(2000);
  }

  async function isolate(machine: Machine): Promise<void> {
    scenario.cut(
      [machine],
      scenario.cluster.machines.filter((other) => other !== machine),
    );
    await scenario.wait(6000);
  }

  beforeEach(async () => {
    scenario = new Scenario(1, { nodes: 3, n: 3, r: 2, w: 2, mode: 'sloppy', gossipIntervalMs: 1000 });
    await scenario.boot();
    await scenario.wait(3000);
    const owners =
      scenario
        .machine(0)
        .node?.services.ring()
        .row(slotOf(Buffer.from('t'))) ?? [];
    [first, second, third] = owners.map((id) => scenario.cluster.machines.find((each) => each.id === id)) as [
      Machine,
      Machine,
      Machine,
    ];
  });
  afterEach(() => scenario.end());

  describe('a script with hundreds of undeclared keys', () => {
    const WRITE = "for i = 1, 300 do redis.call('hset', 'u{t}' .. i, 'n', ARGV[1]) end";
    const SUM = "local s = 0 for i = 1, 300 do s = s + redis.call('hincrby', 'u{t}' .. i, 'n', 0) end return s";

    test('needs no message for each key at a substitute', async () => {
      await say(first, 'EVAL', WRITE, '1', 'u{t}', '1');
      await isolate(first);
      const answered = async () => Number(/exchange_answered:(\d+)/.exec(await say(third, 'INFO', 'everything'))[1]);
      const before = await answered();
      expect(await say(second, 'EVAL', SUM, '1', 'u{t}')).toBe('300');
      expect((await answered()) - before).toBeLessThan(20);
    });

    test('sees the writes that its coordinator has missed', async () => {
      await say(first, 'EVAL', WRITE, '1', 'u{t}', '1');
      scenario.cut([first], [second]);
      await scenario.wait(6000);
      await say(first, 'EVAL', WRITE, '1', 'u{t}', '2');
      expect(await say(second, 'EVAL', SUM, '1', 'u{t}')).toBe('600');
    });
  });

  test('a script has more time than other requests, unless its client has set a timeout', async () => {
    const script = ['EVAL', "return redis.call('incr', KEYS[1])", '1', 'o{t}'];
    const withStalledDisks = (...args: string[]): Promise<string> => {
      for (const { disk } of scenario.cluster.machines) disk.stall(1.5 * scenario.cluster.settings.timeoutMs);
      return say(third, ...args);
    };
    expect(await say(third, ...script)).toBe('1');
    expect(await withStalledDisks(...script)).toBe('2');
    await scenario.wait(5000);
    const timeout = `${scenario.cluster.settings.timeoutMs}`;
    expect(await withStalledDisks('KVD.WITH', 'TIMEOUT', timeout, ...script)).toMatch(/UNCERTAIN/);
  });

  test("a user's scripts share no heap with another's, at the entry node or at the coordinator", async () => {
    await say(third, 'ACL', 'SETUSER', 'ann', 'on', '>secret', '+@all', '~*');
    const ann = scenario.connect(third);
    await ann(['AUTH', 'ann', 'secret']);
    expect(await ann(['EVAL', `return #'${'x'.repeat(200_000)}'`, '1', 'o{t}'])).toBe(200_000);
    for (const machine of [first, third])
      expect(Number(await say(machine, 'EVAL', 'collectgarbage() return gcinfo()', '0'))).toBeLessThan(100);
  });

  test('a loaded script outlives its node, and a restart of each node in turn', async () => {
    const digest = await say(third, 'SCRIPT', 'LOAD', 'return 7');
    for (const machine of [third, first, second]) await restart(machine);
    expect([first, second, third].map(knownAt)).toEqual([1, 1, 1]);
    expect(await say(second, 'EVALSHA', digest, '1', 'o{t}')).toBe('7');
  });

  test('a node that lacks an evaluated script asks the others, and a coordinator gets it from the entry node', async () => {
    await say(second, 'EVAL', 'return 7', '0');
    await scenario.wait(100);
    for (const machine of [first, second]) await restart(machine);
    expect([first, second, third].map(knownAt)).toEqual([0, 0, 1]);
    expect(await say(second, 'EVALSHA', digestOf('return 7'), '1', 'o{t}')).toBe('7');
    await restart(first);
    expect(await say(first, 'SCRIPT', 'EXISTS', digestOf('return 7'), digestOf('other'))).toBe('1,0');
  });

  test('a silent node delays NOSCRIPT and SCRIPT LOAD by a second at most', async () => {
    scenario.cluster.crash(third, 'keep-all', true);
    const { nowMs } = scenario;
    expect(await say(first, 'EVALSHA', digestOf('return 7'), '0')).toContain('NOSCRIPT');
    expect(await say(second, 'EVALSHA', await say(first, 'SCRIPT', 'LOAD', 'return 7'), '0')).toBe('7');
    expect(scenario.nowMs - nowMs).toBeLessThan(2500);
  });

  test('a node that has missed SCRIPT FLUSH brings no script back', async () => {
    const flushed = await say(first, 'SCRIPT', 'LOAD', 'return 1');
    await isolate(third);
    await say(first, 'SCRIPT', 'FLUSH');
    expect([first, second, third].map(knownAt)).toEqual([0, 0, 1]);
    const later = await say(second, 'SCRIPT', 'LOAD', 'return 2');
    await scenario.heal();
    await scenario.wait(5000);
    for (const machine of [first, third]) expect(await say(machine, 'SCRIPT', 'EXISTS', flushed, later)).toBe('0,1');
  });

  test('ever new bodies evict each other, but no loaded script', async () => {
    const loaded = await say(first, 'SCRIPT', 'LOAD', 'return 7');
    const bodies = Array.from({ length: 12 }, (_, i) => `return ${i} --${'x'.repeat(1_000_000)}`);
    for (const body of bodies) await say(first, 'EVAL', body, '0');
    await scenario.wait(1000);
    expect(await say(first, 'SCRIPT', 'EXISTS', loaded, ...bodies.map(digestOf))).toBe('1,0,0,0,0,1,1,1,1,1,1,1,1');
    expect(await say(first, 'EVAL', `--${'x'.repeat(2 ** 20)}`, '0')).toContain('at most 1048576 bytes');
  });

  test('the body does not travel with each call', async () => {
    const script = `return redis.call('incr', KEYS[1]) --${'x'.repeat(40_000)}`;
    await say(second, 'SCRIPT', 'LOAD', script);
    let sentBytes = 0;
    scenario.network.onSegment = (_from, _to, bytes) => void (sentBytes += bytes);
    expect(await say(second, 'EVALSHA', digestOf(script), '1', 'o{t}')).toBe('1');
    expect(await say(second, 'EVAL', script, '1', 'o{t}')).toBe('2');
    expect(sentBytes).toBeLessThan(10_000);
  });

  test('an error keeps the earlier writes, and a limit keeps none, not even those of its transaction', async () => {
    const call = scenario.connect(second);
    expect(await say(second, 'EVAL', "redis.call('incr', KEYS[1]) error('stop')", '1', 'o{t}')).toContain('stop');
    await call(['MULTI']);
    await call(['INCR', 'o{t}']);
    await call([
      'EVAL',
      "redis.call('incr', KEYS[1]) local s = ('a'):rep(1e4) while true do s = s .. s end",
      '1',
      'o{t}',
    ]);
    expect(textOf(await call(['EXEC']))).toMatch(/script-max-memory-bytes; nothing was done/);
    expect(await say(third, 'GET', 'o{t}')).toBe('1');
  });

  test('the increments of consecutive scripts all count', async () => {
    const script = "for i = 1, 3 do redis.call('incr', KEYS[1]) end";
    for (let i = 0; i < 3; i++) await say(second, 'EVAL', script, '1', 'o{t}');
    expect(await say(second, 'INCR', 'o{t}')).toBe('10');
  });

  test('a key of another slot is an error of its call', async () => {
    const script = "redis.call('set', 'o{t}', 1) return redis.pcall('set', 'o{elsewhere}', 1).err";
    expect(await say(second, 'EVAL', script, '0')).toMatch(/^CROSSSLOT/);
    expect(await say(third, 'GET', 'o{t}')).toBe('1');
  });

  test("each call is checked against the user's permissions at the coordinator", async () => {
    await say(second, 'ACL', 'SETUSER', 'worker', 'on', '>secret', '~o{t}mine*', '+@all', '-del');
    const call = scenario.connect(second);
    await call(['AUTH', 'worker', 'secret']);
    const calling = async (...words: string[]): Promise<string> =>
      textOf(await call(['EVAL', 'return redis.call(unpack(ARGV))', '1', 'o{t}mine', ...words]));
    expect(await calling('INCR', 'o{t}mine2')).toBe('1');
    expect(await calling('INCR', 'o{t}other')).toContain('ACL failure in script: No permissions to access a key');
    expect(await calling('DEL', 'o{t}mine')).toContain("no permissions to run the 'del' command");
    expect(first.node.services.denials.latest(1)).toMatchObject([{ context: 'lua', object: 'del', user: 'worker' }]);
  });

  test('a coordinator that has missed writes fetches the keys that a script finds one after another', async () => {
    await isolate(second);
    await say(first, 'SET', 'o{t}start', 'u{t}hash');
    await say(first, 'HSET', 'u{t}hash', 'next', 'u{t}list');
    await say(first, 'RPUSH', 'u{t}list', 'found');
    // The hints for the second owner are lost with the first.
    scenario.cluster.crash(first, 'keep-all', false);
    scenario.network.mendAll();
    await scenario.until(() => second.node?.services.reachable(third.id) === true);
    const path = "redis.call('hget', redis.call('get', 'o{t}start'), 'next')";
    expect(await say(second, 'EVAL', `return redis.call('lpop', ${path})`, '1', 'o{t}')).toBe('found');
  });

  test('with the first owner down, concurrent scripts that name keys after a counter all succeed', async () => {
    const script = "local id = redis.call('incr', KEYS[1]) redis.call('hset', 'u{t}' .. id, 'f', 'v') return id";
    scenario.cluster.crash(first, 'keep-all', false);
    await scenario.wait(3000);
    for (let i = 0; i < 60; i++) scenario.begin(i % 2 === 0 ? second : third, 'EVAL', script, '1', 'o{t}');
    await scenario.wait(2000);
    expect(await say(third, 'GET', 'o{t}')).toBe('60');
  });

  test('a script whose coordinator falls silent is run once, by the next decider', async () => {
    scenario.cluster.crash(first, 'keep-all', true);
    expect(await say(second, 'EVAL', "return redis.call('incr', KEYS[1])", '1', 'o{t}')).toBe('1');
    expect(await say(second, 'GET', 'o{t}')).toBe('1');
  });

  test('in a strict keyspace the minority side refuses a script', async () => {
    const lock = ['EVAL', "return redis.call('setnx', KEYS[1], 1)", '1', 'o{t}'];
    expect(await say(first, 'KVD.KEYSPACE', 'SET', 'default', 'STRICT')).not.toContain('error');
    await isolate(first);
    expect(await say(first, ...lock)).toMatch(/CLUSTERDOWN|NOREPLICAS/);
    expect(await say(second, ...lock)).toBe('1');
  });
});

test('scripts run once and see their undeclared keys under the faults of a seed, the same way each time', async () => {
  const run = () => simulate({ seed: 3, nodes: 3, operations: 100, workloads: ['scripts'] });
  const report = await run();
  expect(failureText(report, 'this tree', '--seed 3 --nodes 3 --operations 100 --workloads scripts')).toBe('');
  expect(report.operations['ok']).toBeGreaterThan(30);
  expect((await run()).traceHash).toBe(report.traceHash);
});
