// npm run check:packages: installs kvd in every documented way, and runs what was installed.
import { runSource } from './prepare.mjs';

runSource('test/packaging/main.ts', process.argv.slice(2));
