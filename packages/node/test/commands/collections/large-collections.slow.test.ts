/** Commands that need all of a collection at once, on one that is too large for that: a node had no memory left, and then the next one. */
import {
  type CommandsOperation,
  deadlineMsOf,
  decodeRecord,
  type OperationResult,
  sequenceResults,
  slotOfAddress,
  winner,
} from '@kvd/replication';
import { beforeAll, expect, test, vi } from 'vitest';
import { MergingIterator } from '../../../../lsm/src/iterator/merging-iterator.ts';
import { bareServices } from '../../fakes/bare-services.ts';
import { commandsAtCoordinator } from '../../../src/always-writable/replica/commands/coordinated-commands.ts';
import { OpenReads } from '../../../src/database/executor/open-reads.ts';
import { addressOf, type Coordinated, LocalNode } from '../../always-writable/replica/local-node.ts';
import * as fc from 'fast-check';

const ELEMENTS = 140_000;
let queues = 0;
let node: LocalNode;

function run(...words: string[]): string {
  return transact(words);
}

/** `timeoutMs`: by the clock of the node. */
function begin(all: readonly string[][], timeoutMs = Infinity): Coordinated {
  const commands = all.map((words) => words.map((word) => Buffer.from(word)));
  const isReadOnly = all.length === 1 && ['HRANDFIELD', 'LPOS', 'MEMORY'].includes(all[0]?.[0] ?? '');
  const operation: CommandsOperation = { type: 'commands', commands, protocol: 2, isReadOnly, watched: [] };
  return node.coordinate('l', undefined, { operation, deadline: node.clock.monotonicMs() + timeoutMs });
}

function finish(): void {
  // What has to be counted first is counted in several turns.
  node.time.advance(0);
  node.settle();
}

/** What is told of the first; of a transaction that was refused as a whole, why. */
function transact(...all: string[][]): string {
  const told = begin(all);
  finish();
  if (told.result === undefined) return told.events.join();
  // How many results there are, its flags and its length stand before it.
  return Buffer.from(told.result?.value ?? [])
    .toString('latin1', 2)
    .replace(/^[^-+:*$]+/, '');
}

beforeAll(async () => {
  node = await LocalNode.start({ members: 1, replicas: 1 });
  node.commands = commandsAtCoordinator(bareServices, new OpenReads({ timers: node.time, clock: node.time }));
  for (let i = 0; i < ELEMENTS; i += 1000) run('RPUSH', 'l', ...Array.from({ length: 1000 }, (_, at) => `${i + at}`));
});

test.each([
  ['COPY', 'l', '{l}2'],
  ['RENAME', 'l', '{l}2'],
  ['LTRIM', 'l', '1', '70000'],
])('%s is refused before anything is read or written', (...words) => {
  const { cursor } = node.engine;
  let walks = 0;
  node.engine.cursor = (...args) => {
    walks++;
    return cursor.apply(node.engine, args);
  };
  expect(run(...words)).toBe('failed rejected');
  node.engine.cursor = cursor;
  expect(walks).toBe(0);
  expect(run('LLEN', 'l')).toBe(`:${ELEMENTS}\r\n`);
});

test('keys whose copies would take too much memory are refused, however few parts they have (a hash of 100 MB took 800 MB)', async () => {
  const { commands } = node;
  const small = await LocalNode.start({ members: 1, replicas: 1, changesMax: 100 });
  small.commands = commands;
  const tell = (...all: (string | Buffer)[][]): string => {
    const operation = {
      commands: all.map((words) => words.map((word) => Buffer.from(word as string))),
      protocol: 2,
    } as const;
    const told = small.coordinate('h', undefined, {
      operation: { ...operation, type: 'commands', isReadOnly: false, watched: [] },
    });
    small.settle();
    return /take keys of at most/.test(String(told.result?.value)) ? 'error reply' : told.events.join();
  };
  const fields = (count: number): string[] =>
    Array.from({ length: count }, (_, i) => [`f${i}`, 'v'.repeat(5000)]).flat();
  tell(['HSET', 'h', ...fields(15)]);
  expect(tell(['COPY', 'h', '{h}2'])).toBe('merged,stored');
  expect(tell(['COPY', 'h', '{h}3'], ['COPY', 'h', '{h}4'])).toBe('failed rejected');
  tell(['HSET', 'h', ...fields(25)]);
  for (const words of [
    ['RENAME', 'h', '{h}5'],
    ['COPY', 'h', '{h}5'],
  ])
    expect(tell(words)).toBe('failed rejected');
  expect(tell(['DUMP', 'h'])).toBe('error reply');
  run('HSET', '{l}h', ...fields(25));
  const dumped = begin([['DUMP', '{l}h']]);
  const [told] = sequenceResults(dumped.result as OperationResult);
  const value = (told as OperationResult).value as Buffer;
  const payload = value.subarray(value.indexOf('\n') + 1, -2);
  expect(tell(['RESTORE', '{h}5', '0', payload])).toBe('failed rejected');
  tell(['SETBIT', '{h}long', '1600000', '1']);
  expect(tell(['RENAME', '{h}long', '{h}longer'])).toBe('merged,stored');
});

test('SORT is refused', () => {
  expect(run('SORT', 'l')).toBe('failed rejected');
});

test.each([[['COPY', 'l', '{l}2']], [['LRANGE', 'l', '0', '-1']], [['SORT', 'l']]])(
  '%s is refused with all that stands behind it in its transaction (a DEL went on, and took the only copy)',
  (first) => {
    expect(transact(['SADD', '{l}3', 'v'], first, ['DEL', 'l'])).toBe('failed rejected');
    expect(run('LLEN', 'l')).toBe(`:${ELEMENTS}\r\n`);
    expect(run('SCARD', '{l}3')).toBe(':0\r\n');
  },
);

test('a transaction may read more than that by several commands', () => {
  const reads = Array.from({ length: 150 }, () => ['LRANGE', 'l', '0', '999']);
  expect(transact(...reads)).toMatch(/^\*1000/);
});

/** How many entries of the engine each turn of the commands, or each step of a long reply, has looked at. */
function looksIn(work: () => void): readonly number[] {
  const { commands } = node;
  const { cursor } = node.engine;
  const looks: number[] = [];
  node.commands = (...args) => {
    looks.push(0);
    const told = commands(...args);
    if (!('goOn' in told)) return told;
    const goOn = () => {
      looks.push(0);
      return told.goOn();
    };
    return { ...told, goOn };
  };
  node.engine.cursor = (...args) => {
    const opened = cursor.apply(node.engine, args);
    const { next } = opened;
    opened.next = () => {
      looks.push((looks.pop() ?? 0) + 1);
      return next.call(opened);
    };
    return opened;
  };
  work();
  [node.commands, node.engine.cursor] = [commands, cursor];
  return looks;
}

test('the first LSET in the middle counts the elements in many turns (a node stood still for as long as that took)', () => {
  const looks = looksIn(() => expect(run('LSET', 'l', '70000', 'x')).toBe('+OK\r\n'));
  expect(looks.length).toBeGreaterThan(100);
  expect(Math.max(...looks)).toBeLessThan(2000);
  expect(run('LINDEX', 'l', '70000')).toBe('$1\r\nx\r\n');
});

test.each([
  ['LPOS l absent', '$-1\r\n'],
  ['LPOS l 5 COUNT 2 RANK -1', '*1\r\n:5\r\n'],
  ['MEMORY USAGE l SAMPLES 0', expect.stringMatching(/^:\d{8}\r\n/)],
  ['LINSERT l BEFORE 139000 new', `:${ELEMENTS + 1}\r\n`],
  ['LINSERT l AFTER 139999 new', `:${ELEMENTS + 2}\r\n`],
  ['LPOS l new COUNT 0', '*2\r\n:139000\r\n:140001\r\n'],
  ['LREM l -3 new', ':2\r\n'],
])('%s looks through a long list in many turns (a node stood still for as long as that took)', (line, reply) => {
  const looks = looksIn(() => expect(run(...line.split(' '))).toEqual(reply));
  expect(looks.length).toBeGreaterThan(100);
  expect(Math.max(...looks)).toBeLessThan(2000);
});

test('searches that a pipeline has joined are refused together, and each is run alone (a hundred LREMs held the node up for a second)', () => {
  expect(transact(['LREM', 'l', '1', 'no1'], ['LREM', 'l', '1', 'no2'], ['pipelined'])).toBe('failed rejected');
});

test('LREM takes away what is there in its last turn, whatever others have changed since its first', () => {
  const elements = Array.from({ length: 6000 }, (_, i) => (i % 1000 === 0 ? 'x' : `e${i}`));
  for (let i = 0; i < elements.length; i += 1000) run('RPUSH', '{l}changing', ...elements.slice(i, i + 1000));
  const changes = [
    'LPUSH {l}changing x',
    'LSET {l}changing 1 e0',
    'LPOP {l}changing',
    'LINSERT {l}changing AFTER e1 x',
  ];
  const { commands } = node;
  node.commands = (transaction, operation) => {
    const next = String(operation.commands[0]?.[0]) === 'LREM' ? changes.shift() : undefined;
    if (next !== undefined) node.time.defer(() => void begin([next.split(' ')]));
    return commands(transaction, operation);
  };
  // Of six one was replaced, and one was added: the other one that was added was taken again.
  expect(run('LREM', '{l}changing', '0', 'x')).toBe(':6\r\n');
  node.commands = commands;
  expect(changes).toEqual([]);
  expect(run('LPOS', '{l}changing', 'x')).toBe('$-1\r\n');
  expect(run('LLEN', '{l}changing')).toBe(':5995\r\n');
});

test('an LSET that its client has given up while the elements were counted is not made (it took the place of the next one)', () => {
  node.summaries.forget(slotOfAddress(addressOf('l')));
  const givenUp = begin([['LSET', 'l', '60000', 'given up']], 5000);
  node.timers.advance(5000);
  const next = begin([['LSET', 'l', '60000', 'next']], 5000);
  finish();
  expect(givenUp.events).toEqual(['failed quorum']);
  expect(next.events).toEqual(['merged', 'stored']);
  expect(run('LINDEX', 'l', '60000')).toContain('next');
});

test('many SPOPs or LSETs of a pipeline, run as one, look for one part each (they passed half of all, and then were refused)', () => {
  for (let i = 0; i < 20_000; i += 1000)
    run('SADD', '{l}popped', ...Array.from({ length: 1000 }, (_, at) => `m${i + at}`));
  run('SPOP', '{l}popped');
  let popped = '';
  let set = '';
  const looks = looksIn(() => {
    popped = transact(...Array.from({ length: 200 }, () => ['SPOP', '{l}popped']));
    set = transact(...Array.from({ length: 200 }, (_, i) => ['LSET', 'l', `${60_000 + i}`, `set${i}`]));
  });
  expect(new Set(popped.match(/m\d+/g)).size).toBe(200);
  expect(run('SCARD', '{l}popped')).toBe(':19799\r\n');
  expect(set).toMatch(/^\+OK/);
  expect(looks.reduce((sum, each) => sum + each)).toBeLessThan(50_000);
});

const change = fc.record({
  kind: fc.constantFrom('set', 'insert', 'push', 'pop', 'score', 'cut', 'fail'),
  at: fc.double({ min: 0, max: 0.999, noNaN: true }),
  count: fc.integer({ min: 1, max: 400 }),
});

test('what a transaction finds by its place, behind its own changes, is what is there in plain arrays', async () => {
  await fc.assert(
    fc.property(fc.array(change, { minLength: 3, maxLength: 20 }), fc.boolean(), (changes, isCounted) => {
      const [list, scores] = [`{l}own${queues}`, `{l}ranks${queues++}`];
      const elements = Array.from({ length: 1500 }, (_, i) => `e${i}`);
      const ranked = elements.map((member, i) => ({ member, score: i }));
      run('RPUSH', list, ...elements);
      run('ZADD', scores, ...ranked.flatMap(({ member, score }) => [`${score}`, member]));
      if (isCounted) transact(['LINDEX', list, '700']);
      if (isCounted) transact(['ZRANK', scores, 'e700']);
      const commands: string[][] = [];
      const replies = new Map<number, string>();
      const expects = (reply: string, ...words: string[]): void => {
        replies.set(commands.length, reply);
        commands.push(words);
      };
      let id = 0;
      for (const { kind, at, count } of changes) {
        const place = Math.floor(at * elements.length);
        const names = Array.from({ length: count }, () => `new${id++}`);
        const [name] = names as [string];
        if (kind === 'set') {
          elements[place] = name;
          commands.push(['LSET', list, `${place}`, name]);
        } else if (kind === 'insert') {
          commands.push(['LINSERT', list, 'BEFORE', elements[place] as string, name]);
          elements.splice(place, 0, name);
        } else if (kind === 'push') {
          elements.push(...names);
          commands.push(['RPUSH', list, ...names]);
        } else if (kind === 'pop') {
          elements.splice(0, Math.min(count, 50));
          commands.push(['LPOP', list, `${Math.min(count, 50)}`]);
        } else if (kind === 'score') {
          // Some of them are members already, and all come to stand in one place.
          const score = Math.floor(at * 1500) + 0.5;
          const moved = new Set([...names, ...elements.slice(place, place + 20)]);
          const left = ranked.filter(({ member }) => !moved.has(member));
          ranked.splice(0, ranked.length, ...left, ...[...moved].map((member) => ({ member, score })));
          ranked.sort((a, b) => a.score - b.score || (a.member < b.member ? -1 : 1));
          commands.push(['ZADD', scores, ...[...moved].flatMap((member) => [`${score}`, member])]);
        } else if (kind === 'cut') {
          const rank = Math.floor(at * ranked.length);
          expects(`:${ranked.splice(rank, 20).length}\r\n`, 'ZREMRANGEBYRANK', scores, `${rank}`, `${rank + 19}`);
        } else commands.push(['LSET', list, '1000000', name]);
        const rank = Math.floor(at * ranked.length);
        const [element, member] = [elements[place] ?? elements[0], ranked[rank]?.member] as [string, string];
        const index = elements.indexOf(element);
        expects(`$${element.length}\r\n${element}\r\n`, 'LINDEX', list, `${index}`);
        expects(`:${rank}\r\n`, 'ZRANK', scores, member);
        expects(`*1\r\n$${member.length}\r\n${member}\r\n`, 'ZRANGE', scores, `${rank}`, `${rank}`);
      }
      const told = begin(commands);
      finish();
      const results = told.result === undefined ? [] : sequenceResults(told.result);
      const found = results.map((each) =>
        'rejected' in each ? each.rejected : Buffer.from(each.value ?? []).toString(),
      );
      expect([...replies.keys()].map((i) => found[i])).toEqual([...replies.values()]);
    }),
    { numRuns: 10 },
  );
});

test('the members of a queue of jobs with rising numbers are counted once (they were again and again)', () => {
  const add = (from: number, count: number): string =>
    run('SADD', '{l}jobs', ...Array.from({ length: count }, (_, i) => `job${from + i}`));
  for (let id = 10_000; id < 15_000; id += 1000) add(id, 1000);
  run('SPOP', '{l}jobs');
  // They all come between the same two: behind `job14999`, and before `job2`.
  add(2, 1);
  const looks = looksIn(() => {
    for (let id = 15_000; id < 17_000; id += 100) {
      add(id, 100);
      expect(run('SPOP', '{l}jobs')).toMatch(/^\$\d\r\njob/);
    }
  });
  expect(Math.max(...looks)).toBeLessThan(2000);
  expect(looks.reduce((sum, each) => sum + each)).toBeLessThan(12_000);
});

test.each([
  ['none of them expires', []],
  ['one of them expires', [['HEXPIRE', '{l}fields', '1000', 'FIELDS', '1', 'f7']]],
])(
  'some hundred fields are drawn from a large hash in many steps where %s (all were in memory at once, and others waited)',
  (_, before) => {
    for (let i = 0; i < 20_000; i += 1000)
      run('HSET', '{l}fields', ...Array.from({ length: 1000 }, (_, at) => [`f${i + at}`, 'v']).flat());
    for (const words of before) run(...words);
    let reply = '';
    const looks = looksIn(() => (reply = run('HRANDFIELD', '{l}fields', '300')));
    const fields = reply.split('\r\n').filter((word) => word.startsWith('f'));
    expect(new Set(fields).size).toBe(300);
    expect(Math.max(...looks)).toBeLessThan(500);
  },
);

test('SPOP of some hundred members looks for them alone (it passed over the whole set)', () => {
  for (let i = 0; i < 50_000; i += 1000)
    run('SADD', '{l}members', ...Array.from({ length: 1000 }, (_, at) => `m${i + at}`));
  run('SPOP', '{l}members');
  let reply = '';
  const looks = looksIn(() => (reply = run('SPOP', '{l}members', '300')));
  expect(new Set(reply.split('\r\n').filter((word) => word.startsWith('m'))).size).toBe(300);
  expect(run('SCARD', '{l}members')).toBe(':49699\r\n');
  expect(Math.max(...looks)).toBeLessThan(25_000);
});

test('a set of which nearly all was removed is read without passing that again (SPOP and SMEMBERS held up all others for half a second)', () => {
  const names = Array.from({ length: 20_000 }, (_, i) => `m${i}`);
  const left = new Set(['m7', 'm4007', 'm8007', 'm12007', 'm16007']);
  for (let i = 0; i < names.length; i += 1000) run('SADD', '{l}turnover', ...names.slice(i, i + 1000));
  for (let i = 0; i < names.length; i += 1000)
    run('SREM', '{l}turnover', ...names.slice(i, i + 1000).filter((name) => !left.has(name)));
  const pop = (): void => void expect(left.delete(run('SPOP', '{l}turnover').split('\r\n')[1] as string)).toBe(true);
  const first = looksIn(pop);
  expect(first.length).toBeGreaterThan(10);
  expect(Math.max(...first)).toBeLessThan(2000);
  const looks = looksIn(() => {
    pop();
    for (const name of ['a', 'm9000', 'z']) {
      run('SADD', '{l}turnover', name);
      left.add(name);
    }
    run('SREM', '{l}turnover', 'z');
    left.delete('z');
    const members = run('SMEMBERS', '{l}turnover').split('\r\n');
    expect(members.filter((word) => /^[a-z]/.test(word))).toEqual([...left].sort());
  });
  expect(looks.reduce((sum, each) => sum + each)).toBeLessThan(50);
});

test("a set that has replaced a large one is read without passing the engine's tombstones each time", () => {
  const names = Array.from({ length: 10_000 }, (_, i) => `m${i}`);
  for (let i = 0; i < names.length; i += 1000) run('SADD', '{l}replaced', ...names.slice(i, i + 1000));
  run('DEL', '{l}replaced');
  run('SADD', '{l}replaced', 'm7', 'z');
  node.expire();
  const members = () => run('SMEMBERS', '{l}replaced').match(/^[mz]\d*/gm);
  expect(members()).toEqual(['m7', 'z']);
  run('SADD', '{l}replaced', 'm9');
  using steps = vi.spyOn(MergingIterator.prototype, 'next');
  expect(members()).toEqual(['m7', 'm9', 'z']);
  expect(steps.mock.calls.length).toBeLessThan(50);
});

test('a transaction that holds the node for 45 s is refused, and nothing is done', () => {
  let nowMs = node.clock.monotonicMs();
  const reads = Array.from({ length: 20 }, () => ['LRANGE', 'l', '0', '999']);
  const clock = vi.spyOn(node.clock, 'monotonicMs').mockImplementation(() => (nowMs += 1000));
  const refusal = transact(['SADD', '{l}slow', 'a'], ...reads);
  clock.mockRestore();
  expect(refusal.slice(0, 200)).toBe('failed rejected');
  expect(transact(['SADD', '{l}slow', 'a'], ...reads).slice(0, 4)).toBe(':1\r\n');
});

test('a hash with many expired counters is read to its end (the search for its names began again and again)', () => {
  const [{ passedMs, wallMs }, now] = [node.clock, node.wallMs];
  node.clock.passedMs = node.clock.wallMs = () => node.wallMs;
  const gone = Array.from({ length: 1000 }, (_, i) => `a${1000 + i}`);
  run('HSET', '{l}counters', 'm', '1', ...gone.flatMap((name) => [name, '1']));
  run('HDEL', '{l}counters', ...gone);
  for (let i = 0; i < 800; i++) run('HINCRBY', '{l}counters', `z${1000 + i}`, '1');
  const counters = Array.from({ length: 800 }, (_, i) => `z${1000 + i}`);
  run('HPEXPIRE', '{l}counters', '10', 'FIELDS', '800', ...counters);
  node.wallMs += 20;
  node.expire();
  const { commands } = node;
  let turns = 0;
  node.commands = (...args) => {
    if (++turns > 50) throw new Error('it does not end');
    return commands(...args);
  };
  expect(run('HKEYS', '{l}counters')).toBe('*1\r\n$1\r\nm\r\n');
  node.commands = commands;
  [node.clock.passedMs, node.clock.wallMs, node.wallMs] = [passedMs, wallMs, now];
});

test('after a start, the first element behind many that were taken is found in many turns (LPOP held up all others)', () => {
  const elements = Array.from({ length: 10_000 }, (_, i) => `${i}`);
  for (let i = 0; i < elements.length; i += 1000) run('RPUSH', '{l}queue', ...elements.slice(i, i + 1000));
  for (let i = 0; i < 9; i++) run('LPOP', '{l}queue', '1000');
  run('LPOP', '{l}queue', '990');
  node.keeper.forget(slotOfAddress(addressOf('l')));
  const looks = looksIn(() => expect(run('LPOP', '{l}queue')).toBe('$4\r\n9990\r\n'));
  expect(looks.length).toBeGreaterThan(10);
  expect(Math.max(...looks)).toBeLessThan(2000);
});

test('a large list is pushed to as fast behind a write that two coordinators may have run (each push looked at all its elements)', () => {
  for (let i = 0; i < 5; i++) run('RPUSH', '{l}late', ...Array.from({ length: 1000 }, (_, at) => `${at}`));
  const commands = [['RPUSH', '{l}late', 'again'].map((word) => Buffer.from(word))];
  const operation: CommandsOperation = { type: 'commands', commands, protocol: 2, isReadOnly: false, watched: [] };
  const since = node.dots.hybrid.now(node.wallMs + 1);
  expect(node.coordinate('l', undefined, { operation, sending: { since, repeated: true } }).events).toEqual(['merged']);
  node.settle();
  const looks = looksIn(() => expect(run('RPUSH', '{l}late', 'next')).toBe(':5002\r\n'));
  expect(Math.max(...looks)).toBeLessThan(50);
});

test('who looks in a list for an element that is not there stops at its last one (all that had been taken away behind it was looked at)', () => {
  for (let i = 0; i < 20_000; i += 1000)
    run('LPUSH', '{l}jobs2', ...Array.from({ length: 1000 }, (_, at) => `job${i + at}`));
  for (let i = 0; i < 19_990; i += 1990) run('RPOP', '{l}jobs2', `${Math.min(1990, 19_990 - i)}`);
  expect(run('LLEN', '{l}jobs2')).toBe(':10\r\n');
  const looks = looksIn(() => {
    expect(run('LREM', '{l}jobs2', '0', 'absent')).toBe(':0\r\n');
    expect(run('LPOS', '{l}jobs2', 'absent')).toBe('$-1\r\n');
    expect(run('LINSERT', '{l}jobs2', 'BEFORE', 'absent', 'v')).toBe(':-1\r\n');
    expect(run('LREM', '{l}jobs2', '0', 'job19990')).toBe(':1\r\n');
  });
  expect(Math.max(...looks)).toBeLessThan(100);
});

const queueStep = fc.record({
  added: fc.integer({ min: 1, max: 300 }),
  at: fc.double({ min: 0, max: 0.999, noNaN: true }),
});
test('queues that rise, and are read and cut in the middle, are as they would be in plain arrays', async () => {
  await fc.assert(
    fc.property(fc.array(queueStep, { minLength: 6, maxLength: 10 }), (steps) => {
      const [list, set, scores] = ['list', 'set', 'scores'].map((name) => `{l}${name}${queues++}`) as [
        string,
        string,
        string,
      ];
      const [elements, ranked, members] = [[] as string[], ['last'], new Set<string>()];
      run('ZADD', scores, '1e9', 'last');
      let id = 10_000;
      for (const { added, at } of steps) {
        const names = Array.from({ length: added }, () => `m${id++}`);
        run('RPUSH', list, ...names);
        run('SADD', set, ...names);
        run('ZADD', scores, ...names.flatMap((name) => [name.slice(1), name]));
        elements.push(...names);
        ranked.splice(-1, 0, ...names);
        for (const name of names) members.add(name);
        const place = Math.floor(at * elements.length);
        expect(run('LINDEX', list, `${place}`)).toContain(`\n${elements[place]}\r`);
        run('LSET', list, `${place}`, (elements[place] = `set${id}`));
        const rank = Math.floor(at * ranked.length);
        expect(run('ZRANK', scores, ranked[rank] as string)).toBe(`:${rank}\r\n`);
        const cut = ranked.splice(rank, 20);
        expect(run('ZREMRANGEBYRANK', scores, `${rank}`, `${rank + 19}`)).toBe(`:${cut.length}\r\n`);
        if (ranked.at(-1) !== 'last') {
          ranked.push('last');
          run('ZADD', scores, '1e9', 'last');
        }
        const [, popped] = run('SPOP', set).split('\r\n');
        expect(members.delete(popped as string)).toBe(true);
      }
      const told = (...words: string[]): string[] =>
        run(...words)
          .split('\r\n')
          .filter((word) => /^[a-z]/.test(word));
      expect(told('LRANGE', list, '0', '-1')).toEqual(elements);
      expect(told('ZRANGE', scores, '0', '-1')).toEqual(ranked);
      expect(told('SMEMBERS', set)).toEqual([...members].sort());
    }),
    { numRuns: 5 },
  );
});

test('LTRIM to a few elements takes any number away, and keeps the deadline', () => {
  const atMs = node.wallMs + 100_000;
  node.coordinate('l', undefined, { operation: { type: 'expire', atMs, answer: 'presence' } });
  node.settle();
  expect(run('LTRIM', 'l', '-3', '-2')).toBe('+OK\r\n');
  expect(run('LRANGE', 'l', '0', '-1')).toBe('*2\r\n$6\r\n139997\r\n$6\r\n139998\r\n');
  const mark = winner(decodeRecord(node.replica.read(addressOf('l')) as Buffer), node.wallMs);
  expect(mark && deadlineMsOf(mark)).toBe(atMs);
});
