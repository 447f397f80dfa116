import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { temporaryDirectory } from './support.ts';

/** The suite runs on a database and again on a sublevel. It skips undeclared features, which would lower this number. */
const ASSERTIONS = 5168;

test('the test suite of abstract-level passes', () => {
  // tape reports when its process exits, so it gets a process of its own.
  const program = fileURLToPath(new URL('./run-suite.ts', import.meta.url));
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    ['--conditions=source', program, temporaryDirectory()],
    {
      encoding: 'utf8',
      maxBuffer: 2 ** 26,
      timeout: 240_000,
    },
  );
  const failures = stdout.split(/^(?=# )/m).filter((section) => /^not ok /m.test(section));
  expect(failures.join('').replace(/^ok .*\n/gm, '')).toBe('');
  expect(status, `${stdout.slice(-500)}\n${stderr}`).toBe(0);
  expect(Number(/^# pass +(\d+)$/m.exec(stdout)?.[1])).toBe(ASSERTIONS);
});
