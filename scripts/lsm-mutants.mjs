// npm run lsm:mutants [-- NAME …]: plants each known bug in a copy of the engine and shows which campaign finds it.
import { runSource } from './prepare.mjs';

runSource('test/mutants/main.ts', ['engine', ...process.argv.slice(2)]);
