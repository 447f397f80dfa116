// npm run test:sample [-- --minutes M]: a time-boxed share of the seeds, the engine campaigns and the planted bugs.
import { runSource } from './prepare.mjs';

runSource('test/tiers/sample.ts', process.argv.slice(2));
