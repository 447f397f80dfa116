import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';

const PROGRAM = fileURLToPath(new URL('./compiling-program.ts', import.meta.url));
/** Most of them hung. */
const TRIES = 3;

test.each([
  ['exit', 60],
  ['error', 1],
])('a process ends by an %s while V8 still compiles (a stopped node hung for ever)', async (how, exitCode) => {
  for (let i = 0; i < TRIES; i++) {
    const limits = { timeout: 60_000, killSignal: 'SIGKILL' } as const;
    const child = spawn(process.execPath, ['--conditions=source', PROGRAM, how], { stdio: 'ignore', ...limits });
    expect(await once(child, 'close')).toEqual([exitCode, null]);
  }
});
