import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, expect, test } from 'vitest';
import { freeBasePort } from './support/free-ports.ts';
import { fromSources, Program, run } from './support/program.ts';

const directory = mkdtempSync(join(tmpdir(), 'kvd-state-file-'));
const started: Program[] = [];

async function stopAll(): Promise<void> {
  for (const node of started) node.child.kill('SIGTERM');
  await Promise.all(started.map(({ ended }) => ended));
}

afterAll(async () => {
  await stopAll();
  rmSync(directory, { recursive: true, force: true });
});

test('the file appears once the cluster has formed, and keeps an emptied node from founding another', async () => {
  const port = await freeBasePort(2);
  const marker = (i: number) => join(directory, `formed-${i}`);
  const start = async (i: number) => {
    const node = new Program([
      ...[...fromSources.kvd, 'start', '--supervised', '--id', `n${i}`, '--port', `${port + i}`],
      ...['--data', join(directory, `n${i}`), '--cluster-state-file', marker(i)],
      ...['--initial-members', `n0=127.0.0.1:${port},n1=127.0.0.1:${port + 1}`],
    ]);
    started.push(node);
    await node.line(`n${i} ready`);
    return node;
  };
  const readiness = async () => (await fetch(`http://127.0.0.1:${port + 20_000}/readyz`)).text();

  await start(0);
  // The other member is absent for three polls.
  await sleep(1500);
  expect(existsSync(marker(0))).toBe(false);
  await start(1);
  await expect.poll(() => [0, 1].map((i) => existsSync(marker(i)))).toEqual([true, true]);

  await stopAll();
  rmSync(join(directory, 'n0'), { recursive: true });
  await start(0);
  expect(await readiness()).toContain('--cluster-state existing');
  await start(1);
  await expect.poll(readiness).toBe('ready\n');
});

test('a file in a missing directory is a configuration error', async () => {
  const flags = ['--id', 'n', '--data', join(directory, 'n'), '--cluster-state-file', join(directory, 'gone/formed')];
  const { code, output } = await run([...fromSources.kvd, 'start', ...flags]);
  expect([code, output]).toEqual([2, expect.stringContaining('must be in a directory that exists')]);
});
