import { afterEach, describe, expect, test } from 'vitest';
import type { Machine } from '../../world/cluster.ts';
import { Scenario } from '../scenario.ts';
import { textOf } from '../../workloads/kind.ts';

const DAY_MS = 86_400_000;

describe('a node whose clock is a day off for a minute', () => {
  let scenario: Scenario;

  afterEach(() => scenario.end());

  async function boot(nodes: number): Promise<readonly Machine[]> {
    scenario = new Scenario(1, { nodes, n: nodes, r: 2, w: 2, mode: 'sloppy', antiEntropyIntervalMs: 3000 });
    await scenario.boot();
    await scenario.wait(2000);
    return scenario.cluster.machines;
  }

  const say = async (machine: Machine, ...words: string[]) => textOf(await scenario.send(machine, ...words));

  /** Seconds by which the node's TIME is ahead of the true time. */
  async function aheadS(machine: Machine): Promise<number> {
    const [seconds] = (await scenario.send(machine, 'TIME')) as unknown as string[];
    const trueMs = (machine.runtime?.clock.wallMs() ?? 0) - machine.clockFault.skewMs;
    return Math.round(Number(seconds) - trueMs / 1000);
  }

  /** Through every node: what is to live ten minutes does, wherever it was written, and what is to live 5 s does no longer. */
  async function holdsTimesToLive(machines: readonly Machine[], round: string): Promise<void> {
    for (const at of machines) {
      const value = `${round} ${at.id}.`;
      expect(await say(at, 'SET', `x long ${value}`, `long ${value}`, 'EX', '600')).toMatch(/OK/);
      expect(await say(at, 'SET', `x until ${value}`, `until ${value}`)).toMatch(/OK/);
      const trueMs = (at.runtime?.clock.wallMs() ?? 0) - at.clockFault.skewMs;
      expect(await say(at, 'PEXPIREAT', `x until ${value}`, String(trueMs + 600_000))).toBe('1');
      expect(await say(at, 'SET', `x short ${value}`, `short ${value}`, 'EX', '5')).toMatch(/OK/);
    }
    await scenario.wait(6000);
    for (const at of machines) {
      expect(Math.abs(await aheadS(at))).toBeLessThanOrEqual(1);
      for (const { id } of machines) {
        const value = `${round} ${id}.`;
        expect(await say(at, 'GET', `x long ${value}`)).toBe(`long ${value}`);
        expect(await say(at, 'GET', `x until ${value}`)).toBe(`until ${value}`);
        expect(await say(at, 'GET', `x short ${value}`)).toBe('null');
      }
    }
  }

  test.each([DAY_MS, -DAY_MS])(
    'by %i ms: all nodes keep the time, and times to live hold everywhere',
    async (offMs) => {
      const machines = await boot(3);
      const wrong = scenario.machine(1);
      wrong.clockFault.skewMs = offMs;
      await holdsTimesToLive(machines, 'off');
      for (const machine of machines) {
        expect(machine.node?.services.clockAheadMs(wrong.id)).toBeCloseTo(offMs, -3);
        expect(machine.runtime?.logged.join('\n')).toContain('clock-wrong member=n1');
      }
      await scenario.wait(60_000);
      wrong.clockFault.skewMs = 0;
      await holdsTimesToLive(machines, 'right again');
      await scenario.heal();
    },
  );

  test('and that is started again meanwhile takes over the time of the others before it serves', async () => {
    const machines = await boot(3);
    const wrong = scenario.machine(1);
    wrong.clockFault.skewMs = DAY_MS;
    scenario.cluster.crash(wrong, 'drop-all', false);
    scenario.cluster.start(wrong);
    await scenario.until(() => wrong.isUp);
    expect(Math.abs(await aheadS(wrong))).toBeLessThanOrEqual(1);
    await holdsTimesToLive(machines, 'restarted');
    wrong.clockFault.skewMs = 0;
    await scenario.heal();
  });
});
