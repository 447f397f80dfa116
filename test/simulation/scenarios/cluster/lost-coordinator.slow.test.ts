/** Commands of a single-slot database that are in flight when their coordinator dies. They decide locally (retries/receipts.ts). */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ClientRegistry } from '../../../../packages/node/src/sessions/client-registry.ts';
import { ClientSocket } from '../../world/client-socket.ts';
import { Scenario } from '../scenario.ts';
import { textOf } from '../../workloads/kind.ts';

let scenario: Scenario;
/** The owners of the database in their order, and the node of the clients. */
let [first, second, third, entry] = [];

/** Sends the commands, separated by semicolons, on a new connection. Returns a function that waits for the last reply. */
function begin(script, machine = entry) {
  const commands = ['SELECT 1', ...script.split('; ')].map((line) => line.split(' '));
  const socket = new ClientSocket({ ...machine, services: machine.node.services, clients: new ClientRegistry() });
  socket.send(...commands);
  return async () => {
    await scenario.until(() => socket.received.length === commands.length);
    return textOf(socket.received.at(-1));
  };
}

const say = (script, machine = entry) => begin(script, machine)();

function silence(towards) {
  for (const machine of towards) scenario.network.cut(first.host, machine.host);
}

/** The coordinator runs the requests one after another and dies. Only `reached` hear of them. Returns the replies. */
async function lostWith(reached, ...scripts) {
  silence([entry, second, third].filter((machine) => !reached.includes(machine)));
  const waits = [];
  for (const script of scripts) {
    waits.push(begin(script));
    // All are sent before the coordinator is found slow.
    await scenario.wait(5);
  }
  await scenario.wait(20);
  scenario.cluster.crash(first, 'keep-all', true);
  const replies = [];
  for (const wait of waits) replies.push(await wait());
  return replies;
}

/** The reply to the command once the coordinator is back, with all that it had run. */
async function afterReturn(script) {
  scenario.cluster.start(first);
  await scenario.until(() => first.isUp);
  scenario.network.mendAll();
  await scenario.wait(130_000);
  return say(script, first);
}

beforeEach(async () => {
  const settings = { nodes: 4, n: 3, r: 2, w: 2, mode: 'sloppy', datacenters: undefined, timeoutMs: 5000 };
  scenario = new Scenario(1, settings);
  await scenario.boot();
  await scenario.wait(5000);
  const { machines } = scenario.cluster;
  expect(await say('KVD.DATABASE SET 1 SINGLE-SLOT', machines[0])).toContain('OK');
  expect(await say('KVD.KEYSPACE SET DEFAULT DECISIONS local', machines[0])).not.toContain('error');
  const { row, fallbacks } = JSON.parse(await say('KVD.LOCATE u', machines[0]));
  [first, second, third, entry] = [...row, ...fallbacks].map((id) => machines.find((machine) => machine.id === id));
  await say('RPUSH uqueue a b c');
  await say('HSET uheld old 1');
});
afterEach(() => scenario.end());

const TAKE = "EVAL return(redis.call('lmove',KEYS[1],'uactive','left','right')) 1 uqueue";

describe('a request that has reached the next owner', () => {
  it.each([
    ['both owners', () => [second, third]],
    ['only that one', () => [second]],
  ])('gets the reply of its only run: %s', async (_, reached) => {
    const replies = await lostWith(reached(), TAKE, TAKE, 'MULTI; INCR ocount; LPOP uqueue; EXEC');
    expect(replies).toEqual(['a', 'b', '1,c']);
    expect(await afterReturn('MULTI; LRANGE uactive 0 -1; LLEN uqueue; GET ocount; EXEC')).toBe('a,b,0,1');
  });

  it('is on two disks when it is answered', async () => {
    expect(await lostWith([second], TAKE)).toEqual(['a']);
    scenario.cluster.crash(second, 'keep-all', false);
    await scenario.wait(5000);
    expect(await say('KVD.WITH R 1 LRANGE uactive 0 -1', third)).toBe('a');
  });
});

describe('a request that has reached no other owner', () => {
  it('runs again on collections that others have changed, and takes effect once', async () => {
    const hold = (job) => `MULTI; ZADD uindex 1 ${job}; HSET uheld ${job} 1; EXEC`;
    const pushes = ['RPUSH uqueue d', 'RPUSH uqueue e'];
    const replies = await lostWith(
      [],
      hold('x'),
      hold('y'),
      'HDEL uheld old',
      ...pushes,
      'LPOP uqueue',
      'BLPOP uqueue 0',
    );
    expect(replies).toEqual(['1,1', '1,1', '1', '4', '5', 'a', 'uqueue,b']);
    expect(await say('MULTI; ZREM uindex y; HDEL uheld y; RPOP uqueue; EXEC')).toBe('1,1,e');
    const state = 'MULTI; ZRANGE uindex 0 -1; HKEYS uheld; LRANGE uqueue 0 -1; EXEC';
    expect(await afterReturn(state)).toBe('x,x,c,d');
  });

  it.each([
    ['a script', 'RPUSH uqueue d', TAKE],
    ['a script whose keys nobody else has changed', 'SADD uset m', TAKE],
    ['an entry with a new ID', 'SADD uset m', 'XADD ustream * f v'],
    ['a command that counts positions', 'LPUSH uqueue d', 'LSET uqueue 1 z'],
    ['a pop of a newer element', 'LPUSH uqueue d', 'LPOP uqueue'],
    ['a write of a newer element', 'SADD uset m', 'SADD uset m'],
    ['a write that meets another type', 'SADD uother m', 'MULTI; HSET uother f v; SADD uset m; EXEC'],
  ])('is uncertain if its runs could differ: %s', async (_, earlier, script) => {
    expect(await lostWith([], earlier, script)).toEqual([
      expect.stringMatching(/^\d$/),
      expect.stringContaining('UNCERTAIN'),
    ]);
  });
});

it('a pop that has reached only the third owner takes no second element', async () => {
  expect(await lostWith([third], 'LPOP uqueue')).toEqual([expect.stringContaining('UNCERTAIN')]);
  expect(await afterReturn('LRANGE uqueue 0 -1')).toBe('b,c');
});

it.each([
  ['no other owner', () => []],
  ['the next owner', () => [second]],
  ['only the third owner', () => [third]],
])('an exact decision that has reached %s gets its reply, and takes effect once', async (_, reached) => {
  await say('KVD.KEYSPACE SET DEFAULT DECISIONS exact');
  const replies = await lostWith(reached(), TAKE, 'LPOP uqueue');
  expect(replies.toSorted()).toEqual(['a', 'b']);
  expect(await afterReturn('MULTI; LRANGE uactive 0 -1; LRANGE uqueue 0 -1; EXEC')).toBe(`${replies[0]},c`);
});
