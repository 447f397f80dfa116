/** Goal: two copies of a collection come to the same members and count them, whatever was deleted, added again or run twice meanwhile. */
import { WriteBatch } from '@kvd/lsm';
import {
  type CommandsOperation,
  decodeRecord,
  hybridTimeOf,
  itemsOf,
  KEY_TYPES,
  elementAddress,
  type ReplicaItem,
  type Sending,
} from '@kvd/replication';
import { beforeEach, expect, test } from 'vitest';
import { bareServices } from '../../fakes/bare-services.ts';
import { commandsAtCoordinator } from '../../../src/always-writable/replica/commands/coordinated-commands.ts';
import { OpenReads } from '../../../src/database/executor/open-reads.ts';
import { AT_ONCE } from '../../../src/always-writable/replica/collections/summaries.ts';
import { addressOf, LocalNode } from './local-node.ts';
import * as fc from 'fast-check';

let a: LocalNode;
let b: LocalNode;
async function begin(): Promise<void> {
  [a, b] = await Promise.all([LocalNode.start(), LocalNode.start({ self: 'n2' })]);
  for (const node of [a, b]) {
    const openReads = new OpenReads({ timers: node.time, clock: node.time });
    node.commands = commandsAtCoordinator(bareServices, openReads);
    node.agree();
  }
}
beforeEach(begin);

const ZRANGE = 'ZRANGE k 0 -1 WITHSCORES';
const LRANGE = 'LRANGE k 0 -1';
const LONG = '0.8414709848078965';
const ONE_MORE = 'ZINCRBY k 1 m';

function pass(ms = 5): void {
  for (const node of [a, b]) node.wallMs += ms;
}

let requests = 1000;
function run(node: LocalNode, commands: readonly string[], n = (requests += 64), sending?: Sending) {
  const operation: CommandsOperation = {
    type: 'commands',
    commands: commands.map((words) => words.split(' ').map((word) => Buffer.from(word))),
    protocol: 2,
    isReadOnly: commands.every((words) => /^(HGETALL|HLEN|SMEMBERS|SCARD|ZCARD|ZRANGE)/.test(words)),
    watched: [],
  };
  const requestId = { entry: 'n3', incarnation: 1, n };
  const told = node.coordinate('k', undefined, { operation, isPartial: false, requestId, ...(sending && { sending }) });
  node.settle();
  // What has to be looked for first is found in several turns.
  node.time.advance(0);
  node.settle();
  return { reply: Buffer.from(told.result?.value ?? []).toString('latin1', 3), state: told.state as Buffer };
}

/** Runs a command at one node, a little later than the last one. Answers what the others are to be given. */
function write(node: LocalNode, words: string): Buffer {
  pass();
  const value = /^SET k (.*)/.exec(words)?.[1];
  if (value === undefined && words !== 'DEL k') return run(node, [words]).state;
  const all = { supersedes: 'held', answer: 'presence' } as const;
  const told = node.coordinate('k', undefined, {
    operation: value === undefined ? { type: 'delete', ...all } : { type: 'put', value: Buffer.from(value), ...all },
  });
  node.settle();
  return told.state as Buffer;
}

function give(node: LocalNode, ...states: readonly Buffer[]): void {
  for (const state of states) {
    node.replicate('k', state);
    node.settle();
  }
}

/** What both tell. */
function both(words: string): readonly string[] {
  return [a, b].map((node) => run(node, [words]).reply.replace(/\r\n/g, ' '));
}

/** `before` is on both sides. Then each writes, `b` later, and hears of the other. */
test.each([
  ['a field that is deleted here and set there stays', 'HSET k f 1', 'HDEL k f', 'HSET k f 2', 'HGETALL k', 'f 2'],
  ['of two values of a field the later one is shown', 'HSET k f 1', 'HSET k f 2', 'HSET k f 3', 'HGETALL k', 'f 3'],
  ['a field counts what both add', 'HSET k f 1', 'HINCRBY k f 2', 'HINCRBY k f 3', 'HGETALL k', 'f 6'],
  ['a member that is removed here and added there stays', 'SADD k m', 'SREM k m', 'SADD k m', 'SMEMBERS k', 'm'],
  ['a remove leaves what it had not seen', 'SADD k m', 'SREM k m n', 'SADD k n', 'SMEMBERS k', 'n'],
  ['a member that both pop is gone', 'SADD k m', 'SPOP k', 'SPOP k', 'SMEMBERS k', ''],
  ['of two scores the later one is shown', 'ZADD k 1 m', 'ZADD k 3 m', 'ZADD k 2 m', ZRANGE, 'm 2'],
  ['a score counts what both add', 'ZADD k 4 m', 'ZINCRBY k 1 m', 'ZINCRBY k 2 m', ZRANGE, 'm 7'],
  ['ZREM leaves what is added there', 'ZADD k 4.1 m', 'ZREM k m', 'ZINCRBY k 2.0 m', ZRANGE, 'm 2'],
  ['elements that are pushed here and there are all kept', 'RPUSH k a', 'LPUSH k b', 'RPUSH k c', LRANGE, 'b a c'],
  ['an element that both pop is gone, and no other', 'RPUSH k a b', 'LPOP k', 'LPOP k', LRANGE, 'b'],
  ['DEL leaves an element that it had not seen', 'RPUSH k a', 'DEL k', 'RPUSH k b', LRANGE, 'b'],
  ['of two types the later one is shown', 'SADD {k}other m', 'SET k text', 'SADD k m', 'SMEMBERS k', 'm'],
  [
    'a score of 16 digits counts what both add (one was lost)',
    `ZADD k ${LONG} m`,
    ONE_MORE,
    ONE_MORE,
    ZRANGE,
    `m ${Number(`2${LONG.slice(1)}`)}`,
  ],
  [
    'GT keeps the greatest (the later one was shown)',
    'ZADD k 1 m',
    'ZADD k GT 100 m',
    'ZADD k GT 90 m',
    ZRANGE,
    'm 100',
  ],
  ['LT keeps the least', 'ZADD k inf m', 'ZADD k LT -5 m', 'ZADD k LT 10 m', ZRANGE, 'm -5'],
  ['GT does not replace a greater score', 'ZADD k 1 m', 'ZADD k 100 m', 'ZADD k GT 90 m', ZRANGE, 'm 100'],
  ['ZADD replaces what GT has written', 'ZADD k 1 m', 'ZADD k GT 100 m', 'ZADD k 90 m', ZRANGE, 'm 90'],
])('written on two sides: %s', (_, before, here, there, read, left) => {
  give(b, write(a, before));
  const [ofA, ofB] = [write(a, here), write(b, there)];
  give(a, ofB);
  give(b, ofA);
  const shown = both(read).map((reply) => reply.replace(/[*$]\d+ /g, '').trim());
  expect(shown).toEqual([left, left]);
});

test('a member that is removed with its set on one side is in its place on the other (ZRANGE did not tell of it for a moment)', () => {
  const ofB = write(b, 'ZADD k 1 f');
  const ofA = [write(a, 'ZADD k 1 f'), write(a, 'ZREM k f')];
  give(a, ofB);
  give(b, ...ofA);
  expect([...both(ZRANGE), ...both('ZCARD k')]).toEqual(['*2 $1 f $1 1 ', '*2 $1 f $1 1 ', ':1 ', ':1 ']);
});

test('a score that GT has kept is not replaced by a lesser one later (the greatest was lost for good)', () => {
  const [ofA, ofB] = [write(a, 'ZADD k GT 100 m'), write(b, 'ZADD k GT 90 m')];
  give(a, ofB);
  give(b, ofA);
  give(a, write(b, 'ZADD k GT 95 n 95 m'));
  expect(both(ZRANGE)).toEqual(Array.from({ length: 2 }, () => '*4 $1 n $2 95 $1 m $3 100 '));
  give(b, write(a, 'ZADD k GT 110 m'));
  expect(both(ZRANGE)).toEqual(Array.from({ length: 2 }, () => '*4 $1 n $2 95 $1 m $3 110 '));
});

test('a member that was added again on the other side of a cut is counted once the old one was taken away (it went with the last other one)', () => {
  give(a, write(b, 'SADD k x'));
  const ofA = [write(a, 'DEL k'), write(a, 'SADD k x')];
  const ofB = [write(b, 'SADD k w')];
  give(b, ...ofA);
  give(a, ...ofB);
  for (const node of [a, b]) node.expire();
  expect(both('SCARD k')).toEqual([':2 ', ':2 ']);
  give(a, write(b, 'SREM k w'));
  expect(both('SMEMBERS k')).toEqual(['*1 $1 x ', '*1 $1 x ']);
});

test('what a first coordinator has added to a large set is not counted once it was taken away (SCARD was 34 instead of 1)', () => {
  const since = a.dots.hybrid.now(a.wallMs + 1);
  const many = [`SADD k ${Array.from({ length: 160 }, (_, i) => `m${1000 + i}`).join(' ')}`];
  const request = (requests += 64);
  pass();
  run(a, many, request, { since, repeated: false });
  pass();
  const { state } = run(b, many, request, { since, repeated: true });
  give(a, state, write(b, 'DEL k'), write(b, 'SADD k f'));
  for (const node of [a, b]) node.expire();
  expect([...both('SCARD k'), ...both('SMEMBERS k')]).toEqual([':1 ', ':1 ', '*1 $1 f ', '*1 $1 f ']);
});

test('fields of a deleted hash that are yet to be taken away stay hidden once the delete is stable (they were there with the next field)', () => {
  for (const words of ['HSET k old 1', 'DEL k']) give(b, write(a, words));
  a.expire();
  pass(600_000);
  for (const node of [a, b]) node.stable = hybridTimeOf(node.wallMs - 1);
  a.expire();
  expect(a.summaries.of(addressOf('k')).stored).toBe(0);
  // What the other copy makes of it, what it writes itself, and what it writes after a string.
  give(b, write(a, 'HSET k new 2'));
  expect(run(b, ['HGETALL k']).reply).toBe('*2\r\n$3\r\nnew\r\n$1\r\n2\r\n');
});

test.each([[[]], [['SET', 'DEL k']]])('the same where the next field is written there, after %j', (before) => {
  for (const words of ['HSET k old 1', 'DEL k']) write(b, words);
  pass(600_000);
  b.stable = hybridTimeOf(b.wallMs - 1);
  for (const words of before) {
    if (words === 'SET') b.coordinate('k', 'text');
    else write(b, words);
    b.settle();
  }
  write(b, 'HSET k new 2');
  expect(run(b, ['HGETALL k']).reply).toBe('*2\r\n$3\r\nnew\r\n$1\r\n2\r\n');
});

test('a member that came again with its set and was removed does not count where the old one is yet to be taken away (SCARD was 2)', () => {
  give(a, write(b, 'SADD k x y'));
  for (const words of ['DEL k', 'SADD k x z', 'SREM k x']) give(b, write(a, words));
  expect([...both('SCARD k'), ...both('SMEMBERS k')]).toEqual([':1 ', ':1 ', '*1 $1 z ', '*1 $1 z ']);
});

test('a member whose score was counted up before its set was deleted is in no range once it was removed (ZRANGE told of it for ever)', () => {
  give(a, write(b, 'ZINCRBY k 3 x'));
  for (const words of ['DEL k', 'ZADD k 1 x 2 y', 'ZREM k x']) give(b, write(a, words));
  for (const node of [a, b]) node.expire();
  expect(both('ZRANGE k 0 -1')).toEqual(['*1 $1 y ', '*1 $1 y ']);
});

test.each([['SREM k f', 'SADD k f'], ['SADD k f2 f f2 f']])(
  'a member that two coordinators have changed twice by %j stays away once it was removed (it returned with the first of them)',
  (...commands) => {
    give(b, write(a, 'SADD k f g'));
    pass();
    const since = a.dots.hybrid.now(a.wallMs + 1);
    const request = (requests += 64);
    pass();
    const late = run(a, commands, request, { since, repeated: false }).state;
    pass();
    const { state } = run(b, commands, request, { since, repeated: true });
    const removed = write(b, 'SREM k f f2');
    give(b, late);
    give(a, state, removed);
    for (const node of [a, b]) node.expire();
    expect(both('SMEMBERS k')).toEqual(['*1 $1 g ', '*1 $1 g ']);
  },
);

/** Both nodes run the command. Answers what `a` is yet to hear of it. */
function runTwice(words: string): Buffer {
  pass();
  const sentAt = b.dots.hybrid.now(b.wallMs + 1);
  const request = (requests += 64);
  pass();
  run(a, [words], request, { since: sentAt, repeated: false });
  pass();
  return run(b, [words], request, { since: sentAt, repeated: true }).state;
}

test('a set stays when one member is removed, and one that is hidden since two coordinators have added it (the others went with them)', () => {
  give(b, write(a, 'SADD k g h'));
  give(a, runTwice('SADD k f'), write(b, 'SREM k f'));
  write(a, 'SREM k f g');
  expect(run(a, ['SMEMBERS k']).reply).toBe('*1\r\n$1\r\nh\r\n');
});

test('a long list keeps its last elements where one before them is hidden since two coordinators have pushed it', () => {
  give(b, write(a, `RPUSH k ${Array.from({ length: 1100 }, (_, i) => i).join(' ')}`));
  const missed = write(b, 'RPUSH k y');
  give(a, runTwice('RPUSH k x'), missed);
  expect(run(a, ['LRANGE k -2 -1']).reply).toBe('*2\r\n$1\r\ny\r\n$1\r\nx\r\n');
  write(a, 'LTRIM k -2 -1');
  expect(run(a, ['LRANGE k 0 -1']).reply).toBe('*2\r\n$1\r\ny\r\n$1\r\nx\r\n');
});

test('an element that two coordinators have pushed is at its end though the key came before it (LRANGE did not tell of it any more)', () => {
  give(b, write(a, 'RPUSH k e'));
  const [key, element] = itemsOf({ address: addressOf('k'), record: runTwice('LPUSH k x') });
  for (const [item, left] of [
    [key, '*1\r\n$1\r\ne\r\n'],
    [element, '*2\r\n$1\r\nx\r\n$1\r\ne\r\n'],
  ] as const) {
    a.store.merge([item as ReplicaItem], () => undefined);
    a.settle();
    expect(run(a, ['LRANGE k 0 -1']).reply).toBe(left);
  }
});

test('what a lost coordinator had added is taken away though others are lost all the while (the search began anew with each)', () => {
  give(b, write(a, `SADD k ${Array.from({ length: 300 }, (_, i) => `m${i}`).join(' ')}`));
  give(a, runTwice('SADD k z'), write(b, 'SREM k z'));
  const valuesOfZ = (): number => {
    const held = a.replica.read(elementAddress(addressOf('k'), KEY_TYPES.indexOf('set'), Buffer.from('z')));
    return decodeRecord(held as Buffer).values.length;
  };
  expect(valuesOfZ()).toBe(2);
  for (let i = 0; i < 5; i++) {
    const batch = new WriteBatch();
    a.expiry.removal.sweep(batch, { address: addressOf('k'), atMs: AT_ONCE, endsKey: false }, 100);
    a.engine.commit(batch, 'memory', () => undefined);
    pass();
    run(a, ['SADD k m0'], undefined, { since: a.dots.hybrid.now(a.wallMs + 1), repeated: true });
  }
  expect(valuesOfZ()).toBe(1);
});

test('a hash that was given a longer life is compared where it had expired meanwhile (its fields went with the next write there)', () => {
  for (const node of [a, b]) node.clock.passedMs = node.clock.wallMs = () => node.wallMs;
  const behind: string[] = [];
  b.replica.store.events.onBehind = (address) => void behind.push(Buffer.from(address).toString('hex'));
  const expire = (ms: number): Buffer => {
    const operation = { type: 'expire', atMs: a.wallMs + ms, answer: 'presence' } as const;
    const { state } = a.coordinate('k', undefined, { operation });
    a.settle();
    return state as Buffer;
  };
  give(b, write(a, 'HSET k f 1'), expire(1000));
  pass(990);
  const late = expire(1_000_000);
  pass(20);
  b.expire();
  expect(behind).toEqual([]);
  give(b, late);
  expect(behind).toEqual([addressOf('k').toString('hex')]);
});

test('a field that two coordinators have counted up goes with its hash (it returned with the first of them)', () => {
  pass();
  const since = a.dots.hybrid.now(a.wallMs + 1);
  const request = (requests += 64);
  pass();
  const late = run(a, ['HINCRBY k f 1'], request, { since, repeated: false }).state;
  pass();
  const { state } = run(b, ['HINCRBY k f 1'], request, { since, repeated: true });
  const later = [write(b, 'HDEL k f'), write(b, 'HSET k g 1')];
  give(b, late);
  give(a, state, ...later);
  for (const node of [a, b]) node.expire();
  expect(both('HGETALL k')).toEqual(['*2 $1 g $1 1 ', '*2 $1 g $1 1 ']);
});

test.each(['DEL k', 'HDEL k f', 'SET k text'])(
  'what was added to a field before %s does not count again with what is added meanwhile (the whole sum returned)',
  (words) => {
    for (let i = 0; i < 5; i++) give(b, write(a, 'HINCRBY k f 1'));
    const end = write(b, words);
    give(b, write(a, 'HINCRBY k f 1'));
    give(a, end);
    for (const node of [a, b]) node.expire();
    expect(both('HGETALL k')).toEqual(['*2 $1 f $1 1 ', '*2 $1 f $1 1 ']);
  },
);

test('a counter that was deleted is forgotten though its hash is emptied again and again (it was written anew each time, and stayed for ever)', () => {
  for (let i = 0; i < 3; i++) give(a, write(b, `HINCRBY k f${i} 1`));
  write(a, 'HDEL k f0 f1 f2');
  const since = a.wallMs;
  for (let i = 0; i < 3; i++) {
    pass(1000);
    write(a, 'HSET k g 1');
    write(a, 'HDEL k g');
  }
  a.stable = hybridTimeOf(since + 1000);
  a.expire();
  expect(a.summaries.of(addressOf('k')).stored).toBe(0);
});

test('a counter in a hash has in the end what was added and not deleted by anybody who knew of it', async () => {
  const commands = ['HINCRBY k f 1', 'HINCRBY k g 1', 'DEL k', 'HDEL k f', 'HDEL k f g'] as const;
  const kinds = fc.oneof(
    { weight: 6, arbitrary: fc.constantFrom(commands[0], commands[1]) },
    { weight: 2, arbitrary: fc.constantFrom(commands[2], commands[3], commands[4]) },
    { weight: 4, arbitrary: fc.constantFrom('give' as const, 'sweep' as const) },
  );
  const steps = fc.array(fc.tuple(fc.constantFrom(0, 1), kinds), { maxLength: 30 });
  await fc.assert(
    fc.property(steps, async (history) => {
      await begin();
      const nodes = [a, b];
      const [known, gone] = [nodes.map(() => new Set<string>()), nodes.map(() => new Set<string>())];
      type Message = { readonly state: Buffer; readonly known: readonly string[]; readonly gone: readonly string[] };
      const toEach: readonly Message[][] = [[], []];
      const arrive = (to: number): void => {
        const next = toEach[to]?.shift();
        if (next === undefined) return;
        give(nodes[to] as LocalNode, next.state);
        for (const each of next.known) known[to]?.add(each);
        for (const each of next.gone) gone[to]?.add(each);
      };
      for (const [i, [on, what]] of history.entries()) {
        if (what === 'give') arrive(on);
        else if (what === 'sweep') nodes[on]?.expire();
        else {
          const [mine, deleted] = [known[on] as Set<string>, gone[on] as Set<string>];
          const state = write(nodes[on] as LocalNode, what);
          if (what.startsWith('HINCRBY')) mine.add(`${what[10]}${i}`);
          for (const each of mine)
            if (what.startsWith('DEL') || (/^HDEL/.test(what) && what.slice(6).includes(each[0] as string)))
              deleted.add(each);
          if (state !== undefined) toEach[1 - on]?.push({ state, known: [...mine], gone: [...deleted] });
        }
      }
      for (const to of [0, 1]) while ((toEach[to]?.length ?? 0) > 0) arrive(to);
      for (const node of nodes) node.expire();
      const left = [...(known[0] as Set<string>)].filter((each) => !gone[0]?.has(each));
      const expected = ['f', 'g'].flatMap((field) => {
        const count = left.filter((each) => each.startsWith(field)).length;
        return count === 0 ? [] : [`$1 ${field} $${`${count}`.length} ${count} `];
      });
      expect(both('HGETALL k')).toEqual(nodes.map(() => `*${expected.length * 2} ${expected.join('')}`));
    }),
    { numRuns: Number(process.env.RUNS ?? 25) },
  );
});

/** More than a walk passes before it looks for the names of the others: they stand between those that the histories are about. */
const REMOVED = Array.from({ length: 600 }, (_, i) => `f${i % 5}x${i}`);

/** Leaves one part, and tombstones. `add`: the words for a part F. */
function wearOut(add: string, remove: string): void {
  const [command, part] = add.split(' k ') as [string, string];
  give(b, write(a, `${command} k ${REMOVED.map((name) => part.replace('F', name)).join(' ')}`));
  give(b, write(a, `${remove} k ${REMOVED.slice(1).join(' ')}`));
}

test('a field that had expired is shown again once the clock went back, also beside many that were removed', () => {
  a.clock.passedMs = a.clock.wallMs = () => a.wallMs;
  wearOut('HSET k F 1', 'HDEL');
  run(a, ['HSET k f 1']);
  run(a, ['HPEXPIRE k 100 FIELDS 1 f']);
  a.wallMs += 200;
  expect(run(a, ['HKEYS k']).reply).toBe('*1\r\n$4\r\nf0x0\r\n');
  a.wallMs -= 150;
  expect(run(a, ['HKEYS k']).reply).toBe('*2\r\n$1\r\nf\r\n$4\r\nf0x0\r\n');
});

const COMMANDS = {
  hash: {
    all: 'HGETALL k',
    size: 'HLEN k',
    words: ['HSET k F 1', 'HINCRBY k F 2', 'HDEL k F', 'HSET k F 1 f0 2'],
    remove: 'HDEL',
  },
  set: {
    all: 'SMEMBERS k',
    size: 'SCARD k',
    words: ['SADD k F', 'SADD k F f0', 'SREM k F', 'SREM k F f0'],
    remove: 'SREM',
  },
  zset: {
    all: 'ZRANGE k 0 -1 WITHSCORES',
    size: 'ZCARD k',
    words: [
      'ZADD k 1 F',
      'ZADD k 2 F 3 f0',
      'ZINCRBY k 2 F',
      'ZREM k F',
      'ZPOPMIN k',
      'ZADD k GT 3 F',
      'ZADD k LT 1 F',
    ],
    remove: 'ZREM',
  },
} as const;
const step = fc.record({
  on: fc.constantFrom(0, 1),
  at: fc.nat(63),
  what: fc.oneof(
    { weight: 12, arbitrary: fc.tuple(fc.nat(4), fc.nat(4)) },
    { weight: 5, arbitrary: fc.constant('give' as const) },
    { weight: 1, arbitrary: fc.constantFrom('DEL k' as const, 'sweep' as const, 'restart' as const) },
  ),
});

test('both copies count what they show, and show the same in the end, whatever was written to either and in whatever order it came', async () => {
  const kinds = fc.constantFrom(...Object.values(COMMANDS));
  const histories = fc.tuple(kinds, fc.constantFrom(true, false, false), fc.array(step, { maxLength: 40 }));
  type History = typeof histories extends fc.Arbitrary<infer T> ? T : never;
  const history = async ([{ all, size, words, remove }, isWorn, steps]: History) => {
    await begin();
    if (isWorn) wearOut(words[0], remove);
    const underWay: { readonly to: LocalNode; readonly state: Buffer }[] = [];
    const arrive = (at: number): void => {
      const [next] = underWay.splice(at % underWay.length, 1);
      if (next !== undefined) give(next.to, next.state);
    };
    const shown = (node: LocalNode): string => {
      const parts = run(node, [all]).reply;
      const count = Number(/^\*(\d+)/.exec(parts)?.[1]) / (all.startsWith('S') ? 1 : 2);
      expect(run(node, [size]).reply).toBe(`:${count}\r\n`);
      return parts;
    };
    for (const { on, at, what } of steps) {
      const [node, to] = on === 0 ? [a, b] : [b, a];
      if (what === 'give') arrive(at);
      else if (what === 'sweep') node.expire();
      else if (what === 'restart') {
        await node.restart();
        node.agree();
      } else {
        const command = what === 'DEL k' ? what : (words[what[0] % words.length] as string).replace('F', `f${what[1]}`);
        const state = write(node, command);
        if (state !== undefined) underWay.push({ to, state });
      }
      shown(node);
    }
    while (underWay.length > 0) arrive(0);
    for (const node of [a, b]) node.expire();
    expect(shown(a)).toBe(shown(b));
  };
  await fc.assert(fc.property(histories, history), { numRuns: 25 });
});

/** Creates the key with one command on each side, `b` later. */
function createApart(here: string, there: string): void {
  const [ofA, ofB] = [write(a, here), write(b, there)];
  give(a, ofB);
  give(b, ofA);
}

test.each([
  ['SADD k a b c', 'RPUSH k x y', 'LLEN k', 'LPOP k 2'],
  ['RPUSH k a b c', 'SADD k x y', 'SCARD k', 'SREM k x y'],
  ['SADD k x', 'HSET k x 1 y 2', 'HLEN k', 'HDEL k x y'],
  ['HSET k x 1', 'ZADD k 1 x 2 y', 'ZCARD k', 'ZPOPMIN k 2'],
])('a key with two types counts only the later one, and ends with it: %s, %s', async (here, there, count, empty) => {
  createApart(here, there);
  expect(both(count)).toEqual([':2 ', ':2 ']);
  await a.restart();
  a.agree();
  expect(both(count)).toEqual([':2 ', ':2 ']);
  give(b, write(a, empty));
  expect(both('EXISTS k')).toEqual([':0 ', ':0 ']);
});

test('positions in a long list ignore the members of a set under the same key', () => {
  const numbers = Array.from({ length: 600 }, (_, i) => i).join(' ');
  const ofA = [write(a, 'SADD k first'), write(a, `SADD k ${numbers}`)];
  write(b, `RPUSH k ${numbers}`);
  give(b, ofA[0] as Buffer);
  expect(run(b, ['LINDEX k 400']).reply).toBe('$3\r\n400\r\n');
  give(b, ofA[1] as Buffer);
  expect(['LINDEX k 400', 'LINDEX k -1'].map((words) => run(b, [words]).reply)).toEqual([
    '$3\r\n400\r\n',
    '$3\r\n599\r\n',
  ]);
});

test('a hidden set stays hidden when both sides have emptied the list', () => {
  createApart('SADD k a', 'RPUSH k x y');
  createApart('LPOP k', 'RPOP k');
  expect([...both('SCARD k'), ...both('SMEMBERS k')]).toEqual([':0 ', ':0 ', '*0 ', '*0 ']);
});

test('a member can be added again after the later of two headers has expired', () => {
  const ofA = write(a, 'SADD k m');
  write(b, 'SADD k n');
  b.coordinate('k', undefined, { operation: { type: 'expire', atMs: b.wallMs + 50, answer: 'presence' } });
  give(b, ofA);
  pass(100);
  expect(['SADD k m', 'SMEMBERS k'].map((words) => run(b, [words]).reply)).toEqual([':1\r\n', '*1\r\n$1\r\nm\r\n']);
});
