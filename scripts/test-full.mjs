// npm run test:full: every check, test, seed, campaign and planted bug.
import { runSource } from './prepare.mjs';

runSource('test/tiers/full.ts', process.argv.slice(2));
