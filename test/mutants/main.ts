/** npm run sim:mutants, npm run lsm:mutants: plants each bug in a copy of the sources. Exit code 1 when one is not found. */
import { readFileSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { MUTANTS, NOT_APPLICABLE } from './mutants.ts';
import { CLUSTER_BUGS, ENGINE_BUGS, PLANTED_BUGS, type PlantedBug } from './planted-bugs.ts';
import { findSeed, SEEDS_SEARCHED } from './run-mutant.ts';

const [group, ...args] = process.argv.slice(2);
const bugs = group === 'engine' ? ENGINE_BUGS : CLUSTER_BUGS;
const isSearch = args.includes('--find-seed');
const wanted = args.filter((arg) => arg !== '--find-seed');
const HELP = `npm run ${group === 'engine' ? 'lsm' : 'sim'}:mutants -- [NAME …]   checks that these bugs are found; without a name, all
npm run sim:mutants -- --find-seed NAME …   finds a new seed for each, and pins it in test/mutants
names: ${(isSearch ? MUTANTS : bugs).map(({ name }) => name).join(', ')}`;

if (wanted.includes('--help')) {
  console.log(HELP);
  process.exit(0);
}
const unknown = wanted.filter((name) => !(isSearch ? MUTANTS : PLANTED_BUGS).some((bug) => bug.name === name));
if (unknown.length > 0 || (isSearch && wanted.length === 0)) {
  console.error(`${unknown.length > 0 ? `no such bug: ${unknown.join(', ')}` : '--find-seed needs a name'}\n${HELP}`);
  process.exit(2);
}
const chosen = wanted.length === 0 ? bugs : PLANTED_BUGS.filter(({ name }) => wanted.includes(name));
process.exitCode = (isSearch ? await pinSeeds() : await checkAll(chosen)) ? 0 : 1;

async function checkAll(chosen: readonly PlantedBug[]): Promise<boolean> {
  const queue = chosen.values();
  let caught = 0;
  const work = async (): Promise<void> => {
    for (const { name, check } of queue) {
      const startedMs = performance.now();
      const { isCaught, text } = await check();
      const seconds = `${((performance.now() - startedMs) / 1000).toFixed(0)} s`.padStart(6);
      console.log(`${name.padEnd(38)}${seconds}  ${isCaught ? 'caught' : 'NOT CAUGHT'}: ${text}`);
      if (isCaught) caught++;
    }
  };
  await Promise.all(Array.from({ length: availableParallelism() }, work));
  if (chosen === CLUSTER_BUGS) for (const { bug, why } of NOT_APPLICABLE) console.log(`${bug} has no seed: ${why}`);
  if (chosen.length > 1) console.log(`${caught} of ${chosen.length} caught`);
  return caught === chosen.length;
}

async function pinSeeds(): Promise<boolean> {
  const files = [
    'mutants.ts',
    'collection-mutants.ts',
    'queue-mutants.ts',
    'recovery-mutants.ts',
    'replay-mutants.ts',
    'script-mutants.ts',
  ].map((name) => new URL(name, import.meta.url));
  let isAllFound = true;
  for (const mutant of MUTANTS.filter(({ name }) => wanted.includes(name))) {
    console.log(`${mutant.name}: searching seeds 1 to ${SEEDS_SEARCHED}`);
    const seed = await findSeed(mutant);
    console.log(`${mutant.name}: ${seed === undefined ? 'NO seed finds it' : `pinned seed ${seed}`}`);
    if (seed === undefined) isAllFound = false;
    else {
      const pin = new RegExp(`(name: '${mutant.name}',[^]*?\\n    seed: )\\d+`);
      for (const file of files) writeFileSync(file, readFileSync(file, 'utf8').replace(pin, `$1${seed}`));
    }
  }
  return isAllFound;
}
