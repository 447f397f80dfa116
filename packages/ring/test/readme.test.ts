import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, it, vi } from 'vitest';

it('the examples of the README run as they stand, one after the other', async () => {
  const readme = readFileSync(new URL('../README.md', import.meta.url), 'utf8');
  const examples = [...readme.matchAll(/```js\n([\s\S]*?)```/g)].map(([, code]) => code).join('\n');
  const sources = new URL('../src', import.meta.url).href;
  const directory = mkdtempSync(join(tmpdir(), 'kvd-readme-'));
  const log = vi.spyOn(console, 'log').mockImplementation(() => {});
  try {
    const file = join(directory, 'example.mjs');
    writeFileSync(file, examples.replace(/'@kvd\/ring([^']*)'/g, `'${sources}$1/index.ts'`));
    await import(/* @vite-ignore */ pathToFileURL(file).href);
    expect(log.mock.calls).toEqual([[3443, 3, 1], [true], [2], ...Array(4).fill([3, 'b,c,d'])]);
  } finally {
    log.mockRestore();
    rmSync(directory, { recursive: true, force: true });
  }
});
