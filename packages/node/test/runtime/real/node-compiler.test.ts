import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { heapFlags, MAX_MEMORY_BYTES } from '../../../src/settings/memory-shares.ts';

const MODULE = new URL('../../../src/runtime/real/node-compiler.ts', import.meta.url).href;
const FLAGS = heapFlags(MAX_MEMORY_BYTES, process.versions.v8);
const isTuned = FLAGS.some((flag) => flag.includes('budget-checks')) && ['x64', 'arm64'].includes(process.arch);

/** A process runs one hot function under each load in turn. Returns the compiler of its code after each. */
function compiledUnder(loads, flags = FLAGS) {
  const program = `
    import { NodeCompiler } from '${MODULE}';
    let [nowMs, usedMs, cores] = [0, 0, 1];
    const cpu = { limitCores: () => cores, usedMs: () => usedMs };
    const compiler = new NodeCompiler({ clock: { monotonicMs: () => nowMs }, cpu });
    function hot(n) { let sum = 0; for (let i = 0; i < 20; i++) sum = (sum + n * i) | 0; return sum; }
    function drive() { for (let n = 0; n < 1e6; n++) hot(n); }
    %NeverOptimizeFunction(drive);
    const compiled = ${JSON.stringify(loads)}.map((load) => {
      [nowMs, usedMs, cores] = [nowMs + 1000, usedMs + 1000 * load.used, load.limit];
      compiler.worked(1000);
      drive();
      return %ActiveTierIsTurbofan(hot) ? 'TurboFan' : %ActiveTierIsMaglev(hot) && 'Maglev';
    });
    console.log(JSON.stringify(compiled));`;
  const words = [...flags, '--allow-natives-syntax', '--no-concurrent-recompilation', '--input-type=module'];
  return JSON.parse(execFileSync(process.execPath, words, { input: program, encoding: 'utf8' }));
}

test.runIf(isTuned)('under a small CPU limit, TurboFan waits until the node has time to spare', () => {
  const [busy, calm] = [0.45, 0.2].map((used) => ({ limit: 0.5, used }));
  expect(compiledUnder([busy, busy, calm])).toEqual(['Maglev', 'Maglev', 'TurboFan']);
});

test.runIf(isTuned)('TurboFan does not wait with a whole core, or in a process without the flags of a node', () => {
  expect(compiledUnder([{ limit: 1, used: 1 }])).toEqual(['TurboFan']);
  expect(compiledUnder([{ limit: 0.5, used: 0.5 }], [])).toEqual(['TurboFan']);
});
