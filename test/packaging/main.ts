/**
 * npm run check:packages: installs kvd in every documented way into an empty folder, and runs what was installed. The
 * installs from git use the last commit, so commit first.
 */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { freeBasePort } from '../integration/support/free-ports.ts';
import { rootDirectory } from '../tidy/sources.ts';
import { expectWorkingRunners, RUNNERS_AND_CLIENTS } from './embedded-runners.ts';
import { ESBUILD, expectWorkingStore } from './embedded-stores.ts';
import { expectStopAfterKill, expectWorkingPrograms, withCluster } from './installed-cluster.ts';
import { examplesOf } from './readme-examples.ts';
import { User } from './user.ts';

/** The oldest Node.js that the READMEs name, and the npm package that has it. */
const OLDEST_NODE = '26.0.0';
const NODE_PACKAGE = `node-${process.platform === 'darwin' && process.arch === 'arm64' ? 'bin-' : ''}${process.platform}-${process.arch}`;
const FLUSH_IN_WORKER = `
import { Engine } from '@kvd/lsm';
const engine = await Engine.open('./engine');
for (let i = 0; i < 1000; i++) await engine.put(Buffer.from('k' + i), Buffer.from('v' + i), { durability: 'memory' });
await engine.flush();
const { background } = engine.stats();
await engine.close();
if (background.flushes < 1 || background.lastThreadId === 0) throw new Error('no worker has flushed');
`;

const { version } = JSON.parse(readFileSync(join(rootDirectory, 'package.json'), 'utf8')) as { version: string };
const scratch = mkdtempSync(join(tmpdir(), 'kvd-packages-'));
const packed = join(scratch, 'packed');
const oldestNode = join(scratch, 'oldest/node_modules/.bin');
const bothNodes = [oldestNode, dirname(process.execPath)];
const packages = readdirSync(join(rootDirectory, 'packages'));
const tarballOf = (name: string): string => join(packed, `${name}-${version}.tgz`);

try {
  const clone = new User(rootDirectory);
  const gitUrl = `git+${pathToFileURL(rootDirectory).href}#${await clone.run('git', 'rev-parse', 'HEAD')}`;
  await project('oldest').run('npm', 'install', `${NODE_PACKAGE}@${OLDEST_NODE}`);
  // Two lanes, one per core. Each runs to its end, so that no process outlives the scratch folder.
  const lanes = await Promise.allSettled([checkGitInstalls(gitUrl), checkTarballs(clone)]);
  for (const lane of lanes) if (lane.status === 'rejected') throw lane.reason;
  console.log('check:packages: every way of installing works');
} finally {
  rmSync(scratch, { recursive: true, force: true });
}

async function checkGitInstalls(gitUrl: string): Promise<void> {
  await step('npm install -g <git URL>', () => installGlobally('git-global', gitUrl));
  await step('npm install <git URL>', async () => {
    const user = project('git-local');
    await user.run('npm', 'install', gitUrl);
    assert(!existsSync(join(user.folder, 'node_modules/.bin/node')), "the install replaced the project's Node.js");
    await expectWorkingPrograms(user, version);
  });
  await step('kvd/embedded from that install, under three test runners', async () => {
    const user = new User(join(scratch, 'git-local'));
    await user.run('npm', 'install', ...RUNNERS_AND_CLIENTS);
    await expectWorkingRunners(user.folder, 'kvd/embedded', bothNodes);
  });
}

async function checkTarballs(clone: User): Promise<void> {
  await step('npm run pack', () => clone.run('npm', 'run', 'pack', '--', packed));
  await step('publint and attw', async () => {
    const tool = (path: string, ...args: string[]) =>
      clone.run(process.execPath, join(rootDirectory, 'node_modules', path), ...args);
    for (const tarball of packages.map((name) => tarballOf(`kvd-${name}`))) {
      await tool('publint/src/cli.js', tarball, '--strict');
      // The command line has only programs, and no types to check.
      if (tarball === tarballOf('kvd-cli')) continue;
      await tool(
        '@arethetypeswrong/cli/dist/index.js',
        tarball,
        '--profile',
        tarball.includes('kvd-embedded') ? 'strict' : 'esm-only',
      );
    }
  });
  await step(`npm install -g kvd-${version}.tgz`, () => installGlobally('tarball', tarballOf('kvd')));
  await step('@kvd/embedded alone, under three test runners', async () => {
    const user = project('embedded');
    await user.run('npm', 'install', tarballOf('kvd-embedded'), ...RUNNERS_AND_CLIENTS);
    await expectWorkingRunners(user.folder, '@kvd/embedded', bothNodes);
  });
  await step(`@kvd/lsm alone, its examples and bundles, on Node.js ${OLDEST_NODE}`, checkEngine);
  await step(`@kvd/level, its example and bundles, on Node.js ${OLDEST_NODE}`, checkLevel);
  await step(`the other examples and the programs on Node.js ${OLDEST_NODE}`, checkLibraries);
}

async function installGlobally(name: string, source: string): Promise<void> {
  const prefix = join(scratch, `${name}-prefix`);
  const user = project(name, [join(prefix, 'bin')]);
  assert.doesNotMatch(await user.run('npm', 'install', '-g', '--prefix', prefix, source), /TAR_ENTRY_ERROR/);
  await expectWorkingPrograms(user, version);
  await expectStopAfterKill(user);
}

async function checkEngine(): Promise<void> {
  const user = project('engine', [oldestNode]);
  assert.equal(await user.run('node', '--version'), `v${OLDEST_NODE}`);
  await user.run('npm', 'install', tarballOf('kvd-lsm'), ESBUILD);
  writeFileSync(join(user.folder, 'flush.mjs'), FLUSH_IN_WORKER);
  await user.run('node', 'flush.mjs');
  for (const folder of ['.', 'packages/lsm']) await runExamples(user, folder);
  await expectWorkingStore(user, 'lsm');
}

async function checkLevel(): Promise<void> {
  const user = project('level', [oldestNode]);
  await user.run('npm', 'install', tarballOf('kvd-level'), tarballOf('kvd-lsm'), ESBUILD);
  await runExamples(user, 'packages/level');
  await expectWorkingStore(user, 'level');
}

async function checkLibraries(): Promise<void> {
  const user = project('libraries', [oldestNode]);
  await user.run('npm', 'install', ...packages.map((name) => tarballOf(`kvd-${name}`)));
  for (const name of ['ring', 'replication']) await runExamples(user, `packages/${name}`);
  await runExamples(user, 'packages/node', await freeBasePort(1));
  await withCluster(user, (port) => runExamples(user, 'packages/client', port));
}

/** `port` replaces the default port. */
async function runExamples({ folder: parent }: User, readme: string, port = 7379): Promise<void> {
  const user = new User(mkdtempSync(join(parent, 'examples-')), [oldestNode]);
  const examples = examplesOf(readme);
  assert.notEqual(examples.length, 0, `${readme}/README.md has no example`);
  for (const { file, code } of examples) writeFileSync(join(user.folder, file), code.replaceAll('7379', `${port}`));
  for (const { file, isProgram } of examples) if (isProgram) await user.run('node', file);
}

/** A new, empty project. */
function project(name: string, programs: readonly string[] = []): User {
  const folder = join(scratch, name);
  mkdirSync(folder);
  writeFileSync(join(folder, 'package.json'), '{ "private": true }\n');
  return new User(folder, [...programs, join(folder, 'node_modules/.bin')]);
}

async function step(name: string, check: () => Promise<unknown>): Promise<void> {
  const startedMs = performance.now();
  await check();
  console.log(`check:packages: ${name}: ok, ${Math.round((performance.now() - startedMs) / 1000)} s`);
}
