// npm run bench:slow-node: measures the latency at a healthy node while another node is slow, paused or gone.
import { ensureBuilt, runSource } from './prepare.mjs';

ensureBuilt();
runSource('benchmarks/slow-node/main.ts', process.argv.slice(2));
