import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

const MODULE = new URL('../../src/runtime/node-timers.ts', import.meta.url).href;

test.each([
  ['only a timer', 'setTimeout(() => {}, 60_000)', true],
  ['a listening server', "await once(net.createServer().listen(0, '127.0.0.1'), 'listening')", false],
  ['output to pipes', "console.log('out'); console.error('err')", true],
  ['input from a pipe', 'process.stdin.resume()', false],
  ['a pending file operation', "fs.stat('.', () => {})", false],
])('whether a program with %s may block', async (_, start, mayBlock) => {
  const program = `
    import { once } from 'node:events';
    import fs from 'node:fs';
    import net from 'node:net';
    import { nodeTimers } from '${MODULE}';
    await new Promise((resolve) => setTimeout(resolve));
    ${start};
    console.log(nodeTimers.mayBlock());
    process.exit();`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program]);
  expect(stdout.includes('true')).toBe(mayBlock);
});
