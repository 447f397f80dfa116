// The `prepare` script. For `npm install <git URL>`, npm clones the repository into a temporary folder, runs
// `npm install` there, and packs the result. This script builds that folder into a package without dependencies.
// In any other clone it does nothing.
import { cpSync, lstatSync, mkdirSync, realpathSync, unlinkSync } from 'node:fs';
import { join, relative } from 'node:path';
import { includeLibraries, manifestOf } from './assemble.mjs';
import { ensureBuilt, fail, readNpm, rootDirectory, runNpm } from './prepare.mjs';

// npm sets this variable only for the install that prepares a git dependency.
if (process.env._PACOTE_NO_PREPARE_ !== undefined) {
  if (process.env.npm_config_global === 'true' || process.env.npm_config_location === 'global') installLocally();
  ensureBuilt();
  includeThirdParties();
  includeLibraries(rootDirectory);
}

/**
 * npm passes `--global` on to its install in the temporary folder. That install then fetches no dependencies, and
 * replaces the final destination with a link to the folder, which is about to be deleted. This undoes both.
 * @returns {void}
 */
function installLocally() {
  const destination = join(readNpm(['root', '--global']).trim(), manifestOf(rootDirectory).name);
  const isLink = lstatSync(destination, { throwIfNoEntry: false })?.isSymbolicLink() === true;
  if (isLink && realpathSync(destination) === realpathSync(rootDirectory)) {
    unlinkSync(destination);
    mkdirSync(destination);
  }
  for (const name of ['global', 'location', 'prefix']) delete process.env[`npm_config_${name}`];
  if (runNpm(['install', '--ignore-scripts', '--loglevel=error']) !== 0) fail('npm install failed; see above');
}

/** As dependencies of the package they would be unpacked into the destination while it is that link. @returns {void} */
function includeThirdParties() {
  const modules = join(realpathSync(rootDirectory), 'node_modules');
  const listed = readNpm(['ls', '--all', '--omit=dev', '--parseable', '--workspace=@kvd/cli']).trim().split('\n');
  for (const name of listed.map((path) => relative(modules, path))) {
    if (name === '..' || name.startsWith('@kvd/')) continue;
    cpSync(join(modules, name), join(rootDirectory, 'packages/node_modules', name), { recursive: true });
  }
}
