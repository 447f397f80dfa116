/** `npm run bench -- engine`: `@kvd/lsm` beside LevelDB, LMDB, RocksDB and SQLite. The help text explains the method. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { describeMachine, machineLine, noiseWarning } from '../../shared/machine.ts';
import { removeDataAtExit } from '../../shared/places.ts';
import { compareEngines, errorsOf } from './compare.ts';
import { HELP, parseInvocation } from './options.ts';
import { peerVersions } from './peers.ts';
import { clearStep, showStep } from './progress.ts';
import { draw } from './drawing.ts';
import { type Results, rowsOf, tables, toJson } from './report.ts';

function save(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

async function main(): Promise<void> {
  const invocation = parseInvocation(process.argv.slice(2));
  if (invocation === undefined) return console.log(HELP);
  const { settings, json, plot } = invocation;
  removeDataAtExit();
  const [machine, versions] = [describeMachine(), peerVersions()];
  const packages = Object.entries(versions).map((entry) => entry.join(' '));
  for (const line of [machineLine(machine), packages.join(', '), noiseWarning(machine)]) if (line) console.error(line);
  const comparison = await compareEngines(settings, { note: console.error, step: showStep });
  clearStep();
  const { sizes, runs, seconds, fillSeconds } = settings;
  const { subjects, skipped } = comparison;
  if (subjects.length === 0) throw new Error('none of the selected engines is available');
  const results: Results = {
    ...{ machine, versions, sizes, runs, seconds, fillSeconds, subjects, skipped },
    ...{ errors: errorsOf(comparison), rows: rowsOf(comparison, settings) },
  };
  process.stdout.write(json === '-' ? toJson(results) : `\n${tables(results)}\n`);
  if (json !== undefined && json !== '-') save(json, toJson(results));
  if (plot !== undefined) save(plot, await draw(results));
  if (results.errors.length > 0) throw new Error(results.errors.join('\n'));
}

await main().catch((error: Error) => {
  console.error(`engine: ${error.message}`);
  process.exitCode = 1;
});
