import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { LsmLevel } from '../src/index.ts';
import { temporaryDirectory } from './support.ts';

const readme = readFileSync(new URL('../README.md', import.meta.url), 'utf8');
const examples = [...readme.matchAll(/```js\n([\s\S]*?)```/g)].map(([, code = '']) => code);
const [usage = '', copyLoop = ''] = examples;

/** `level` is not installed, so LsmLevel takes its place. Both implement the same interface. */
function run(example: string, directory: string): string {
  const index = JSON.stringify(new URL('../src/index.ts', import.meta.url).href);
  const code = example
    .replace("'@kvd/level'", index)
    .replace(/^import \{ Level \} from 'level'/m, `import { LsmLevel as Level } from ${index}`);
  writeFileSync(join(directory, 'example.mjs'), code);
  return execFileSync(process.execPath, ['--conditions=source', 'example.mjs'], { cwd: directory, encoding: 'utf8' });
}

test('the first example of the README prints what it shows', () => {
  expect(examples).toHaveLength(2);
  const shown = [...usage.matchAll(/^\/\/ → (.*\n)/gm)].map(([, line]) => line).join('');
  expect(run(usage, temporaryDirectory())).toBe(shown);
});

test('the copy loop of the README copies every entry, byte for byte', async () => {
  const directory = temporaryDirectory();
  const bytes = { keyEncoding: 'buffer', valueEncoding: 'buffer' };
  const entries = Array.from(
    { length: 2500 },
    (_, i) => [Buffer.of(i >> 8, i & 255), Buffer.of(255, i & 255)] as const,
  );
  await using from = new LsmLevel<Buffer, Buffer>(join(directory, 'old'), bytes);
  await from.batch(entries.map(([key, value]) => ({ type: 'put', key, value })));
  await from.close();
  run(copyLoop, directory);
  await using to = new LsmLevel(join(directory, 'new'), bytes);
  expect(await to.iterator().all()).toEqual(entries);
});
