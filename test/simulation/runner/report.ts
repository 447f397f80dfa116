/** What a run says of itself, as text. */
import { OUT_OF_REACH } from '../observers/probes.ts';
import type { SimulationReport } from '../simulator.ts';
import { BUSY_PER_SECOND, sumOf, type Totals } from './totals.ts';

/** One seed in full. */
export function seedText(report: SimulationReport, commit: string): string {
  const { faults, simulatedMs, settings } = report;
  const { nodes, n, r, w, mode, peerSecret, extremes, clients, causalClients, workloads } = settings;
  return [
    `seed ${report.seed}, commit ${commit}`,
    `cluster     ${nodes} nodes, N=${n} R=${r} W=${w} ${mode}${peerSecret ? ', peer secret' : ''}; extremes: ${extremes.join(', ') || 'none'}`,
    `clients     ${clients}, ${causalClients} causal; ${workloads.join(', ')}`,
    `operations  ${sumOf(report.operations)}: ${listed(report.operations)}; ${listed(report.kinds)}`,
    `writes      ${listed(report.writes)}`,
    `faults      ${sumOf(faults.byKind)}: ${listed(faults.byKind)}`,
    `            ${crashText(faults)}`,
    `network     ${listed({ ...report.network })}`,
    `starts      ${report.starts} (${report.failedStarts} failed; ${report.engineFailures} engines failed)`,
    `probes      ${listed(report.probes)}`,
    `simulated   ${(simulatedMs / 1000).toFixed(1)} s, ${report.events} events`,
    `trace hash  ${report.traceHash}`,
    `replay      npm run sim -- --seed ${report.seed}${settings.consistent ? ` --${settings.replay ? 'replay' : 'consistent'}` : ''}${settings.keepsChanges ? ' --changes' : ''}${settings.shards ? ` --shards ${settings.shards}` : ''}`,
  ].join('\n');
}

/** What was broken, all that is known of the key, and how to see it again. */
export function failureText(report: SimulationReport, commit: string, replay: string): string {
  const { violation } = report;
  if (violation === undefined) return '';
  return [
    `FAILED seed ${report.seed}, commit ${commit}, trace hash ${report.traceHash}`,
    `broken      ${violation.invariant}`,
    `            ${violation.message}`,
    ...(violation.key === undefined ? [] : [`history of ${violation.key}`, violation.history]),
    'last lines of the logs',
    violation.logs,
    ...(violation.stack === undefined ? [] : [violation.stack]),
    `replay      npm run sim -- ${replay}`,
  ].join('\n');
}

export interface RunFacts {
  readonly commit: string;
  readonly first: number;
  readonly last: number;
  readonly realMs: number;
}

export function summaryText(totals: Totals, { commit, first, last, realMs }: RunFacts): string {
  const { failures, unequal, busyMs, busySeeds } = totals;
  const verdict = failures + unequal === 0 ? 'no invariant was broken' : `${failures} seeds FAILED`;
  const kinds = Object.values(totals.faults).filter((count) => count > 0).length;
  const minutes = realMs / 60_000;
  return [
    `seeds       ${first} to ${last}, commit ${commit}`,
    `clusters    ${listed(totals.nodes)}`,
    `extremes    ${listed(totals.extremes)}`,
    `operations  ${totals.operations}: ${listed(totals.ended)}; ${listed(totals.kinds)}`,
    `writes      ${listed(totals.writes)}`,
    `faults      ${totals.faultCount} of ${kinds} kinds: ${listed(totals.faults)}`,
    `            ${crashText(totals)}; ${totals.starts} starts`,
    `network     ${listed(totals.network)}`,
    `probes      ${listed(totals.probes)}`,
    ...unreachedText(totals.probes),
    `simulated   ${hours(totals.simulatedMs)} h, ${totals.events} events, in ${(realMs / 1000).toFixed(1)} s of real time`,
    `            ${hours(busyMs)} h of them in ${busySeeds} seeds with at least ${BUSY_PER_SECOND} operations per second: ${(busyMs / 3_600_000 / minutes).toFixed(2)} h per minute`,
    `replays     ${totals.reruns} seeds run twice, ${totals.unequal} with another hash`,
    `${totals.seeds} seeds, ${failures} failed: ${verdict}`,
    `replay      npm run sim -- --seed N`,
  ].join('\n');
}

/** Those for which there is a reason stand apart: a new name in the first line wants a look. */
function unreachedText(probes: Readonly<Record<string, number>>): readonly string[] {
  const names = Object.keys(probes).filter((name) => probes[name] === 0);
  const isKnown = (name: string): boolean => name in OUT_OF_REACH;
  return [
    `not reached ${names.filter((name) => !isKnown(name)).join(', ') || 'none'}`,
    ...names.filter(isKnown).map((name) => `            ${name}: ${OUT_OF_REACH[name]}`),
  ];
}

function hours(ms: number): string {
  return (ms / 3_600_000).toFixed(2);
}

function crashText(faults: Pick<Totals, 'partitions' | 'droppingCrashes' | 'droppedBytes' | 'tornWrites'>): string {
  const { partitions, droppingCrashes, droppedBytes, tornWrites } = faults;
  return `${partitions} partitions; ${droppingCrashes} crashes dropped ${droppedBytes} unsynced bytes, ${tornWrites} writes torn`;
}

function listed(counts: Readonly<Record<string, number>>): string {
  const entries = Object.entries(counts).filter(([, count]) => count > 0);
  return entries.map(([name, count]) => `${name} ${count}`).join(', ') || 'none';
}
