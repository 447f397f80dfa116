/** What every installation of the programs must do. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { freeBasePort } from '../integration/support/free-ports.ts';
import type { User } from './user.ts';

/** Runs `kvd dev` until `use` has ended, and requires a clean stop. `use` gets the first node's port. */
export async function withCluster(user: User, use: (port: number) => Promise<void>): Promise<void> {
  const port = await freeBasePort(3);
  const cluster = await user.start('kvd ready', 'kvd', 'dev', '--port', `${port}`);
  const closed = once(cluster, 'close');
  try {
    await use(port);
  } finally {
    cluster.kill('SIGTERM');
    await closed;
  }
  assert.equal(cluster.exitCode, 0, 'the exit code of kvd dev');
}

/** With the third node killed, a value that is written through the first is read through the second. */
export async function expectWorkingPrograms(user: User, version: string): Promise<void> {
  for (const program of ['kvd', 'kvctl']) assert.equal(await user.run(program, '--version'), version);
  await withCluster(user, async (port) => {
    const kvctl = (node: number, ...args: string[]) => user.run('kvctl', '-p', `${port + node - 1}`, ...args);
    for (const node of [1, 2]) await untilSuccess(() => kvctl(node, 'status'));
    for (const path of ['/', '/console/app.js', '/console/app.css']) {
      assert.equal(
        (await fetch(`http://127.0.0.1:${port + 20_000}${path}`, { method: 'HEAD' })).status,
        200,
        `the console's ${path}`,
      );
    }
    process.kill(Number(readFileSync(join(user.folder, 'data/node-3/kvd.pid'), 'utf8')), 'SIGKILL');
    assert.equal(await kvctl(1, 'put', 'message', 'hello'), 'OK');
    assert.equal(await kvctl(2, 'get', 'message'), 'hello');
  });
}

/** `close` comes when no process holds the output any more. */
export async function expectStopAfterKill(user: User): Promise<void> {
  const cluster = await user.start(
    'kvd ready',
    'kvd',
    'dev',
    '--port',
    `${await freeBasePort(1)}`,
    '--nodes',
    '1',
    '--data',
    'killed',
  );
  cluster.kill('SIGKILL');
  await once(cluster, 'close', { signal: AbortSignal.timeout(120_000) });
}

async function untilSuccess(attempt: () => Promise<unknown>, endMs = performance.now() + 180_000): Promise<void> {
  await attempt().catch((error) => (performance.now() > endMs ? Promise.reject(error) : untilSuccess(attempt, endMs)));
}
