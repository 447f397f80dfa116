/** The programs of an earlier commit. They need the git history. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { rootDirectory } from '../../tidy/sources.ts';
import type { Installation } from './program.ts';

/** Puts the commit's packages into `root`, with the libraries of this checkout. */
export function checkOut(commit: string, root: string): Installation {
  const archive = execFileSync('git', ['archive', commit, 'packages'], { cwd: rootDirectory, maxBuffer: 2 ** 28 });
  execFileSync('tar', ['-x', '-C', root], { input: archive });
  mkdirSync(join(root, 'node_modules'));
  for (const name of readdirSync(join(rootDirectory, 'node_modules'))) {
    symlinkSync(
      name === '@kvd' ? join(root, 'packages') : join(rootDirectory, 'node_modules', name),
      join(root, 'node_modules', name),
    );
  }
  const program = (name: string): string[] => ['--conditions=source', join(root, `packages/cli/src/bin/${name}.ts`)];
  return { kvd: program('kvd'), kvctl: program('kvctl') };
}
