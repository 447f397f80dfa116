/** Exact decisions in an always-writable database, with whole nodes. All keys are in the slot of the tag `{t}`. */
import { slotOf } from '@kvd/node/internal';
import { expect, test } from 'vitest';
import { isOk, textOf } from '../../workloads/kind.ts';
import { DatabaseScenario } from '../consistent/database-scenario.ts';

const SLOT = slotOf(Buffer.from('t'));

async function start(settings = {}) {
  const scenario = new DatabaseScenario({ mode: 'sloppy', datacenters: undefined, consistent: false, ...settings });
  await scenario.boot();
  await scenario.wait(3000);
  const { machines } = scenario.cluster;
  const row = machines[0].node.services.ring().row(SLOT);
  const owners = row.map((id) => machines.find((machine) => machine.id === id));
  const say = async (machine, line) => textOf(await scenario.send(machine, ...line.split(' ')));
  return { scenario, owners, others: machines.filter((machine) => !owners.includes(machine)), say };
}

/** Clients at the machines send the command again and again. `stop` returns their replies, and the longest gap between successes. */
function hammer(scenario, machines, words) {
  const replies = [];
  let [lastMs, gapMs, running, isStopped] = [scenario.nowMs, 0, machines.length, false];
  const loop = (machine) =>
    scenario.call(machine, words, (reply) => {
      replies.push(reply);
      if (isOk(reply)) [gapMs, lastMs] = [Math.max(gapMs, scenario.nowMs - lastMs), scenario.nowMs];
      if (isStopped) running--;
      else scenario.later(5, () => loop(machine));
    });
  for (const machine of machines) loop(machine);
  return async () => {
    isStopped = true;
    await scenario.until(() => running === 0);
    return { gapMs, numbers: replies.filter(isOk), errors: replies.filter((reply) => !isOk(reply)).map(textOf) };
  };
}

test('the small side of a partition refuses decisions and takes plain writes, unless it is told to decide locally', async () => {
  const { scenario, owners, others, say } = await start({ nodes: 5 });
  const [small, large] = [
    [owners[0], others[0]],
    [owners[1], owners[2], others[1]],
  ];
  scenario.cut(small, large);
  await scenario.wait(4000);
  for (const machine of small)
    expect(await say(machine, 'SET o{t}lock small NX')).toMatch(
      /CLUSTERDOWN.*must be decided by two of.*nothing was done/,
    );
  expect(await say(small[1], 'SET o{t}plain 1')).toMatch(/OK/);
  const socket = scenario.open(small[0]);
  socket.send(
    ['RPUSH', 'u{t}list', 'a'],
    ['LPOP', 'u{t}list'],
    ['SET', 'o{t}n', '1'],
    ['INCR', 'o{t}n'],
    ['GET', 'o{t}n'],
  );
  await scenario.until(() => socket.received.length === 5);
  expect(socket.received.map(isOk)).toEqual([true, false, true, false, true]);
  expect(await say(large[2], 'SET o{t}lock large NX')).toMatch(/OK/);
  for (const how of ['DECISIONS local', 'W 1'])
    expect(await say(small[0], `KVD.WITH ${how} INCR o{t}${how[0]}`)).toBe('1');
  await scenario.heal();
  expect(await say(small[0], 'GET o{t}lock')).toBe('large');
});

const OUTAGES = {
  killed: (scenario, machine) => scenario.kill(machine),
  paused: (_, machine) => machine.process.pause(),
  'cut off': (scenario, machine) => scenario.isolate(machine),
};

test.each(
  Object.keys(OUTAGES).flatMap((how) => [
    [how, 0],
    [how, 1],
  ]),
)(
  'with a node %s (owner %i), decisions go on as soon as local ones do, and no number is given twice',
  async (how, position) => {
    const { scenario, owners } = await start();
    const entries = owners.filter((_, i) => i !== position).flatMap((machine) => [machine, machine]);
    const stopExact = hammer(scenario, entries, ['INCR', 'o{t}exact']);
    const stopLocal = hammer(scenario, entries, ['KVD.WITH', 'DECISIONS', 'local', 'INCR', 'o{t}local']);
    await scenario.wait(500);
    OUTAGES[how](scenario, owners[position]);
    await scenario.wait(position === 0 && how !== 'killed' ? 4000 : 600);
    const [exact, local] = [await stopExact(), await stopLocal()];
    expect(exact.gapMs).toBeLessThan(local.gapMs + 25);
    expect(exact.errors).toEqual([]);
    expect(exact.numbers.toSorted((a, b) => a - b)).toEqual(exact.numbers.map((_, i) => i + 1));
  },
);

test('the requests of a hot key share decisions', async () => {
  const { scenario, owners, say } = await start();
  await say(owners[0], `RPUSH u{t}jobs ${Array.from({ length: 200 }, (_, i) => i).join(' ')}`);
  const replies = [];
  const before = owners[0].node.services.stats().counters.decisions_committed;
  for (let i = 0; i < 210; i++) scenario.call(owners[i % 3], ['LPOP', 'u{t}jobs'], (reply) => replies.push(reply));
  await scenario.until(() => replies.length === 210);
  const jobs = replies.filter((reply) => reply !== null).map(textOf);
  expect([jobs.length, new Set(jobs).size]).toEqual([200, 200]);
  expect(owners[0].node.services.stats().counters.decisions_committed - before).toBeLessThan(10);
});

test('a request that fails in a shared decision leaves nothing behind', async () => {
  const { scenario, owners, say } = await start();
  await say(owners[0], 'SET o{t}text a');
  const tooMuch = "redis.call('incr', KEYS[1]) for i = 1, 1e9 do redis.call('rpush', KEYS[2], i) end";
  const commands = [
    ['INCR', 'o{t}n'],
    ['INCR', 'o{t}text'],
    ['APPEND', 'o{t}text', 'b'],
    ['EVAL', tooMuch, '2', 'o{t}n', 'u{t}list'],
    ['INCR', 'o{t}n'],
  ];
  const replies = [];
  for (const [i, words] of commands.entries()) scenario.call(owners[0], words, (reply) => (replies[i] = reply));
  await scenario.until(() => Object.keys(replies).length === commands.length);
  expect(replies.map((reply) => (isOk(reply) ? reply : 'error'))).toEqual([1, 'error', 2, 'error', 2]);
  expect([await say(owners[1], 'MGET o{t}n o{t}text'), await say(owners[1], 'LLEN u{t}list')]).toEqual(['2,ab', '0']);
});

test('plain writes and reads go on while an intent waits for its vote, and both take effect', async () => {
  const { scenario, owners, others, say } = await start({ nodes: 5 });
  await say(owners[0], 'HINCRBY u{t}hash n 1');
  scenario.cut([owners[0], ...others], owners.slice(1));
  scenario.begin(owners[0], 'HINCRBY', 'u{t}hash', 'n', '1');
  await scenario.wait(4000);
  expect(await say(owners[0], 'HSET u{t}hash plain 1')).toBe('1');
  expect(await say(owners[0], 'HGETALL u{t}hash')).toBe('n,1,plain,1');
  await scenario.heal();
  expect(await say(owners[1], 'HGETALL u{t}hash')).toBe('n,2,plain,1');
});

test('a new disk votes only after it has merged both other deciders', async () => {
  const { scenario, owners, say } = await start();
  scenario.kill(owners[2]);
  expect(await say(owners[0], 'SET o{t}lock first NX')).toMatch(/OK/);
  scenario.kill(owners[0], owners[1]);
  await scenario.restart(owners[2]);
  await scenario.restart(owners[1], 'empty');
  await scenario.wait(20_000);
  expect(await say(owners[2], 'SET o{t}lock second NX')).toMatch(/nothing was done/);
  await scenario.restart(owners[0]);
  await scenario.until(() => owners[0].node.services.members().every(({ health }) => health === 'OK'));
  scenario.kill(owners[0]);
  await scenario.wait(4000);
  expect(await say(owners[2], 'SET o{t}lock second NX')).toBe('null');
});
