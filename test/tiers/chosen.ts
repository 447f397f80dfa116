/** npm run test:chosen -- PROJECT [--list]: runs the files of a long project that CI chooses for this commit. */
import { spawnSync } from 'node:child_process';
import { rootDirectory } from '../tidy/sources.ts';
import { chooseTests } from './choice.ts';
import { changedFiles, commitCount } from './history.ts';
import { filesOf, LONG_TESTS } from './long-tests.ts';

const [project, flag] = process.argv.slice(2);
if (!Object.hasOwn(LONG_TESTS, project) || (flag ?? '--list') !== '--list') {
  console.error(`npm run test:chosen -- ${Object.keys(LONG_TESTS).join('|')} [--list]`);
  console.error('CI_BASE names the commit since which changes count; the default is about twelve hours back.');
  process.exit(2);
}
const all = filesOf(project);
const chosen = chooseTests(all, changedFiles(), commitCount());
console.log(`test:chosen: ${chosen.length} of ${all.length} files\n${chosen.map((file) => `  ${file}`).join('\n')}`);
if (flag === undefined) {
  const args = ['test', '--', `--project=${project}`, ...chosen];
  process.exitCode = spawnSync('npm', args, { cwd: rootDirectory, stdio: 'inherit' }).status ?? 1;
}
