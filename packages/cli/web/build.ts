/** Bundles the page into dist/web, with its libraries and their licences. */
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'rolldown';

const here = import.meta.dirname;
const out = join(here, '../dist/web');
const libraryFile = (library: string, path: string) =>
  readFileSync(new URL(path, import.meta.resolve(`${library}/package.json`)), 'utf8');
const licences = ['preact', 'uplot'].map((library) => `/*! ${library}\n${libraryFile(library, 'LICENSE')}*/`);

await build({
  input: join(here, 'app.tsx'),
  tsconfig: join(here, 'tsconfig.json'),
  output: { file: join(out, 'app.js'), minify: true, postBanner: licences.join('\n') },
});
writeFileSync(join(out, 'app.css'), libraryFile('uplot', 'dist/uPlot.min.css') + readFileSync(join(here, 'app.css')));
for (const name of ['index.html', 'icon.svg']) copyFileSync(join(here, name), join(out, name));
