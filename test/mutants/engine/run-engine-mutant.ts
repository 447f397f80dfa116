/** Runs a campaign over a copy of the engine with one bug planted. The tree itself is never touched. */
import { spawn } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { plant } from '../edit.ts';
import type { EngineMutant } from './engine-mutants.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const COPIED = ['package.json', 'packages/lsm/package.json', 'packages/lsm/src', 'packages/lsm/test/faults'];
/** An abort of Node.js itself does not show whether the campaign would find the bug. */
const TRIES_MAX = 3;

export interface Verdict {
  readonly caught: boolean;
  /** What was violated, as the campaign says it. */
  readonly violation: string | undefined;
  readonly output: string;
}

/** Explores the mutant's seeds until something is violated. */
export async function runEngineMutant(mutant: EngineMutant): Promise<Verdict> {
  const directory = mkdtempSync(join(tmpdir(), `kvd-engine-mutant-`));
  try {
    for (const path of COPIED) cpSync(join(ROOT, path), join(directory, path), { recursive: true });
    symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
    for (const edit of mutant.edits) plant(directory, edit);
    for (let tries = 1; ; tries++) {
      const verdict = await run(directory, mutant);
      if (tries === TRIES_MAX || !verdict.violation?.includes('ended with SIGTRAP')) return verdict;
      console.error(
        `${mutant.name}: Node.js has aborted, so the campaign runs again:\n${verdict.output.replace(/^VIOLATED /gm, '')}`,
      );
    }
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

function run(directory: string, { campaign, seeds }: EngineMutant): Promise<Verdict> {
  const main = join(directory, 'packages/lsm/test/faults/run/main.ts');
  const flags = { '--first-seed': seeds.first, '--seeds': seeds.count, '--workers': 1 };
  const numbers = Object.entries(flags).flatMap(([name, value]) => [name, String(value)]);
  const args = ['--conditions=source', main, campaign, ...numbers, '--stop-at-failure'];
  const child = spawn(process.execPath, args, { cwd: directory });
  let output = '';
  const take = (chunk: Buffer): void => void (output += chunk.toString());
  child.stdout.on('data', take);
  child.stderr.on('data', take);
  return new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('close', () => resolve(verdictOf(output)));
  });
}

/** Caught is only what a campaign has found wrong: a mutant that does not even start proves nothing. */
function verdictOf(output: string): Verdict {
  const violation = /^VIOLATED (.+)$/m.exec(output)?.[1];
  const isBroken = violation === undefined || /SyntaxError|ReferenceError|the process ended with/.test(violation);
  return { caught: !isBroken, violation, output };
}
