// The entry of most npm scripts. It installs the dependencies if needed, and then does one of two things:
//
//   run.mjs --build                              builds the packages
//   run.mjs [NODE FLAGS] FILE.ts [ARGUMENTS]     runs a program from the sources
import { ensureBuilt, ensureInstalled, run } from './prepare.mjs';

const args = process.argv.slice(2);
ensureInstalled();
if (args[0] === '--build') ensureBuilt();
else process.exit(run(process.execPath, ['--conditions=source', ...args]));
