/**
 * Every block of commands in docs/ and the packages' READMEs, as it stands there; readme.test.ts runs those of README.md. Blocks
 * of code are run by tests of their own, which are named here. What is not run is in a table with the reason, and the table must
 * not have more than that.
 */
import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { rootDirectory } from '../tidy/sources.ts';
import { isShown, stepsOf } from './support/document-blocks.ts';
import { BLOCKS, blocksOfKind, NOT_RUN, testBlocks } from './support/documents.ts';

/** Documents with `js` blocks, and what runs them. */
const CODE_RUN_BY: Readonly<Record<string, string | readonly string[]>> = {
  'README.md': 'test/readme.test.ts',
  'docs/manual/guide.md': 'test/integration/cart-service.test.ts',
  'packages/client/README.md': 'test/integration/client-module.test.ts',
  'packages/embedded/README.md': 'test/integration/applications/embedded.test.ts',
  'packages/level/README.md': 'packages/level/test/readme.medium.test.ts',
  'packages/lsm/README.md': ['packages/lsm/test/readme.test.ts', 'packages/lsm/test/recipes.test.ts'],
  'packages/node/README.md': 'packages/node/test/readme.test.ts',
  'packages/replication/README.md': 'packages/replication/test/readme.test.ts',
  'packages/ring/README.md': 'packages/ring/test/readme.test.ts',
};
/** tasks.test.ts runs the blocks of `sh task`, restore.test.ts those of `sh flushed`, applications/embedded.test.ts that of `sh embedded`, and test/deploy those of `sh production`; the other kinds hold nothing to run. Code is plain JavaScript. */
const KINDS = [
  'console',
  'sh',
  'sh task',
  'sh production',
  'sh flushed',
  'sh embedded',
  'js',
  'js recipe',
  'json',
  'hex table',
  '',
];
const COMMAND = /^(?:\$ )?(?:npm|npx|kvd|kvctl|redis-cli|curl|kill) /m;

describe('the documents', () => {
  test('output is compared word for word, but for what the ellipsis stands for', () => {
    const [first, second] = stepsOf('$ a   # exit code 3\nx  y\n$ b\n…\nend … ms\n');
    expect(first).toEqual({ command: 'a   # exit code 3', exitCode: 3, shown: ['x  y'] });
    expect(isShown(first?.shown ?? [], 'x     y\n')).toBe(true);
    for (const wrong of ['x y', 'x z\n', 'x  y\nmore\n', '']) expect(isShown(first?.shown ?? [], wrong)).toBe(false);
    expect(isShown(second?.shown ?? [], 'one\ntwo\nend 5 ms\n')).toBe(true);
    expect(isShown(second?.shown ?? [], 'one\nend 5 s\n')).toBe(false);
    expect(isShown([], 'something\n')).toBe(false);
  });

  test('a block says what it is, and one without a kind holds no commands', () => {
    expect(
      blocksOfKind('')
        .filter(({ text }) => COMMAND.test(text))
        .map(({ name }) => name),
    ).toEqual([]);
    const unknown = BLOCKS.filter(({ kind }) => !KINDS.includes(kind));
    expect(unknown.map(({ kind }) => kind)).toEqual([]);
  });

  test('a block can be typed after any other: it leaves no variables behind, and stops its nodes under npx too', () => {
    const blocks = blocksOfKind('console', 'sh', 'sh task');
    expect(blocks.filter(({ text }) => /^(?:\$ )?export /m.test(text)).map(({ name }) => name)).toEqual([]);
    expect(blocks.filter(({ text }) => /kill .*(?:\$!|jobs)/.test(text)).map(({ name }) => name)).toEqual([]);
  });

  test('tasks are in docs/manual/guide.md alone, and every document with code has a test that reads it', () => {
    expect(new Set(blocksOfKind('sh task').map(({ path }) => path))).toEqual(new Set(['docs/manual/guide.md']));
    expect(Object.keys(CODE_RUN_BY).sort()).toEqual(
      [...new Set(blocksOfKind('js', 'js recipe').map(({ path }) => path))].sort(),
    );
    for (const [path, tests] of Object.entries(CODE_RUN_BY))
      for (const test of [tests].flat())
        expect(readFileSync(join(rootDirectory, test), 'utf8')).toContain(basename(path, '.md'));
  });

  test('what is not run stands in a document', () => {
    for (const { path, command } of NOT_RUN) {
      const lines = blocksOfKind('sh')
        .filter((block) => block.path === path)
        .flatMap(({ text }) => text.split('\n'));
      expect(lines.map((line) => line.replace(/\s+#.*$/, ''))).toContain(command);
    }
  });
});

describe('their blocks', () => {
  testBlocks(blocksOfKind('console', 'sh').filter(({ path }) => path !== 'README.md'));
});
