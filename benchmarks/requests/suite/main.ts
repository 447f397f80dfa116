/** `npm run bench`: all sections in one run, so that their ratios mean something; CONTRIBUTING.md explains them. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { benchmarkCommands } from './commands.ts';
import { benchmarkEngine } from './engine.ts';
import { describeMachine, machineLine, noiseWarning } from '../../shared/machine.ts';
import { type BenchmarkOptions, HELP, isComplete, parseOptions } from './options.ts';
import { removeDataAtExit, resultsDirectory, rootDirectory } from '../../shared/places.ts';
import { toMarkdown } from '../../shared/report.ts';
import type { BenchmarkResult, Section } from '../../shared/results.ts';
import { benchmarkServers } from './servers.ts';

async function main(args: readonly string[]): Promise<number> {
  const options = readOptions(args);
  if (options === undefined) return 0;
  if (typeof options === 'string') return complain(options);
  removeDataAtExit();
  const machine = describeMachine();
  progress(machineLine(machine));
  const warning = noiseWarning(machine);
  if (warning !== undefined) progress(warning);
  const sections: Section[] = [];
  if (options.sections.includes('engine')) sections.push(await benchmarkEngine(options, progress));
  if (options.sections.includes('server')) sections.push(await benchmarkServers(options, progress));
  if (options.sections.includes('commands')) sections.push(await benchmarkCommands(options, progress));
  const result: BenchmarkResult = { machine, options, sections };
  console.log(`\n${toMarkdown(result)}`);
  keep(result, options);
  return sections.every(({ missing }) => missing.length === 0) ? 0 : 1;
}

/** The options; a text that says what is wrong with them; or nothing, when help was asked for and given. */
function readOptions(args: readonly string[]): BenchmarkOptions | string | undefined {
  try {
    const options = parseOptions(args);
    if (options === undefined) console.log(HELP);
    return options;
  } catch (error) {
    return (error as Error).message;
  }
}

function complain(problem: string): number {
  console.error(`${problem}\n${HELP}`);
  return 2;
}

function keep(result: BenchmarkResult, options: BenchmarkOptions): void {
  const { jsonFile, ...kept } = options;
  const write = (file: string, data: unknown) => writeFileSync(file, `${JSON.stringify(data, undefined, 2)}\n`);
  if (jsonFile !== undefined) write(jsonFile, result);
  if (!isComplete(options)) return;
  mkdirSync(resultsDirectory, { recursive: true });
  for (const section of result.sections) {
    const file = join(resultsDirectory, `${section.title.toLowerCase()}.json`);
    write(file, { machine: result.machine, options: kept, sections: [section] });
    progress(`kept in ${relative(rootDirectory, file)}`);
  }
}

/** stdout is for the result. */
function progress(line: string): void {
  console.error(`[bench] ${line}`);
}

process.exit(await main(process.argv.slice(2)));
