/**
 * Bundles kvd's own packages into dist, so that one tarball is enough and a thread starts quickly. Third-party libraries
 * stay dependencies.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build, type Plugin } from 'rolldown';

const here = import.meta.dirname;
const dist = join(here, 'dist');
const libraries = Object.keys(JSON.parse(readFileSync(join(here, 'package.json'), 'utf8')).dependencies);

/** Only a flush needs this library, so the start does not load it. */
const LAZY = {
  library: 'bloom-filters',
  files: ['bloom-filters/dist/bloom/bloom-filter.js', 'bloom-filters/dist/hashing/hashing.js'],
};
const LUA = { library: 'wasmoon-lua5.1', file: 'wasmoon-lua5.1/dist/liblua5.1.wasm' };
/** The sources import these in the usual way. */
const IMPORTED = ['cborg', 'crc-32'];
/** A bundler that follows the thread fails on its native libraries. It also reports that it cannot find this name. */
const ADVICE = 'kvd cannot be bundled, so leave it external, as with serverExternalPackages in Next.js';
const LOADER = './libraries.cjs';

/**
 * The sources load some libraries late, with `createRequire`. Tools that trace the files of a deployment, as Next.js does,
 * cannot follow that. So the bundles get their `createRequire` from a module that names each library literally.
 */
function loaderSource(): string {
  const cases = libraries
    .filter((name) => name !== LUA.library && !IMPORTED.includes(name))
    .flatMap((name) => (name === LAZY.library ? LAZY.files : name))
    .map((name) => `  if (name === '${name}') return require('${name}');\n`);
  return `function load(name) {
${cases.join('')}  throw new Error(name + ' is not a dependency of @kvd/embedded');
}
load.resolve = (name) => (name === '${LUA.file}' ? require.resolve('${LUA.file}') : load(name));
exports.neverCalled = () => require('${ADVICE}');
exports.createRequire = () => load;
`;
}

const lateLibraries: Plugin = {
  name: 'late-libraries',
  resolveId(id, importer) {
    if (LAZY.files.includes(id)) return `\0${id}`;
    const isOfSource = id === 'node:module' && importer?.startsWith('\0') === false;
    return isOfSource || id === LOADER ? { id: LOADER, external: true } : undefined;
  },
  load: (id) =>
    id.startsWith(`\0${LAZY.library}`)
      ? `import { createRequire } from '${LOADER}';
         export default new Proxy({}, { get: (_, name) => createRequire()('${id.slice(1)}')[name] });`
      : undefined,
};

/** V8 keeps the text in memory, and needs two bytes for each character unless all are ASCII. */
async function bundle(input: string, name: string): Promise<void> {
  const format = name.endsWith('.cjs') ? 'cjs' : 'esm';
  // Functions keep their names, for stack traces.
  const minify = !name.startsWith('index') && { compress: false, mangle: { keepNames: true }, codegen: true };
  const { output } = await build({
    ...{ input, platform: 'node', write: false, plugins: [lateLibraries], makeAbsoluteExternalsRelative: false },
    external: libraries.filter((library) => library !== LAZY.library),
    treeshake: { moduleSideEffects: 'no-external' },
    output: { format, minify, codeSplitting: false, comments: false },
  });
  const escaped = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
  // Tracing tools cannot follow what stands for `import.meta.url` in CommonJS.
  const code = output[0].code.replace(
    /new URL\(("[^"]+"), require\("url"\)\.pathToFileURL\(__filename\)\.href\)/,
    'require("node:path").join(__dirname, $1)',
  );
  writeFileSync(join(dist, name), code.replaceAll(/[\u0080-\uffff]/g, escaped));
}

// Tracing tools take the whole folder of a file that opens computed paths, and fail on the declarations in dist.
mkdirSync(join(dist, 'thread'), { recursive: true });
writeFileSync(join(dist, 'thread', LOADER), loaderSource());
await Promise.all([
  bundle(join(here, 'src/index.ts'), 'index.js'),
  bundle(join(here, 'src/index.ts'), 'index.cjs'),
  bundle(join(here, 'src/worker/main.ts'), 'thread/kvd-worker.js'),
  bundle(fileURLToPath(import.meta.resolve('@kvd/lsm/lsm-worker')), 'thread/lsm-worker.js'),
]);
for (const name of ['index', 'api', 'errors']) {
  const types = readFileSync(join(dist, `${name}.d.ts`), 'utf8');
  writeFileSync(join(dist, `${name}.d.cts`), types.replaceAll(/(from '\.\/\w+)\.[jt]s'/g, "$1.cjs'"));
}
