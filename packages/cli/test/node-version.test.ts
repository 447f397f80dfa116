import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { nodeVersionProblem } from '../bin/launch.mjs';
import packageJson from '../package.json' with { type: 'json' };

test.each(['kvd', 'kvctl'])('%s tells an old Node.js which version is needed', (name) => {
  const pretend = 'data:text/javascript,Object.defineProperty(process.versions,"node",{value:"24.11.0"})';
  const program = fileURLToPath(new URL(`../bin/${name}.mjs`, import.meta.url));
  const { status, stderr } = spawnSync(process.execPath, ['--import', pretend, program, '--version']);
  expect([status, String(stderr)]).toEqual([1, expect.stringContaining('Node.js 26 or newer, and this is 24.11.0')]);
});

test('the oldest accepted version is the one that the package names', () => {
  const major = Number(packageJson.engines.node.replace('>=', ''));
  expect(nodeVersionProblem(`${major - 1}.9.0`)).toBeDefined();
  expect([`${major}.0.0`, '100.0.0'].map(nodeVersionProblem)).toEqual([undefined, undefined]);
});
