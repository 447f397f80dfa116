/** Puts the figures of a complete run into the docs, between two marker comments. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { replaceFigures } from '../../shared/docs.ts';
import { hardwareLine } from '../../shared/machine.ts';
import { rootDirectory } from '../../shared/places.ts';
import { table } from '../../shared/report.ts';
import { draw, HEADLINES, type Results, tables } from './report.ts';
import type { System } from '../../shared/systems.ts';
import { everydaySummary } from './everyday.ts';
import { COUNTERPARTS, SYSTEMS } from './rows.ts';

export async function writeDocs(results: Results): Promise<void> {
  writeFigures('throughput', results, ratioTable(results));
  writeFileSync(join(rootDirectory, 'docs/manual/images/cluster.svg'), await draw(results));
}

export function writeEverydayDocs(results: Results): void {
  writeFigures('everyday', results, everydaySummary(results));
}

function writeFigures(benchmark: string, results: Results, headlines: string): void {
  const versions = Object.entries(results.versions).map((entry) => entry.join(' '));
  replaceFigures({ page: 'README.md', benchmark }, headlines);
  replaceFigures(
    { page: 'docs/manual/performance.md', benchmark },
    `${tables(results)}\n\n${hardwareLine(results.machine)}; ${versions.join(', ')}.`,
  );
}

/** Each ratio is the quotient of two figures in docs/manual/performance.md. */
function ratioTable({ throughput }: Results): string {
  const rateOf = ({ name }: System, headline: string): number =>
    throughput.find(({ system, workload }) => system === name && workload === headline)?.perSecond ?? Number.NaN;
  const pairs = [[SYSTEMS.valkey, SYSTEMS.consistent], [SYSTEMS.etcd, SYSTEMS.consistent], ...COUNTERPARTS] as const;
  const rows = pairs.map(([peer, own]) => [
    `${own.name} ÷ ${peer.name}`,
    ...HEADLINES.map((headline) => `${(rateOf(own, headline) / rateOf(peer, headline)).toFixed(2)}×`),
  ]);
  return table(['throughput', 'writes', 'reads'], rows);
}
