/**
 * Rules of the house that no compiler knows. Every rule is a function from files to breaches: first it is shown to find a
 * planted breach, then the tree must have none.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import {
  checkCitations,
  checkDefaults,
  checkErrorCodes,
  checkLinks,
  checkNames,
  checkUnfinished,
  headingAnchors,
} from './tidy/document-rules.ts';
import { checkLockfile, type Lockfile } from './tidy/lockfile-rules.ts';
import { checkLibraries, checkSeams, SEAMS } from './tidy/runtime-rules.ts';
import { listFiles, readDocuments, readSources, rootDirectory, toSource } from './tidy/sources.ts';

const sources = readSources('packages').filter(({ path }) => path.split('/')[2] === 'src');
const exists = (path: string) => existsSync(join(rootDirectory, path));
const readText = (path: string) => readFileSync(join(rootDirectory, path), 'utf8');

test('the rules see the tree', () => {
  expect(sources.length).toBeGreaterThan(100);
  expect(sources.some(({ imports }) => imports.includes('@kvd/ring'))).toBe(true);
});

describe('the runtime and libraries', () => {
  test('clock, chance, sockets, files and the process are touched in the runtime only', () => {
    const breaches = [
      'const t = Date.now();',
      'setTimeout(f, 1);',
      'const r = Math.random();',
      'process.exit();',
      'const u = crypto.randomUUID();',
      'const m = performance.now();',
    ];
    for (const text of breaches) expect(checkSeams([toSource('packages/ring/src/a.ts', text)])).toHaveLength(1);
    const harmless = '// Date.now() is forbidden.\nthis.process.run(); timers.setTimeout(f); /* setTimeout(f) */';
    expect(checkSeams([toSource('packages/ring/src/a.ts', harmless)])).toEqual([]);
    expect(checkSeams(sources)).toEqual([]);
  });

  test('the list of files that may touch the world names no file that is gone', () => {
    expect(SEAMS.filter((path) => !exists(path))).toEqual([]);
  });

  test('a library of others is imported by one file of a package', () => {
    const twice = ['a', 'b'].map((name) => toSource(`packages/lsm/src/${name}.ts`, "import x from 'snappy';\n"));
    expect(checkLibraries(twice)).toHaveLength(1);
    expect(checkLibraries(sources)).toEqual([]);
  });
});

describe('documents', () => {
  const documents = readDocuments();

  test('relative links and anchors lead somewhere', () => {
    const text =
      '# A heading, `coded`\n[a](#a-heading-coded) [b](#no) [c](gone.md) [d](https://x.y/z)\n```\n[e](f)\n```\n';
    const planted = { documents: [{ path: 'a.md', text }], exists: (path: string) => path === 'a.md' };
    expect(checkLinks(planted)).toEqual(['a.md: #no: there is no such heading', 'a.md: gone.md leads nowhere']);
    expect(checkLinks({ documents, exists })).toEqual([]);
  });

  test('architecture and glossary name files and functions that are there', () => {
    const planted = { path: 'a.md', text: '`a/b.ts` `c.ts` `Driver.#run` `gone` `docs/x` `a b`' };
    const code = [toSource('packages/x/src/a/b.ts', 'class Driver { #run() {} } // gone')];
    expect(checkNames(planted, code)).toEqual(['a.md: there is no c.ts', 'a.md: there is no gone']);
    for (const path of ['docs/internals/architecture.md', 'docs/internals/glossary.md']) {
      expect(checkNames({ path, text: readText(path) }, sources)).toEqual([]);
    }
  });

  test('equal headings get numbered anchors', () => {
    expect([...headingAnchors('# One\n## One\n')]).toEqual(['one', 'one-1']);
  });

  test('every error code has its heading in docs/manual/reference/errors.md', () => {
    const planted = toSource('a.ts', "export type ACode =\n  | 'A_B' // why\n  | 'A_C';\n");
    expect(checkErrorCodes([planted], '## `A_B`\n## A_D\n## A_B\n')).toEqual([
      'docs/manual/reference/errors.md has no heading A_C',
      'docs/manual/reference/errors.md explains A_D, which no errors.ts has',
      'docs/manual/reference/errors.md explains A_B twice',
    ]);
    const errorFiles = sources.filter(({ path }) => path.endsWith('/errors.ts'));
    expect(errorFiles).toHaveLength(7);
    expect(checkErrorCodes(errorFiles, readText('docs/manual/reference/errors.md'))).toEqual([]);
  });
});

describe('sources', () => {
  test('a documented default is the default', async () => {
    const text =
      '/**\n   * @default 4 KiB\n   */\n  readonly size?: number;\n  /** @default 1\n */\n  gone?: number;\n';
    const planted = toSource('options.ts', text);
    expect(checkDefaults(planted, { DEFAULTS: { size: 4096, gone: 1 } })).toEqual([]);
    expect(checkDefaults(planted, { DEFAULTS: { size: 4000 } })).toHaveLength(2);
    const files = sources.filter(
      ({ path, text }) => /\/(?:options|config)\.ts$/.test(path) && text.includes('@default'),
    );
    for (const source of files) {
      const exported = await import(join(rootDirectory, source.path));
      expect(checkDefaults(source, exported)).toEqual([]);
    }
    expect(files.length).toBeGreaterThan(0);
  });

  test('nothing cites notes outside the repository, or a page that is gone', () => {
    const check = (text: string) => checkCitations({ path: 'a.ts', text }, (path) => path === 'docs/a.md');
    for (const text of [
      '(FAULTS E12)',
      '(FAULTS\n * E20)',
      'DESIGN §12',
      'STYLE.md',
      'as in FEATURES.',
      '../docs/b.md',
    ]) {
      expect(check(text)).toHaveLength(1);
    }
    expect(check('for (const a of FAULTS.filter(f)) share(REQUESTS); // docs/a.md, https://x.y/docs/b')).toEqual([]);
    const code = ['packages', 'test', 'benchmarks', 'scripts'].flatMap((folder) =>
      ['.ts', '.mjs'].flatMap((ending) => listFiles(folder, ending)),
    );
    // These two hold the rule and the breaches that are planted for it.
    const paths = code.filter((path) => !['test/tidy.test.ts', 'test/tidy/document-rules.ts'].includes(path));
    expect(paths.flatMap((path) => checkCitations({ path, text: readText(path) }, exists))).toEqual([]);
  });

  test('nothing is left to do later', () => {
    expect(checkUnfinished(toSource('a.ts', '// TODO: later'))).toHaveLength(1);
    expect(sources.flatMap(checkUnfinished)).toEqual([]);
  });
});

test('the lockfile fits the manifests and knows the packages of every platform', () => {
  const planted: Lockfile = {
    packages: { '': { optionalDependencies: { 'a-darwin': '1' } }, 'packages/b': {}, 'packages/b/node_modules/d': {} },
  };
  expect(checkLockfile(planted, { 'packages/b': { dependencies: { c: '1' } } })).toHaveLength(3);
  const paths = readdirSync(join(rootDirectory, 'packages')).map((name) => `packages/${name}`);
  const manifests = paths.map((path) => [path, JSON.parse(readText(`${path}/package.json`))]);
  expect(checkLockfile(JSON.parse(readText('package-lock.json')), Object.fromEntries(manifests))).toEqual([]);
});
