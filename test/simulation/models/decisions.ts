/**
 * I57: the decisions of a slot are linearizable, whatever the faults. Each check gets the calls on one key, or on one
 * bank, and what was stored at the end. A call with an unknown result may take effect at any later time, or never.
 */
import { examined } from '../observers/examined.ts';
import { InvariantViolation } from '../invariant.ts';

export interface Call {
  readonly beginMs: number;
  endMs: number;
  result: 'ok' | 'failed' | 'unknown';
}

export interface Increment extends Call {
  value?: number;
}

export interface Transfer extends Call {
  /** `id,from,to,amount`, as the journal has it. */
  readonly entry: string;
  /** The journal's length and the payer's balance that the call has seen. */
  seen?: { readonly offset: number; readonly balance: number };
}

export interface LockAttempt extends Call {
  isGranted?: boolean;
  /** When the first attempt to release it began, and when one had succeeded. */
  releasingMs?: number;
  releasedMs?: number;
}

/** A push or an XADD of `job`, or a call that has taken it. */
export interface JobCall extends Call {
  job?: string;
  /** Of a stream's entry. */
  id?: string;
}

/** A KVD.PUT with a request id, and the siblings that its client has read. */
export interface Put extends Pick<Call, 'result'> {
  readonly value: string;
  readonly replaces: readonly string[];
}

export const OPENING_BALANCE = 100;
export const ACCOUNTS = 3;

/** By key. */
export class DecisionHistory {
  readonly increments = new Map<string, Increment[]>();
  readonly transfers = new Map<string, Transfer[]>();
  readonly locks = new Map<string, LockAttempt[]>();
  readonly added = new Map<string, JobCall[]>();
  readonly taken = new Map<string, JobCall[]>();
  readonly puts = new Map<string, Put[]>();
  /** How many request ids the clients have used. */
  requestIds = 0;
}

function fail(check: string, key: string, message: string): never {
  throw new InvariantViolation(`I57 ${check}`, message, key);
}

const at = ({ beginMs, endMs }: Call): string => `${Math.round(beginMs)} to ${Math.round(endMs)} ms`;

/** A call that began after another one had ended must not come before it. `from` and `to` are its place in the order. */
function checkRealTime<Each extends Call>(
  check: string,
  key: string,
  calls: readonly Each[],
  { from, to }: Record<'from' | 'to', (call: Each) => number>,
): void {
  for (const earlier of calls.filter(({ result }) => result === 'ok'))
    for (const later of calls)
      if (earlier.endMs < later.beginMs && from(later) < to(earlier))
        fail(check, key, `the call from ${at(later)} has not seen the one from ${at(earlier)}`);
}

export function checkIds(key: string, calls: readonly Increment[], final: number): void {
  const answered = calls.filter(({ result }) => result === 'ok');
  const unknown = calls.filter(({ result }) => result === 'unknown').length;
  for (const [value, same] of Map.groupBy(answered, (call) => call.value as number)) {
    examined('I57 ids');
    if (same.length > 1) fail('ids', key, `${value} was given out twice: ${same.map(at).join(', and ')}`);
    if (value > final) fail('ids', key, `${value} was given out, but the counter ends at ${final}`);
  }
  if (final > answered.length + unknown)
    fail('ids', key, `the counter ends at ${final} after ${answered.length} increments and ${unknown} unknown ones`);
  checkRealTime('ids', key, answered, { from: ({ value = 0 }) => value - 1, to: ({ value = 0 }) => value });
}

/** The journal gives the order of the transfers. Each reply must equal that of a replay in this order. */
export function checkBank(key: string, calls: readonly Transfer[], journal: string, final: readonly number[]): void {
  const byEntry = new Map(calls.map((call) => [call.entry, call]));
  let balances = new Array<number>(ACCOUNTS).fill(OPENING_BALANCE);
  const balancesAt = new Map([[0, balances]]);
  const offsets = new Map<Transfer, number>();
  let offset = 0;
  for (const entry of journal.split(';').slice(0, -1)) {
    const [call, [from, to, amount]] = [byEntry.get(entry), termsOf(entry)];
    if (call === undefined || call.result === 'failed') fail('transfers', key, `${entry} has failed, and took effect`);
    if (offsets.has(call)) fail('transfers', key, `${entry} took effect twice`);
    if (balances[from] < amount) fail('transfers', key, `${entry} has overdrawn a balance of ${balances[from]}`);
    balances = balances.with(from, balances[from] - amount).with(to, balances[to] + amount);
    offsets.set(call, offset);
    balancesAt.set((offset += entry.length + 1), balances);
  }
  if (balances.join() !== final.join()) fail('transfers', key, `the journal gives ${balances}, and not ${final}`);
  for (const call of calls) {
    if (call.seen === undefined) continue;
    examined('I57 transfers');
    const [{ offset: seenOffset, balance }, [from, , amount]] = [call.seen, termsOf(call.entry)];
    if (
      balancesAt.get(seenOffset)?.[from] !== balance ||
      offsets.get(call) !== (balance < amount ? undefined : seenOffset)
    )
      fail('transfers', key, `${call.entry} (${at(call)}) has seen ${balance} at ${seenOffset}; the journal disagrees`);
  }
  const placed = calls.filter((call) => call.seen !== undefined || offsets.has(call));
  const from = (call: Transfer): number => offsets.get(call) ?? (call.seen?.offset as number);
  checkRealTime('transfers', key, placed, {
    from,
    to: (call) => from(call) + (offsets.has(call) ? call.entry.length + 1 : 0),
  });
}

function termsOf(entry: string): readonly number[] {
  return entry.split(',').slice(1).map(Number);
}

export function checkLock(key: string, attempts: readonly LockAttempt[]): void {
  const granted = attempts.filter(({ isGranted }) => isGranted === true);
  for (const attempt of attempts.filter(({ result }) => result === 'ok')) {
    examined('I57 locks');
    const others = (attempt.isGranted ? granted : attempts).filter((other) => other !== attempt);
    const holdsThroughout = ({ endMs, releasingMs = Infinity }: LockAttempt): boolean =>
      endMs <= attempt.endMs && attempt.endMs < releasingMs;
    // An attempt with an unknown result may take the lock after its release.
    const mayHold = ({ beginMs, isGranted, result, releasedMs = Infinity }: LockAttempt): boolean =>
      beginMs <= attempt.endMs && (result === 'unknown' || (isGranted === true && releasedMs >= attempt.beginMs));
    const holder = attempt.isGranted ? others.find(holdsThroughout) : undefined;
    if (holder !== undefined) fail('locks', key, `it was granted from ${at(holder)}, and again from ${at(attempt)}`);
    if (!attempt.isGranted && !others.some(mayHold))
      fail('locks', key, `it was refused from ${at(attempt)}, but was free`);
  }
}

/** Workers have moved jobs from `waiting` to `done`. */
export function checkQueue(
  key: string,
  { added, taken }: Record<'added' | 'taken', readonly JobCall[]>,
  { waiting, done }: Record<'waiting' | 'done', readonly string[]>,
): void {
  checkStored('jobs', key, added, [...waiting, ...done]);
  const moves = taken.filter(({ job }) => job !== undefined);
  checkTakenOnce('jobs', key, moves);
  const missing = moves.find(({ job }) => !done.includes(job as string));
  if (missing !== undefined) fail('jobs', key, `${missing.job} was moved from ${at(missing)}, and has not arrived`);
  if (done.length > moves.length + taken.filter(({ result }) => result === 'unknown').length)
    fail('jobs', key, `${done.length} jobs were moved, but workers can have got only fewer`);
  const place = ({ job }: JobCall): number => done.indexOf(job as string);
  checkRealTime('jobs', key, moves, { from: place, to: (call) => place(call) + 1 });
}

/** The readers of one group have taken entries. `stored` are the jobs in the order of the stream. */
export function checkStream(
  key: string,
  { added, taken }: Record<'added' | 'taken', readonly JobCall[]>,
  stored: readonly string[],
): void {
  checkStored('entries', key, added, stored);
  const reads = taken.filter(({ job }) => job !== undefined);
  checkTakenOnce('entries', key, reads);
  const place = ({ job }: JobCall): number => stored.indexOf(job as string);
  const order = { from: place, to: (call: JobCall) => place(call) + 1 };
  // An entry before an earlier one would be skipped by a reader that follows the stream.
  checkRealTime(
    'entries',
    key,
    added.filter((call) => place(call) >= 0),
    order,
  );
  checkRealTime('entries', key, reads, order);
  const skipped = Math.max(-1, ...reads.map(place)) + 1 - reads.length;
  if (skipped > taken.filter(({ result }) => result === 'unknown').length)
    fail('entries', key, `the group has skipped ${skipped} entries`);
}

function checkStored(check: string, key: string, added: readonly JobCall[], stored: readonly string[]): void {
  for (const call of added) {
    const copies = stored.filter((job) => job === call.job).length;
    if (copies > (call.result === 'failed' ? 0 : 1) || (copies === 0 && call.result === 'ok'))
      fail(check, key, `${call.job} (${call.result}, ${at(call)}) is stored ${copies} times`);
  }
}

function checkTakenOnce(check: 'jobs' | 'entries', key: string, taken: readonly JobCall[]): void {
  for (const [job, same] of Map.groupBy(taken, (call) => call.job)) {
    examined(`I57 ${check}`);
    if (same.length > 1) fail(check, key, `${job} was taken twice: ${same.map(at).join(', and ')}`);
  }
}

/** I58: a put with a request id is one write. No read shows it twice, and it stays away once it is replaced. */
export function checkPuts(key: string, puts: readonly Put[], final: readonly string[]): void {
  const broken = (message: string): never => {
    throw new InvariantViolation('I58 puts with ids', message, key);
  };
  for (const shown of [final, ...puts.map(({ replaces }) => replaces)])
    if (new Set(shown).size < shown.length) broken(`a read shows a value twice: ${shown}`);
  for (const { value, result } of puts) {
    examined('I58 puts with ids');
    const replacers = puts.filter((each) => each.result !== 'failed' && each.replaces.includes(value));
    const replacer = replacers.find((each) => each.result === 'ok');
    if (final.includes(value) && replacer) broken(`${value} is back, although ${replacer.value} has replaced it`);
    if (final.includes(value) && result === 'failed') broken(`${value} is stored, although its put has failed`);
    if (result === 'ok' && !final.includes(value) && replacers.length === 0) broken(`${value} is lost`);
  }
}
