/** `npm run bench -- engine-limits [NAME…]`: what the engine must show, measured. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { describeMachine, machineLine } from '../shared/machine.ts';
import { removeDataAtExit, resultsDirectory, rootDirectory } from '../shared/places.ts';
import { showMemoryLimit } from './memory-limit.ts';
import { showRangeDeletes } from './range-deletes.ts';
import type { ShowResult } from './show.ts';
import { showSpace } from './space.ts';

const SHOWS = { 'memory-limit': showMemoryLimit, 'range-deletes': showRangeDeletes, space: showSpace } as const;
type ShowName = keyof typeof SHOWS;

async function main(names: readonly string[]): Promise<number> {
  const unknown = names.find((name) => !Object.hasOwn(SHOWS, name));
  if (unknown !== undefined) {
    console.error(`there is no show ${unknown}: there are ${Object.keys(SHOWS).join(', ')}`);
    return 2;
  }
  removeDataAtExit();
  const machine = describeMachine();
  const results: ShowResult[] = [];
  for (const name of (names.length === 0 ? Object.keys(SHOWS) : names) as readonly ShowName[]) {
    console.error(`[show] ${name}`);
    results.push(await SHOWS[name]());
  }
  const text = toMarkdown(machineLine(machine), results);
  console.log(text);
  if (names.length === 0) keep({ machine, results });
  return results.every(({ isMet }) => isMet) ? 0 : 1;
}

function toMarkdown(machine: string, results: readonly ShowResult[]): string {
  const sections = results.map(({ name, what, wanted, isMet, figures }) => {
    const rows = Object.entries(figures).map(([figure, value]) => `| ${figure} | ${value} |`);
    return [
      `## ${name}`,
      '',
      `${what}. Wanted: ${wanted}: ${isMet ? 'met' : 'NOT MET'}.`,
      '',
      '| figure | |',
      '|---|---:|',
      ...rows,
    ].join('\n');
  });
  return `# Shows of the engine\n\n${machine}\n\n${sections.join('\n\n')}\n`;
}

/** Only a run of all of them is kept. */
function keep(result: unknown): void {
  mkdirSync(resultsDirectory, { recursive: true });
  const file = join(resultsDirectory, 'engine-limits.json');
  writeFileSync(file, `${JSON.stringify(result, undefined, 2)}\n`);
  console.error(`[show] kept in ${relative(rootDirectory, file)}`);
}

process.exit(await main(process.argv.slice(2)));
