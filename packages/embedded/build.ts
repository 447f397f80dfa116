/**
 * Bundles kvd's own packages into dist, so that one tarball is enough and a thread starts quickly. Third-party libraries
 * stay dependencies.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build, type Plugin } from 'rolldown';

const here = import.meta.dirname;
const dist = join(here, 'dist');
const libraries = Object.keys(JSON.parse(readFileSync(join(here, 'package.json'), 'utf8')).dependencies);

/** Only a flush needs this library, and loading it takes a tenth of the start. */
const LAZY = 'bloom-filters';
const lazyLibrary: Plugin = {
  name: 'lazy-library',
  resolveId: (id) => (id === LAZY ? `\0${LAZY}` : undefined),
  load: (id) =>
    id === `\0${LAZY}`
      ? `import { createRequire } from 'node:module';
         export default new Proxy({}, { get: (_, name) => createRequire(import.meta.url)('${LAZY}')[name] });`
      : undefined,
};

/** V8 keeps the text in memory, and needs two bytes for each character unless all are ASCII. */
async function bundle(input: string, name: string): Promise<void> {
  const format = name.endsWith('.cjs') ? 'cjs' : 'esm';
  // Functions keep their names, for stack traces.
  const minify = !name.startsWith('index') && { compress: false, mangle: { keepNames: true }, codegen: true };
  const { output } = await build({
    ...{ input, platform: 'node', write: false, plugins: [lazyLibrary] },
    external: libraries.filter((library) => library !== LAZY),
    treeshake: { moduleSideEffects: 'no-external' },
    output: { format, minify, codeSplitting: false, comments: false },
  });
  const escaped = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
  writeFileSync(join(dist, name), output[0].code.replaceAll(/[\u0080-\uffff]/g, escaped));
}

await Promise.all([
  bundle(join(here, 'src/index.ts'), 'index.js'),
  bundle(join(here, 'src/index.ts'), 'index.cjs'),
  bundle(join(here, 'src/worker/main.ts'), 'kvd-worker.js'),
  bundle(fileURLToPath(import.meta.resolve('@kvd/lsm/lsm-worker')), 'lsm-worker.js'),
]);
for (const name of ['index', 'api', 'errors']) {
  const types = readFileSync(join(dist, `${name}.d.ts`), 'utf8');
  writeFileSync(join(dist, `${name}.d.cts`), types.replaceAll(/(from '\.\/\w+)\.[jt]s'/g, "$1.cjs'"));
}
