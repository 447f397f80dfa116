import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';

const PROGRAM = `
  import { NodeGarbage } from '${new URL('../../../src/runtime/real/node-garbage.ts', import.meta.url)}';
  globalThis.held = Array.from({ length: 2e6 }, (_, i) => ({ items: [i] }));
  const before = process.memoryUsage.rss();
  const garbage = new NodeGarbage(before, () => undefined);
  garbage.worked(10);
  globalThis.held = Buffer.alloc(Math.floor(before / 4), 1);
  garbage.worked(10);
  console.log(process.memoryUsage.rss() / before);
`;

test.runIf(process.platform === 'linux' && process.features.typescript)(
  'near the budget, the pages of a heap that has shrunk make room for buffers',
  () => {
    const flags = ['--expose-gc', '--no-warnings', '--input-type=module'];
    expect(Number(execFileSync(process.execPath, [...flags, '-e', PROGRAM]))).toBeLessThan(0.9);
  },
  30_000,
);

const ABOVE_BUDGET = `
  import { NodeGarbage } from '${new URL('../../../src/runtime/real/node-garbage.ts', import.meta.url)}';
  const budget = Math.floor(process.memoryUsage.rss() / 2);
  const [garbage, collect, held] = [new NodeGarbage(budget, () => undefined), globalThis.gc, []];
  let collections = 0;
  globalThis.gc = (options) => {
    collections += Number(options === undefined);
    collect(...(options === undefined ? [] : [options]));
  };
  for (let i = 0; i < 40; i++) {
    held.push(Buffer.alloc(Math.floor(budget / 32), 1));
    garbage.worked(10);
  }
  console.log(collections);
`;

test.runIf(process.platform === 'linux' && process.features.typescript)(
  'a process that cannot get below its budget collects less often',
  () => {
    const flags = ['--expose-gc', '--no-warnings', '--input-type=module'];
    expect(Number(execFileSync(process.execPath, [...flags, '-e', ABOVE_BUDGET]))).toBeLessThan(20);
  },
  30_000,
);
