/** Pub/sub and blocked clients on whole nodes, through real connections. Keys begin with u: see key-names.ts. */
import { createHash } from 'node:crypto';
import { afterEach, describe, expect, it } from 'vitest';
import { entryOf } from '../../../../packages/node/src/always-writable/commands/key-requests.ts';
import { ClientRegistry } from '../../../../packages/node/src/sessions/client-registry.ts';
import { ClientSocket } from '../../world/client-socket.ts';
import { Scenario } from '../scenario.ts';
import { textOf } from '../../workloads/kind.ts';

let scenario: Scenario;
afterEach(() => scenario.end());

async function start(settings = {}) {
  scenario = new Scenario(1, { nodes: 4, n: 3, r: 2, w: 2, mode: 'sloppy', datacenters: undefined, ...settings });
  await scenario.boot();
  await scenario.wait(5000);
  return scenario.cluster.machines;
}

const say = async (machine, line) => textOf(await scenario.send(machine, ...line.split(' ')));
const textsOf = (socket) => socket.received.map(textOf);
const messagesOf = (socket) => socket.received.slice(1).map((each) => textOf(each.at(-1)));

/** Sends the lines over a new connection, and gives the node time to answer or block. */
async function open(machine, ...lines) {
  const socket = new ClientSocket({ ...machine, services: machine.node.services, clients: new ClientRegistry() });
  socket.send(...lines.map((line) => line.split(' ')));
  await scenario.wait(500);
  return socket;
}

/** The key's owners in their order, then the other machines. */
async function around(key) {
  return machinesIn(await say(scenario.machine(0), `KVD.LOCATE ${key}`));
}

function machinesIn(location) {
  const { row, fallbacks } = JSON.parse(location);
  return [...row, ...fallbacks].map((id) => scenario.cluster.machines.find((machine) => machine.id === id));
}

const counter = (machine, name) => machine.node.services.stats().counters[name];

describe('pub/sub', () => {
  it('delivers in the order of the publisher, and only to nodes with subscribers', async () => {
    const [a, b, c] = await start();
    const sockets = [await open(b, 'SUBSCRIBE news'), await open(b, 'PSUBSCRIBE n*'), await open(a, 'SUBSCRIBE news')];
    const numbers = Array.from({ length: 50 }, (_, i) => i);
    const script = "return(redis.call('publish','news',ARGV[1]))";
    const lines = numbers.map((i) => (i % 3 === 0 ? `EVAL ${script} 1 u${i} ${i}` : `PUBLISH news ${i}`));
    const publisher = await open(a, ...lines);
    await scenario.until(() => publisher.received.length === 50 && sockets[0].received.length === 51);
    expect(publisher.received).toEqual(numbers.map(() => 3));
    for (const socket of sockets) expect(socket.received.slice(1).map((each) => Number(each.at(-1)))).toEqual(numbers);
    const sent = counter(a, 'notices_sent');
    await say(a, 'PUBLISH news more');
    expect(counter(a, 'notices_sent')).toBe(sent + 1);
    expect([await say(c, 'PUBSUB NUMSUB news other'), await say(c, 'PUBSUB NUMPAT')]).toEqual(['news,2,other,0', '1']);
  });

  it('delivers the messages of scripts and transactions in the order of their writes, through any nodes', async () => {
    const machines = await start();
    const subscribers = [await open(machines[0], 'SUBSCRIBE news'), await open(machines[3], 'PSUBSCRIBE n*')];
    const script = "redis.call('rpush',KEYS[1],ARGV[1])redis.call('publish','news',ARGV[1])";
    const publishers = [];
    for (const machine of machines) publishers.push(await open(machine));
    // With different quorums, a later write may be acknowledged first.
    publishers[1].send(['KVD.SESSION', 'W', '3']);
    publishers[2].send(['KVD.SESSION', 'W', '1']);
    for (let i = 0; i < 60; i++) {
      const lines =
        i % 3 === 0 ? [`EVAL ${script} 1 ulog ${i}`] : ['MULTI', `RPUSH ulog ${i}`, `PUBLISH news ${i}`, 'EXEC'];
      publishers[i % 4].send(...lines.map((line) => line.split(' ')));
    }
    await scenario.until(() => subscribers.every(({ received }) => received.length === 61));
    const written = await say(machines[0], 'LRANGE ulog 0 -1');
    for (const socket of subscribers) expect(messagesOf(socket).join()).toBe(written);
  });

  it('lets no message of a transaction overtake an earlier one of its client, or fall behind a later one', async () => {
    await start();
    const [, second, , entry] = await around('ulog');
    const [socket, publisher] = [await open(second, 'SUBSCRIBE news'), await open(entry)];
    // A long message takes longer than a short one by another route.
    const filler = createHash('shake256', { outputLength: 300_000 }).digest('base64');
    const written = (message) => [
      ['KVD.WITH', 'W', '1', 'MULTI'],
      ['RPUSH', 'ulog', 'x'],
      ['PUBLISH', 'news', message],
      ['EXEC'],
    ];
    scenario.network.slowness.set(second.host, 5);
    publisher.send(['PUBLISH', 'news', `1${filler}`], ...written('2'), ...written(`3${filler}`), [
      'PUBLISH',
      'news',
      '4',
    ]);
    await scenario.until(() => socket.received.length === 5);
    expect(
      messagesOf(socket)
        .map((message) => message[0])
        .join(),
    ).toBe('1,2,3,4');
  });

  it.each(['before', 'after'])('delivers a message once if the coordinator dies %s it has sent it', async (when) => {
    await start();
    await open(scenario.machine(0), 'KVD.DATABASE SET 1 SINGLE-SLOT');
    const [first, second, , entry] = machinesIn(
      textsOf(await open(scenario.machine(0), 'SELECT 1', 'KVD.LOCATE u'))[1],
    );
    const socket = await open(second, 'SUBSCRIBE news');
    // A node's default timeout: the write is repeated only after the silent connection has been closed.
    const publisher = await open(entry, 'SELECT 1', 'KVD.SESSION TIMEOUT 5000');
    scenario.network.cut(first.host, entry.host);
    publisher.send(['MULTI'], ['RPUSH', 'ulog', 'x'], ['PUBLISH', 'news', 'x'], ['EXEC']);
    if (when === 'after') await scenario.wait(100);
    expect(messagesOf(socket)).toHaveLength(Number(when === 'after'));
    scenario.cluster.crash(first, 'keep-all', true);
    await scenario.wait(6000);
    expect([textsOf(publisher).at(-1), messagesOf(socket)]).toEqual(['1,1', ['x']]);
  });

  it('checks a PUBLISH of a transaction against the user that an earlier AUTH in it has chosen', async () => {
    const [a] = await start();
    await say(a, 'ACL SETUSER mute on >secret +@all ~* resetchannels');
    const socket = await open(a, 'MULTI', 'RPUSH ulog x', 'AUTH mute secret', 'PUBLISH news x', 'EXEC');
    expect(textsOf(socket).at(-1)).toMatch(/^1,.*NOPERM/);
  });

  it('keeps the order of long and short messages, which the transport does not', async () => {
    const [a, b] = await start();
    const [socket, publisher] = [await open(b, 'SUBSCRIBE news'), await open(a)];
    // The transport must not be able to compress it.
    const filler = createHash('shake256', { outputLength: 450_000 }).digest('base64');
    const messages = Array.from({ length: 12 }, (_, i) => `${i}`.padEnd(i % 3 === 0 ? 600_000 : 2, filler));
    // On a slow link, a long message is still being sent when the next one is published.
    scenario.network.slowness.set(b.host, 100);
    for (const message of messages) {
      publisher.send(['PUBLISH', 'news', message]);
      await scenario.wait(1);
    }
    await scenario.wait(5000);
    const outline = (message) => `${message.slice(0, 2)} ${message.length}`;
    expect(socket.received.slice(1).map((each) => outline(textOf(each[2])))).toEqual(messages.map(outline));
  });

  it('confirms a subscription only when every node knows it, also in another data centre', async () => {
    const machines = await start({ nodes: 4, datacenters: 2, n: 2, r: 1, w: 1 });
    for (const [i, machine] of machines.entries()) {
      const socket = new ClientSocket({
        ...machines[0],
        services: machines[0].node.services,
        clients: new ClientRegistry(),
      });
      socket.send(['SUBSCRIBE', `c${i}`]);
      await scenario.until(() => socket.received.length === 1);
      expect(await say(machine, `PUBLISH c${i} hello`)).toBe('1');
      await scenario.until(() => socket.received.length === 2);
    }
  });

  it('forgets the subscribers of a lost node, and learns them again after a partition or a restart', async () => {
    const [a, b, c, d] = await start();
    const socket = await open(b, 'SUBSCRIBE news');
    scenario.cut([a], [b]);
    await scenario.wait(15_000);
    expect([await say(a, 'PUBLISH news lost'), await say(c, 'PUBLISH news one')]).toEqual(['0', '1']);
    scenario.network.mendAll();
    scenario.cluster.crash(d, 'keep-all', false);
    scenario.cluster.start(d);
    await scenario.wait(15_000);
    expect([await say(a, 'PUBLISH news two'), await say(d, 'PUBLISH other x')]).toEqual(['1', '0']);
    await scenario.wait(100);
    expect(await say(d, 'PUBLISH news three')).toBe('1');
    await scenario.wait(100);
    expect(textsOf(socket).slice(1)).toEqual(['message,news,one', 'message,news,two', 'message,news,three']);
    socket.close();
    await scenario.wait(500);
    expect(await say(a, 'PUBSUB CHANNELS')).toBe('');
  });
});

describe('blocked clients', () => {
  it('are served in the order in which they came, through any nodes', async () => {
    const machines = await start();
    const sockets = [];
    for (const i of [2, 0, 3, 0, 1, 2]) sockets.push(await open(machines[i], 'BLPOP ujobs 0'));
    await say(machines[1], 'RPUSH ujobs a b c d');
    await scenario.wait(2000);
    expect(sockets.map(textsOf)).toEqual([['ujobs,a'], ['ujobs,b'], ['ujobs,c'], ['ujobs,d'], [], []]);
    sockets[4].close();
    await say(machines[3], 'RPUSH ujobs e');
    await scenario.wait(2000);
    expect(textsOf(sockets[5])).toEqual(['ujobs,e']);
  });

  it('make no requests while they wait', async () => {
    const machines = await start();
    const [, , , entry] = await around('ujobs');
    await open(entry, 'BLPOP ujobs 0');
    const before = counter(entry, 'router_forwarded');
    await say(
      machines.find((each) => each !== entry),
      'RPUSH uother x',
    );
    await scenario.wait(60_000);
    expect([before > 0, counter(entry, 'router_forwarded')]).toEqual([true, before]);
  });

  it('wait on keys of several slots, and take one element', async () => {
    const [a, b, c] = await start();
    const socket = await open(a, 'BRPOP ua ub uc 0', 'BZMPOP 0.1 2 ud ue MIN', 'BLPOP ua ub uc 0');
    scenario.begin(b, 'RPUSH', 'uc', 'c');
    scenario.begin(c, 'RPUSH', 'ub', 'b');
    await scenario.wait(2000);
    expect(textsOf(socket)[1]).toBe('null');
    expect(textsOf(socket).sort()).toEqual(['null', 'ub,b', 'uc,c']);
  });

  it('survive the loss of the coordinator', async () => {
    await start();
    const [first, second, , entry] = await around('ujobs');
    const socket = await open(entry, 'BZPOPMIN ujobs 0');
    scenario.cluster.crash(first, 'keep-all', false);
    await scenario.wait(10_000);
    await say(second, 'ZADD ujobs 1 job');
    await scenario.wait(2000);
    expect(textsOf(socket)).toEqual(['ujobs,job,1']);
  });

  it('are refused on the small side of a partition, unless they decide locally and are woken when it ends', async () => {
    await start();
    const [first, second, third, entry] = await around('ujobs');
    const exact = await open(entry, 'BLPOP ujobs 0');
    const socket = await open(entry, 'KVD.WITH DECISIONS local BLPOP ujobs 0');
    scenario.cut([first, entry], [second, third]);
    await scenario.wait(15_000);
    expect(textsOf(exact)).toEqual([expect.stringContaining('nothing was done')]);
    expect(await say(second, 'RPUSH ujobs job')).toBe('1');
    await scenario.heal();
    await scenario.wait(2000);
    expect(textsOf(socket)).toEqual(['ujobs,job']);
  });

  it('are woken by a write in another data centre', async () => {
    const machines = await start({ nodes: 4, datacenters: 2, n: 2, r: 1, w: 1 });
    for (const [i, machine] of machines.entries()) {
      const socket = await open(machines[0], `BLPOP u${i} 0`);
      await say(machine, `RPUSH u${i} job`);
      await scenario.wait(3000);
      expect(textsOf(socket)).toEqual([`u${i},job`]);
    }
  });

  it('get the element if the coordinator dies after the replicas have stored the pop', async () => {
    await start();
    const [first, second, , entry] = await around('ujobs');
    await say(second, 'RPUSH ujobs job');
    const socket = await open(entry);
    const stored = () => Buffer.from(entryOf(second.node.services).readLocal(Buffer.from('ujobs'))).toString('hex');
    await scenario.wait(1000);
    const before = stored();
    socket.send(['BLPOP', 'ujobs', '0']);
    await scenario.until(() => stored() !== before);
    scenario.cluster.crash(first, 'keep-all', false);
    await scenario.wait(10_000);
    expect(textsOf(socket)).toEqual(['ujobs,job']);
  });

  // Found by seed 49 of blocked-clients and streams.
  it('do not get an element that the pop of another coordinator has won', async () => {
    await start();
    const [first, second] = await around('ujobs');
    // Each of the two coordinates its own pop, and the third owner sees both.
    scenario.cut([first], [second]);
    await scenario.wait(15_000);
    const rounds = [];
    for (let round = 0; round < 8; round++) {
      const key = `u{ujobs}${round}`;
      await say(first, `RPUSH ${key} job`);
      await scenario.wait(2000);
      const sockets = [await open(first), await open(second)];
      for (const socket of sockets) socket.send(['BLPOP', key, '1']);
      await scenario.wait(5000);
      rounds.push(sockets.flatMap(textsOf));
    }
    expect(rounds.map((replies) => replies.toSorted())).toEqual(rounds.map((_, i) => ['null', `u{ujobs}${i},job`]));
  });

  it.each([
    ['BLMPOP 0 1 ujobs RIGHT COUNT 2', 'RPUSH ujobs a b c', 'LRANGE ujobs 0 -1', 'a,b,c'],
    ['BZPOPMAX ujobs 0', 'ZADD ujobs 1.5 a 2 b', 'ZRANGE ujobs 0 -1 WITHSCORES', 'a,1.5,b,2'],
  ])('put back what %s has taken while its client left', async (pop, push, read, all) => {
    await start();
    const [first, , , entry] = await around('ujobs');
    const socket = await open(entry, pop);
    const before = counter(entry, 'router_forwarded');
    scenario.begin(first, ...push.split(' '));
    await scenario.until(() => counter(entry, 'router_forwarded') > before);
    socket.close();
    await scenario.wait(2000);
    expect([await say(first, read), counter(entry, 'router_forwarded') - before]).toEqual([all, 2]);
  });

  it('read streams: every reader gets an entry, and one consumer of a group', async () => {
    const [a, b, c, d] = await start();
    await say(a, 'XADD ulog 1-0 old x');
    await say(a, 'XGROUP CREATE ulog g $');
    const [read, consume] = ['XREAD BLOCK 0 STREAMS ulog $', 'XREADGROUP GROUP g me BLOCK 0 STREAMS ulog >'];
    const sockets = [await open(a, read), await open(b, read), await open(c, consume), await open(a, consume)];
    await say(d, 'XADD ulog 2-0 new y');
    await scenario.wait(2000);
    expect(sockets.map(textsOf)).toEqual([...Array(3).fill(['ulog,2-0,new,y']), []]);
    await say(d, 'DEL ulog');
    await scenario.wait(2000);
    expect(textsOf(sockets[3])).toEqual([expect.stringContaining('NOGROUP')]);
  });

  it('stop reading for a group when the stream expires, by its latest TTL', async () => {
    const [a, b, c] = await start();
    await say(a, 'XGROUP CREATE ulog g $ MKSTREAM');
    await say(a, 'PEXPIRE ulog 3000');
    const consume = 'XREADGROUP GROUP g me BLOCK 0 STREAMS ulog >';
    const sockets = [await open(a, consume), await open(b, consume), await open(c, 'XREAD BLOCK 0 STREAMS ulog $')];
    await say(c, 'PEXPIRE ulog 5000');
    await scenario.wait(4000);
    expect(sockets.flatMap(textsOf)).toEqual([]);
    await scenario.wait(1500);
    expect(sockets.map(textsOf)).toEqual([...Array(2).fill([expect.stringContaining('NOGROUP')]), []]);
  });

  it('take nothing on the minority side with STRICT', async () => {
    await start({ mode: 'strict' });
    const [first, second, third, entry] = await around('ujobs');
    await say(first, 'RPUSH ujobs job');
    scenario.cut([first, entry], [second, third]);
    await scenario.wait(15_000);
    const sockets = [await open(entry, 'BLPOP ujobs 0'), await open(second, 'BLPOP ujobs 0')];
    await scenario.wait(5000);
    expect(sockets.map(textsOf)).toEqual([[expect.stringMatching(/CLUSTERDOWN|NOREPLICAS/)], ['ujobs,job']]);
  });
});
