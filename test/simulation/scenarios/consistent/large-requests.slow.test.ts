/** No request may end a node or hold up the other databases, whatever its size. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { Leader } from '../../../../packages/node/src/consistent/leader/leader.ts';
import { PagedStrings } from '../../../../packages/node/src/consistent/store/strings.ts';
import { ClientRegistry } from '../../../../packages/node/src/sessions/client-registry.ts';
import { ClientSocket } from '../../world/client-socket.ts';
import { groupOf } from '../../consistent/replicas.ts';
import type { Machine } from '../../world/cluster.ts';
import { DatabaseScenario, errorLike, memberOf } from './database-scenario.ts';

const OK = { kind: 'simple', text: 'OK' };
const MEBIBYTE = 1024 * 1024;

/** Increments `runs`, and writes so many values of 1 MB. */
function writing(count: number): string[] {
  const script = `local v = string.rep('x', 1000000) for i = 1, ${count} do redis.call('set', 'blob' .. i, v) end`;
  return ['EVAL', `${script} return redis.call('incr', 'runs')`, '0'];
}

function begin(scenario: DatabaseScenario, machine: Machine, ...commands: string[][]) {
  return scenario.client(machine, async (link) => (await link.send(commands)).at(-1));
}

function setFreeSpace(scenario: DatabaseScenario, freeBytes: number): void {
  for (const { runtime } of scenario.cluster.up) runtime.fileSystem.space = () => ({ freeBytes, totalBytes: 2 ** 40 });
}

function accountOf(machine: Machine) {
  return machine.node.services.memory;
}

async function expectNothingHeld(scenario: DatabaseScenario): Promise<void> {
  await scenario.wait(1000);
  expect(scenario.cluster.up.map((machine) => accountOf(machine).bytes)).toEqual([0, 0, 0]);
}

describe('a large transaction', () => {
  test('passes through the log and the engine in small steps', async () => {
    const scenario = await DatabaseScenario.start();
    const [a, b, c] = scenario.voters;
    let [largestBytes, mostUncommitted] = [0, 0];
    for (const machine of [a, b]) {
      const { engine } = memberOf(machine).log;
      const commit = engine.commit.bind(engine);
      engine.commit = (batch, ...rest) => {
        largestBytes = Math.max(largestBytes, batch.byteLength);
        mostUncommitted = Math.max(
          mostUncommitted,
          memberOf(a).log.lastIndex - Math.max(...[b, c].map((each) => memberOf(each).log.lastIndex)),
        );
        commit(batch, ...rest);
      };
    }
    expect(await scenario.command(b, ...writing(16))).toBe(1);
    await scenario.verify();
    expect(largestBytes).toBeLessThan(3 * MEBIBYTE);
    expect(mostUncommitted).toBeLessThan(64);
    await expectNothingHeld(scenario);
  });

  test('is whole after all nodes have crashed while they applied it, and no backup sees a part', async () => {
    const scenario = await DatabaseScenario.start();
    const [a] = scenario.voters;
    void begin(scenario, a, writing(12));
    await scenario.eventually(() => memberOf(a).log.isTorn);
    await scenario.finish(memberOf(a).log.durable());
    expect([memberOf(a).log.isTorn, groupOf(a).partitionAt(0)]).toEqual([true, undefined]);
    scenario.kill(...scenario.voters);
    await scenario.restart(a);
    await scenario.eventually(() => memberOf(a) !== undefined);
    expect(groupOf(a).partitionAt(0)).toBeUndefined();
    await scenario.verify();
    expect(await scenario.command(a, 'DBSIZE')).toBe(13);
  });

  test('runs once if its leader dies while it enters the log', async () => {
    const scenario = await DatabaseScenario.start();
    const [a, b] = scenario.voters;
    const { lastIndex } = memberOf(b).log;
    const reply = begin(scenario, b, writing(12));
    await scenario.eventually(() => memberOf(b).log.lastIndex > lastIndex + 20);
    scenario.kill(a);
    expect(await scenario.finish(reply)).toBe(1);
    await scenario.verify();
    expect(await scenario.command(a, 'DBSIZE')).toBe(13);
  });

  test('has its long replies stored in pieces, from which the next leader answers', async () => {
    const scenario = await DatabaseScenario.start();
    const [a, b] = scenario.voters;
    const pieces = () => {
      using cursor = memberOf(b).log.engine.cursor({ gte: Buffer.from('q'), lt: Buffer.from('r') });
      const sizes = [];
      while (cursor.next()) sizes.push(cursor.value.length);
      return sizes;
    };
    scenario.drops = ({ from, type }) => from === a && type === 'answers';
    const script = `return { string.rep('abc', 1200000), redis.call('incr', 'runs') }`;
    const reply = begin(scenario, b, ['EVAL', script, '0']);
    await scenario.eventually(() => pieces().length === 4);
    expect(Math.max(...pieces())).toBe(MEBIBYTE);
    scenario.kill(a);
    const [text, runs] = await scenario.finish(reply);
    expect([String(text) === 'abc'.repeat(1_200_000), runs]).toEqual([true, 1]);
    await scenario.wait(2000);
    expect(await scenario.command(b, 'INCR', 'runs')).toBe(2);
    await scenario.eventually(() => pieces().length === 0);
  });

  test('is not cut in two by a change of the members', async () => {
    const scenario = await DatabaseScenario.start();
    const [a, b, c] = scenario.voters;
    scenario.kill(c);
    let isHeldUp = true;
    scenario.drops = ({ to, type }) => isHeldUp && to === b && type === 'append';
    const reply = begin(scenario, a, writing(8));
    await scenario.restart(c, 'empty');
    await scenario.wait(2000);
    isHeldUp = false;
    expect(await scenario.finish(reply)).toBe(1);
    await scenario.verify();
    expect(await scenario.command(c, 'DBSIZE')).toBe(9);
  });

  test('is refused before its commit if the disks could not apply it', async () => {
    const scenario = await DatabaseScenario.start();
    const [a] = scenario.voters;
    setFreeSpace(scenario, memberOf(a).log.engine.stats().space.reserveBytes * 2 + 40 * MEBIBYTE);
    await scenario.wait(1000);
    expect(await scenario.command(a, ...writing(12))).toEqual(errorLike(/^NOREPLICAS.* nothing was done$/));
    expect(await scenario.command(a, ...writing(2))).toBe(1);
  });

  test('has a limit on the replies that are stored with it, unless the machine has the memory', async () => {
    const scenario = await DatabaseScenario.start();
    const [a] = scenario.voters;
    await scenario.command(a, ...writing(1));
    const gets = Array(34).fill(['GET', 'blob1']);
    const reply = await scenario.finish(begin(scenario, a, ['MULTI'], ['INCR', 'runs'], ...gets, ['EXEC']));
    expect(reply).toEqual(errorLike(/^ERR kvd: the replies and messages .* at most 32 MB/));
    a.runtime.spareMemoryBytes = () => 200 * MEBIBYTE;
    setFreeSpace(scenario, 2 ** 39);
    await scenario.wait(1000);
    expect((await scenario.finish(begin(scenario, a, ['MULTI'], ['INCR', 'runs'], ...gets, ['EXEC'])))[0]).toBe(2);
  });

  test('of many commands and messages keeps their order', async () => {
    const scenario = await DatabaseScenario.start();
    const [, b, c] = scenario.voters;
    const [subscriber, heard] = [scenario.open(c), []];
    subscriber.onValue = (message) => heard.push(Number(message[2]));
    subscriber.send(['SUBSCRIBE', 'numbers']);
    await scenario.eventually(() => heard.length === 1);
    const numbers = Array.from({ length: 3000 }, (_, i) => i + 1);
    const script = "return redis.call('publish', 'numbers', redis.call('incr', 'n'))";
    const commands = numbers.flatMap(() => [
      ['EVAL', script, '0'],
      ['INCRBY', 'n', '0'],
    ]);
    const replies = await scenario.finish(begin(scenario, b, ['MULTI'], ...commands, ['EXEC']));
    expect(replies).toEqual(numbers.flatMap((number) => [1, number]));
    await scenario.wait(100);
    expect(heard.slice(1)).toEqual(numbers);
    await expectNothingHeld(scenario);
  });
});

describe("while other requests hold the node's memory", () => {
  test('a large transaction waits for longer than its timeout, and small ones go on', async () => {
    const scenario = await DatabaseScenario.start();
    const [a, b] = scenario.voters;
    accountOf(a).add('changes', accountOf(a).limitBytes);
    const reply = begin(scenario, b, writing(3));
    await scenario.wait(20_000);
    expect([await scenario.command(b, 'INCR', 'runs'), accountOf(a).waiting]).toEqual([1, 1]);
    accountOf(a).add('changes', -accountOf(a).limitBytes);
    expect(await scenario.finish(reply)).toBe(2);
    await expectNothingHeld(scenario);
  });

  test('a large request stays at its entry node, also if its offer or the acceptance is lost', async () => {
    const scenario = await DatabaseScenario.start();
    const [a, b] = scenario.voters;
    const kinds: string[] = [];
    let answersToDrop = 0;
    scenario.drops = ({ type, body }) => {
      if (type === 'requests') return kinds.push(body.requests[0].request.kind) === 1;
      return type === 'answers' && body.answers.length > 0 && answersToDrop-- > 0;
    };
    accountOf(a).add('forwarded', accountOf(a).limitBytes);
    const reply = begin(scenario, b, ['APPEND', 'large', 'x'.repeat(2 * MEBIBYTE)]);
    await scenario.wait(12_000);
    expect(new Set(kinds)).toEqual(new Set(['offer']));
    answersToDrop = 1;
    accountOf(a).add('forwarded', -accountOf(a).limitBytes);
    expect(await scenario.finish(reply)).toBe(2 * MEBIBYTE);
    expect(kinds.filter((kind) => kind !== 'offer')).toEqual(['write']);
    await expectNothingHeld(scenario);
  });

  test('a large transaction of an always-writable database waits too, and runs once', async () => {
    const scenario = await DatabaseScenario.start();
    const { machines } = scenario.cluster;
    const hold = (sign: number): void => {
      for (const machine of machines) accountOf(machine).add('changes', sign * accountOf(machine).limitBytes);
    };
    const script = "return redis.call('rpush', KEYS[1], string.rep('x', 2000000))";
    const { process, node } = machines[0];
    const [socket, replies] = [
      new ClientSocket({ process, services: node.services, clients: new ClientRegistry() }),
      [],
    ];
    socket.onValue = (reply) => replies.push(reply);
    hold(1);
    socket.send(['EVAL', script, '1', 'u{t}']);
    await scenario.wait(20_000);
    expect(replies).toEqual([]);
    hold(-1);
    await scenario.eventually(() => replies.length > 0);
    expect(replies).toEqual([1]);
    await expectNothingHeld(scenario);
  });
});

describe('a large request to an always-writable database that 0.3.0 has answered', () => {
  const times = (count, make) => Array.from({ length: count }, (_, i) => make(i));
  const multi = (commands) => [['MULTI'], ...commands, ['EXEC']];

  async function connect() {
    const scenario = await DatabaseScenario.start({ nodes: 1, n: 1, r: 1, w: 1 });
    const { process, node, runtime } = scenario.machine(0);
    const socket = new ClientSocket({ process, services: node.services, clients: new ClientRegistry() });
    const send = async (commands) => {
      const count = socket.received.length + commands.length;
      socket.send(...commands);
      await scenario.eventually(() => socket.received.length === count);
      return socket.received.at(-1);
    };
    return { runtime, send };
  }

  test.each([
    ['values', () => multi(times(36, (i) => ['HSET', 'u{t}', `${i}`, 'v'.repeat(1e6)]))],
    ['watched keys', () => [['WATCH', ...times(300, (i) => `u{t}${i}`.padEnd(60_000))], ...multi([['HLEN', 'u{t}']])]],
  ])('is refused for its %s only if the machine is short of memory', async (_, commands) => {
    const { runtime, send } = await connect();
    runtime.spareMemoryBytes = () => 160 * MEBIBYTE;
    expect(await send(commands())).toEqual(errorLike(/too little free memory.* nothing was done$/));
    runtime.spareMemoryBytes = () => 190 * MEBIBYTE;
    expect(await send(commands())).toSatisfy(Array.isArray);
  });

  test('is not refused for the number of its messages', async () => {
    const { send } = await connect();
    const script = "for i = 1, 130000 do redis.call('publish', 'c', 'x') end return 1";
    expect(await send([['EVAL', script, '1', 'u{t}']])).toBe(1);
  });
});

describe('a request under which a leader has died', () => {
  test('cannot take the memory of the successor, wherever it is sent again, until the node is back', async () => {
    const scenario = await DatabaseScenario.start();
    const [a, b, c] = scenario.voters;
    scenario.drops = ({ to, type }) => to === a && type === 'requests';
    const reply = begin(scenario, b, writing(30));
    await scenario.wait(50);
    scenario.kill(a);
    const refusal = errorLike(new RegExp(`^ERR kvd: ${a.id} has just failed.* nothing was done$`));
    expect(await scenario.finish(reply)).toEqual(refusal);
    setFreeSpace(scenario, 2 ** 39);
    const sentAgain = begin(scenario, c, writing(30));
    await scenario.wait(20_000);
    expect(await scenario.command(c, 'EXISTS', 'runs')).toBe(0);
    await scenario.restart(a);
    setFreeSpace(scenario, 2 ** 39);
    expect(await scenario.finish(sentAgain)).toBe(1);
  });

  test('is not held back after a handover', async () => {
    const scenario = await DatabaseScenario.start();
    const [a, b] = scenario.voters;
    await scenario.wait(1000);
    groupOf(a).replica.isStopping = true;
    await scenario.eventually(() => memberOf(a).steering === undefined);
    scenario.kill(a);
    setFreeSpace(scenario, 2 ** 39);
    await scenario.wait(3000);
    expect(await scenario.command(b, ...writing(30))).toBe(1);
  });
});

describe('a bug', () => {
  async function startWithBug<Target extends object>(target: Target, name: string, isHit: (...args) => boolean) {
    const scenario = await DatabaseScenario.start();
    for (const { runtime } of scenario.cluster.machines) runtime.toleratesBugs = true;
    const original = target[name];
    target[name] = function (...args) {
      if (isHit(...args)) throw new RangeError('planted');
      return original.apply(this, args);
    };
    onTestFinished(() => void (target[name] = original));
    return scenario;
  }

  test('in a command ends only its transaction', async () => {
    const scenario = await startWithBug(PagedStrings.prototype, 'view', (key) => String(key) === 'poison');
    const [[, b], { term }] = [scenario.voters, scenario.status];
    const reply = await scenario.finish(begin(scenario, b, ['MULTI'], ['INCR', 'n'], ['GET', 'poison'], ['EXEC']));
    expect(reply).toEqual(errorLike(/^ERR kvd: NODE_INTERNAL: RangeError: planted; this is a bug/));
    expect([await scenario.command(b, 'INCR', 'n'), scenario.status.term]).toEqual([1, term]);
  });

  test('in a leader stops only its replica, and the request is not sent again without end', async () => {
    let hits = 0;
    const isPoisoned = (_, { requests = [] }) => requests.some(({ request }) => request.kind === 'write') && ++hits > 0;
    const scenario = await startWithBug(Leader.prototype, 'receive', isPoisoned);
    const [a, b] = scenario.voters;
    const reply = begin(scenario, b, ['KVD.WITH', 'TIMEOUT', '30000', 'SET', 'k', 'v']);
    await scenario.eventually(() => hits === 1);
    expect(groupOf(a).status.replica).toMatch(/planted/);
    expect(await scenario.send(a, 'SET', 'other database', 'v')).toEqual(OK);
    expect(await scenario.finish(reply)).toEqual(errorLike(/^ERR kvd: 3 leaders in a row .* nothing was done$/));
    expect([hits, scenario.cluster.up.length]).toEqual([3, 3]);
    await scenario.settle();
    expect(await scenario.command(a, 'DBSIZE')).toBe(0);
  });
});
