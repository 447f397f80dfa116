/** The Sentinel port of whole nodes, through the simulated network. Database 1 is consistent. */
import { expect, test } from 'vitest';
import { encodeCommand } from '../../../integration/support/raw-resp.ts';
import { textOf } from '../../workloads/kind.ts';
import { repliesIn } from '../../world/encoded-reply.ts';
import { DatabaseScenario } from '../consistent/database-scenario.ts';

const [CLIENT, SENTINEL] = [7379, 26_379];

async function start(nodes) {
  const sentinel = { sentinelPort: SENTINEL, sentinelNames: 'mymaster=1' };
  const scenario = await DatabaseScenario.start({
    nodes,
    n: 3,
    r: 2,
    w: 2,
    mode: 'sloppy',
    datacenters: undefined,
    sentinel,
  });
  await scenario.wait(5000);
  /** Resolves with the connection, once it has a reply for each line or is closed. */
  const open = async ({ host }, port, lines, from = '10.9.0.1') => {
    const client = { received: [], isClosed: false };
    let rest = Buffer.alloc(0);
    const socket = scenario.networkOfClient(from).connect(
      { host, port },
      {
        connected: () => socket.write(Buffer.concat(lines.map((line) => encodeCommand(line.split(' '))))),
        data: (chunk) => {
          const parsed = repliesIn(Buffer.concat([rest, chunk]));
          rest = parsed.rest;
          client.received.push(...parsed.replies.map(textOf));
        },
        closed: () => (client.isClosed = true),
      },
    );
    await scenario.eventually(() => client.isClosed || client.received.length >= lines.length);
    return Object.defineProperty(client, 'socket', { value: socket });
  };
  const ask = async (machine, line) => (await open(machine, SENTINEL, [line])).received[0];
  return { scenario, machines: scenario.cluster.machines, open, ask };
}

test('a subscriber of * hears of a new master and of a lost sentinel, and no message of an application', async () => {
  const { scenario, open, ask } = await start(3);
  const [leader, follower] = scenario.voters;
  expect(await ask(follower, 'SENTINEL GET-MASTER-ADDR-BY-NAME mymaster')).toBe(`${leader.host},${CLIENT}`);
  const { received } = await open(follower, SENTINEL, ['PSUBSCRIBE *']);
  expect((await open(follower, CLIENT, ['PUBLISH +switch-master forged'])).received).toEqual(['0']);
  const heard = (text) => received.filter((line) => line.includes(text));
  scenario.isolate(leader);
  await scenario.wait(30_000);
  const [next] = scenario.voters;
  expect(heard('+switch-master,mymaster ')).toEqual([
    `pmessage,*,+switch-master,mymaster ${leader.host} ${CLIENT} ${next.host} ${CLIENT}`,
  ]);
  expect(heard(` ${leader.host} ${SENTINEL} @ mymaster `)).toEqual([expect.stringContaining(',+sdown,sentinel ')]);
  // Clients replace their list with this one, and need the lost node when it returns.
  expect(await ask(follower, 'SENTINEL SENTINELS mymaster')).toMatch(
    new RegExp(`ip,${leader.host},port,${SENTINEL},runid,\\w+,flags,s_down`),
  );
  scenario.network.mendAll();
  await scenario.eventually(() => heard(',-sdown,sentinel ').length > 0);
});

test('a node that is cut off disconnects the clients of Sentinel, keeps the others, and is a sentinel again afterwards', async () => {
  const { scenario, open, ask } = await start(3);
  const [leader, follower] = scenario.voters;
  await ask(follower, 'SENTINEL MASTER db1');
  const clients = [
    await open(leader, CLIENT, ['SELECT 1']),
    await open(leader, SENTINEL, ['SUBSCRIBE +switch-master']),
    await open(leader, CLIENT, ['SELECT 1'], '10.9.0.2'),
    await open(follower, CLIENT, ['SELECT 1']),
  ];
  scenario.isolate(leader);
  await scenario.wait(15_000);
  expect(clients.map(({ isClosed }) => isClosed)).toEqual([true, true, false, false]);
  expect(await open(leader, SENTINEL, ['PING'])).toEqual({ received: [], isClosed: true });
  // An operator on the same host can still look at the node.
  const operator = await open(leader, CLIENT, ['PING']);
  await scenario.wait(15_000);
  expect(operator.isClosed).toBe(false);
  scenario.network.mendAll();
  await scenario.wait(15_000);
  expect(await ask(leader, 'PING')).toContain('PONG');
});

test('most nodes without most voters keep the clients of always-writable databases, and name no consistent one', async () => {
  const { scenario, machines, open, ask } = await start(5);
  const [leader] = scenario.voters;
  const side = [leader, ...machines.filter((each) => !scenario.voters.includes(each))];
  await ask(leader, 'SENTINEL MASTERS');
  const clients = [await open(leader, CLIENT, ['SELECT 0']), await open(leader, CLIENT, ['SELECT 1'])];
  for (const inside of side) {
    for (const outside of machines.filter((each) => !side.includes(each))) {
      scenario.network.cut(inside.host, outside.host);
      scenario.network.cut(outside.host, inside.host);
    }
  }
  await scenario.wait(15_000);
  expect(clients.map(({ isClosed }) => isClosed)).toEqual([false, true]);
  expect(await ask(leader, 'SENTINEL MASTER db0')).toContain('flags,master');
  expect(await ask(leader, 'SENTINEL MASTER mymaster')).toContain('IDONTKNOW');
});

const IOREDIS = 'CLIENT SETINFO LIB-NAME ioredis';

test.each(['db0', 'db1'])('ioredis on %s hears of a switch only when its own node is lost', async (name) => {
  const { scenario, machines, open } = await start(3);
  const connect = async (sentinel) => {
    const { received } = await open(sentinel, SENTINEL, [IOREDIS, `SENTINEL GET-MASTER-ADDR-BY-NAME ${name}`]);
    const master = machines.find(({ host }) => received[1] === `${host},${CLIENT}`);
    await open(master, CLIENT, [IOREDIS]);
    return master;
  };
  const heardDuring = async (event) => {
    const detectors = [];
    for (const machine of scenario.cluster.up)
      detectors.push(await open(machine, SENTINEL, [IOREDIS, 'SUBSCRIBE +switch-master']));
    await scenario.wait(300);
    await event();
    await scenario.wait(12_000);
    return detectors.flatMap(({ received }) => received.slice(2));
  };
  const first = await connect(machines[0]);
  const other = machines.find((machine) => machine !== first);
  expect(await heardDuring(() => scenario.kill(other))).toEqual([]);
  expect(await heardDuring(() => scenario.restart(other))).toEqual([]);
  expect(await heardDuring(() => scenario.kill(first))).toContainEqual(
    expect.stringContaining(`${name} ${first.host} `),
  );
  const second = await connect(other);
  expect(await heardDuring(() => scenario.restart(first))).toEqual([]);
  expect(await heardDuring(() => second.process.pause())).toContainEqual(
    expect.stringContaining(`${name} ${second.host} `),
  );
});

test('ioredis gets no TRYAGAIN for commands that wait on a busy node when it fails over', async () => {
  const { scenario, machines, open, ask } = await start(3);
  await ask(machines[0], 'SENTINEL MASTERS');
  const client = await open(machines[0], CLIENT, [IOREDIS]);
  for (const { disk } of machines) disk.stall(700);
  for (let i = 0; i < 2; i++) {
    client.socket.write(encodeCommand(['INCR', 'ucounter']));
    await scenario.wait(200);
  }
  client.socket.end();
  await scenario.wait(2000);
  expect(client.received.slice(1)).toEqual(['1', '2']);
});
