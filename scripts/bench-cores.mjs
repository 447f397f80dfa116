// npm run bench:cores: the CPU time per request of a node with two cores, beside one with one core.
import { runSource } from './prepare.mjs';

runSource('benchmarks/cores/main.ts', process.argv.slice(2));
