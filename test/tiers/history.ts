/** What the git history says about the commit under test. */
import { execFileSync } from 'node:child_process';
import { rootDirectory } from '../tidy/sources.ts';

/** CI does not know where a push began. So a change is recent if it is among these commits, or this much before HEAD. */
const RECENT = { commits: 10, seconds: 12 * 3600 };

function git(...args: string[]): string[] {
  return execFileSync('git', args, { cwd: rootDirectory, encoding: 'utf8' }).split('\n').filter(Boolean);
}

export function currentCommit(): string {
  return git('describe', '--always', '--dirty')[0];
}

/** It rises with each commit, which makes the choice of tests rotate. */
export function commitCount(): number {
  return Number(git('rev-list', '--count', 'HEAD')[0]);
}

/** The files that have changed since CI_BASE, or else recently. A file that was only renamed has not changed. */
export function changedFiles(): string[] {
  const commits = git('log', '--first-parent', '--format=%H %ct', 'HEAD').map((line) => line.split(' '));
  const sinceSeconds = Number(commits[0][1]) - RECENT.seconds;
  const [base] = commits.find(([, at], i) => i >= RECENT.commits && Number(at) < sinceSeconds) ?? commits.at(-1);
  return git('diff', '--name-only', '--find-renames=100%', '--diff-filter=r', process.env['CI_BASE'] || base);
}
