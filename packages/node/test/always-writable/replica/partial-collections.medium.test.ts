/** Parts of a collection that an owner was never given, since it lost its disk or was away; and parts that are over, and still there. */
import { WriteBatch } from '@kvd/lsm';
import {
  type CommandsOperation,
  decodeRecord,
  decodeSeen,
  FAMILY,
  itemsOf,
  LOCAL_SLOT,
  slotPrefix,
} from '@kvd/replication';
import { slotOf } from '@kvd/ring';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { commandsAtCoordinator } from '../../../src/always-writable/replica/commands/coordinated-commands.ts';
import { lookedAt } from '../../../src/always-writable/requests/internal-operations.ts';
import { OpenReads } from '../../../src/database/executor/open-reads.ts';
import { bareServices } from '../../fakes/bare-services.ts';
import { COMMAND_TABLE } from '../../../../../test/simulation/world/command-table.ts';
import { addressOf, type Coordinated, LocalNode } from './local-node.ts';

let [whole, partial] = [undefined, undefined] as unknown as [LocalNode, LocalNode];

beforeEach(async () => {
  [whole, partial] = await Promise.all([LocalNode.start({ self: 'n1' }), LocalNode.start({ self: 'n2' })]);
  for (const node of [whole, partial]) {
    const openReads = new OpenReads({ timers: node.time, clock: node.time });
    node.commands = commandsAtCoordinator(bareServices, openReads);
  }
});
afterEach(() => Promise.all([whole.stop(), partial.stop()]));

interface Ran {
  readonly reply: string | undefined;
  readonly state: Buffer;
}

function run(node: LocalNode, words: string, isPartial = false): Ran {
  const commands = [words.split(' ').map((word) => Buffer.from(word))];
  const isReadOnly = /^(LRANGE|EXISTS|TYPE|LLEN|HGETALL)/.test(words);
  const operation: CommandsOperation = { type: 'commands', commands, protocol: 2, isReadOnly, watched: [] };
  const told = node.coordinate('l', undefined, { operation, isPartial });
  node.settle();
  const value = told.result?.value;
  // One result: how many there are, its flags and its length stand before it.
  return { reply: value && Buffer.from(value).toString('latin1', 3), state: told.state as Buffer };
}

function give(to: LocalNode, state: Uint8Array): void {
  for (const { address, record } of itemsOf({ address: addressOf('l'), record: state })) {
    to.store.merge([{ address, record }], () => undefined);
    to.settle();
  }
}

test('does not take away the others with the last one that it has', () => {
  run(whole, 'RPUSH l a b');
  const last = run(whole, 'RPUSH l c').state;
  give(partial, last);
  const popped = run(partial, 'RPOP l', true);
  expect(popped.reply).toBe('$1\r\nc\r\n');
  give(whole, popped.state);
  expect(run(whole, 'LRANGE l 0 -1').reply).toBe('*2\r\n$1\r\na\r\n$1\r\nb\r\n');
});

test('is to be compared before it is told of once a part of it has come late: there may be more (half of a COPY was told of)', () => {
  const behind: Uint8Array[] = [];
  partial.agree();
  partial.replica.store.events.onBehind = (address) => void behind.push(address);
  const { state } = run(whole, 'RPUSH l a b');
  partial.replicate('l', state);
  partial.settle();
  expect(behind).toEqual([]);
  give(partial, run(whole, 'RPUSH l c').state);
  expect(behind).toEqual([addressOf('l')]);
});

test('leaves a list without elements, which goes with the next command that knows that there are none', () => {
  const { state } = run(whole, 'RPUSH l a');
  give(partial, state);
  give(whole, run(partial, 'LPOP l', true).state);
  expect(run(whole, 'LLEN l').reply).toBe(':0\r\n');
  expect(run(whole, 'LPOP l').reply).toBe('$-1\r\n');
  expect(whole.read('l')).toBeUndefined();
});

test('of a collection without parts there is no key, and who may lack parts says of no other type that it is wrong', () => {
  const { state } = run(whole, 'RPUSH l a');
  give(partial, state);
  give(whole, run(partial, 'LPOP l', true).state);
  expect([run(whole, 'EXISTS l').reply, run(whole, 'TYPE l').reply]).toEqual([':0\r\n', '+none\r\n']);
  expect(run(partial, 'SADD l x', true).reply).toContain('-NOREPLICAS kvd: ');
  expect(run(whole, 'SADD l x').reply).toBe(':1\r\n');
});

test('commands that were on their way while data of the key were damaged are refused (they deleted the list of those who had it)', () => {
  run(partial, 'RPUSH l a');
  const commands = [['LREM', 'l', '1', 'b'].map((word) => Buffer.from(word))];
  const operation: CommandsOperation = { type: 'commands', commands, protocol: 2, isReadOnly: false, watched: [] };
  const events = (isLacking: boolean) => partial.coordinate('l', undefined, { operation, isLacking }).events;
  expect([events(false), events(true)]).toEqual([['failed outdated'], ['unchanged']]);
});

test('commands that waited for dots while the slot moved away write nothing here (the record was left over)', async () => {
  const node = await LocalNode.start({ leaseCounters: 4 });
  node.commands = partial.commands;
  const words = ['RPUSH', 'l', ...Array.from({ length: 40 }, String)];
  const commands = [words.map((word) => Buffer.from(word))];
  const operation: CommandsOperation = { type: 'commands', commands, protocol: 2, isReadOnly: false, watched: [] };
  const { events } = node.coordinate('l', undefined, { operation });
  expect(events).toEqual([]);
  node.placement.holds = () => false;
  node.settle();
  expect(events).toEqual(['failed outdated']);
  expect(node.read('l')).toBeUndefined();
  await node.stop();
});

test('commands of a pipeline change 1000 records at most together, those of a transaction many more (LPOP with a count kept the node busy)', () => {
  run(whole, ['RPUSH', 'l', ...Array.from({ length: 1200 }, String)].join(' '));
  const pop = (...mark: readonly string[]): readonly string[] => {
    const commands = [...Array.from({ length: 11 }, () => 'LPOP l 100'), ...mark].map((each) =>
      each.split(' ').map((word) => Buffer.from(word)),
    );
    const operation: CommandsOperation = { type: 'commands', commands, protocol: 2, isReadOnly: false, watched: [] };
    const { events } = whole.coordinate('l', undefined, { operation });
    whole.settle();
    return events;
  };
  expect(pop('pipelined')).toEqual(['failed rejected']);
  expect(run(whole, 'LLEN l').reply).toBe(':1200\r\n');
  expect(pop()).toEqual(['merged', 'stored']);
  expect(run(whole, 'LLEN l').reply).toBe(':100\r\n');
});

test('the elements of a deleted list go though no majority agrees on the time (they stayed in one of two copies)', () => {
  run(whole, 'RPUSH l a b');
  whole.isTimeAgreed = false;
  whole.coordinate('l', undefined, { operation: { type: 'delete', supersedes: 'held', answer: 'presence' } });
  whole.settle();
  whole.expire();
  expect(whole.summaries.of(addressOf('l')).stored).toBe(0);
});

test('a write to a set counts none of its members, though the copy is being rebuilt (a node stood still for each)', () => {
  run(partial, 'SADD l a b');
  expect(partial.copies.isMissing(slotOf(Buffer.from('l')))).toBe(true);
  const { cursor } = partial.engine;
  let walks = 0;
  partial.engine.cursor = (...args) => {
    walks++;
    return cursor.apply(partial.engine, args);
  };
  run(partial, 'SADD l c', true);
  partial.engine.cursor = cursor;
  expect(walks).toBe(0);
});

test('a field that is written right after all have expired is there, whatever the key was before (it was lost)', () => {
  const pass = (ms: number): void => {
    whole.wallMs += ms;
    whole.timers.advance(1);
  };
  for (const [write, read, told] of [
    ['HSET l a 2', 'HGETALL l', '*2\r\n$1\r\na\r\n$1\r\n2\r\n'],
    ['RPUSH l x', 'LRANGE l 0 -1', '*1\r\n$1\r\nx\r\n'],
  ] as const) {
    whole.coordinate('l', undefined);
    whole.settle();
    run(whole, 'HSET l a 1');
    whole.coordinate('l', undefined, { operation: { type: 'expire', atMs: whole.wallMs + 1000 } });
    run(whole, 'HPEXPIRE l 1 FIELDS 1 a');
    pass(5);
    expect(run(whole, write).reply).toBe(':1\r\n');
    // The key's time to live went with its old value.
    pass(2000);
    expect(run(whole, read).reply).toBe(told);
  }
});

describe('a hash whose last field has expired', () => {
  const expireLast = (node: LocalNode): void => {
    run(node, 'HSET l a 1');
    node.coordinate('l', undefined, { operation: { type: 'expire', atMs: node.wallMs + 1000 } });
    run(node, 'HPEXPIRE l 1 FIELDS 1 a');
    node.wallMs += 5;
  };

  test('gives no deadline to the next one, though its coordinator may lack parts (the new field was lost with it)', () => {
    expireLast(whole);
    run(whole, 'HSET l b 2', true);
    whole.wallMs += 2000;
    expect(run(whole, 'HGETALL l').reply).toBe('*2\r\n$1\r\nb\r\n$1\r\n2\r\n');
  });

  test('is no key to rename or to copy (the key in whose place it came was lost)', () => {
    expireLast(whole);
    run(whole, 'RPUSH {l}2 important');
    expect(run(whole, 'RENAME l {l}2').reply).toContain('no such key');
    expect(run(whole, 'COPY l {l}2 REPLACE').reply).toBe(':0\r\n');
    expect(run(whole, 'LRANGE {l}2 0 -1').reply).toBe('*1\r\n$9\r\nimportant\r\n');
  });

  test('is in the way of no string (SET NX was refused, INCR met the wrong type)', () => {
    expireLast(whole);
    const told = whole.coordinate('l', undefined, { isPartial: false, operation: { type: 'add', delta: 5n } });
    whole.settle();
    expect([told.result?.applied, whole.read('l')]).toEqual([true, '5']);
  });
});

/** Runs them as a transaction that another coordinator may have run, too. */
function runAgain(commands: readonly string[]): Coordinated {
  const operation: CommandsOperation = {
    type: 'commands',
    commands: commands.map((each) => each.split(' ').map((word) => Buffer.from(word))),
    protocol: 2,
    isReadOnly: false,
    watched: [],
  };
  const sending = { since: Number.MAX_SAFE_INTEGER, repeated: true };
  const told = whole.coordinate('l', undefined, { operation, sending });
  whole.settle();
  return told;
}

test('a transaction takes time in proportion to its commands, also where another coordinator may have run it (a node stood still for minutes)', () => {
  const looksOf = (count: number, each: (i: number) => string): number => {
    const [compared, viewed] = [vi.spyOn(Buffer, 'compare'), vi.spyOn(Buffer.prototype, 'subarray')];
    expect(runAgain(Array.from({ length: count }, (_, i) => each(i))).result?.applied).toBe(true);
    const looks = compared.mock.calls.length + viewed.mock.calls.length;
    for (const spy of [compared, viewed]) spy.mockRestore();
    return looks;
  };
  for (const each of [
    (i: number) => `RPUSH l ${i}`,
    (i: number) => (i % 2 === 0 ? `RPUSH {l}2 ${i}` : 'LPOP {l}2'),
    (i: number) => (i % 3 < 2 ? `RPUSH {l}3 ${i}` : 'LPOP {l}3'),
    (i: number) => (i % 2 === 0 ? `ZADD {l}4 ${(i * 7919) % 10_007} m${i}` : 'ZRANGE {l}4 0 0'),
  ]) {
    looksOf(100, each);
    expect(looksOf(2000, each)).toBeLessThan(12 * looksOf(250, each) + 1000);
  }
});

describe('a transaction that another coordinator may have run, too', () => {
  const many = Array.from({ length: 100 }, (_, i) => `RPUSH l ${i}`);

  test('leaves no key where its last command takes away a list of many elements', () => {
    runAgain([...many, 'LTRIM l 1 0']);
    expect([run(whole, 'TYPE l').reply, whole.read('l')]).toEqual(['+none\r\n', undefined]);
  });

  test.each(['EXPIREAT l 4000000000 LT', 'PERSIST l', 'GETEX l EXAT 4000000000'])('does not run %s twice', (line) => {
    run(whole, 'SET l 1 EXAT 4100000000');
    expect(runAgain([line]).result?.applied).toBe(true);
    expect(runAgain(['TTL l', line]).events).toEqual(['failed unclear']);
    // A first run would have left its increment too.
    expect(runAgain(['INCR l', line]).result?.applied).toBe(true);
  });

  test('leaves what came in place of such a list', () => {
    runAgain([...many, 'LTRIM l 1 0', 'SETBIT l 1 1']);
    expect([run(whole, 'TYPE l').reply, whole.read('l')]).toEqual(['+string\r\n', '@']);
  });
});

test('who finds nothing in an expired hash is told of no write that was never made', () => {
  run(whole, 'HSET l a 1');
  run(whole, 'HPEXPIRE l 1 FIELDS 1 a');
  whole.wallMs += 5;
  const held = decodeRecord(whole.replica.read(addressOf('l')) as Uint8Array);
  const operation = { type: 'expire', atMs: whole.wallMs + 1000, answer: 'presence' } as const;
  const { result, context } = whole.coordinate('l', undefined, { isPartial: false, operation });
  expect(result?.applied).toBe(false);
  expect(held.context.includes(decodeSeen(context as Uint8Array).vector)).toBe(true);
});

test('is in order at once after a start that has to count it anew (ZRANGE told of nothing after kvd db repair --salvage)', async () => {
  run(whole, 'ZADD l 1 one 2 two 3 three');
  const batch = new WriteBatch();
  {
    using cursor = whole.engine.cursor({ lt: slotPrefix(LOCAL_SLOT) });
    const keptWithNumbers: readonly number[] = [FAMILY.parts, FAMILY.scores];
    while (cursor.next()) if (keptWithNumbers.includes(cursor.key[8] as number)) batch.delete(cursor.key);
  }
  expect(batch.count).toBeGreaterThan(3);
  whole.engine.commit(batch, 'sync', () => {});
  whole.counting.recount([slotOf(Buffer.from('l'))]);
  await whole.restart();
  expect(run(whole, 'ZRANGE l 0 -1').reply).toBe('*3\r\n$3\r\none\r\n$3\r\ntwo\r\n$5\r\nthree\r\n');
});

test('is compared with all keys of its transaction, or that is refused until they come by themselves (TRYAGAIN after a restart)', () => {
  const operation = (...lines: readonly string[]): CommandsOperation => {
    const commands = lines.map((line) => line.split(' ').map((word) => Buffer.from(word)));
    return { type: 'commands', commands, protocol: 2, isReadOnly: false, watched: [] };
  };
  const keys = ['{l}list', '{l}hash', '{l}counter'].map(addressOf);
  const lines = ['RPUSH {l}list a', 'HINCRBY {l}hash f 1', 'INCR {l}counter'];
  const [first] = keys as [Buffer];
  expect(lookedAt(COMMAND_TABLE, operation(...lines, 'LRANGE {l}list 0 -1'), first).collections).toEqual(keys);
  expect(lookedAt(COMMAND_TABLE, operation('HINCRBY {l}hash f 1', 'INCR {l}counter'), first).collections).toEqual([]);
});

test('a read of a whole collection is refused if a missed write has begun to arrive since the comparison', () => {
  run(partial, 'RPUSH l a');
  const commands = [[Buffer.from('LLEN'), Buffer.from('l')]];
  const operation = { type: 'commands', commands, protocol: 2, isReadOnly: true, watched: [] };
  const answered = [false, true].map((isArriving) => {
    partial.replica.store.events.isArriving = () => isArriving;
    const outcome = partial.coordinate('l', undefined, { operation, isWhole: true });
    partial.settle();
    return outcome.result !== undefined;
  });
  expect(answered).toEqual([true, false]);
});
