/** Puts the figures of a complete run into the docs, between two marker comments. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { replaceFigures } from '../shared/docs.ts';
import { hardwareLine } from '../shared/machine.ts';
import { rootDirectory } from '../shared/places.ts';
import { table } from '../shared/report.ts';
import { draw, HEADLINES, type Results, tables } from './report.ts';
import { everydaySummary } from './everyday.ts';

export function writeDocs(results: Results): void {
  writeFigures('throughput', results, ratioTable(results));
  writeFileSync(join(rootDirectory, 'docs/images/cluster.svg'), draw(results));
}

export function writeEverydayDocs(results: Results): void {
  writeFigures('everyday', results, everydaySummary(results));
}

function writeFigures(benchmark: string, results: Results, headlines: string): void {
  const versions = Object.entries(results.versions).map((entry) => entry.join(' '));
  replaceFigures({ page: 'README.md', benchmark }, headlines);
  replaceFigures(
    { page: 'docs/performance.md', benchmark },
    `${tables(results)}\n\n${hardwareLine(results.machine)}; ${versions.join(', ')}.`,
  );
}

function ratioTable({ throughput }: Results): string {
  const compared = throughput.filter(({ kvd, workload }) => kvd !== undefined && HEADLINES.includes(workload));
  const pairs = Map.groupBy(compared, ({ system, kvd }) => `${kvd?.system} ÷ ${system}`);
  const rows = [...pairs].map(([pair, runs]) => [pair, ...runs.map(({ kvd }) => `${kvd?.ratio.toFixed(2)}×`)]);
  return table(['throughput', 'writes', 'reads'], rows);
}
