import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';

test("the heap flags of the process do not override the thread's limit, and hold again afterwards", async () => {
  const program = fileURLToPath(new URL('./heap-limit-program.ts', import.meta.url));
  const flags = ['--conditions=source', '--max-old-space-size=300', '--max-semi-space-size=8'];
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, program]);
  const [runnerMebibytes, laterThreadMebibytes] = stdout.trim().split('\n').map(Number);
  expect(runnerMebibytes).toBeLessThan(100);
  expect(laterThreadMebibytes).toBeGreaterThanOrEqual(300);
});
