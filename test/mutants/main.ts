/** npm run campaign -- mutants engine|cluster: plants each bug in a copy of the sources. Exit code 1 when one is not found. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { NOT_APPLICABLE } from './mutants.ts';
import { CLUSTER_BUGS, ENGINE_BUGS, PLANTED_BUGS, type PlantedBug } from './planted-bugs.ts';

const [group, ...args] = process.argv.slice(2);
const bugs = group === 'engine' ? ENGINE_BUGS : CLUSTER_BUGS;
const pins = args.includes('--pin');
const wanted = args.filter((arg) => arg !== '--pin');
const HELP = `npm run campaign -- mutants ${group} [--pin] [NAME …]
Checks that these bugs are found; without a name, all. --pin saves each seed that was needed in place of the pinned one.
names: ${bugs.map(({ name }) => name).join(', ')}`;

if (wanted.includes('--help')) {
  console.log(HELP);
  process.exit(0);
}
const unknown = wanted.filter((name) => !PLANTED_BUGS.some((bug) => bug.name === name));
if (unknown.length > 0) {
  console.error(`no such bug: ${unknown.join(', ')}\n${HELP}`);
  process.exit(2);
}
const chosen = wanted.length === 0 ? bugs : PLANTED_BUGS.filter(({ name }) => wanted.includes(name));
process.exitCode = (await checkAll(chosen)) ? 0 : 1;

async function checkAll(chosen: readonly PlantedBug[]): Promise<boolean> {
  const queue = chosen.values();
  let caught = 0;
  const work = async (): Promise<void> => {
    for (const { name, check } of queue) {
      const startedMs = performance.now();
      const { isCaught, text, newSeed } = await check();
      const seconds = `${((performance.now() - startedMs) / 1000).toFixed(0)} s`.padStart(6);
      console.log(`${name.padEnd(38)}${seconds}  ${isCaught ? 'caught' : 'NOT CAUGHT'}: ${text}`);
      if (isCaught) caught++;
      if (pins && newSeed !== undefined) pin(name, newSeed);
    }
  };
  await Promise.all(Array.from({ length: availableParallelism() }, work));
  if (chosen === CLUSTER_BUGS) for (const { bug, why } of NOT_APPLICABLE) console.log(`${bug} has no seed: ${why}`);
  if (chosen.length > 1) console.log(`${caught} of ${chosen.length} caught`);
  return caught === chosen.length;
}

function pin(name: string, seed: number): void {
  const place = new RegExp(`(name: '${name}',[^]*?\\n    seed: )\\d+`);
  for (const file of readdirSync(import.meta.dirname).filter((each) => each.endsWith('mutants.ts'))) {
    const path = join(import.meta.dirname, file);
    const text = readFileSync(path, 'utf8');
    if (place.test(text)) writeFileSync(path, text.replace(place, `$1${seed}`));
  }
}
