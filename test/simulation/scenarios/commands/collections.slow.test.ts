import { afterEach, describe, expect, test } from 'vitest';
import { type CollectionModel, told } from '../../models/collection-model.ts';
import type { Machine } from '../../world/cluster.ts';
import { Scenario } from '../scenario.ts';
import { textOf } from '../../workloads/kind.ts';

let scenario: Scenario;
afterEach(() => scenario.end());

const send = async (machine: Machine, ...words: string[]): Promise<string> => {
  const reply = await scenario.send(machine, ...words);
  return typeof reply === 'symbol' ? 'lost' : told(words as unknown as Parameters<CollectionModel['run']>[0], reply);
};

async function begin(settings: Partial<ConstructorParameters<typeof Scenario>[1]>): Promise<readonly Machine[]> {
  scenario = new Scenario(1, { mode: 'sloppy', antiEntropyIntervalMs: 3000, timeoutMs: 2000, ...settings });
  await scenario.boot();
  await scenario.wait(5000);
  return scenario.cluster.machines;
}

/** Each line: what one side does, and what the other does, at the same time; `=`: they have met again since. */
async function both(type: string, lines: readonly (readonly [string, string] | '=')[], read: string): Promise<string> {
  const [one, other] = (await begin({ nodes: 2, n: 1, r: 1, w: 1, datacenters: 2, distanceMs: 40 })) as [
    Machine,
    Machine,
  ];
  await scenario.send(one, 'KVD.KEYSPACE', 'SET', 'DEFAULT', 'DECISIONS', 'local');
  const key = `u${type}`;
  const run = async (machine: Machine, words: string): Promise<void> => {
    if (words === '') return;
    const reply = await send(machine, ...words.replace('KEY', key).split(' '));
    expect(reply).not.toMatch(/ERR|WRONGTYPE|DOWN|NOREPLICAS|UNCERTAIN|lost/);
  };
  for (const line of lines) {
    if (line === '=') {
      await scenario.heal();
      await scenario.wait(5000);
      continue;
    }
    scenario.cut([one], [other]);
    await run(one, line[0]);
    await run(other, line[1]);
  }
  await scenario.heal();
  await scenario.wait(5000);
  const replies = [];
  for (const machine of [one, other]) replies.push(await send(machine, ...read.replace('KEY', key).split(' ')));
  expect(replies[0]).toBe(replies[1]);
  return replies[0] as string;
}

describe('written on two sides that do not hear each other, and merged', () => {
  test('a set: what is added stays, whoever removes it at the same time', async () => {
    const lines = [
      ['SADD KEY a b d', ''],
      '=',
      ['SREM KEY a', 'SADD KEY a'],
      ['SADD KEY c d', 'SREM KEY b'],
      // This removal is later than the addition that it has not seen.
      ['', 'SREM KEY d'],
    ] as const;
    expect(await both('s', lines, 'SMEMBERS KEY')).toBe('a,c,d');
  });

  test('a set that is deleted as a whole loses what was seen there', async () => {
    const lines = [['SADD KEY a b', ''], '=', ['DEL KEY', 'SADD KEY c'], ['', 'SREM KEY a']] as const;
    expect(await both('s', lines, 'SMEMBERS KEY')).toBe('c');
  });

  test('a hash: fields of both, the later value of one, and all additions', async () => {
    const lines = [
      ['HSET KEY f 1 n 10', ''],
      '=',
      ['HSET KEY g 2', 'HSET KEY h 3'],
      ['HSET KEY f one', 'HSET KEY f two'],
      ['HINCRBY KEY n 5', 'HINCRBY KEY n 7'],
    ] as const;
    expect(await both('h', lines, 'HGETALL KEY')).toBe('f=two,g=2,h=3,n=22');
  });

  test('a sorted set: both additions to a score, in their order', async () => {
    const lines = [
      ['ZADD KEY 1 a 2 b', ''],
      '=',
      ['ZINCRBY KEY 5 a', 'ZINCRBY KEY 2.5 a'],
      ['ZADD KEY 3 c', 'ZREM KEY b'],
      ['ZADD KEY 1 d', ''],
      '=',
      ['ZADD KEY 1 d', 'ZREM KEY d'],
    ] as const;
    expect(await both('z', lines, 'ZRANGE KEY 0 -1 WITHSCORES')).toBe('d,1,c,3,a,8.5');
  });

  test('a list: all elements, in one order; what one side has taken away is gone', async () => {
    const lines = [['RPUSH KEY a b c', ''], '=', ['RPUSH KEY x', 'LPUSH KEY y'], ['LPOP KEY', 'LREM KEY 1 b']] as const;
    expect(await both('l', lines, 'LRANGE KEY 0 -1')).toBe('y,c,x');
  });

  test('a pop on both sides gives the same element twice, and takes it away once', async () => {
    const lines = [['RPUSH KEY a b c', ''], '=', ['LPOP KEY', 'LPOP KEY']] as const;
    expect(await both('l', lines, 'LRANGE KEY 0 -1')).toBe('b,c');
  });
});

test('a hash that has expired is another one when it is written to again, at once or later', async () => {
  const [node] = (await begin({ nodes: 1, n: 1, r: 1, w: 1 })) as [Machine];
  for (const waitMs of [101, 1500]) {
    await send(node, 'HSET', 'uh', 'a', '1', 'b', '1');
    expect(await send(node, 'PEXPIRE', 'uh', '100')).toBe('1');
    await scenario.wait(waitMs);
    expect(await send(node, 'HLEN', 'uh')).toBe('0');
    expect(await send(node, 'HSET', 'uh', 'b', '2', 'c', '2')).toBe('2');
    expect(await send(node, 'HGETALL', 'uh')).toBe('b=2,c=2');
    await scenario.wait(3000);
    expect(await send(node, 'HLEN', 'uh')).toBe('2');
    expect(await send(node, 'TTL', 'uh')).toBe('-1');
    await send(node, 'DEL', 'uh');
  }
});

test('one command may write many fields', async () => {
  const machines = await begin({ nodes: 3, n: 3, r: 2, w: 2 });
  const fields = Array.from({ length: 20_000 }, (_, i) => [`f${i}`, 'v'.repeat(100)]).flat();
  expect(await send(machines[0] as Machine, 'HSET', 'uh', ...fields)).toBe('20000');
  for (const machine of machines) {
    expect(await send(machine, 'HLEN', 'uh')).toBe('20000');
    // Two megabytes come in pieces, also from the node that coordinates the key to the others.
    expect((await send(machine, 'HGETALL', 'uh')).length).toBeGreaterThan(2_000_000);
  }
  expect(await send(machines[1] as Machine, 'DEL', 'uh')).toBe('1');
  for (const machine of machines) expect(await send(machine, 'HLEN', 'uh')).toBe('0');
  await scenario.heal();
});

describe('an owner that was away', () => {
  const THREE = { nodes: 3, n: 3, r: 2, w: 2 };

  /** The machines in the order in which they own the key, which has one field. */
  async function ownersOf(key: string): Promise<readonly [Machine, Machine, Machine]> {
    const machines = await begin(THREE);
    const { row } = JSON.parse(textOf(await scenario.send(machines[0] as Machine, 'KVD.LOCATE', key)));
    const owners = (row as string[]).map((id) => machines.find((machine) => machine.id === id));
    expect(await send(owners[0] as Machine, 'HSET', key, 'old', '0')).toBe('1');
    return owners as [Machine, Machine, Machine];
  }

  /** The first owner of the key, which has missed what was sent to the second. */
  async function missed(key: string, ...words: string[]): Promise<readonly [Machine, Machine]> {
    const [first, second, third] = await ownersOf(key);
    scenario.cut([first], [second, third]);
    await scenario.wait(3000);
    expect(await send(second, 'HSET', key, ...words)).toBe('1');
    return [first, second];
  }

  test('answers no reads that need others while it is alone', async () => {
    const [first] = await missed('uh1', 'f', '1');
    expect(await send(first, 'HLEN', 'uh1')).toMatch(/^(CLUSTERDOWN|NOREPLICAS)/);
    expect(await send(first, 'HGET', 'uh1', 'f')).toMatch(/^(CLUSTERDOWN|NOREPLICAS)/);
  });

  test('writes to a field that it has missed, and the hash stays', async () => {
    const [first, other] = await missed('uh2', 'f', '1');
    await scenario.heal();
    expect(await send(first, 'HSET', 'uh2', 'f', '2')).toBe('0');
    for (const machine of [first, other]) expect(await send(machine, 'HGETALL', 'uh2')).toBe('f=2,old=0');
  });

  test('writes to another field, and still shows the one that it has missed', async () => {
    const [first] = await missed('uh3', 'f', '1');
    await scenario.heal();
    expect(await send(first, 'HSET', 'uh3', 'g', '2')).toBe('1');
    expect(await send(first, 'HGETALL', 'uh3')).toBe('f=1,g=2,old=0');
    expect(await send(first, 'HLEN', 'uh3')).toBe('3');
  });

  test('shows what was written without it, though it knows the key from a write of its own', async () => {
    const [first, second] = await ownersOf('uh4');
    scenario.cut([first], [second]);
    await scenario.wait(3000);
    expect(await send(first, 'HLEN', 'uh4')).toBe('1');
    expect(await send(second, 'HSET', 'uh4', 'f', '1')).toBe('1');
    expect(await send(first, 'HSET', 'uh4', 'g', '2')).toBe('1');
    expect(await send(first, 'HGETALL', 'uh4')).toBe('f=1,g=2,old=0');
  });
});

test('what was written as one is whole at each owner that has acknowledged it', async () => {
  const [one, other] = (await begin({ nodes: 2, n: 2, r: 1, w: 2 })) as [Machine, Machine];
  expect(await send(one, 'HSET', 'uh', 'f', '1', 'g', '2')).toBe('2');
  scenario.cut([one], [other]);
  await scenario.wait(3000);
  for (const machine of [one, other]) expect(await send(machine, 'HGETALL', 'uh')).toBe('f=1,g=2');
});

describe('a write that two coordinators have run', () => {
  /** The first owner hears the others, and runs what they send it; nobody hears it. */
  async function runTwice(key: string, ...commands: string[]): Promise<readonly Machine[]> {
    const machines = await begin({ nodes: 3, n: 3, r: 2, w: 2, timeoutMs: 8000 });
    const { row } = JSON.parse(textOf(await scenario.send(machines[0] as Machine, 'KVD.LOCATE', key)));
    const [first, ...others] = (row as string[]).map((id) => machines.find((machine) => machine.id === id) as Machine);
    // Without the lease of the slot, the first owner would run nothing.
    await send(first as Machine, 'INCR', `{${key}}lease`);
    for (const other of others) scenario.network.cut((first as Machine).host, other.host);
    for (const words of commands) {
      expect(await send(others[0] as Machine, ...words.replace('KEY', key).split(' '))).toMatch(/^\d+$/);
    }
    return others;
  }

  test('pushes an element once, and what was popped meanwhile stays away', async () => {
    const [other] = await runTwice('ul', 'RPUSH KEY a', 'LPUSH KEY b', 'RPUSH KEY c');
    const elements = (await send(other as Machine, 'LRANGE', 'ul', '0', '-1')).split(',');
    expect([...elements].sort()).toEqual(['a', 'b', 'c']);
    expect(await send(other as Machine, 'RPOP', 'ul')).toBe(elements[2]);
    await scenario.heal();
    for (const machine of scenario.cluster.machines) {
      expect(await send(machine, 'LRANGE', 'ul', '0', '-1')).toBe(elements.slice(0, 2).join());
      expect(await send(machine, 'LLEN', 'ul')).toBe('2');
    }
  });

  test('adds to a set that is deleted meanwhile, and the set stays away', async () => {
    const [other] = await runTwice('us', 'SADD KEY a', 'SADD KEY b');
    expect(await send(other as Machine, 'SREM', 'us', 'a', 'b')).toBe('2');
    await scenario.heal();
    for (const machine of scenario.cluster.machines) {
      expect(await send(machine, 'SMEMBERS', 'us')).toBe('');
      expect(await send(machine, 'EXISTS', 'us')).toBe('0');
    }
  });

  test('sets a field that is removed meanwhile, and the other fields stay', async () => {
    const [other] = await runTwice('uh', 'HSET KEY f 1 g 1', 'HINCRBY KEY n 5');
    expect(await send(other as Machine, 'HDEL', 'uh', 'f')).toBe('1');
    await scenario.heal();
    for (const machine of scenario.cluster.machines) expect(await send(machine, 'HGETALL', 'uh')).toBe('g=1,n=5');
  });
});

describe('a collection without elements', () => {
  test('a hash leaves KEYS and SCAN when its last field expires, and DBSIZE within a second', async () => {
    const [node] = (await begin({ nodes: 3, n: 3, r: 2, w: 2, datacenters: 1 })) as [Machine];
    for (const key of ['uh0', 'uh1']) await send(node, 'HSET', key, 'f', '1');
    await send(node, 'HSET', 'uh1', 'lasting', '1');
    for (const key of ['uh0', 'uh1']) await send(node, 'HPEXPIRE', key, '100', 'FIELDS', '1', 'f');
    await scenario.wait(110);
    expect([await send(node, 'KEYS', '*'), await send(node, 'SCAN', '0', 'MATCH', 'uh0')]).toEqual([
      'uh1',
      expect.stringMatching(/^\d+,$/),
    ]);
    await scenario.wait(1000);
    expect(await send(node, 'DBSIZE')).toBe('1');
  });

  test('a set that two data centres have emptied leaves KEYS, and DBSIZE once that is stable', async () => {
    const settings = { nodes: 2, n: 1, r: 1, w: 1, datacenters: 2, distanceMs: 40, deleteGraceMs: 5000 };
    const [one, other] = (await begin(settings)) as [Machine, Machine];
    await send(one, 'SADD', 'us0', 'a', 'b');
    await send(one, 'HSET', 'uh0', 'f', '1');
    await send(one, 'HPEXPIRE', 'uh0', '2000', 'FIELDS', '1', 'f');
    await scenario.wait(1000);
    scenario.cut([one], [other]);
    await send(one, 'SREM', 'us0', 'a');
    await send(other, 'SREM', 'us0', 'b');
    // The field expires on one side only. That side must not delete the hash.
    await send(other, 'HPERSIST', 'uh0', 'FIELDS', '1', 'f');
    await scenario.wait(10_000);
    await scenario.heal();
    await scenario.wait(5000);
    expect(await send(one, 'KEYS', '*')).toBe('uh0');
    await scenario.wait(150_000);
    expect([await send(one, 'DBSIZE'), await send(one, 'HGET', 'uh0', 'f')]).toEqual(['1', '1']);
  });
});

test.each([
  ['HSET uhash a 7', '1'],
  ['HINCRBY uhash a 2; HGET uhash a', '2'],
  ['HINCRBYFLOAT uhash a 2.5', '2.5'],
  ['MULTI; HSET uhash b 1; HINCRBY uhash a 2; HGET uhash a; EXEC', '1,2,2'],
])('%s finds no deleted value in a field that was a counter under another coordinator', async (script, expected) => {
  const machines = await begin({ nodes: 3, n: 3, r: 2, w: 2, datacenters: undefined });
  const { row } = JSON.parse(textOf(await scenario.send(machines[0], 'KVD.LOCATE', 'uhash')));
  const [first, second] = row.map((id) => machines.find((machine) => machine.id === id));
  const connection = scenario.connect(second);
  const run = async (lines) => {
    let text = '';
    for (const line of lines.split('; ')) text = textOf(await connection(line.split(' ')));
    return text;
  };
  await run('HINCRBY uhash a 1; DEL uhash');
  scenario.cluster.crash(first, 'keep-all', false);
  await scenario.wait(500);
  expect(await run(`HSET uhash a 5; DEL uhash; ${script}`)).toBe(expected);
});

test.each([
  [1, 60],
  [2, 60],
  [2, 200],
])('a COPY that only owner %i holds appears whole, over a link %i times as slow', async (position, slowness) => {
  const machines = await begin({ nodes: 3, n: 3, r: 2, w: 2, datacenters: undefined, antiEntropyIntervalMs: 60_000 });
  const { row } = JSON.parse(textOf(await scenario.send(machines[0], 'KVD.LOCATE', 'uhash')));
  const holder = machines.find(({ id }) => id === row[position]);
  const others = machines.filter((machine) => machine !== holder);
  await scenario.send(holder, 'HSET', 'u{uhash}', ...Array.from({ length: 1600 }, (_, i) => [`f${i}`, 'v']).flat());
  await scenario.wait(500);
  scenario.cut([holder], others);
  await scenario.wait(8000);
  await scenario.send(holder, ...'KVD.WITH W 1 R 1 COPY u{uhash} uhash'.split(' '));
  scenario.network.mendAll();
  scenario.network.slowness.set(holder.host, slowness);

  const lengths = new Set();
  const connections = machines.map((machine) => scenario.connect(machine));
  for (const endMs = scenario.nowMs + 10_000; scenario.nowMs < endMs; await scenario.wait(40)) {
    for (const connection of connections) {
      const reply = textOf(await connection(['HLEN', 'uhash']));
      if (!/NOREPLICAS|TRYAGAIN/.test(reply)) lengths.add(reply);
    }
  }
  expect([...lengths]).toEqual(['0', '1600']);
});
