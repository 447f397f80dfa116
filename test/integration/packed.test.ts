/**
 * What ships: the packages as `npm pack` makes them, from dist, in a folder that knows nothing of this tree. It finds what
 * sources cannot show: a file missing from a package, a path that is right in src only, a worker that is not found.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { rolldown } from 'rolldown';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { DevCluster } from './support/dev-cluster.ts';
import { type Installation, run } from './support/program.ts';

const rootDirectory = fileURLToPath(new URL('../..', import.meta.url));
const folder = mkdtempSync(join(tmpdir(), 'kvd-packed-'));
const modules = join(folder, 'node_modules');
const bin = (name: string) => join(modules, '@kvd/cli/bin', `${name}.mjs`);
const installation: Installation = { kvd: [bin('kvd')], kvctl: [bin('kvctl')] };

/** The libraries of others are linked; ours are unpacked beside them. */
function install(): void {
  mkdirSync(join(modules, '@kvd'), { recursive: true });
  for (const name of readdirSync(join(rootDirectory, 'node_modules'))) {
    if (name !== '@kvd' && !name.startsWith('.'))
      symlinkSync(join(rootDirectory, 'node_modules', name), join(modules, name));
  }
  for (const name of readdirSync(join(rootDirectory, 'packages'))) unpack(name);
}

function unpack(name: string): void {
  const from = join(rootDirectory, 'packages', name);
  const options = { cwd: from, encoding: 'utf8', stdio: 'pipe' } as const;
  const archive = execFileSync(
    'npm',
    ['pack', '--silent', '--ignore-scripts', '--pack-destination', folder],
    options,
  ).trim();
  execFileSync('tar', ['-xzf', join(folder, archive), '-C', folder]);
  execFileSync('mv', [join(folder, 'package'), join(modules, '@kvd', name)]);
}

beforeAll(install);
afterAll(() => rmSync(folder, { recursive: true, force: true }));

test('every package ships what it compiled and nothing of its sources', () => {
  for (const name of readdirSync(join(rootDirectory, 'packages'))) {
    const files = readdirSync(join(modules, '@kvd', name));
    expect(files).toContain('dist');
    expect(files).not.toContain('src');
    expect(files).not.toContain('test');
  }
});

const ENGINE_PROGRAM = `
import { Engine } from '@kvd/lsm';
async function main() {
  const engine = await Engine.open(process.argv[2], { memtableSizeBytes: 65536, sealedMemtablesMax: 2 });
  for (let i = 0; i < 500; i++) await engine.put(Buffer.from('k' + i), Buffer.alloc(1000, String(i)));
  await engine.flush();
  const { flushes, lastThreadId } = engine.stats().background;
  console.log(JSON.stringify([flushes > 2, lastThreadId > 0, engine.getSync(Buffer.from('k7')).toString('latin1', 0, 1)]));
  await engine.close();
}
main();
`;

describe('a program that uses the engine', () => {
  const program = join(folder, 'program.mjs');
  beforeAll(() => writeFileSync(program, ENGINE_PROGRAM));

  test.each([
    ['es', 'alone'],
    ['cjs', 'alone'],
    ['es', 'with lsm-worker'],
    ['cjs', 'with lsm-worker'],
  ] as const)('works when it is bundled as %s, %s', async (format, how) => {
    const hasWorker = how !== 'alone';
    const worker = join(modules, '@kvd/lsm/dist/task-runner/lsm-worker.js');
    expect(existsSync(worker)).toBe(true);
    const input = { program, ...(hasWorker ? { 'lsm-worker': '@kvd/lsm/lsm-worker' } : {}) };
    // A folder without node_modules beside it: nothing is there but the bundle.
    const dir = mkdtempSync(join(tmpdir(), 'kvd-bundle-'));
    try {
      const bundle = await rolldown({ input, cwd: folder, platform: 'node', logLevel: 'silent' });
      await bundle.write({ dir, format, entryFileNames: '[name].js' });
      await bundle.close();
      writeFileSync(join(dir, 'package.json'), JSON.stringify({ type: format === 'es' ? 'module' : 'commonjs' }));
      const { code, output } = await run([join(dir, 'program.js'), join(dir, 'data')]);
      expect(output).toContain(JSON.stringify([true, hasWorker, '7']));
      expect(code).toBe(0);
      expect(output.includes('LSM_NO_WORKER'), 'a warning says what to do').toBe(!hasWorker);
    } finally {
      rmSync(dir, { recursive: true });
    }
  });

  test('may load it with require', async () => {
    const required = join(folder, 'required.cjs');
    writeFileSync(required, "console.log(typeof require('@kvd/lsm').Engine.open);");
    expect(await run([required])).toMatchObject({ code: 0, output: 'function' });
  });
});

test('the packed programs run a cluster that keeps a value', async () => {
  expect(await run([...installation.kvd, '--version'])).toMatchObject({ code: 0, output: '0.7.0' });
  const cluster = await DevCluster.start(3, [], installation);
  expect(await cluster.kvctl(1, 'put', 'k', 'v')).toMatchObject({ code: 0, output: 'OK' });
  expect(await cluster.kvctl(2, 'get', 'k')).toMatchObject({ code: 0, output: 'v' });
  await cluster.stop();
});
