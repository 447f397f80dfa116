// npm run long-runs -- --minutes 60: the campaigns and the simulator on fresh seeds, logged in test/long-runs/explored.jsonl.
import { runSource } from './prepare.mjs';

runSource('test/long-runs/main.ts', process.argv.slice(2));
