/** Puts the figures of a complete run into the docs, between two marker comments. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { replaceFigures } from '../shared/docs.ts';
import { hardwareLine } from '../shared/machine.ts';
import { rootDirectory } from '../shared/places.ts';
import { table } from '../shared/report.ts';
import { draw, HEADLINES, type Results, tables } from './report.ts';

export function writeDocs(results: Results): void {
  const versions = Object.entries(results.versions).map((entry) => entry.join(' '));
  replaceFigures({ page: 'README.md', benchmark: 'throughput' }, ratioTable(results));
  replaceFigures(
    { page: 'docs/performance.md', benchmark: 'throughput' },
    `${tables(results)}\n\n${hardwareLine(results.machine)}; ${versions.join(', ')}.`,
  );
  writeFileSync(join(rootDirectory, 'docs/images/cluster.svg'), draw(results));
}

function ratioTable({ throughput }: Results): string {
  const compared = throughput.filter(({ kvd, workload }) => kvd !== undefined && HEADLINES.includes(workload));
  const pairs = Map.groupBy(compared, ({ system, kvd }) => `${kvd?.system} ÷ ${system}`);
  const rows = [...pairs].map(([pair, runs]) => [pair, ...runs.map(({ kvd }) => `${kvd?.ratio.toFixed(2)}×`)]);
  return table(['throughput', 'writes', 'reads'], rows);
}
