import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { heapFlags, MAX_MEMORY_BYTES } from '../../../src/settings/memory-shares.ts';

const MODULE = new URL('../../../src/runtime/real/node-compiler.ts', import.meta.url).href;
const FLAGS = heapFlags(MAX_MEMORY_BYTES, process.versions.v8);
const isTuned = FLAGS.some((flag) => flag.includes('budget-checks')) && ['x64', 'arm64'].includes(process.arch);

/** A process runs one hot function in rounds, in which TurboFan must wait or not. Returns its compiler after each. */
function compiledUnder(rounds, flags = FLAGS) {
  const program = `
    import { NodeCompiler } from '${MODULE}';
    let mustWait = false;
    const compiler = new NodeCompiler(() => mustWait);
    function hot(n) { let sum = 0; for (let i = 0; i < 20; i++) sum = (sum + n * i) | 0; return sum; }
    function drive() { for (let n = 0; n < 1e6; n++) hot(n); }
    %NeverOptimizeFunction(drive);
    const compiled = ${JSON.stringify(rounds)}.map((round) => {
      mustWait = round;
      compiler.worked(1000);
      drive();
      return %ActiveTierIsTurbofan(hot) ? 'TurboFan' : %ActiveTierIsMaglev(hot) && 'Maglev';
    });
    console.log(JSON.stringify(compiled));`;
  const words = [...flags, '--allow-natives-syntax', '--no-concurrent-recompilation', '--input-type=module'];
  return JSON.parse(execFileSync(process.execPath, words, { input: program, encoding: 'utf8' }));
}

test.runIf(isTuned)('TurboFan compiles a hot function once its pause has ended', () => {
  expect(compiledUnder([true, true, false])).toEqual(['Maglev', 'Maglev', 'TurboFan']);
});

test.runIf(isTuned)('TurboFan does not wait in a process without the flags of a node', () => {
  expect(compiledUnder([true], [])).toEqual(['TurboFan']);
});
