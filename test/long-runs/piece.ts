/** One piece of a long run: a campaign on seeds that were never used before, and what it explored. Kept as a line of JSON. */
import { readFileSync } from 'node:fs';

export interface Piece {
  /** The name of one of the engine's campaigns, or `sim`. */
  readonly command: string;
  /** `2026-12-17`. */
  readonly date: string;
  /** When it ended, in UTC: `2026-12-17T10:05:00Z`. The oldest pieces do not say. */
  readonly ended?: string;
  readonly commit: string;
  readonly firstSeed: number;
  readonly lastSeed: number;
  readonly seconds: number;
  /** What was explored, by name. */
  readonly counts: Readonly<Record<string, number>>;
  /** What was violated, with its seed. */
  readonly violations: readonly string[];
}

interface CampaignReport {
  readonly firstSeed: number;
  readonly lastSeed: number;
  readonly realMs: number;
  readonly counts: Readonly<Record<string, number | Record<string, number>>>;
  readonly violations: readonly { readonly seed: number; readonly violation: string }[];
}

interface SimulatorReport {
  /** A message for each checker that has examined nothing. */
  readonly idle?: readonly string[];
  readonly first: number;
  readonly last: number;
  readonly realMs: number;
  readonly simulatedMs: number;
  readonly operations: number;
  readonly faultCount: number;
  readonly faults: Readonly<Record<string, number>>;
  readonly starts: number;
  readonly reruns: number;
  readonly unequal: number;
  readonly failed: readonly { readonly seed: number; readonly invariant: string; readonly message: string }[];
}

type Explored = Omit<Piece, 'command' | 'date' | 'ended' | 'commit'>;

/** The file that a campaign of the engine writes with `--json`. */
export function ofCampaign(report: CampaignReport): Explored {
  const { firstSeed, lastSeed, realMs, violations } = report;
  const counts = Object.entries(report.counts).filter(
    (entry): entry is [string, number] => typeof entry[1] === 'number',
  );
  return {
    firstSeed,
    lastSeed,
    seconds: Math.round(realMs / 1000),
    counts: Object.fromEntries(counts.filter(([name]) => name !== 'seeds')),
    violations: violations.map(({ violation }) => violation),
  };
}

/** The file that the simulator writes with `--report`. */
export function ofSimulator(report: SimulatorReport): Explored {
  const { unequal, failed, idle = [] } = report;
  const otherHashes = unequal === 0 ? [] : [`${unequal} seeds had another hash when they ran again`];
  return {
    firstSeed: report.first,
    lastSeed: report.last,
    seconds: Math.round(report.realMs / 1000),
    counts: {
      simulatedMinutes: Math.round(report.simulatedMs / 60_000),
      operations: report.operations,
      faults: report.faultCount,
      kindsOfFaults: Object.values(report.faults).filter((count) => count > 0).length,
      nodesStarted: report.starts,
      seedsRunTwice: report.reruns,
    },
    violations: [
      ...failed.map(({ seed, invariant, message }) => `seed ${seed}: ${invariant}: ${message}`),
      ...otherHashes,
      ...idle,
    ],
  };
}

export function readPieces(file: string): readonly Piece[] {
  const lines = readFileSync(file, 'utf8').split('\n');
  return lines.filter((line) => line !== '').map((line) => JSON.parse(line) as Piece);
}
