/** A rolling upgrade from an earlier commit to these sources. It needs the git history, so only `test:full` runs it. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ElasticCluster } from './support/elastic-cluster.ts';
import { fromSources } from './support/program.ts';
import { RollingRestart } from './support/rolling-restart.ts';
import { rootDirectory } from '../tidy/sources.ts';

/** The commit that finished the request path of peer protocol 4. */
const EARLIER = 'dbfe5d2c';

/** Its own packages, with the libraries of this checkout. */
function checkOut(commit) {
  const root = mkdtempSync(join(tmpdir(), 'kvd-earlier-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const archive = execFileSync('git', ['archive', commit, 'packages'], { cwd: rootDirectory, maxBuffer: 2 ** 28 });
  execFileSync('tar', ['-x', '-C', root], { input: archive });
  mkdirSync(join(root, 'node_modules'));
  for (const name of readdirSync(join(rootDirectory, 'node_modules'))) {
    symlinkSync(
      name === '@kvd' ? join(root, 'packages') : join(rootDirectory, 'node_modules', name),
      join(root, 'node_modules', name),
    );
  }
  const program = (name) => ['--conditions=source', join(root, `packages/cli/src/bin/${name}.ts`)];
  return { kvd: program('kvd'), kvctl: program('kvctl') };
}

test.runIf(process.env.TEST_SIZE === 'full')(
  'three nodes are upgraded one by one under load, and no request fails',
  async () => {
    const cluster = await ElasticCluster.start(3, { installation: checkOut(EARLIER) });
    onTestFinished(() => cluster.stop());
    const backUp = () => cluster.kvctl(1, 'backup', join(cluster.folderOf(1), '..', 'backup'));
    const rolling = await RollingRestart.start(cluster);
    // Only the new release has this command.
    expect((await backUp()).output).toContain("unknown command 'KVD.BACKUP'");
    cluster.installation = fromSources;
    await rolling.roll();
    await rolling.finish();
    expect(await backUp()).toMatchObject({ code: 0, output: expect.not.stringContaining('without') });
  },
);
