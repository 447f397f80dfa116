/** `kvd autoscale`: a load that rises and falls has a real node join and leave, and no request fails. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { expect, test } from 'vitest';
import { freeBasePort } from './support/free-ports.ts';
import { fromSources, Program, run } from './support/program.ts';

test('a node joins while there is much to do, and leaves when there is not', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'kvd-autoscale-'));
  const port = await freeBasePort(4);
  const data = (name: string): string => join(folder, name);
  const cluster = new Program([...fromSources.kvd, 'dev', '--port', `${port}`, '--data', data('first')]);
  const client = new Redis(port, { lazyConnect: true });
  const sharded = new Redis(port, { lazyConnect: true, db: 1 });
  const shardsOn = async (node: string): Promise<number> =>
    JSON.parse(await client.call('KVD.DATABASE', 'SHARDS', 1)).filter(({ replicas }) =>
      replicas.some((replica) => replica.node === node && replica.isVoter),
    ).length;
  let scaler: Program | undefined;
  try {
    await cluster.line('kvd ready');
    await run([...fromSources.kvctl, '-p', `${port}`, 'database', 'set', '1', '--consistent', '--shards', '8']);
    // On a slow machine the load that can be made is small, and an idle node is not quite idle.
    const pace = ['--interval', '2s', '--cool-down', '1s', '--cpu-percent', '15', '--nodes-max', '4'];
    const place = ['--join', `127.0.0.1:${port}`, '--port', `${port + 3}`, '--data', data('more')];
    scaler = new Program([...fromSources.kvd, 'autoscale', ...place, ...pace]);
    let requests = 0;
    let isBusy = true;
    const load = Array.from({ length: 16 }, async (_, worker) => {
      for (let i = 0; isBusy; i++, requests++) {
        expect(await client.set(`${worker}:${i % 500}`, `${i}`)).toBe('OK');
        expect(await client.get(`${worker}:${i % 500}`)).toBe(`${i}`);
        expect(await sharded.incr(`${worker}`)).toBe(i + 1);
      }
    });
    await Promise.race([scaler.line('auto-1 ready'), ...load]);
    const watched = run([...fromSources.kvctl, '-p', `${port}`, 'cluster', 'watch']);
    expect((await Promise.race([watched, ...load]))?.output).toContain('auto-1');
    await expect.poll(() => shardsOn('auto-1')).toBe(6);
    isBusy = false;
    await Promise.all(load);
    expect(requests).toBeGreaterThan(0);
    await scaler.line('well: 3 nodes', scaler.lines.length);
    expect(existsSync(data('more/auto-1'))).toBe(false);
    expect(await client.get('3:0')).not.toBeNull();
    const counts = await sharded.mget(load.map((_, worker) => `${worker}`));
    expect([counts.reduce((sum, count) => sum + Number(count), 0), await shardsOn('auto-1')]).toEqual([requests, 0]);
  } finally {
    for (const each of [client, sharded]) each.disconnect();
    for (const program of [scaler, cluster]) program?.child.kill('SIGTERM');
    await Promise.all([scaler?.ended, cluster.ended]);
    rmSync(folder, { recursive: true, force: true });
  }
});
