// npm run test:redis-suite: Redis's own test suite against a kvd node, and docs/reference/redis-suite.md from what comes out.
import { runSource } from './prepare.mjs';

runSource('test/redis-suite/main.ts', process.argv.slice(2));
