/** The JavaScript examples of a README as programs that a user would save. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { rootDirectory } from '../tidy/sources.ts';

export interface Example {
  readonly file: string;
  readonly code: string;
  /** False for a module that another example imports, and for an example that cannot run by itself. */
  readonly isProgram: boolean;
}

/** In these READMEs, each block continues the one before. The value ends the program. */
const CONTINUED: Readonly<Record<string, string>> = { 'packages/client': 'client.destroy();', 'packages/ring': '' };
/** The copy loop of @kvd/level reads an existing LevelDB database. That package's own test runs it. */
const NEEDS_LEVELDB = /^import .* from 'level';/m;
/** The main README has only the first lines of an example of that package. */
const EMBEDDED = /from '@kvd\/embedded'/;

export function examplesOf(folder: string): readonly Example[] {
  const text = readFileSync(join(rootDirectory, folder, 'README.md'), 'utf8');
  const blocks = [...text.matchAll(/(?:<!-- file: (\S+) -->\n)?```js[^\n]*\n([\s\S]*?)```/g)];
  const examples = blocks.map(([, file, code = ''], index) => {
    return {
      file: file ?? `example-${index + 1}.mjs`,
      code,
      isProgram: file === undefined && !NEEDS_LEVELDB.test(code) && !(folder === '.' && EMBEDDED.test(code)),
    };
  });
  const ending = CONTINUED[folder];
  if (ending === undefined) return examples;
  // Blocks may declare the same names, so those without imports get a scope of their own.
  const parts = examples.map(({ code }) => (code.startsWith('import ') ? code : `{\n${code}}\n`));
  return [{ file: 'example.mjs', code: parts.join('') + ending, isProgram: true }];
}
