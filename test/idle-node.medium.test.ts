import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { startCluster } from '../benchmarks/requests/work/cluster.ts';

const SECONDS = 60;

test.each([
  { nodes: 1, kind: 'default', timers: 9, socketWrites: 0 },
  { nodes: 3, kind: 'default', timers: 9, socketWrites: 11 },
  { nodes: 3, kind: 'consistent', timers: 23, socketWrites: 29 },
])('each of $nodes idle nodes with a $kind database has at most $timers timers a second', async (limits) => {
  const world = await startCluster(limits.nodes, limits.kind === 'consistent' ? { consistentDatabases: '0' } : {});
  const before = { ...world.counts };
  await world.wait(1000 * SECONDS);
  for (const name of ['timers', 'socketWrites'] as const)
    expect((world.counts[name] - before[name]) / SECONDS / limits.nodes, name).toBeLessThanOrEqual(limits[name]);
});

// These two exist only in a real process. A busy machine can only lower the count.
test('metrics that nobody reads and the watchdog do not wake the event loop', () => {
  const program = `
    import { Metrics } from '${new URL('../packages/node/src/admin/metrics.ts', import.meta.url)}';
    import { NodeEventLoop } from '${new URL('../packages/node/src/runtime/real/node-event-loop.ts', import.meta.url)}';
    new Metrics(() => undefined);
    let turns = 0;
    new NodeEventLoop(() => turns++);
    // V8's own tasks after the start are turns too, so it waits for a quiet second.
    for (let tries = 0; tries === 0 || (turns >= 20 && tries < 4); tries++) {
      turns = 0;
      await new Promise((resolve) => setTimeout(resolve, 1000));
    }
    process.stdout.write(String(turns));`;
  const output = execFileSync(process.execPath, ['--conditions=source', '--input-type=module', '-e', program]);
  expect(Number.parseInt(String(output), 10)).toBeLessThan(20);
});
