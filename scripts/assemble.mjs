// The layout of the package `kvd`, which holds both programs:
//
//   packages/cli/             the programs, where they are in a clone
//   packages/node_modules/    the other kvd packages, and whatever else is included
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isTooOld, NODE_PACKAGE } from '../packages/cli/bin/launch.mjs';
import { packageDirectories, rootDirectory, say } from './prepare.mjs';

/** @param {string} directory @returns {Record<string, any>} */
export function manifestOf(directory) {
  return JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
}

/** Copies what a built package publishes. @param {string} from @param {string} to @returns {void} */
export function copyPackage(from, to) {
  for (const name of ['package.json', ...manifestOf(from).files]) {
    cpSync(join(from, name), join(to, name), { recursive: true });
  }
}

/** Fills packages/node_modules below `target`. @param {string} target @returns {void} */
export function includeLibraries(target) {
  const modules = join(target, 'packages/node_modules');
  for (const directory of packageDirectories()) {
    const { name, bin } = manifestOf(directory);
    if (bin === undefined) copyPackage(directory, join(modules, name));
  }
  // Scripts run on the clone's own Node.js. npm says which one the user has.
  const version = /\bnode\/v(\S+)/.exec(process.env.npm_config_user_agent ?? '')?.[1] ?? process.versions.node;
  if (!isTooOld(version)) return;
  say(`including Node.js in the package, because kvd does not run on this machine's ${version}`);
  for (const name of ['package.json', 'LICENSE', 'bin/node']) {
    cpSync(join(rootDirectory, 'node_modules', NODE_PACKAGE, name), join(modules, NODE_PACKAGE, name));
  }
}
