// npm run bench:jobs: BullMQ and Celery on kvd beside Redis, or with --faults while nodes die and join.
import { runSource } from './prepare.mjs';

runSource('benchmarks/jobs/main.ts', process.argv.slice(2));
