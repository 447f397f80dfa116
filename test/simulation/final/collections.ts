/**
 * Of hashes, sets, sorted sets and lists that many clients use at once (I33). Parts have unique names or values, so that each stands for the command
 * that has added it.
 *
 *   what was added, and acknowledged, is there, unless somebody has taken it away since it was begun
 *   what was taken away, by a client that was told so, does not come back
 *   sums are those of what was added to them
 *   what was added to two keys by one transaction is in both, or in none
 */
import { decodeRecord, type DottedRecord, visibleElement, VersionVector, winner } from '@kvd/replication';
import { removedIn } from '../../../packages/node/src/always-writable/replica/collections/visibility.ts';
import type { Acknowledgements } from '../observers/acknowledgements.ts';
import type { History } from '../models/history.ts';
import { examined } from '../observers/examined.ts';
import { InvariantViolation } from '../invariant.ts';
import { isCollection } from '../models/key-names.ts';
import type { FinalState } from './state.ts';

const INVARIANT = 'I33 collections';

export interface CollectionCall {
  readonly key: string;
  /** `take`: of one part; `empty`: of all; `count`: adds to the part `sum`. */
  readonly type: 'add' | 'take' | 'empty' | 'count';
  /** The part, or what was added. Undefined: a pop, of which nobody knows what it has taken. */
  readonly what: string | undefined;
  readonly startMs: number;
  readonly endMs: number;
  /** `void`: there was nothing to take. */
  readonly result: 'ok' | 'void' | 'failed' | 'unknown';
}

/** Parts by name, with their values. */
type Parts = ReadonlyMap<string, string>;

export function collectionsAreWhole(history: History, state: FinalState, acknowledgements: Acknowledgements): void {
  if (state.generationOf(0) > 0) return;
  const { w } = state.cluster.settings;
  // As many disks were lost as hold what was acknowledged.
  const isPromised = ({ endMs, result }: CollectionCall): boolean =>
    result === 'ok' && acknowledgements.disksLostSince(endMs) < w;
  const contents = contentsOf(state);
  const calls = Map.groupBy(history.collections, ({ key }) => key);
  for (const [key, all] of calls) {
    const parts = contents.get(key) ?? new Map<string, string>();
    const there = key.startsWith('ul') ? [...parts.values()] : [...parts.keys()];
    checkAdded(key, all, there, isPromised);
    checkTaken(key, all, new Set(there), isPromised);
    checkSum(key, all, parts, isPromised);
  }
  for (const [key, parts] of contents) {
    if (!key.startsWith('ut') || acknowledgements.disksLostSince(0) >= w) continue;
    const other = contents.get(`${key.slice(0, -1)}${key.endsWith('a') ? 'b' : 'a'}`);
    examined('I33 transactions', parts.size);
    const lone = [...parts.keys()].find((name) => other?.has(name) !== true);
    if (lone === undefined) continue;
    throw new InvariantViolation(INVARIANT, `${lone} was added here and elsewhere as one, and is only here`, key);
  }
}

type IsPromised = (call: CollectionCall) => boolean;

function checkAdded(
  key: string,
  calls: readonly CollectionCall[],
  there: readonly string[],
  isPromised: IsPromised,
): void {
  const present = new Set(there);
  const takes = calls.filter(({ type, result }) => (type === 'take' || type === 'empty') && maybe(result));
  const added = calls.filter(({ type }) => type === 'add');
  let unknownPops = takes.filter(({ type, what }) => type === 'take' && what === undefined).length;
  for (const call of added) {
    const { what = '', startMs } = call;
    if (isPromised(call)) examined('I33 added elements');
    if (!isPromised(call) || present.has(what)) continue;
    const isTaken = takes.some((take) => (take.type === 'empty' || take.what === what) && take.endMs > startMs);
    if (isTaken || unknownPops-- > 0) continue;
    throw new InvariantViolation(INVARIANT, `${what} was added, and nobody has taken it away; it is not there`, key);
  }
  const known = new Map(added.map((call) => [call.what, call]));
  for (const what of there) {
    const result = what === 'sum' ? 'ok' : known.get(what)?.result;
    if (result !== undefined && maybe(result)) continue;
    throw new InvariantViolation(INVARIANT, `${what} is there, and was ${result ?? 'never'} added`, key);
  }
  if (there.length === present.size) return;
  throw new InvariantViolation(INVARIANT, 'what was added once is there twice', key);
}

function checkTaken(
  key: string,
  calls: readonly CollectionCall[],
  there: ReadonlySet<string>,
  isPromised: IsPromised,
): void {
  const taken = calls.filter((call) => call.type === 'take' && isPromised(call));
  examined('I33 removed elements', taken.length);
  const back = taken.find((call) => there.has(call.what ?? ''));
  if (back !== undefined) throw new InvariantViolation(INVARIANT, `${back.what} was taken away, and is there`, key);
}

function checkSum(key: string, calls: readonly CollectionCall[], parts: Parts, isPromised: IsPromised): void {
  const counts = calls.filter(({ type }) => type === 'count');
  const sum = (some: readonly CollectionCall[]): number => some.reduce((all, { what }) => all + Number(what), 0);
  const least = sum(counts.filter(isPromised));
  const most = sum(counts.filter(({ result }) => maybe(result)));
  const found = Number(parts.get('sum') ?? 0);
  if (least > 0) examined('I33 sums');
  if (found >= least && found <= most) return;
  throw new InvariantViolation(INVARIANT, `the sum is ${found}, of ${least} to ${most} that were added`, key);
}

function maybe(result: CollectionCall['result']): boolean {
  return result === 'ok' || result === 'unknown';
}

/** Of all collections, by key, as a reader is shown them. */
export function contentsOf({ machines, nowMs }: FinalState): ReadonlyMap<string, Parts> {
  const roots = new Map<string, VersionVector>();
  const records = new Map<string, DottedRecord>();
  for (const { records: all } of machines) {
    for (const { key, bytes } of all) {
      if (!isCollection(key)) continue;
      const record = decodeRecord(bytes);
      if (!key.includes('#')) roots.set(key, removedIn(record));
      else records.set(key, record);
    }
  }
  const contents = new Map<string, Map<string, string>>();
  for (const [name, record] of records) {
    const at = name.indexOf('#');
    const key = name.slice(0, at);
    const shown = visibleElement(record, roots.get(key) ?? VersionVector.EMPTY);
    const value = shown && winner(shown, nowMs);
    if (value === undefined) continue;
    const parts = contents.get(key) ?? new Map<string, string>();
    parts.set(Buffer.from(name.slice(at + 3), 'hex').toString('latin1'), Buffer.from(value.bytes).toString('latin1'));
    contents.set(key, parts);
  }
  return contents;
}
