import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { runAlone } from '../../packages/cli/test/kvctl/run-kvctl.ts';
import { connectTo, range, scratchDirectory } from './support/migration.ts';
import { startSingleNode } from './support/single-node.ts';

test('an import fails if the database evicts keys meanwhile, and succeeds if they fit', async () => {
  const node = await startSingleNode();
  onTestFinished(() => node.stop());
  const kvctl = (...args) => runAlone({}, '-p', `${node.port}`, ...args);
  const channel = await connectTo(node.port);
  onTestFinished(() => channel.close());
  const file = join(scratchDirectory(), 'keys.resp');
  await channel.sendAll(range(1000).map((i) => ['SET', `key:${i}`, 'v'.repeat(200)]));
  expect(await kvctl('export', '--output', file)).toMatchObject({ exitCode: 0 });
  const importWithin = async (bytes) => {
    await channel.sendAll([['FLUSHDB'], ['CONFIG', 'SET', 'maxmemory', bytes, 'maxmemory-policy', 'allkeys-lru']]);
    return kvctl('import', file);
  };

  expect(await importWithin('10000000')).toMatchObject({ exitCode: 0 });
  const tooSmall = await importWithin('100000');
  expect(tooSmall.exitCode).toBe(1);
  expect(JSON.stringify(tooSmall)).toContain('database 0 evicts keys');
});
