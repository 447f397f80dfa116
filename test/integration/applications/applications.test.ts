/**
 * Applications that people run on Redis, unmodified, against three real nodes. docs/manual/reference/clients.md has
 * their table; `UPDATE_GOLDEN=1 npm test -- test/integration/applications` writes it anew.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { rootDirectory } from '../../tidy/sources.ts';
import { DevCluster, PATIENT } from '../support/dev-cluster.ts';
import { RawClient } from '../support/raw-resp.ts';
import { isInstalled, Programs, withTable } from './application.ts';
import { jobQueues } from './job-queues.ts';
import { webApplications } from './web.ts';

const applications = [...webApplications, ...jobQueues];
const [CONSISTENT, SHARDED] = [8, 9];
let cluster: DevCluster;

beforeAll(async () => {
  cluster = await DevCluster.start(3, [
    '--single-slot-databases',
    '1-5',
    '--consistent-databases',
    `${CONSISTENT}`,
    ...PATIENT,
  ]);
  // Nodes choose different coordinators until gossip has told each that all new replicas are in sync.
  for (const node of [0, 1, 2]) {
    const client = await RawClient.connect(cluster.port + node, 2);
    const healthy = async () => String(await client.pipeline([['KVD.MEMBERS']])).match(/"health":"OK"/g)?.length;
    await vi.waitUntil(async () => (await healthy()) === 3, { timeout: 120_000 });
    client.close();
  }
  expect(await cluster.kvctl(1, 'database', 'set', `${SHARDED}`, '--consistent', '--shards', '16')).toMatchObject({
    code: 0,
  });
  const { code, output } = await cluster.kvctl(2, 'database', 'set', '6', '--single-slot');
  expect([code, output]).toEqual([
    0,
    expect.stringMatching(/database 6 are in slot \d+, on node-\d, node-\d, node-\d/),
  ]);
});
afterAll(() => cluster?.stop());

test('docs/manual/reference/clients.md has the table of these applications', () => {
  const path = join(rootDirectory, 'docs/manual/reference/clients.md');
  const page = readFileSync(path, 'utf8');
  if (process.env['UPDATE_GOLDEN'] === '1') writeFileSync(path, withTable(page, applications));
  else expect(page).toBe(withTable(page, applications));
});

test('kvctl lists the layouts', async () => {
  const layouts = JSON.parse((await cluster.kvctl(3, 'database', 'list', '--json')).output).map(({ layout }) => layout);
  expect(layouts.slice(0, 8)).toEqual(['spread', ...Array(6).fill('single-slot'), 'spread']);
});

for (const application of applications) {
  const { name, does, needs, run } = application;
  test.for([application.database ?? 0, CONSISTENT, SHARDED])(
    `${name} in database %i: ${does}`,
    async (database, { skip }) => {
      if (!isInstalled(application)) skip(`install Debian's ${needs.debian}`);
      const [url, otherUrl] = [0, 1].map((node) => `redis://127.0.0.1:${cluster.port + node}/${database}`);
      if (database >= CONSISTENT) execFileSync('redis-cli', ['-u', url, 'FLUSHDB']);
      await using programs = new Programs();
      await run({ url, otherUrl }, programs);
    },
  );
}
