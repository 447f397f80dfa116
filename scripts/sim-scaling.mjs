// npm run sim:scaling: messages, idle traffic and memory of simulated clusters of several sizes.
import { runSource } from './prepare.mjs';

runSource('test/simulation/scaling/main.ts', process.argv.slice(2), ['--expose-gc']);
