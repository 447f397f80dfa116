// Installs the Node.js release that package.json pins. The Debian package contains it, and `npm run bench -- work` counts
// on it, because the counts differ between releases. Everything else runs on the user's own Node.js.
//
// Run as a program, this file prints the path of that Node.js, or of the user's on a platform without a pinned one.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { manifestOf } from '../assemble.mjs';
import { fail, isInstalled, runNpm, say } from '../prepare.mjs';

/** Returns the directory with `bin/node` and `LICENSE`, or undefined if this platform has none. @returns {string | undefined} */
export function installPinnedNode() {
  const name = `node-${process.platform}-${process.arch}`;
  const version = manifestOf(import.meta.dirname).optionalDependencies[name];
  if (version === undefined) return undefined;
  const directory = join(import.meta.dirname, 'node_modules', name);
  if (existsSync(directory) && isInstalled(import.meta.dirname)) return directory;
  say(`installing Node.js ${version} into scripts/pinned-node (npm ci)`);
  runNpm(['ci', '--prefix', import.meta.dirname, '--include=optional', '--no-audit', '--no-fund', '--loglevel=error']);
  // npm exits with 0 even if it could not fetch an optional package.
  return existsSync(directory) ? directory : fail(`npm could not install ${name}@${version}; check the network`);
}

if (import.meta.main) {
  const directory = installPinnedNode();
  console.log(directory === undefined ? process.execPath : join(directory, 'bin/node'));
}
