/** Writes with `KVD.WITH REQUEST`, in each kind of database. All keys begin with `o` or `u`, so the history leaves them alone. */
import { describe, expect, test } from 'vitest';
import { isOk, LOST, textOf } from '../../workloads/kind.ts';
import { RandomStream } from '../../world/random.ts';
import { DatabaseScenario } from '../consistent/database-scenario.ts';

const KINDS = {
  'always-writable': { consistent: false },
  consistent: { consistent: true },
  sharded: { consistent: true, shards: 4 },
};

async function start(settings) {
  const scenario = new DatabaseScenario({ mode: 'sloppy', datacenters: undefined, ...settings });
  await scenario.boot();
  await (settings.consistent ? scenario.settle() : scenario.wait(3000));
  const open = (machine) => {
    const socket = scenario.open(machine);
    socket.session.database = settings.consistent ? 1 : 0;
    return socket;
  };
  /** Sends the lines on a new connection, and returns the last reply. */
  const say = async (machine, ...lines) => {
    const socket = open(typeof machine === 'number' ? scenario.machine(machine) : machine);
    socket.send(...lines.map((line) => (Array.isArray(line) ? line : line.split(' '))));
    await scenario.until(() => socket.received.length === lines.length);
    socket.destroy();
    const last = socket.received.at(-1);
    return last?.kind === 'simple' ? last.text : textOf(last);
  };
  return { scenario, open, say };
}

/** Each write, and a read that would show a second run. `@` stands for a prefix of keys in one slot. */
const WRITES = [
  ['RPUSH @list a b c d', 'LRANGE @list 0 -1'],
  ['LPOP @list', 'LRANGE @list 0 -1'],
  ['LMOVE @list @other LEFT RIGHT', 'LRANGE @other 0 -1'],
  ['BLPOP @none @list 1', 'LRANGE @list 0 -1'],
  ['HINCRBY @hash n 5', 'HGET @hash n'],
  ['ZINCRBY @board 2 ada', 'ZSCORE @board ada'],
  ['INCRBY @n 3', 'GET @n'],
  ['APPEND @text abc', 'GET @text'],
  ['SET @lock me NX', 'GET @lock'],
  ['GETDEL @lock', 'EXISTS @lock'],
  ['SADD @set a b', 'SCARD @set'],
  ['RENAME @text @renamed', 'GET @renamed'],
  ['XADD @stream 1-* f v', 'XLEN @stream'],
  ['XGROUP CREATE @stream g 0', 'XLEN @stream'],
  ['XREADGROUP GROUP g c BLOCK 100 STREAMS @stream >', 'XPENDING @stream g'],
  ['JSON.SET @doc $ [] NX', 'JSON.GET @doc'],
  ['JSON.ARRAPPEND @doc $ 1', 'JSON.GET @doc'],
  ["EVAL return(redis.call('incr',KEYS[1])+redis.call('incr',KEYS[1])) 1 @twice", 'GET @twice'],
  ['LPUSH @n wrong-type', 'GET @n'],
  ['DEL @n @set', 'EXISTS @n'],
];

describe.each(Object.entries(KINDS))('%s', (_, settings) => {
  test('a write that is repeated at any node takes effect once, and gets its first reply', async () => {
    const { say } = await start(settings);
    for (const [i, lines] of WRITES.entries()) {
      const [[write, read], [plainWrite, plainRead]] = ['u{a}', 'u{b}'].map((tag) =>
        lines.map((line) => line.replaceAll('@', tag)),
      );
      const expected = (await say(0, plainWrite)).replaceAll('{b}', '{a}');
      for (const node of [0, 1, 2]) expect(await say(node, `KVD.WITH REQUEST id${i} ${write}`), write).toBe(expected);
      expect(await say(0, read), write).toBe(await say(0, plainRead));
    }
  });

  test('a retry does not undo later writes, also across slots and in a transaction', async () => {
    const { say } = await start(settings);
    const multi = ['KVD.WITH REQUEST m MULTI', 'INCR o{t}n', 'INCR o{t}n', 'RPUSH u{t}l x', 'EXEC'];
    for (const node of [0, 1]) {
      expect(await say(node, 'KVD.WITH REQUEST set MSET oa 1 ob 1 oc 1')).toMatch(/OK/);
      expect(await say(node, 'KVD.WITH REQUEST del DEL oa ob oz')).toBe('2');
      expect(await say(node, ...multi)).toBe('1,2,1');
      if (node === 0) await say(2, 'MSET ob later oc later');
    }
    expect(await say(2, 'MGET oa ob oc o{t}n')).toBe('null,later,later,2');
  });

  test('an id that cannot protect its request is refused, and nothing is done', async () => {
    const { say } = await start(settings);
    await say(0, 'KVD.WITH REQUEST one INCRBY on 1');
    expect(await say(1, 'KVD.WITH REQUEST one INCRBY on 2')).toMatch(/ERR kvd: the request id was used for another/);
    expect(await say(1, 'KVD.WITH REQUEST two PUBLISH news hello')).toMatch(/NOID/);
    for (const options of [`REQUEST ${'x'.repeat(65)}`, 'REQEST three'])
      expect(await say(1, `KVD.WITH ${options} MULTI`, 'INCR on', 'EXEC'), options).toMatch(/EXECABORT/);
    expect(await say(1, 'KVD.WITH W x MULTI', 'GET on')).toMatch(/the MULTI before this command was refused/);
    expect(await say(1, 'KVD.WITH W x MULTI', 'MULTI', 'GET on', 'EXEC')).toBe('1');
    expect(await say(2, 'KVD.WITH REQUEST one GET on')).toBe('1');
    expect(await say(2, `SET o:kvd:request:${'0'.repeat(36)} x`)).toMatch(/reserved/);
  });

  test('a transaction with WATCH takes effect once, although its retry computes other values', async () => {
    const { say } = await start(settings);
    const attempt = (node, ...writes) =>
      say(node, 'SET ofirst 1', 'WATCH o{w}n', 'KVD.WITH REQUEST w MULTI', ...writes, 'EXEC');
    expect(await say(0, 'WATCH o{w}n', 'SET o{w}n 1', 'KVD.WITH REQUEST w MULTI', 'SET o{w}n 9', 'EXEC')).not.toMatch(
      /OK/,
    );
    expect(await attempt(0, 'RPUSH u{w}log1 a b', 'INCRBY o{w}n 1')).toBe('2,2');
    expect(await attempt(1, 'RPUSH u{w}log2 c', 'INCRBY o{w}n 2')).toBe('2,2');
    expect(await attempt(2, 'DEL o{w}n')).toMatch(/the request id was used for another/);
    expect([await say(2, 'GET o{w}n'), await say(2, 'EXISTS u{w}log2')]).toEqual(['2', '0']);
  });

  test('a retry of MOVE or COPY to another database gets the first reply, and changes nothing', async () => {
    const { say } = await start(settings);
    const [move, copy] = ['KVD.WITH REQUEST m MOVE ok 5', 'KVD.WITH REQUEST c COPY ok ocopy DB 5 REPLACE'];
    await say(0, 'SET ok first');
    for (const node of [0, 1]) expect([await say(node, copy), await say(node, move)]).toEqual(['1', '1']);
    expect(await say(0, 'SELECT 5', 'MGET ok ocopy')).toBe('first,first');
    await say(0, 'SET ok later', 'SELECT 5', 'DEL ok ocopy');
    expect([await say(2, copy), await say(2, move)]).toEqual(['1', '1']);
    expect([await say(0, 'GET ok'), await say(0, 'SELECT 5', 'DBSIZE')]).toEqual(['later', '0']);
    expect(await say(0, 'KVD.WITH REQUEST none MOVE onone 5')).toBe('0');
    expect(await say(1, 'SET onone v', 'KVD.WITH REQUEST none MOVE onone 5')).toBe('0');
  });

  test('a retry of a transaction with MOVE and COPY gets the first replies', async () => {
    const { say } = await start(settings);
    const multi = ['KVD.WITH REQUEST t MULTI', 'GET ok', 'COPY ok ocopy DB 5', 'MOVE ok 5', 'EXEC'];
    await say(0, 'SET ok first');
    expect(await say(0, ...multi)).toBe('first,1,1');
    await say(0, 'SET ok later', 'SELECT 5', 'DEL ok ocopy');
    expect(await say(1, ...multi)).toBe('first,1,1');
    expect([await say(0, 'GET ok'), await say(0, 'SELECT 5', 'DBSIZE')]).toEqual(['later', '0']);
  });

  test('a retry of a flush keeps what was written since', async () => {
    const { say } = await start(settings);
    for (const flush of ['KVD.WITH REQUEST one FLUSHDB', 'KVD.WITH REQUEST all FLUSHALL']) {
      await say(0, 'SET obefore 1');
      expect([await say(0, flush), await say(1, 'DBSIZE')], flush).toEqual(['OK', '0']);
      await say(1, 'SET oafter 1');
      expect([await say(2, flush), await say(0, flush), await say(1, 'KEYS *')], flush).toEqual(['OK', 'OK', 'oafter']);
    }
    expect(await say(1, 'KVD.WITH REQUEST all FLUSHALL SYNC')).toMatch(/the request id was used for another/);
    expect(await say(1, 'DBSIZE')).toBe('1');
  });

  test('a flush keeps the ids of earlier writes and flushes until their window is over', async () => {
    const { scenario, say } = await start(settings);
    const large = 'x'.repeat(100_000);
    const writes = [
      ['KVD.WITH REQUEST flush FLUSHDB', 'OK'],
      ['KVD.WITH REQUEST push RPUSH ujobs a b', '2'],
      ['KVD.WITH REQUEST field HINCRBY uhash n 5', '5'],
      [`KVD.WITH REQUEST set SET olarge ${large}`, 'OK'],
      ['KVD.WITH REQUEST take GETDEL olarge', large],
    ];
    for (const [write, reply] of writes) expect(await say(0, write)).toBe(reply);
    expect([await say(1, 'FLUSHDB'), await say(2, 'KVD.WITH REQUEST all FLUSHALL')]).toEqual(['OK', 'OK']);
    await say(1, 'SET olarge new');
    await scenario.wait(3000);
    for (const node of [1, 2]) for (const [write, reply] of writes) expect(await say(node, write)).toBe(reply);
    expect([await say(0, 'KEYS *'), await say(0, 'DBSIZE'), await say(0, 'GET olarge')]).toEqual([
      'olarge',
      '1',
      'new',
    ]);
    expect((await say(0, 'INFO keyspace')).match(/db\d+:/g)).toHaveLength(1);
    await scenario.wait(160_000);
    expect(await say(1, 'KVD.WITH REQUEST field HINCRBY uhash n 6')).toBe('6');
  });

  test('once a blocked pop has timed out, no other attempt takes an element', async () => {
    const { say } = await start(settings);
    for (const [id, keys] of ['u{q}a u{q}b', 'uhigh ulow'].entries()) {
      const [pop, last] = [`KVD.WITH REQUEST ${id} BLPOP ${keys} 0.2`, keys.split(' ')[1]];
      const timedOut = await say(0, `BLPOP ${keys} 0.2`);
      expect(await say(0, pop)).toBe(timedOut);
      await say(1, `RPUSH ${last} job`);
      expect([await say(2, pop), await say(2, `LLEN ${last}`)]).toEqual([timedOut, '1']);
    }
  });

  test('concurrent attempts of a blocked pop on several slots take one element', async () => {
    const { scenario, open, say } = await start(settings);
    const pop = 'KVD.WITH REQUEST pop BLPOP uhigh ulow 0';
    const sockets = [0, 1].map((node) => open(scenario.machine(node)));
    for (const socket of sockets) socket.send(pop.split(' '));
    await scenario.wait(500);
    await Promise.all([say(2, 'RPUSH ulow a b'), say(0, 'RPUSH uhigh a b')]);
    await scenario.wait(2000);
    const reply = await say(2, pop);
    expect(reply).toMatch(/^u(high|low),a$/);
    expect(sockets.map(({ received }) => received.map(textOf))).toEqual([[reply], [reply]]);
    expect([await say(2, 'LLEN uhigh'), await say(2, 'LLEN ulow')].sort()).toEqual(['1', '2']);
  });

  test('a MOVE that is retried after a crash at any moment leaves its key in the target alone', async () => {
    const { scenario, open, say } = await start({ ...settings, timeoutMs: 1000 });
    const states = new Set();
    for (let round = 0; round < 16; round++) {
      const [key, entry] = [`o${round}`, scenario.machine(round % 3)];
      const move = `KVD.WITH REQUEST ${key} MOVE ${key} 5`;
      const state = async () => `${await say(0, `GET ${key}`)} ${await say(0, 'SELECT 5', `GET ${key}`)}`;
      await say(0, `SET ${key} old`);
      open(entry).send(move.split(' '));
      await scenario.wait(1 + round);
      await scenario.restart(entry);
      await scenario.wait(8000);
      const interrupted = await state();
      states.add(interrupted);
      const isRewritten = round % 2 === 1 && interrupted.startsWith('old');
      if (isRewritten) await say(1, `SET ${key} new`);
      expect([await say(2, move), await state()], interrupted).toEqual(['1', isRewritten ? 'null new' : 'null old']);
    }
    expect(states).toContain('old old');
  });

  test('a blocked pop gives its element to the retry of a client that has gone', async () => {
    const { scenario, open, say } = await start(settings);
    const pop = 'KVD.WITH REQUEST pop BLPOP u{q}first u{q}jobs 0';
    const [gone, retry] = [0, 1].map((node) => open(scenario.machine(node)));
    for (const socket of [gone, retry]) socket.send(pop.split(' '));
    await scenario.wait(500);
    await say(2, 'RPUSH u{q}jobs a b');
    await scenario.wait(2000);
    expect([gone, retry].map(({ received }) => received.map(textOf))).toEqual([['u{q}jobs,a'], ['u{q}jobs,a']]);
    await say(2, 'RPUSH u{q}first c');
    expect(await say(2, pop)).toBe('u{q}jobs,a');
    expect(await say(2, 'LRANGE u{q}jobs 0 -1')).toBe('b');
  });

  test('an id holds for two minutes, and leaves no trace that a client sees', async () => {
    const { scenario, open, say } = await start(settings);
    for (const node of [0, 1, 2]) await say(node, 'CONFIG SET notify-keyspace-events KA');
    const listener = open(scenario.machine(0));
    listener.send(['PSUBSCRIBE', '__keyspace*']);
    await scenario.wait(500);
    const push = 'KVD.WITH REQUEST push RPUSH ulist x';
    expect(await say(0, push)).toBe('1');
    await scenario.wait(119_000);
    expect(await say(1, push)).toBe('1');
    for (const line of ['KEYS *', 'RANDOMKEY']) expect(await say(2, line), line).toBe('ulist');
    expect(await say(2, 'DBSIZE')).toBe('1');
    await scenario.wait(40_000);
    expect(await say(2, 'DBSIZE')).toBe('1');
    expect(await say(2, 'INFO stats')).toMatch(/expired_keys:0/);
    expect(listener.received.slice(1).map((message) => textOf(message.at(-1)))).toEqual(['rpush']);
    expect(await say(1, push)).toBe('2');
  });

  test('no retry is applied twice while nodes are killed and cut off', async () => {
    const { scenario, say } = await start({ ...settings, timeoutMs: 1000 });
    const [random, replies] = [new RandomStream(1, 0, 0), []];
    let [isOver, running, retries] = [false, 6, 0];
    const send = (words, done) => {
      const machine = random.pick(scenario.cluster.up);
      const settled = (reply) => {
        if (isOk(reply) && random.chance(0.9)) return done(reply);
        retries += Number(reply === LOST || /UNCERTAIN/.test(textOf(reply)));
        scenario.later(50, () => send(words, done));
      };
      scenario.call(machine, words, settled, settings.consistent ? 1 : 0);
    };
    const push = (client, n) =>
      send(['KVD.WITH', 'REQUEST', `${client}-${n}`, 'RPUSH', 'ulog', `${client}-${n}`], (length) => {
        replies[length - 1] = `${client}-${n}`;
        if (isOver) running--;
        else scenario.later(random.below(40), () => push(client, n + 1));
      });
    for (let client = 0; client < running; client++) push(client, 0);
    for (let fault = 0; fault < 6; fault++) {
      await scenario.wait(300);
      const machine = scenario.machine(fault % 3);
      if (fault < 3) await scenario.restart(machine);
      else scenario.isolate(machine);
      await scenario.wait(fault < 3 ? 500 : 2500);
      scenario.network.mendAll();
    }
    isOver = true;
    await scenario.until(() => running === 0);
    expect(retries).toBeGreaterThan(0);
    expect((await say(0, 'LRANGE ulog 0 -1')).split(',')).toEqual(replies);
  });
});

describe('a write that needs steps', () => {
  const numbers = (count) => Array.from({ length: count }, (_, i) => `${i}`);
  const named = (id, ...words) => ['KVD.WITH', 'REQUEST', id, ...words];

  test('takes effect once, although its entry node dies and two retries overlap', async () => {
    const { scenario, open, say } = await start({ consistent: false, timeoutMs: 1000 });
    const push = named('push', 'RPUSH', 'ulist', ...numbers(5000));
    open(scenario.machine(0)).send(push);
    while ((await say(1, 'LLEN ulist')) === '0');
    await scenario.restart(scenario.machine(0));
    await scenario.wait(8000);
    expect(Number(await say(1, 'LLEN ulist'))).toBeLessThan(5000);
    expect(await Promise.all([say(1, push), say(2, push)])).toEqual(['5000', '5000']);
    expect(await say(0, 'LRANGE ulist 0 -1')).toBe(numbers(5000).join());
  });

  test('does not undo later writes to many keys', async () => {
    const { say } = await start({ consistent: false });
    const keys = ['o{t}0', ...numbers(999).map((n) => `o{t}x${n}`), 'o{t}0', 'o{t}1', 'oother'];
    const mset = named('set', 'MSET', ...keys.flatMap((key, i) => [key, `${i}`]));
    const del = named('del', 'DEL', ...keys);
    expect([await say(0, mset), await say(0, 'GET o{t}0'), await say(0, del)]).toEqual(['OK', '1000', '1002']);
    await say(0, 'SET o{t}1 later');
    expect([await say(1, mset), await say(1, del), await say(1, 'KEYS *')]).toEqual(['OK', '1002', 'o{t}1']);
    expect(await say(1, 'GET o{t}1')).toBe('later');
  });
});

test('a write that keeps its id in its key does not run again after a flush', async () => {
  const { scenario, say } = await start(KINDS['always-writable']);
  const numbers = Array.from({ length: 12 }, (_, i) => i);
  const writes = numbers.flatMap((i) => [
    [`KVD.WITH REQUEST put${i} KVD.PUT op${i} old`, `op${i}`],
    [`KVD.WITH REQUEST del${i} KVD.DEL od${i}`, `od${i}`],
    [`KVD.WITH REQUEST add${i} DECISIONS local INCRBY on${i} 7`, `on${i}`],
  ]);
  for (const i of numbers.slice(6)) await say(0, `SET od${i} old`);
  // Node 2 misses the writes, and coordinates some of their retries.
  const [a, b, c] = scenario.cluster.machines;
  scenario.cut([c], [a, b]);
  await scenario.wait(5000);
  for (const [write] of writes) expect(await say(0, write)).not.toContain('error');
  scenario.network.mendAll();
  while ((await say(0, 'FLUSHDB')) !== 'OK') await scenario.wait(10);
  for (const [, key] of writes) await say(1, `SET ${key} 100`);
  for (const [write, key] of writes) {
    expect(await say(2, write)).toMatch(write.includes('INCRBY') ? /^7$/ : /^(?!error)/);
    expect(await say(0, `GET ${key}`), write).toBe('100');
  }
});

describe('in a partition', () => {
  async function split() {
    const started = await start({ consistent: false, nodes: 5 });
    const { scenario, say } = started;
    const { machines } = scenario.cluster;
    const { row } = JSON.parse(await say(0, 'KVD.LOCATE ocart'));
    const small = [machines.find(({ id }) => id === row[0]), machines.find(({ id }) => !row.includes(id))];
    const large = machines.filter((machine) => !small.includes(machine));
    const read = async (machine) => (await say(machine, 'KVD.GET ocart')).split(',');
    await say(0, 'SET ocart tea EX 1000');
    await scenario.wait(500);
    const [context] = await read(0);
    scenario.cut(small, large);
    await scenario.wait(4000);
    return { ...started, small: small[0], large: large[0], read, context };
  }

  test('a KVD.PUT that both sides run is one write, which stays replaced', async () => {
    const { scenario, say, small, large, read, context } = await split();
    const put = `KVD.WITH REQUEST add KVD.PUT ocart tea+milk CONTEXT ${context} KEEPTTL`;
    for (const side of [small, large]) await say(side, put);
    // The context of a retry covers the first run, so this write leaves no sibling.
    await say(large, `KVD.PUT ocart milk CONTEXT ${await say(large, put)} KEEPTTL`);
    await scenario.heal();
    await say(small, put);
    expect((await read(small)).slice(1)).toEqual(['milk']);
    expect(Number(await say(small, 'TTL ocart'))).toBeGreaterThan(900);
  });

  test('the small side refuses a push with an id, and takes an increment that is decided locally once', async () => {
    const { scenario, say, small, large } = await split();
    expect(await say(small, 'KVD.WITH W 1 REQUEST push RPUSH u{ocart} x')).toMatch(/CLUSTERDOWN.*nothing was done/);
    expect(await say(large, 'KVD.WITH REQUEST add INCR o{ocart}n')).toBe('1');
    expect(await say(small, 'KVD.WITH DECISIONS local REQUEST add INCR o{ocart}n')).toBe('1');
    await scenario.heal();
    expect(await say(small, 'GET o{ocart}n')).toBe('1');
  });
});
