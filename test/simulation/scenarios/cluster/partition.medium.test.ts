import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { Scenario } from '../scenario.ts';
import { type Reply, textOf } from '../../workloads/kind.ts';

/** KVD.GET answers with [context, values]. */
function versionsOf(reply: Reply): { readonly context: string; readonly values: readonly string[] } {
  const [context, values] = reply as unknown as [string, readonly Uint8Array[]];
  return { context: textOf(context), values: values.map((value) => textOf(value)).sort() };
}

describe('a partition in which each side takes a KVD.PUT of one key', () => {
  const key = 'cart';
  let scenario: Scenario;

  beforeEach(async () => {
    scenario = new Scenario(1, { nodes: 3, n: 3, r: 2, w: 2, mode: 'sloppy', antiEntropyIntervalMs: 3000 });
    await scenario.boot();
    await scenario.wait(2000);
    scenario.cut([scenario.machine(0)], [scenario.machine(1), scenario.machine(2)]);
    // Until a node has noticed, a write to the other side is not known to fail.
    await scenario.wait(15_000);
    expect(textOf(await scenario.send(scenario.machine(0), 'KVD.WITH', 'W', '1', 'KVD.PUT', key, 'left.'))).not.toMatch(
      /error/,
    );
    expect(textOf(await scenario.send(scenario.machine(1), 'KVD.PUT', key, 'right.'))).not.toMatch(/error/);
    await scenario.heal();
  });

  afterEach(() => scenario.end());

  test('shows both siblings at every node when it is over, with a context that has seen both', async () => {
    for (const machine of scenario.cluster.machines) {
      expect(versionsOf(await scenario.send(machine, 'KVD.GET', key)).values).toEqual(['left.', 'right.']);
    }
  });

  test('is resolved everywhere by one KVD.PUT under that context', async () => {
    const { context } = versionsOf(await scenario.send(scenario.machine(2), 'KVD.GET', key));
    await scenario.send(scenario.machine(0), 'KVD.PUT', key, 'both.', 'CONTEXT', context);
    await scenario.heal();
    for (const machine of scenario.cluster.machines) {
      expect(versionsOf(await scenario.send(machine, 'KVD.GET', key)).values).toEqual(['both.']);
      expect(textOf(await scenario.send(machine, 'GET', key))).toBe('both.');
    }
  });

  test('is resolved by a plain SET as well, which supersedes what its coordinator holds', async () => {
    await scenario.send(scenario.machine(1), 'SET', key, 'plain.');
    await scenario.heal();
    for (const machine of scenario.cluster.machines) {
      expect(versionsOf(await scenario.send(machine, 'KVD.GET', key)).values).toEqual(['plain.']);
    }
  });
});

describe('a partition in which each side leaves as many bytes of siblings as a key may have', () => {
  const key = 'cart';
  const PER_SIDE = 4;
  const valueAt = (side: string, i: number): string => `${side}${i}`.padEnd(99, 'x').concat('.');
  const all = ['left', 'right'].flatMap((side) => Array.from({ length: PER_SIDE }, (_, i) => valueAt(side, i)));
  const TOO_LARGE = /siblings would have \d+ bytes together, 400 at most; KVD.GET the key/;
  let scenario: Scenario;

  beforeEach(async () => {
    const settings = { nodes: 3, n: 3, r: 2, w: 2, mode: 'sloppy', antiEntropyIntervalMs: 3000 } as const;
    scenario = new Scenario(1, { ...settings, maxValueBytes: 100 });
    await scenario.boot();
    await scenario.wait(2000);
    scenario.cut([scenario.machine(0)], [scenario.machine(1), scenario.machine(2)]);
    await scenario.wait(15_000);
    const write = async (index: number, value: string) =>
      textOf(await scenario.send(scenario.machine(index), 'KVD.WITH', 'W', '1', 'KVD.PUT', key, value));
    for (const value of all) expect(await write(value.startsWith('left') ? 0 : 1, value)).not.toMatch(/error/);
    expect(await write(0, 'one more.')).toMatch(TOO_LARGE);
    expect(await write(1, 'one more.')).toMatch(TOO_LARGE);
    await scenario.heal();
  });

  afterEach(() => scenario.end());

  test('leaves all of them on every node, and a key that can be read', async () => {
    for (const machine of scenario.cluster.machines) {
      expect(versionsOf(await scenario.send(machine, 'KVD.GET', key)).values).toEqual(all);
      expect(all).toContain(textOf(await scenario.send(machine, 'GET', key)));
      expect(textOf(await scenario.send(machine, 'KVD.PUT', key, 'one more.'))).toMatch(TOO_LARGE);
    }
  });

  test.each([
    ['SET', ['SET', key, 'plain.'], ['plain.']],
    ['DEL', ['DEL', key], []],
  ])('can be resolved by %s', async (_, command, values) => {
    await scenario.send(scenario.machine(1), ...command);
    await scenario.heal();
    for (const machine of scenario.cluster.machines) {
      expect(versionsOf(await scenario.send(machine, 'KVD.GET', key)).values).toEqual(values);
    }
  });
});
