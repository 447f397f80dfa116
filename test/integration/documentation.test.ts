/**
 * Every block of commands in README.md, docs/ and the packages' READMEs, as it stands there: `console` blocks must print what
 * they show, `sh` blocks must end well. Blocks of code (`ts`, and `js` that they import) are run by tests of their own, which are
 * named here. What is not run is in a table with the reason, and the table must not have more than that.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { rootDirectory } from '../tidy/sources.ts';
import { DevCluster } from './support/dev-cluster.ts';
import { type Block, blocksOf, isShown, stepsOf } from './support/document-blocks.ts';
import { DocumentShell, type Ran } from './support/document-shell.ts';

const FOREGROUND = 'it stays in the foreground: the cluster of this test is what it starts';
const TESTS = 'it runs tests; this is one of them';
const PACKAGES = 'npm run check:packages packs and installs them';

/** Commands that are not run, where they stand. */
const NOT_RUN: readonly { readonly path: string; readonly command: string; readonly why: string }[] = [
  { path: 'README.md', command: 'npm start', why: FOREGROUND },
  { path: 'README.md', command: 'npm test', why: TESTS },
  { path: 'packages/cli/README.md', command: 'kvd dev --nodes 3 --port 7379 --data ./data', why: FOREGROUND },
  {
    path: 'docs/elastic.md',
    command: 'kvd autoscale --join 127.0.0.1:7379 --nodes-min 3 --nodes-max 6 --dry-run',
    why: 'it goes on until it is stopped; autoscale.test.ts runs it',
  },
  {
    path: 'docs/operations.md',
    command: 'npm run build && npm pack --silent --pack-destination packed ./packages/*',
    why: PACKAGES,
  },
  { path: 'docs/operations.md', command: 'npm install --global ./packed/*.tgz', why: PACKAGES },
  {
    path: 'docs/operations.md',
    command:
      'kvd start --id a --cores 4 --host 10.0.0.1 --data /var/lib/kvd --requirepass-file clients --peer-secret-file peers --initial-members a=10.0.0.1:7379x4,b=10.0.0.2:7379x4,c=10.0.0.3:7379x4',
    why: 'the addresses are those of three machines; cores.test.ts starts such a node',
  },
  { path: 'docs/testing.md', command: 'npm test -- packages/ring', why: TESTS },
  { path: 'docs/testing.md', command: 'npm test -- packages/ring/test/slot.test.ts', why: TESTS },
  { path: 'docs/testing.md', command: "npm test -- packages/ring -t 'hash tag'", why: TESTS },
  {
    path: 'docs/testing.md',
    command: 'npm run sim -- --seed 8',
    why: 'the line after it does the same, and prints more',
  },
  { path: 'docs/testing.md', command: 'npm run sim -- --seeds 200', why: 'it takes minutes' },
  {
    path: 'docs/testing.md',
    command: 'npm run sim -- --seeds 200 --first-seed 500 --workers 2',
    why: 'it takes minutes',
  },
  { path: 'docs/testing.md', command: 'npm run sim -- --minutes 10 --workers 2', why: 'it takes minutes' },
];

/**
 * Commands that show what happens as a rule: a read asks one owner more when another is silent for 20 ms, as one may be on a
 * machine that is busy with other tests. They change nothing, and are run again when they print something else.
 */
const AS_A_RULE = /^npx kvctl explain get /;
const TRIES = 40;

/** Documents with `ts` or `js` blocks, and what runs them. */
const CODE_RUN_BY: Readonly<Record<string, string | readonly string[]>> = {
  'README.md': 'test/readme.test.ts',
  'packages/client/README.md': 'test/integration/client-module.test.ts',
  'packages/lsm/README.md': ['packages/lsm/test/readme.test.ts', 'packages/lsm/test/recipes.test.ts'],
  'packages/node/README.md': 'packages/node/test/readme.test.ts',
  'packages/replication/README.md': 'packages/replication/test/readme.test.ts',
  'packages/ring/README.md': 'packages/ring/test/readme.test.ts',
};
/** Blocks of `sh task` are those of docs/guide.md, which tasks.test.ts runs; the other kinds hold nothing to run. */
const KINDS = ['console', 'sh', 'sh task', 'ts', 'ts recipe', 'js', 'json', 'hex table', ''];
const COMMAND = /^(?:\$ )?(?:npm|npx|kvd|kvctl|redis-cli|curl|kill) /m;

const inFolder = (folder: string, name: RegExp) =>
  readdirSync(join(rootDirectory, folder))
    .filter((file) => name.test(file))
    .map((file) => `${folder}/${file}`);
const paths = [
  'README.md',
  ...inFolder('docs', /\.md$/),
  ...inFolder('docs/reference', /\.md$/),
  ...inFolder('packages', /^/)
    .map((folder) => `${folder}/README.md`)
    .filter((path) => existsSync(join(rootDirectory, path))),
];
const documents = paths.map((path) => ({ path, blocks: blocksOf(readFileSync(join(rootDirectory, path), 'utf8')) }));
const of = (...kinds: string[]) =>
  documents.flatMap(({ path, blocks }) =>
    blocks
      .filter(({ kind }) => kinds.includes(kind))
      .map((block) => ({ ...block, path, name: `${path}:${block.line}` })),
  );

/** The lines of a block without those that are not run. */
function runnable(path: string, text: string): string {
  const excluded = NOT_RUN.filter((entry) => entry.path === path).map(({ command }) => command);
  const isRun = (line: string) => !excluded.includes(line.replace(/\s+#.*$/, '').trimEnd());
  return text.split('\n').filter(isRun).join('\n');
}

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
      of('')
        .filter(({ text }) => COMMAND.test(text))
        .map(({ name }) => name),
    ).toEqual([]);
    const unknown = documents.flatMap(({ blocks }) => blocks.filter(({ kind }) => !KINDS.includes(kind)));
    expect(unknown.map(({ kind }: Block) => kind)).toEqual([]);
  });

  test('a block can be typed after any other: it leaves no variables behind, and stops its nodes under npx too', () => {
    const blocks = of('console', 'sh', 'sh task');
    expect(blocks.filter(({ text }) => /^(?:\$ )?export /m.test(text)).map(({ name }) => name)).toEqual([]);
    expect(blocks.filter(({ text }) => /kill .*(?:\$!|jobs)/.test(text)).map(({ name }) => name)).toEqual([]);
  });

  test('tasks are in docs/guide.md alone, and every document with code has a test that reads it', () => {
    expect(new Set(of('sh task').map(({ path }) => path))).toEqual(new Set(['docs/guide.md']));
    expect(Object.keys(CODE_RUN_BY).sort()).toEqual(
      [...new Set(of('ts', 'ts recipe', 'js').map(({ path }) => path))].sort(),
    );
    for (const test of Object.values(CODE_RUN_BY).flat()) {
      expect(readFileSync(join(rootDirectory, test), 'utf8')).toContain('README');
    }
  });

  test('what is not run stands in a document', () => {
    for (const { path, command } of NOT_RUN) {
      const lines = of('sh')
        .filter((block) => block.path === path)
        .flatMap(({ text }) => text.split('\n'));
      expect(lines.map((line) => line.replace(/\s+#.*$/, ''))).toContain(command);
    }
  });
});

describe('their blocks', () => {
  let cluster: DevCluster;
  let shell: DocumentShell;

  beforeAll(async () => {
    cluster = await DevCluster.start(3, ['--restart-delay', '10s']);
    shell = await DocumentShell.open(cluster);
    expect(await shell.run('until kvctl status; do :; done')).toMatchObject({ exitCode: 0 });
  });

  afterAll(async () => {
    shell?.close();
    await cluster?.stop();
  });

  async function untilShown(command: string, shown: readonly string[], first: Ran): Promise<Ran> {
    let ran = first;
    for (let tries = 1; tries < TRIES && !isShown(shown, ran.printed); tries++) {
      ran = (await shell.session([command]))[0] ?? ran;
    }
    return ran;
  }

  const blocks = of('console', 'sh').filter(({ path, text }) => runnable(path, text).trim() !== '');

  test.each(blocks)('$name', async ({ path, kind, text }) => {
    if (kind === 'sh') {
      const { exitCode, printed } = await shell.run(runnable(path, text));
      expect([exitCode, printed]).toEqual([0, expect.any(String)]);
      return;
    }
    const steps = stepsOf(text);
    const ran = await shell.session(steps.map(({ command }) => command));
    for (const [index, { command, exitCode, shown }] of steps.entries()) {
      const first = ran[index] ?? { printed: 'nothing', exitCode: -1 };
      const { printed, exitCode: ended } = AS_A_RULE.test(command) ? await untilShown(command, shown, first) : first;
      const isAsShown = isShown(shown, printed);
      expect({ command, exitCode: ended, printed: isAsShown ? shown : printed.split('\n') }).toEqual({
        command,
        exitCode,
        printed: shown,
      });
    }
  });
});
