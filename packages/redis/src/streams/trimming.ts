/** The options that XADD and XTRIM share, and the trimming itself. */
import { notAvailable, refuse, Refused, SYNTAX } from '../errors.ts';
import type { StreamId } from '../rdb/stream-elements.ts';
import { integerOf, optionName } from '../arguments/arguments.ts';
import { idOf, isSign } from './ids.ts';
import { isPolicy, type Policy, References } from './references.ts';
import type { Rest, Stream } from '../store.ts';
import type { TrimPauses } from './trim-pauses.ts';

/** With `~`, Redis removes only whole nodes, which hold this many entries by default. kvd removes the same blocks. */
export const BLOCK_ENTRIES = 100;
const DEFAULT_LIMIT = 100 * BLOCK_ENTRIES;
/** An approximate trim gives up after this many pending entries, so that it stays within the limits of one request. */
const PASSED_MAX = 200_000;
/** Passing a pending entry takes about half as long as changing an element. */
const ITEMS_PER_PASSED = 0.5;

export interface Trim {
  /** The position of MAXLEN or MINID among the arguments, and that of its threshold. */
  readonly at: number;
  readonly thresholdAt: number;
  readonly maxLength: number;
  readonly minId: StreamId | undefined;
  readonly isApproximate: boolean;
  readonly limit: number;
  /** Absent: KEEPREF. */
  readonly policy?: Policy;
}

export interface TrimOptions {
  readonly trim: Trim | undefined;
  readonly policy: Policy | undefined;
  readonly mayCreate: boolean;
  /** The position of the first argument after the options. */
  readonly end: number;
}

/** `checkId` is given for XADD, and is called with the argument that ends the options. Throws Refused. */
export function readTrimOptions(args: readonly Buffer[], checkId?: (argument: Buffer) => void): TrimOptions {
  let trim: Trim | undefined;
  let limit: number | undefined;
  let policy: Policy | undefined;
  let mayCreate = true;
  let i = 2;
  for (; i < args.length; i++) {
    const option = optionName(args[i]);
    const hasValue = i + 1 < args.length;
    if ((option === 'MAXLEN' || option === 'MINID') && hasValue) {
      if (trim !== undefined)
        throw new Refused(`${SYNTAX}, MAXLEN and MINID options at the same time are not compatible`);
      trim = readThreshold(args, i);
      i = trim.thresholdAt;
    } else if (option === 'LIMIT' && hasValue) {
      limit = integerOf(args[++i]);
      if (limit < 0) throw new Refused('ERR The LIMIT argument must be >= 0.');
    } else if (isPolicy(option) && policy === undefined) policy = option;
    else if (checkId === undefined) throw new Refused(SYNTAX);
    else if (option === 'NOMKSTREAM') mayCreate = false;
    else if (option === 'IDMP' || option === 'IDMPAUTO')
      refuse(notAvailable(`XADD with ${option}`, 'give the entry an ID of its own, which is added only once'));
    else {
      checkId(args[i] as Buffer);
      break;
    }
  }
  if (limit && trim === undefined)
    throw new Refused(`${SYNTAX}, LIMIT cannot be used without specifying a trimming strategy`);
  if (checkId === undefined && trim === undefined)
    throw new Refused(`${SYNTAX}, XTRIM must be called with a trimming strategy`);
  if (limit !== undefined && !trim?.isApproximate)
    throw new Refused(`${SYNTAX}, LIMIT cannot be used without the special ~ option`);
  if (trim !== undefined && policy !== undefined) trim = { ...trim, policy };
  return {
    trim: trim && limit !== undefined ? { ...trim, limit: limit || Infinity } : trim,
    mayCreate,
    policy,
    end: i,
  };
}

function readThreshold(args: readonly Buffer[], at: number): Trim {
  const hasSign = at + 2 < args.length && (isSign(args[at + 1], '~') || isSign(args[at + 1], '='));
  const isApproximate = hasSign && isSign(args[at + 1], '~');
  const thresholdAt = at + (hasSign ? 2 : 1);
  const shared = { at, thresholdAt, isApproximate, limit: isApproximate ? DEFAULT_LIMIT : Infinity };
  if (optionName(args[at]) === 'MINID') return { ...shared, maxLength: 0, minId: idOf(args[thresholdAt]) };
  const maxLength = integerOf(args[thresholdAt]);
  if (maxLength < 0) throw new Refused('ERR The MAXLEN argument must be >= 0.');
  return { ...shared, maxLength, minId: undefined };
}

/**
 * Returns the number of removed entries, or the steps of a trim that has to look at the consumer groups. Throws TooMuch if
 * an exact trim does not fit into one write.
 */
export function trimStream(stream: Stream, trim: Trim, command: 'xadd' | 'xtrim'): number | Rest<number> {
  const { maxLength, minId, isApproximate, limit, policy = 'KEEPREF' } = trim;
  const { limits, length } = stream;
  const rounded = (count: number): number => (isApproximate ? inBlocks(stream, count) : count);
  // An approximate trim may stop early, so it never fails for its size.
  const fits = isApproximate
    ? Math.floor(limits.changesMax / (4 + (policy === 'DELREF' ? 2 * stream.groups().length : 0)))
    : Infinity;
  const most = rounded(Math.min(length - maxLength, limit, fits));
  if (most <= 0) return 0;
  if (policy === 'KEEPREF') return stream.trim(most, minId, rounded);
  const pauses = command === 'xadd' && isApproximate && policy === 'ACKED' ? limits.trimPauses : undefined;
  return trimUnlessPaused(stream, trim, { most, excess: rounded(length - maxLength) }, pauses);
}

/** `excess`: how many entries the trim would remove without its limits. */
function* trimUnlessPaused(
  stream: Stream,
  trim: Trim,
  { most, excess }: Readonly<Record<'most' | 'excess', number>>,
  pauses: TrimPauses | undefined,
): Rest<number> {
  if (pauses?.holds(stream.id, stream)) return (yield* trimByPolicy(stream, trim, { most, passedMax: 1 })).removed;
  const { removed, passed } = yield* trimByPolicy(stream, trim, {
    most,
    passedMax: trim.isApproximate ? Math.max(trim.limit, PASSED_MAX) : Infinity,
  });
  // A pause after a trim that has reached its limit could let the stream grow without bound.
  const hasBacklog = removed === most && most < excess;
  pauses?.begin(stream.id, stream, hasBacklog ? 0 : passed);
  return removed;
}

/** Removes up to `most` entries, and passes over up to `passedMax` that have to stay. */
function* trimByPolicy(
  stream: Stream,
  { minId, policy }: Trim,
  { most, passedMax }: Readonly<Record<'most' | 'passedMax', number>>,
): Rest<Readonly<Record<'removed' | 'passed', number>>> {
  const references = new References(stream, policy as Policy);
  const last = minId !== undefined && minId <= references.lastReleasable ? minId - 1n : references.lastReleasable;
  const ids: StreamId[] = [];
  let passed = 0;
  for (const [id, isReleased] of references.releaseEach(
    last <= 0n ? [] : stream.ids({ first: 0n, last, expected: most }),
  )) {
    if (id === ids.at(-1)) continue;
    stream.limits.passes(1);
    if (isReleased) stream.limits.mayChange(ids.push(id));
    else {
      passed++;
      yield ITEMS_PER_PASSED;
    }
    if (ids.length === most || passed === passedMax) break;
  }
  return { removed: stream.delete(ids, true), passed };
}

/** The most entries, up to `count`, that are whole blocks. The first block is short if an exact trim has cut into it. */
function inBlocks({ length, totals }: Stream, count: number): number {
  if (count >= length) return length;
  const gone = Math.max(0, Number((totals.added - BigInt(length)) % BigInt(BLOCK_ENTRIES)));
  return Math.max(0, Math.floor((count + gone) / BLOCK_ENTRIES) * BLOCK_ENTRIES - gone);
}
