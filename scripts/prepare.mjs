// What the scripts need first: installed dependencies and built packages. npm and turbo know what is up to date.
//
// This file imports no library, because it runs in a fresh clone.
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { nodeVersionProblem } from '../packages/cli/bin/launch.mjs';

export const rootDirectory = fileURLToPath(new URL('..', import.meta.url));
const QUIET_TURBO = { TURBO_TELEMETRY_DISABLED: '1', TURBO_NO_UPDATE_NOTIFIER: '1', DO_NOT_TRACK: '1' };

/** Prints progress to stderr, because stdout belongs to the program that is run. @param {string} text @returns {void} */
export function say(text) {
  console.error(`[kvd] ${text}`);
}

/** Ends the script with one line that says what to do. @param {string} text @returns {never} */
export function fail(text) {
  say(text);
  process.exit(1);
}

/** @returns {string[]} */
export function packageDirectories() {
  const parent = join(rootDirectory, 'packages');
  const names = readdirSync(parent).sort();
  return names.map((name) => join(parent, name)).filter((directory) => existsSync(join(directory, 'package.json')));
}

/**
 * Runs a program to its end with its output visible. Returns its exit code, or 1 after a signal.
 * @param {string} program @param {string[]} args @param {import('node:child_process').SpawnSyncOptions} options
 * @returns {number}
 */
export function run(program, args, { env, ...rest } = {}) {
  const result = spawnSync(program, args, { cwd: rootDirectory, stdio: 'inherit', env: environment(env), ...rest });
  if (result.error !== undefined) say(`cannot run ${program}: ${result.error.message}`);
  return result.status ?? 1;
}

/** Puts the workspace's programs first on the path. @param {NodeJS.ProcessEnv} [more] @returns {NodeJS.ProcessEnv} */
function environment(more) {
  return { ...process.env, PATH: `${join(rootDirectory, 'node_modules/.bin')}:${process.env.PATH ?? ''}`, ...more };
}

/** Uses the npm that has started this script, if one has. @param {string[]} args @returns {[string, string[]]} */
function npmCommand(args) {
  const path = process.env.npm_execpath;
  return path?.endsWith('.js') ? [process.execPath, [path, ...args]] : ['npm', args];
}

/** Returns npm's exit code. Its output goes to stderr. @param {string[]} args @returns {number} */
export function runNpm(args) {
  return run(...npmCommand(args), { stdio: [0, 2, 2] });
}

/** Returns what npm printed, and throws if it fails. @param {string[]} args @returns {string} */
export function readNpm(args) {
  return execFileSync(...npmCommand(args), { cwd: rootDirectory, encoding: 'utf8', maxBuffer: 2 ** 26 });
}

/** Whether npm has installed into the directory since its lockfile last changed. @param {string} directory @returns {boolean} */
export function isInstalled(directory) {
  const installed = statSync(join(directory, 'node_modules/.package-lock.json'), { throwIfNoEntry: false });
  return installed !== undefined && installed.mtimeMs >= statSync(join(directory, 'package-lock.json')).mtimeMs;
}

/** @returns {void} */
export function ensureInstalled() {
  const problem = nodeVersionProblem(process.versions.node);
  if (problem !== undefined) fail(problem);
  if (isInstalled(rootDirectory)) return;
  say('installing dependencies (npm install); the first time this takes a minute or two');
  // `npm ci` would first delete node_modules, which a running cluster may be using.
  if (runNpm(['install', '--loglevel=error']) !== 0) fail('npm install failed; its output above says why');
}

/** Shows turbo's output only if the build fails. @returns {void} */
export function ensureBuilt() {
  say('building the packages that have changed (turbo run build)');
  const turbo = join(rootDirectory, 'node_modules/.bin/turbo');
  const options = { cwd: rootDirectory, env: environment(QUIET_TURBO), encoding: 'utf8', maxBuffer: 2 ** 26 };
  const build = spawnSync(turbo, ['run', 'build', '--output-logs=errors-only', '--ui=stream'], options);
  if (build.status === 0) return;
  console.error(build.error?.message ?? build.stdout + build.stderr);
  fail('the build failed; the output above says why');
}
