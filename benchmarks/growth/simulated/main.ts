/** Starts a simulation of this folder in a process that counts the work of its packages. The first argument names it. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';

const HELP = {
  autoscale: `npm run bench -- autoscale-simulated

Runs kvd autoscale with its default limits. The load is 30 %, then 85 %, and then again 30 % of the peak of three nodes.
It ends with code 1 unless one node comes at 85 % and leaves afterwards.`,
  events: `npm run bench -- elastic-simulated [flags]
  --kind KIND    default, consistent or sharded (default: default)
  --load N       a part of the most that three nodes serve (default 0.6)
  --keys N       of 1 KB each (default 20000)
  --events LIST  some of burst, join, leave, restart; a leave needs the join
  --seed N       (default 1)
It ends with code 1 if a request has failed.`,
};
const METHOD = `The nodes are real, and each has a third of a simulated core. Time passes with their counted work and system calls.
Compactions and V8's compilers take no time.`;

const [name, ...flags] = process.argv.slice(2) as [keyof typeof HELP, ...string[]];
if (flags.includes('--help')) console.log(`${HELP[name]}\n\n${METHOD}`);
else {
  const hook = join(import.meta.dirname, '../../faults/bystanders/counted/count-work.ts');
  const args = ['--conditions=source', '--import', hook, join(import.meta.dirname, `${name}.ts`), ...flags];
  // With the weight of a call, the tight loops over all slots would outweigh the requests.
  const env = { ...process.env, KVD_ROUND_WEIGHT: '0.2' };
  process.exitCode = spawnSync(process.execPath, args, { stdio: 'inherit', env }).status ?? 1;
}
