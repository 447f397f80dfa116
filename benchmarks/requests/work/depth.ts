/** A backlog must make a command cheaper. Otherwise a short overload could last for ever. */
import { table } from '../../shared/report.ts';

export const DEPTH_KINDS = ['default', 'consistent', 'sharded'] as const;
/** How many commands wait on each connection. */
export const DEPTHS = [1, 10, 100] as const;
/** With a backlog, a command may take this share of the calls that it takes alone. */
export const DEPTH_RATIO_MAX = 0.7;

export type DepthKind = (typeof DEPTH_KINDS)[number];

export interface DepthWork {
  readonly kind: DepthKind;
  /** For one command, at each of DEPTHS. */
  readonly calls: readonly number[];
}

function ratiosOf({ calls }: DepthWork): readonly number[] {
  return calls.map((count) => count / (calls[0] as number));
}

export function depthTable(work: readonly DepthWork[]): string {
  return table(
    ['calls for a GET or SET', ...DEPTHS.map((depth) => `${depth} waiting`)],
    work.map((row) => [row.kind, ...ratiosOf(row).map((ratio, i) => `${row.calls[i]} (${ratio.toFixed(2)})`)]),
  );
}

/** One line for each backlog that saves too little. */
export function costlyBacklogs(work: readonly DepthWork[]): string[] {
  return work.flatMap((row) =>
    ratiosOf(row).flatMap((ratio, i) =>
      i > 0 && ratio > DEPTH_RATIO_MAX
        ? `${row.kind}, ${DEPTHS[i]} waiting: ${ratio.toFixed(2)} of the calls with one waiting; the limit is ${DEPTH_RATIO_MAX}`
        : [],
    ),
  );
}
