/**
 * Makes a put or delete with a client's request id take effect once, without asking a majority. The record lists the
 * recent runs of such requests, and a merge unites the lists.
 *
 * - A coordinator whose record lists the id writes nothing.
 * - Two coordinators that cannot see each other may both run the request. Readers see their values as one. Once a write
 *   has superseded one of them, the other is dropped too.
 *
 * Invariant: the list depends only on the set of runs and on the record's values, so replicas that have merged the same
 * writes have the same list.
 */
import { compareDots, type Dot } from '../clocks/dot.ts';
import { HYBRID_STEPS_PER_MS, wallMsOf } from '../clocks/hybrid-clock.ts';
import type { VersionVector } from '../clocks/version-vector.ts';
import type { DottedRecord, DottedValue, RequestRun } from './record-types.ts';

/** How long a client may repeat a request with its id. */
export const REQUEST_WINDOW_MS = 120_000;
/** On disk: an id consists of the hash of the client's id, and then a checksum of the command. */
export const REQUEST_ID_BYTES = { name: 8, all: 12 } as const;
/** A record lists at most this many runs, the latest ones. */
export const RUNS_MAX = 256;
/** Runs outlast the window, because two runs of a request meet only when a partition ends. */
const KEPT_FOR = 3_600_000 * HYBRID_STEPS_PER_MS;

/**
 * What a record shows about a request. `other`: the client has used the id for another command. `unknown`: the record
 * may have forgotten the request.
 */
export type RunFinding = 'new' | 'ran' | 'other' | 'unknown';

/** `seen` is the context that the request supersedes, if it has one. */
export function findRun(
  { runs = [] }: DottedRecord,
  id: string,
  seen: VersionVector | undefined,
  nowMs: number,
): RunFinding {
  if (runs.some((run) => run.id === id)) return 'ran';
  if (runs.some((run) => run.id.startsWith(id.slice(0, REQUEST_ID_BYTES.name)))) return 'other';
  const oldest = runs.length < RUNS_MAX ? undefined : runs[0];
  // A request whose client has seen the oldest listed run cannot have run before it.
  const mayBeCut =
    oldest !== undefined && wallMsOf(oldest.time) > nowMs - REQUEST_WINDOW_MS && !seen?.covers(oldest.dot);
  return mayBeCut ? 'unknown' : 'new';
}

/**
 * Returns the record with the recent ones among these runs, and without the values of requests whose other run was
 * superseded. The list and the values are the record's own objects if they have not changed.
 */
export function withRuns(
  record: DottedRecord,
  runs: readonly RequestRun[],
  more: readonly RequestRun[] | undefined,
): DottedRecord {
  const all = more === undefined ? runs : union(runs, more);
  const values = withoutRepeats(record.values, all);
  const since = values.reduce((newest, { hybridTime }) => Math.max(newest, hybridTime), 0) - KEPT_FOR;
  const recent = all.filter(({ time }) => time >= since).slice(-RUNS_MAX);
  const isSame = recent.length === runs.length && recent.every((run, i) => run === runs[i]);
  const { runs: _, ...rest } = record;
  return recent.length === 0 ? { ...rest, values } : { ...rest, values, runs: isSame ? runs : recent };
}

/** The values without those whose request has a later run among them. */
export function oncePerRequest<Value extends DottedValue>(
  values: readonly Value[],
  runs: readonly RequestRun[],
): readonly Value[] {
  const repeats = repeatedRuns(runs).flatMap((all) => all.filter(({ dot }) => isAmong(values, dot)).slice(0, -1));
  return repeats.length === 0 ? values : values.filter(({ dot }) => !isAmong(repeats, dot));
}

/** Whether the value was written by the request with this id. */
export function isOfRequest({ runs = [] }: DottedRecord, id: string, value: DottedValue): boolean {
  return runs.some((run) => run.id === id && compareDots(run.dot, value.dot) === 0);
}

/** The order of a record's list. */
export function compareRuns(left: RequestRun, right: RequestRun): number {
  return left.time - right.time || compareDots(left.dot, right.dot);
}

function union(left: readonly RequestRun[], right: readonly RequestRun[]): readonly RequestRun[] {
  const sorted = [...left, ...right].sort(compareRuns);
  return sorted.filter((run, i) => i === 0 || compareRuns(sorted[i - 1] as RequestRun, run) !== 0);
}

/** The runs of each request that has several. */
function repeatedRuns(runs: readonly RequestRun[]): readonly (readonly RequestRun[])[] {
  return [...Map.groupBy(runs, ({ id }) => id).values()].filter(({ length }) => length > 1);
}

function withoutRepeats(values: readonly DottedValue[], runs: readonly RequestRun[]): readonly DottedValue[] {
  let kept = values;
  for (const all of values.length < 2 ? [] : repeatedRuns(runs)) {
    const gone = all.find(({ dot }) => !isAmong(values, dot));
    const others = kept.filter(({ dot }) => !isAmong(all, dot));
    // Only a later write can have superseded the run. Without one, the rule `lww` has discarded it for its own repeat.
    const isSuperseded = gone !== undefined && others.some((value) => !value.delta && value.hybridTime > gone.time);
    if (isSuperseded && others.length < kept.length) kept = others;
  }
  return kept;
}

function isAmong(list: readonly { readonly dot: Dot }[], dot: Dot): boolean {
  return list.some((each) => compareDots(each.dot, dot) === 0);
}
