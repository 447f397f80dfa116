// The layout of the package `kvd`, which holds both programs:
//
//   packages/cli/             the programs, where they are in a clone
//   packages/embedded/        the export `kvd/embedded`
//   packages/node_modules/    the kvd packages that they need, and whatever else is included
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageDirectories } from './prepare.mjs';

/** @param {string} directory @returns {Record<string, any>} */
export function manifestOf(directory) {
  return JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
}

/** The directories of the programs' package and of the kvd packages that it needs. @returns {string[]} */
export function programDirectories() {
  const directories = new Map(packageDirectories().map((directory) => [manifestOf(directory).name, directory]));
  const needed = new Set([directories.get('@kvd/cli')]);
  for (const directory of needed) {
    for (const name of Object.keys(manifestOf(directory).dependencies ?? {})) {
      if (directories.has(name)) needed.add(directories.get(name));
    }
  }
  return [...needed].sort();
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
  for (const directory of programDirectories()) {
    const { name, bin } = manifestOf(directory);
    if (bin === undefined) copyPackage(directory, join(modules, name));
  }
}
