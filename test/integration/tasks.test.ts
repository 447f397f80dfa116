/** The everyday tasks of docs/manual/guide.md, as they stand there, in their order, against one three-node cluster. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { rootDirectory } from '../tidy/sources.ts';
import { blocksOfKind, testBlocks } from './support/documents.ts';

const tasks = blocksOfKind('sh task');

test('all tasks are run', () => {
  const guide = readFileSync(join(rootDirectory, 'docs/manual/guide.md'), 'utf8');
  const section = guide.split('\n## Everyday tasks\n')[1]?.split('\n## ')[0] ?? '';
  expect(section.match(/^### /gm)).toHaveLength(tasks.length);
  expect(tasks.length).toBeGreaterThan(10);
});

testBlocks(tasks);
