/** Runs the test suite of abstract-level in the directory that the argument names, and prints TAP. */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { LsmLevel } from '../src/index.ts';

const require = createRequire(import.meta.url);
const directory = process.argv[2] as string;
let databases = 0;

require('abstract-level/test')({
  test: require('tape'),
  factory: (options?: object) => new LsmLevel(join(directory, `${databases++}`), options),
});
