import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { rootDirectory } from './tidy/sources.ts';

const examplesOf = (path: string) =>
  Array.from(readFileSync(join(rootDirectory, path), 'utf8').matchAll(/```js\n([\s\S]*?)```/g), ([, code]) => code);

test('the examples of the README are those of the packages, which tests run', () => {
  const [embedded, engine, ...others] = examplesOf('README.md');
  expect(examplesOf('packages/embedded/README.md')[0]).toContain(embedded);
  expect(engine).toBe(examplesOf('packages/lsm/README.md')[0]);
  expect(others).toEqual([]);
});
