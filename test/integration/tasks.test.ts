/** The command blocks of docs/guide.md, as they stand there, in their order, against one three-node cluster. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { rootDirectory } from '../tidy/sources.ts';
import { DevCluster } from './support/dev-cluster.ts';
import { DocumentShell } from './support/document-shell.ts';

const text = readFileSync(join(rootDirectory, 'docs/guide.md'), 'utf8');
const tasks = [...text.matchAll(/^## (\d+\. .*)\n[^#]*?```sh task\n([\s\S]*?)```/gm)].map(([, name, script]) => ({
  name: name ?? '',
  script: script ?? '',
}));
let cluster: DevCluster;
let shell: DocumentShell;

beforeAll(async () => {
  cluster = await DevCluster.start(3);
  shell = await DocumentShell.open(cluster);
  expect(await shell.run('until kvctl status; do :; done')).toMatchObject({ exitCode: 0 });
});
afterAll(async () => {
  shell?.close();
  await cluster?.stop();
});

test('all tasks are run', () => {
  expect(text.match(/^## \d+\. /gm)).toHaveLength(tasks.length);
  expect(tasks.length).toBeGreaterThan(20);
});

test.each(tasks)('$name', async ({ script }) => {
  const { exitCode, printed } = await shell.run(script);
  expect([exitCode, printed]).toEqual([0, expect.any(String)]);
});
