// Starts a built program. npm links the entry points before anything is built, so they are committed JavaScript, and
// they must load on any Node.js in order to say which one is needed.
import { existsSync } from 'node:fs';

/** The oldest Node.js that the packages run on. `engines` in package.json says the same. */
const OLDEST_MAJOR = 26;

/** @param {string} version As in `process.versions.node`. @returns {string | undefined} Undefined if it is new enough. */
export function nodeVersionProblem(version) {
  if (Number.parseInt(version, 10) >= OLDEST_MAJOR) return undefined;
  return `kvd needs Node.js ${OLDEST_MAJOR} or newer, and this is ${version}: install a newer one, or put it first on PATH`;
}

/** @param {'kvd' | 'kvctl'} name @returns {Promise<void>} */
export async function launch(name) {
  const problem = nodeVersionProblem(process.versions.node);
  if (problem !== undefined) fail(problem);
  const program = new URL(`../dist/bin/${name}.js`, import.meta.url);
  if (!existsSync(program)) {
    fail(`${name} is not built: in a clone run "npm run build"; otherwise install it again without --ignore-scripts`);
  }
  await import(program.href);
}

/** @param {string} text @returns {never} */
function fail(text) {
  console.error(text);
  process.exit(1);
}
