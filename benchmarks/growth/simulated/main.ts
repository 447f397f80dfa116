/** `npm run bench -- autoscale-simulated`: starts the simulation in a process that counts the work of its packages. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';

const HELP = `npm run bench -- autoscale-simulated

Runs kvd autoscale with its default limits on simulated nodes with a third of a core each. The load is 30 %, then 85 %,
and then again 30 % of the peak of three nodes. It ends with code 1 unless one node comes at 85 % and leaves afterwards.`;

if (process.argv.includes('--help')) console.log(HELP);
else {
  const hook = join(import.meta.dirname, '../../faults/bystanders/counted/count-work.ts');
  const args = ['--conditions=source', '--import', hook, join(import.meta.dirname, 'autoscale.ts')];
  process.exitCode = spawnSync(process.execPath, args, { stdio: 'inherit' }).status ?? 1;
}
