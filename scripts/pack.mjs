// npm run pack [-- FOLDER]: writes kvd-VERSION.tgz, which installs both programs, and one tarball per package.
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { copyPackage, includeLibraries, manifestOf, programDirectories } from './assemble.mjs';
import { ensureBuilt, ensureInstalled, fail, packageDirectories, rootDirectory, runNpm, say } from './prepare.mjs';

const destination = resolve(process.argv[2] ?? 'packed');

ensureInstalled();
ensureBuilt();

const stage = mkdtempSync(join(tmpdir(), 'kvd-pack-'));
process.on('exit', () => rmSync(stage, { recursive: true, force: true }));
for (const path of ['packages/cli', 'packages/embedded']) copyPackage(join(rootDirectory, path), join(stage, path));
includeLibraries(stage);
for (const name of ['README.md', 'LICENSE']) cpSync(join(rootDirectory, name), join(stage, name));

// npm installs the third-party libraries, so that each platform gets its own native code.
const needed = programDirectories().flatMap((directory) => Object.entries(manifestOf(directory).dependencies ?? {}));
const dependencies = Object.fromEntries(needed.filter(([name]) => !name.startsWith('@kvd/')));
const { name, version, description, license, type, engines, bin, exports, files } = manifestOf(rootDirectory);
const manifest = { name, version, description, license, type, engines, bin, exports, files, dependencies };
writeFileSync(join(stage, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);

mkdirSync(destination, { recursive: true });
const flags = ['--loglevel=error', '--ignore-scripts', '--pack-destination', destination];
if (runNpm(['pack', ...flags, stage, ...packageDirectories()]) !== 0)
  fail('npm pack failed; its output above says why');
say(`install with: npm install -g ${join(destination, `${name}-${version}.tgz`)}`);
