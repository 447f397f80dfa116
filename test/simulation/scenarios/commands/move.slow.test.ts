/**
 * MOVE while other clients write its key, and while nodes fail. Each test tries many moments within the move. The keys
 * begin with `o`, which the checkers of the simulator leave to the test.
 */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { ClientRegistry } from '../../../../packages/node/src/sessions/client-registry.ts';
import { textOf } from '../../workloads/kind.ts';
import { ClientSocket } from '../../world/client-socket.ts';
import { Scenario } from '../scenario.ts';

let scenario: Scenario;

/** Sends the command after the delay. The function that it returns waits for the reply. */
function begin(node: number, database: number, command: string, delayMs = 0): () => Promise<string> {
  const machine = scenario.machine(node);
  const socket = new ClientSocket({ ...machine, services: machine.node.services, clients: new ClientRegistry() });
  scenario.later(delayMs, () => socket.send(['SELECT', `${database}`], command.split(' ')));
  return async () => {
    await scenario.until(() => socket.received.length === 2);
    return socket.received[1]?.text ?? textOf(socket.received[1]);
  };
}

const say = (database: number, command: string): Promise<string> => begin(0, database, command)();

beforeEach(async () => {
  scenario = new Scenario(1, { nodes: 3, n: 3, r: 2, w: 2, mode: 'sloppy', gossipIntervalMs: 1000, consistent: true });
  await scenario.boot();
  await scenario.wait(8000);
});
afterEach(() => scenario.end());

describe.each([
  ['to a consistent database', 0, 1],
  ['from a consistent database', 1, 0],
])('MOVE %s', (_, from, to) => {
  /** Delays that are spread over the time of one move. */
  async function moments(count: number): Promise<number[]> {
    await say(from, 'SADD once old');
    const startedMs = scenario.nowMs;
    expect(await say(from, `MOVE once ${to}`)).toBe('1');
    return Array.from({ length: count }, (_, i) => (i * (scenario.nowMs - startedMs)) / count);
  }

  async function membersOf(key: string): Promise<string[]> {
    const both = `${await say(from, `SMEMBERS ${key}`)} ${await say(to, `SMEMBERS ${key}`)}`;
    return (both.match(/old|new/g) ?? []).sort();
  }

  test('neither loses nor doubles a write to the source', async () => {
    for (const [i, delayMs] of (await moments(20)).entries()) {
      await say(from, `SADD o${i} old`);
      const [moved, added] = [begin(0, from, `MOVE o${i} ${to}`), begin(1, from, `SADD o${i} new`, delayMs)];
      expect([await moved(), await added(), await membersOf(`o${i}`)]).toEqual(['1', '1', ['new', 'old']]);
    }
  });

  test('keeps a write to the target, even one of the same value', async () => {
    const [delays, replies] = [await moments(8), new Set<string>()];
    for (const [i, [sourceMs, targetMs]] of delays.flatMap((a) => delays.map((b) => [a, b])).entries()) {
      await say(from, `SET o${i} old`);
      const writes = [begin(1, from, `SET o${i} new`, sourceMs), begin(2, to, `SET o${i} old`, targetMs)];
      replies.add((await say(from, `MOVE o${i} ${to}`)).split(' ')[0]);
      for (const written of writes) expect(await written()).toBe('OK');
      expect(await say(to, `GET o${i}`)).toBe('old');
    }
    expect(replies).toContain('UNCERTAIN');
  });

  test('keeps the key when a node dies half way', async () => {
    for (const [i, delayMs] of (await moments(12)).entries()) {
      const machine = scenario.machine(i % 3);
      await say(from, `SADD o${i} old`);
      begin(0, from, `MOVE o${i} ${to}`);
      scenario.later(delayMs + 0.01, () => {
        scenario.cluster.crash(machine, 'keep-all', false);
        scenario.cluster.startLater(machine, 2000);
      });
      await scenario.wait(8000);
      expect(await membersOf(`o${i}`)).toContain('old');
    }
  });
});
