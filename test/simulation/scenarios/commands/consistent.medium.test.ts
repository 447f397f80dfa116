/** What commands do in a consistent database, through the leader and through other nodes. */
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { databasesOf } from '../../../../packages/node/src/consistent/commands/requests.ts';
import { ClientRegistry } from '../../../../packages/node/src/sessions/client-registry.ts';
import { PagedHash } from '../../../../packages/node/src/consistent/store/hash.ts';
import { textOf } from '../../workloads/kind.ts';
import { ClientSocket } from '../../world/client-socket.ts';
import { Scenario } from '../scenario.ts';

let scenario: Scenario;

const leader = () => {
  const [status] = databasesOf(scenario.cluster.up[0].node.services).statuses;
  return scenario.cluster.up.find(({ id }) => id === status.leader);
};
const follower = () => scenario.cluster.up.find((machine) => machine !== leader());

/** `begin` sends commands that are separated by semicolons. `say` also waits for their replies, and joins them. */
function connect(machine = follower()) {
  const socket = new ClientSocket({ ...machine, services: machine.node.services, clients: new ClientRegistry() });
  let sent = 0;
  const begin = (script) => {
    const commands = script.split('; ').map((line) => line.split(' '));
    const [first, end] = [sent, (sent += commands.length)];
    socket.send(...commands);
    return async () => {
      await scenario.until(() => socket.received.length >= end);
      return socket.received
        .slice(first, end)
        .map((reply) => reply?.text ?? (reply?.kind ? 'null' : textOf(reply)))
        .join('; ');
    };
  };
  begin('SELECT 1');
  return { socket, begin, say: (script) => begin(script)() };
}

const say = (script, machine = follower()) => connect(machine).say(script);

async function blocked(script, machine = follower()) {
  const client = connect(machine);
  const reply = client.begin(script);
  await scenario.wait(300);
  return { ...client, reply };
}

async function failOver() {
  const old = leader();
  scenario.cluster.crash(old, 'keep-all', false);
  scenario.cluster.startLater(old, 2000);
  await scenario.wait(12_000);
}

beforeAll(async () => {
  const settings = { nodes: 3, n: 3, r: 2, w: 2, mode: 'sloppy', datacenters: undefined, timeoutMs: 5000 };
  scenario = new Scenario(1, { ...settings, maxValueBytes: undefined });
  await scenario.boot();
  await scenario.wait(5000);
  expect(await say('KVD.DATABASE SET 1 CONSISTENT', scenario.machine(0))).toBe('OK');
});
beforeEach(() => say('FLUSHDB'));
afterAll(() => scenario.end());

it.each([
  ['HLEN h', '1'],
  ["EVAL return(redis.pcall('hlen','h')) 1 h", '1'],
  ['MULTI; INCR n; HLEN h; EXEC', 'OK; QUEUED; QUEUED; 1,1'],
])('%s removes many expired fields in steps, and runs once', async (script, reply) => {
  const fields = Array.from({ length: 3000 }, (_, i) => `f${i}`);
  const client = connect();
  await client.say(`HSET h kept v ${fields.map((field) => `${field} v`).join(' ')}`);
  const removals = vi.spyOn(PagedHash.prototype, 'removeExpired');
  await client.say(`HPEXPIRE h 1 FIELDS ${fields.length} ${fields.join(' ')}`);
  await scenario.wait(2);
  expect(await client.say(script)).toBe(reply);
  const most = Math.max(...removals.mock.results.map(({ value }) => value));
  removals.mockRestore();
  expect(most).toBe(256);
});

it.each([
  ['DBSIZE', 3, '1'],
  ['DBSIZE', 1000, '1'],
  ['MULTI; INCR n; DBSIZE; EXEC', 1000, 'OK; QUEUED; QUEUED; 1,2'],
])('%s does not count %i keys that have just expired', async (script, count, reply) => {
  const client = connect();
  await client.say('SET kept v; HSET h f v');
  const expire = `for\ti=1,${count}\tdo\tredis.call('set',i,i,'PX',1)end\tredis.call('hpexpire','h',1,'FIELDS',1,'f')`;
  await client.say(`EVAL ${expire} 0`);
  await scenario.wait(2);
  expect(await client.say(script)).toBe(reply);
});

it('blocked clients of all nodes are served in order, within the write that wakes them', async () => {
  const [first, second] = [await blocked('BLPOP q 0'), await blocked('BLMOVE q next LEFT LEFT 0', leader())];
  const third = await blocked('BRPOP other next 0');
  expect(await say('RPUSH q x y; DEL q')).toBe('2; 0');
  expect([await first.reply(), await second.reply(), await third.reply()]).toEqual(['q,x', 'y', 'next,y']);
});

it('a client that has timed out or left takes nothing', async () => {
  expect(await say('BLPOP q 0.1')).toBe('null');
  (await blocked('BLPOP q 0')).socket.close();
  await scenario.wait(300);
  expect(await say('RPUSH q x; LLEN q')).toBe('1; 1');
});

it('blocked clients outlast a failover, and a watch does not', async () => {
  await say('XADD s 1-1 f old');
  const [pop, read, watcher] = [await blocked('BLPOP q 0'), await blocked('XREAD BLOCK 0 STREAMS s $'), connect()];
  await watcher.say('WATCH k');
  await failOver();
  await say('RPUSH q x; XADD s 2-1 f new');
  expect([await pop.reply(), await read.reply()]).toEqual(['q,x', 's,2-1,f,new']);
  expect(await watcher.say('MULTI; INCR k; EXEC')).toBe('OK; QUEUED; null');
});

it.each([
  ['SET k 1', 'SET k 1', 'null'],
  ['SET k 1', 'SET other 1; SET k 2 NX', '1'],
  ['SADD k m', 'SADD k m; SREM k other', '1'],
  ['SET k 1', 'FLUSHDB', 'null'],
  ['SET other 1', 'FLUSHDB', '1'],
  ['SET other 1', 'SET k 1; DEL k', 'null'],
  ['SET k 1 PX 500', 'BLPOP q 0.6', 'null'],
])('after %s, WATCH k and %s, EXEC gives %s', async (before, between, expected) => {
  const watcher = connect();
  await watcher.say(`${before}; WATCH k`);
  await say(between, leader());
  expect(await watcher.say('MULTI; INCR n; EXEC')).toBe(`OK; QUEUED; ${expected}`);
});

it('transactions and scripts may use the whole database', async () => {
  expect(await say('MULTI; MSET a 1 b 2; KEYS a*; SCAN 0 MATCH b; ECHO hi; FLUSHDB; DBSIZE; RANDOMKEY; EXEC')).toMatch(
    /,a,0,b,hi,.*OK.*,0,null$/,
  );
  const script = "return{redis.call('keys','*'),redis.call('flushdb').ok,redis.call('dbsize')}";
  expect(await say(`SET c 1; EVAL ${script} 0`)).toBe('OK; c,OK,0');
});

it('a transaction that passes a limit writes and publishes nothing, and its pipeline goes on', async () => {
  const subscriber = await blocked('SUBSCRIBE news', leader());
  const greedy = Array.from({ length: 20 }, (_, i) => `SETRANGE big${i} 8000000 x; BITOP NOT big${i} big${i}`).join(
    '; ',
  );
  expect(await say(`INCR n; MULTI; INCR n; PUBLISH news lost; ${greedy}; EXEC; INCR n; DBSIZE`)).toMatch(
    /nothing was done; 2; 1$/,
  );
  await say('MULTI; INCR n; PUBLISH news kept; EXEC');
  await scenario.wait(100);
  expect(subscriber.socket.received.slice(2).map(textOf)).toEqual(['message,news,kept']);
});

it('keys expire without being read', async () => {
  await say('SET a 1 PX 300; SET b 1 EX 900; SET c 1');
  await scenario.wait(1500);
  expect(await say('DBSIZE; INFO keyspace')).toMatch(/^2; .*db1:keys=2,expires=1,/s);
});

it.each(['KVD.GET k', 'KVD.PUT k v', 'KVD.WITH W 1 SET k v', 'KVD.LOCAL GET k'])('%s is refused', async (command) => {
  expect(await say(`${command}; KVD.WITH TIMEOUT 900 EXISTS k`)).toMatch(
    /not available in a consistent database.*; 0$/,
  );
});

it("a script has its user's rights at the leader", async () => {
  await say('ACL SETUSER ada on >secret ~mine +@all');
  const write = (key) => `EVAL return(redis.call('incr','${key}')) 0`;
  expect(await say(`AUTH ada secret; ${write('mine')}; ${write('theirs')}`)).toMatch(/^OK; 1; ERR ACL failure/);
});

it.each([0, 1])('MONITOR shows the commands of a script in database %i at its entry node, once', async (database) => {
  const monitors = scenario.cluster.up.map((machine) => connect(machine));
  for (const monitor of monitors) await monitor.say(`SELECT ${database}; MONITOR`);
  for (const [i, { socket }] of monitors.entries())
    socket.send(['EVAL', `redis.call('ping') redis.call('sadd', 'observed', '${i}\\n')`, '0']);
  await scenario.wait(1000);
  for (const [i, { socket }] of monitors.entries()) {
    const lines = socket.received.flatMap((reply) => /\[\d+ lua.*/.exec(reply?.text ?? textOf(reply)) ?? []);
    expect(lines).toEqual([`[${database} lua] "ping"`, `[${database} lua] "sadd" "observed" "${i}\\n"`]);
  }
});

it('FLUSHALL empties it, and only then can it change its layout', async () => {
  expect(await say('SET k 1; KVD.DATABASE SET 1 SPREAD')).toContain('has 1 key');
  expect(await say('FLUSHALL; DBSIZE; KVD.DATABASE SET 1 SPREAD')).toBe('OK; 0; OK');
  await scenario.wait(2000);
  const machine = scenario.machine(0);
  expect(machine.runtime.fileSystem.size('/data/consistent/1/a/CURRENT')).toBeUndefined();
  expect(await say('KVD.DATABASE SET 1 CONSISTENT; INCR k; WAIT 2 0', machine)).toBe('OK; 1; 2');
});
