/** With several data centres, the home decides. All keys are in the slot of the tag `{t}`. */
import { slotOf } from '@kvd/ring';
import { afterEach, expect, test } from 'vitest';
import { NODE_CONTEXTS } from '../../../../packages/node/src/lifecycle/node-context.ts';
import { isOk, textOf } from '../../workloads/kind.ts';
import type { Machine } from '../../world/cluster.ts';
import { DatabaseScenario } from '../consistent/database-scenario.ts';

const SLOT = slotOf(Buffer.from('t'));

let scenario: DatabaseScenario;
afterEach(() => scenario.end());

/** Returns the machines of each data centre, the slot's first owner first. The first data centre is the home. */
async function start(settings = {}): Promise<Machine[][]> {
  const usual = { mode: 'sloppy', consistent: false, nodes: 6, datacenters: 2, distanceMs: 40, timeoutMs: 2000 };
  scenario = new DatabaseScenario({ ...usual, antiEntropyIntervalMs: 600_000, ...settings });
  await scenario.boot();
  await scenario.wait(3000);
  const { machines } = scenario.cluster;
  return [...ringAt(machines[0]).datacenters.values()].map((ring) =>
    ring.row(SLOT).map((id) => machines.find((machine) => machine.id === id)),
  );
}

const ringAt = ({ node }: Machine) => node.services.ring();
const say = async (machine: Machine, line: string): Promise<string> =>
  textOf(await scenario.send(machine, ...line.split(' '))).replace(/^.*"text":"(OK|QUEUED)".*$/, '$1');

async function sayAll(machine: Machine, ...lines: readonly string[]): Promise<readonly string[]> {
  const replies: string[] = [];
  for (const line of lines) replies.push(await say(machine, line));
  return replies;
}

/** A client at each machine takes numbers. The returned function stops them, and returns their replies. */
function takeNumbers(machines: readonly Machine[]): () => Promise<{ numbers: number[]; errors: string[] }> {
  const [numbers, errors]: [number[], string[]] = [[], []];
  let [running, isStopped] = [machines.length, false];
  const loop = (machine: Machine): void =>
    scenario.call(machine, ['INCR', 'o{t}id'], (reply) => {
      if (isOk(reply)) numbers.push(reply as number);
      else errors.push(textOf(reply));
      if (isStopped) running--;
      else scenario.later(20, () => loop(machine));
    });
  for (const machine of machines) loop(machine);
  return async () => {
    isStopped = true;
    await scenario.until(() => running === 0);
    return { numbers: numbers.toSorted((a, b) => a - b), errors };
  };
}

const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1);

const ONE_COPY = { nodes: 2, n: 1, r: 1, w: 1 };

test.for([{}, ONE_COPY])('a client of another data centre reads its own writes (%o)', async (settings) => {
  const [eu, us] = await start(settings);
  const client = us.at(-1);
  // The records of these writes are too many for one message, and are slower than the decision that follows.
  const many = upTo(300).join(' ');
  expect(await sayAll(client, 'SET o{t}k 5', 'INCR o{t}k', 'GET o{t}k')).toEqual(['OK', '6', '6']);
  expect(await sayAll(client, `RPUSH u{t}l ${many}`, 'RPOP u{t}l', 'LLEN u{t}l')).toEqual(['300', '300', '299']);
  expect(await say(eu[0], 'SET o{t}lock eu NX')).toBe('OK');
  const lock = 'SET o{t}lock us NX';
  expect(await sayAll(client, lock, 'DEL o{t}lock', lock, 'GET o{t}lock')).toEqual(['null', '1', 'OK', 'us']);
  const script = "EVAL return(redis.call('incrby',KEYS[1],redis.call('get',KEYS[2]))) 2 o{t}k o{t}step";
  expect(await sayAll(client, 'SET o{t}step 4', script, 'GET o{t}k')).toEqual(['OK', '10', '10']);
});

test('a decision sees the writes of its data centre that wait there as hints', async () => {
  const [eu, us] = await start();
  scenario.cut([us[0]], eu);
  await scenario.wait(5000);
  expect(await sayAll(us[1], 'SET o{t}k 5', 'INCR o{t}k', 'GET o{t}k')).toEqual(['OK', '6', '6']);
});

test('blocking pops and WATCH work from another data centre', async () => {
  const [eu, us] = await start();
  const [near, far] = [scenario.open(eu[1]), scenario.open(us[1])];
  for (const socket of [near, far]) socket.send(['BLPOP', 'u{t}jobs', '2']);
  await scenario.wait(500);
  await say(us[2], 'RPUSH u{t}jobs a');
  await scenario.wait(500);
  await say(eu[2], 'RPUSH u{t}jobs b');
  await scenario.until(() => near.received.length + far.received.length === 2);
  expect([...near.received, ...far.received].map(textOf).sort()).toEqual(['u{t}jobs,a', 'u{t}jobs,b']);

  const transaction = async (meanwhile: () => Promise<unknown>): Promise<string> => {
    const socket = scenario.open(us[1]);
    socket.send(['SET', 'o{t}w', '1'], ['WATCH', 'o{t}w']);
    await scenario.until(() => socket.received.length === 2);
    await meanwhile();
    socket.send(['MULTI'], ['INCR', 'o{t}w'], ['EXEC']);
    await scenario.until(() => socket.received.length === 5);
    return textOf(socket.received[4]);
  };
  expect(await transaction(async () => {})).toBe('2');
  expect(await transaction(() => say(eu[0], 'APPEND o{t}w 0'))).toBe('null');
});

test('both data centres take numbers from one counter while a decider fails, and only the home when they are cut off', async () => {
  const [eu, us] = await start();
  const stop = takeNumbers([eu[1], ...us]);
  await scenario.wait(1000);
  scenario.kill(eu[0]);
  await scenario.wait(5000);
  const { numbers, errors } = await stop();
  expect(errors).toEqual([]);
  expect(numbers).toEqual(upTo(numbers.length));
  scenario.cut(eu, us);
  await scenario.wait(5000);
  expect(await say(us[0], 'INCR o{t}id')).toMatch(/must be decided by two of.*nothing was done.*DECISIONS local/);
  expect(await sayAll(us[0], 'SET o{t}plain 1', 'KVD.WITH DECISIONS local INCR o{t}plain')).toEqual(['OK', '2']);
  expect(await say(eu[1], 'INCR o{t}id')).toBe(`${numbers.length + 1}`);
});

test('the counts of a request are fitted to the copies of the home', async () => {
  const [eu, us] = await start();
  await say(eu[0], 'KVD.KEYSPACE SET PREFIX o{t}few N dc1=3,dc2=1');
  await say(eu[0], 'KVD.KEYSPACE SET PREFIX o{t}many N dc1=1,dc2=3');
  for (const key of ['o{t}few', 'o{t}many']) {
    const replies = [];
    for (const machine of [us[1], eu[1], us[2]]) replies.push(...(await sayAll(machine, `INCR ${key}`, `GET ${key}`)));
    expect(replies).toEqual(['1', '1', '2', '2', '3', '3']);
  }
});

test.for([{}, ONE_COPY])(
  'the home moves there and back under load, and gives no number twice (%o)',
  async (settings) => {
    const [eu, us] = await start(settings);
    expect(await say(eu[0], `KVD.CLUSTER LEAVE ${eu.map(({ id }) => id).join(' ')}`)).toMatch(/dc1 is the home/);
    expect(await say(eu[0], 'KVD.CLUSTER HOME mars')).toMatch(/no data centre 'mars', only dc1, dc2/);
    const stop = takeNumbers([...eu, ...us]);
    for (const [home, formerHome] of [
      ['dc2', 'dc1'],
      ['dc1', 'dc2'],
      ['dc2', 'dc1'],
    ]) {
      await scenario.wait(500);
      expect(JSON.parse(await say(us[0], `KVD.CLUSTER HOME ${home}`))).toMatchObject({ home, formerHome });
      await scenario.until(() => [...eu, ...us].every((machine) => ringAt(machine).home.former === undefined));
    }
    const { numbers, errors } = await stop();
    expect(errors.filter((error) => !/TRYAGAIN|nothing was done/.test(error))).toEqual([]);
    expect(numbers).toEqual(upTo(numbers.length));
    // Later rings keep the home.
    await sayAll(eu[0], `KVD.CLUSTER WEIGHT ${eu[0].id} 2`, 'KVD.CLUSTER ABORT');
    scenario.kill(...eu);
    await scenario.wait(4000);
    expect(await say(us[0], 'INCR o{t}id')).toBe(`${numbers.length + 1}`);
  },
);

test('a new home fetches the decisions of the former one that no hint or repair has brought', async () => {
  const [eu, us] = await start(ONE_COPY);
  scenario.cut(eu, us);
  await scenario.wait(5000);
  expect(await sayAll(eu[0], 'INCR o{t}id', 'INCR o{t}id')).toEqual(['1', '2']);
  for (const { node } of [...eu, ...us]) {
    const { handoff, antiEntropy } = NODE_CONTEXTS.get(node).running.quorum.machines.repair;
    handoff.tick = antiEntropy.tick = () => {};
  }
  scenario.network.mendAll();
  await scenario.wait(10_000);
  expect(await say(us[0], 'KVD.LOCAL GET o{t}id')).toBe('null');
  expect(await say(us[0], 'KVD.CLUSTER HOME dc2')).toMatch(/"home":"dc2"/);
  await scenario.until(() => [...eu, ...us].every((machine) => ringAt(machine).home.former === undefined));
  expect(await say(us[0], 'INCR o{t}id')).toBe('3');
});

test('a keyspace with local decisions shows that, keeps it with a preset, and decides while it is cut off', async () => {
  const [eu, us] = await start(ONE_COPY);
  await sayAll(
    us[0],
    'KVD.KEYSPACE SET PREFIX o{t} DECISIONS local',
    'KVD.KEYSPACE SET PREFIX o{t} PRESET local-quorum',
  );
  expect(await say(eu[0], 'KVD.KEYSPACE LIST')).toMatch(/"decisions",.{0,30}local/);
  scenario.cut(eu, us);
  await scenario.wait(5000);
  expect(await say(us[0], 'INCR o{t}n')).toBe('1');
  expect(await say(us[0], 'INCR u{t}n')).toMatch(/nothing was done/);
});

test('another data centre decides once the members of the home are declared lost', async () => {
  const [eu, us, asia] = await start({ ...ONE_COPY, nodes: 3, datacenters: 3 });
  expect(await say(us[0], 'INCR o{t}id')).toBe('1');
  scenario.kill(...eu);
  await scenario.wait(4000);
  expect(await say(asia[0], 'INCR o{t}id')).toMatch(/must be decided by n0, .*nothing was done/);
  expect(await say(us[0], 'KVD.CLUSTER HOME dc2')).toMatch(/n0 cannot be reached.*kvctl cluster lost/);
  expect(JSON.parse(await say(us[0], 'KVD.CLUSTER LOST n0')).home).toBe('dc2');
  expect(await say(asia[0], 'INCR o{t}id')).toBe('2');
});
