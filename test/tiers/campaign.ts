/** npm run campaign -- NAME [flags]: starts one of the long test programs. Each of them parses its own flags. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { rootDirectory } from '../tidy/sources.ts';

interface Campaign {
  readonly about: string;
  readonly program: string;
  /** The program's first argument, if it serves several campaigns. */
  readonly mode?: string;
  readonly nodeFlags?: readonly string[];
  readonly needsBuild?: boolean;
}

const ofEngine = (mode: string, about: string): Campaign => ({
  about,
  program: 'packages/lsm/test/faults/run/main.ts',
  mode,
});
const ofMutants = (mode: string, about: string): Campaign => ({ about, program: 'test/mutants/main.ts', mode });

const CAMPAIGNS: Readonly<Record<string, Campaign>> = {
  crash: ofEngine('crash', 'cuts the power of a simulated disk at each step of the engine, and checks the recovery'),
  faults: ofEngine('faults', "makes each of the engine's disk calls fail in turn"),
  corrupt: ofEngine('corrupt', "changes bytes in the engine's files, and checks that no read returns wrong data"),
  metamorphic: ofEngine('metamorphic', 'runs the same operations under different engine options, and compares them'),
  kill: ofEngine('kill', 'kills a real engine process while it writes, and checks every acknowledged write'),
  'mutants engine': ofMutants('engine', 'plants known bugs in the engine, and checks that its tests find them'),
  'mutants cluster': ofMutants('cluster', 'plants known bugs in the cluster, and checks that its tests find them'),
  nodes: {
    about: 'compares real nodes with Redis while the nodes fail one at a time',
    program: 'test/owned-keys/main.ts',
  },
  'long-runs': {
    about: "runs the engine's campaigns and the simulator on new seeds, and logs them",
    program: 'test/long-runs/main.ts',
  },
  limits: {
    about: 'tries each documented limit from both sides, on three real nodes',
    program: 'test/limits/main.ts',
    needsBuild: true,
  },
  'redis-suite': { about: "runs Redis's own test suite against a node", program: 'test/redis-suite/main.ts' },
  scaling: {
    about: 'simulates clusters of several sizes, and counts their messages',
    program: 'test/simulation/scaling/main.ts',
    nodeFlags: ['--expose-gc'],
  },
};

const HELP = `npm run campaign -- NAME [flags]

A campaign is a test that takes minutes or hours, so npm test leaves it out. It exits with code 1 if a check fails.

${Object.entries(CAMPAIGNS)
  .map(([name, { about }]) => `  ${name.padEnd(17)}${about}`)
  .join('\n')}

Examples:
  npm run campaign -- crash --help          the flags of one campaign
  npm run campaign -- crash --minutes 2     as many seeds as fit into two minutes
  npm run campaign -- crash --seed 7        one seed again; a failure prints this command

npm run test:sample runs a few minutes of the seeds and planted bugs, and npm run test:full runs all of them.`;

const args = process.argv.slice(2);
const nameLength = args[0] === 'mutants' ? 2 : 1;
const [name, flags] = [args.slice(0, nameLength).join(' '), args.slice(nameLength)];
if (/^$|--help|-h$/.test(name)) {
  console.log(HELP);
  process.exit(0);
}
if (!Object.hasOwn(CAMPAIGNS, name)) {
  console.error(`There is no campaign '${name}'.\n\n${HELP}`);
  process.exit(2);
}
const { program, mode, nodeFlags = [], needsBuild = false } = CAMPAIGNS[name] as Campaign;
if (needsBuild && !flags.includes('--help')) {
  const build = spawnSync(process.execPath, [join(rootDirectory, 'scripts/run.mjs'), '--build'], { stdio: 'inherit' });
  if (build.status !== 0) process.exit(1);
}
const words = [...nodeFlags, join(rootDirectory, program), ...(mode === undefined ? [] : [mode]), ...flags];
// The program replaces this process, so that it gets the signals and its exit code is the campaign's.
process.execve(process.execPath, [process.execPath, '--conditions=source', ...words], process.env);
