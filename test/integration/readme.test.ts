/** The commands of README.md, as they stand there, against a real cluster in which one node is killed. */
import { expect, test } from 'vitest';
import { blocksOfKind, testBlocks } from './support/documents.ts';

const blocks = blocksOfKind('console', 'sh').filter(({ path }) => path === 'README.md');

test('the README kills a node', () => {
  expect(blocks.some(({ kind, text }) => kind === 'console' && text.includes('$ kill -9 '))).toBe(true);
});

testBlocks(blocks);
