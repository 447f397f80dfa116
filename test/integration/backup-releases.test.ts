/** Backups across releases. It needs the git history. */
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { runAlone } from '../../packages/cli/test/kvctl/run-kvctl.ts';
import { rootDirectory } from '../tidy/sources.ts';
import { checkOut } from './support/earlier-commit.ts';
import { ElasticCluster } from './support/elastic-cluster.ts';
import { connectTo, contentsOf, scratchDirectory } from './support/migration.ts';
import { run } from './support/program.ts';
import { startSingleNode } from './support/single-node.ts';

const hasHistory = spawnSync('git', ['cat-file', '-e', '9c4df09'], { cwd: rootDirectory }).status === 0;
const WRITES = `SET s ${'v'.repeat(9000)}|SET e v EX 9000|INCR n|HSET h a 1 b 2|HDEL h a|SADD m a|ZADD z 1 a|RPUSH l a b|XADD x 1-1 a b`;

test.skipIf(!hasHistory).each([
  ['9c4df09', ['--single-slot-databases', '1']],
  ['41be544', ['--consistent-databases', '1']],
])('a backup of %s restores, and that release refuses an encrypted one', async (commit, flags) => {
  const installation = checkOut(commit, scratchDirectory());
  const old = await ElasticCluster.start(1, { installation, flags: ['--replicas', '1', ...flags] });
  onTestFinished(() => old.stop());
  const atOld = ['-p', `${old.portOf(1)}`];
  await expect.poll(() => runAlone({}, ...atOld, '-n', '1', 'put', 'k', 'v')).toMatchObject({ exitCode: 0 });
  const channel = await connectTo(old.portOf(1));
  await channel.sendAll(`${WRITES}|SELECT 1|${WRITES}`.split('|').map((command) => command.split(' ')));
  channel.close();
  const [plain, encrypted, key] = ['plain', 'encrypted', 'key'].map((name) => join(scratchDirectory(), name));
  expect(await run([...installation.kvctl, ...atOld, 'backup', plain])).toMatchObject({ code: 0 });

  const node = await startSingleNode();
  onTestFinished(() => node.stop());
  expect(await runAlone({}, '-p', `${node.port}`, 'restore', plain)).toMatchObject({ exitCode: 0, errors: [] });
  expect(await contentsOf(node.port, [0, 1])).toEqual(await contentsOf(old.portOf(1), [0, 1]));

  writeFileSync(key, randomBytes(32));
  expect(await runAlone({}, ...atOld, 'backup', encrypted, '--key-file', key)).toMatchObject({ exitCode: 0 });
  expect((await run([...installation.kvctl, ...atOld, 'restore', encrypted])).output).toContain('newer release');
  expect(String((await runAlone({}, ...atOld, 'backup', plain, '--compact')).errors)).toContain('finish the upgrade');
});
