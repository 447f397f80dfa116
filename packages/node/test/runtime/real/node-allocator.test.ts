import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';

const hasFfi = process.getBuiltinModule('node:ffi') !== undefined;
const canTrim = hasFfi && 'glibcVersionRuntime' in process.report.getReport().header;
const PROGRAM = `
  import { trimAllocator } from '${new URL('../../../src/runtime/real/node-allocator.ts', import.meta.url)}';
  const fragment = () => Array.from({ length: 5000 }, () => Buffer.alloc(20_000, 1)).filter((_, i) => i % 100 === 99);
  globalThis.kept = fragment();
  gc();
  gc();
  const before = process.memoryUsage.rss();
  trimAllocator();
  process.stdout.write(String(before - process.memoryUsage.rss()));
`;

test.runIf(canTrim)('free pages between live buffers return to the system', () => {
  const freed = execFileSync(process.execPath, ['--expose-gc', '--no-warnings', '--input-type=module', '-e', PROGRAM]);
  expect(Number(freed)).toBeGreaterThan(50_000_000);
});

test('under --no-experimental-ffi, trimming does not fail', () => {
  const flags = ['--no-experimental-ffi', '--expose-gc', '--input-type=module', '-e', PROGRAM];
  expect(() => execFileSync(process.execPath, flags)).not.toThrow();
});
