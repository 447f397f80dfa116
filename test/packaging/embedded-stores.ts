/** @kvd/lsm and @kvd/level as their READMEs say that they can be loaded: with import, with require, and bundled by esbuild. */
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { rootDirectory } from '../tidy/sources.ts';
import type { User } from './user.ts';

/** It is installed into the user's project, so that the lockfile needs none of its platform packages. */
export const ESBUILD = 'esbuild@0.28.2';

/** Each program writes a table and prints a value from it. The engine warns if it finds no worker module for that. */
const PROGRAMS = {
  lsm: {
    name: 'Engine',
    body: `
  const engine = await Engine.open(process.argv[2]);
  await engine.put(Buffer.from('a'), Buffer.from('stored'));
  await engine.flush();
  console.log(engine.stats().background.flushes > 0 && String(engine.getSync(Buffer.from('a'))));
  await engine.close();`,
  },
  level: {
    name: 'LsmLevel',
    body: `
  const db = new LsmLevel(process.argv[2]);
  await db.put('a', 'stored');
  await db.compactRange('a', 'z');
  console.log((await db.approximateSize('a', 'z')) > 0 && (await db.values().all()).join());
  await db.close();`,
  },
};

/** `user` has installed the package and esbuild. */
export async function expectWorkingStore(user: User, store: keyof typeof PROGRAMS): Promise<void> {
  const { name, body } = PROGRAMS[store];
  const main = `async function main() {${body}\n}\nmain();\n`;
  writeFileSync(join(user.folder, 'app.mjs'), `import { ${name} } from '@kvd/${store}';\n${main}`);
  writeFileSync(join(user.folder, 'app.cjs'), `const { ${name} } = require('@kvd/${store}');\n${main}`);
  for (const source of ['app.mjs', 'app.cjs']) {
    assert.equal(await user.run('node', source, `${store}-${source}-data`), 'stored', `@kvd/${store} in ${source}`);
    for (const format of ['esm', 'cjs']) {
      const flags = [source, '--bundle', '--platform=node', `--format=${format}`];
      if (store === 'level' && format === 'esm') flags.push(documentedBanner());
      const what = `@kvd/${store}, esbuild ${flags.join(' ')}`;
      assert.equal(await runBundle(user, [...flags, 'lsm-worker=@kvd/lsm/lsm-worker']), 'stored', what);
      assert.match(await runBundle(user, flags), /^stored\n.*LSM_NO_WORKER/s, `${what}, without the worker`);
    }
  }
}

/** The bundle runs in a folder that has no node_modules above it. */
async function runBundle(user: User, flags: readonly string[]): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'kvd-bundle-'));
  try {
    await user.run('esbuild', ...flags, `--outdir=${folder}`);
    const type = flags.includes('--format=esm') ? 'module' : 'commonjs';
    writeFileSync(join(folder, 'package.json'), JSON.stringify({ type }));
    return await user.run('node', join(folder, 'app.js'), join(folder, 'data'));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

function documentedBanner(): string {
  const readme = readFileSync(join(rootDirectory, 'packages/level/README.md'), 'utf8');
  return `--banner:js=${/^--banner:js="(.*)"$/m.exec(readme)?.[1]}`;
}
