/** The oldest Node.js that the packages run on: `engines` of package.json says the same. */
const OLDEST = [22, 15] as const;

/**
 * Why this Node.js version is too old, and which is needed; undefined if it is fine. `version`: as in
 * `process.versions.node`.
 */
export function nodeVersionProblem(version: string): string | undefined {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  const isTooOld = major < OLDEST[0] || (major === OLDEST[0] && minor < OLDEST[1]);
  if (!isTooOld) return undefined;
  return `kvd needs Node.js ${OLDEST.join('.')} or newer, this is ${version}: install a newer one, or put it first on PATH`;
}
