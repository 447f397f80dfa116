/** EXPIRE PEXPIRE EXPIREAT PEXPIREAT PERSIST TTL PTTL EXPIRETIME PEXPIRETIME: when a key expires. */
import { deadlineMsOf, type ExpireOperation, FOREVER_MS } from '@kvd/replication';
import { failure, type RespValue } from '../../resp/value.ts';
import type { Call, CommandSpec } from '../command-spec.ts';
import { expiryTime, optionName, TIME_UNITS, type TimeUnit } from '../common/expiry-options.ts';
import { hasNoParts, keyProblem, operate, readWinner, withConsistency } from '../common/records.ts';
import { unsupportedOption } from '../common/reply-errors.ts';

const NX_EXCLUDES = failure('ERR NX and XX, GT or LT options at the same time are not compatible');
const GT_EXCLUDES_LT = failure('ERR GT and LT options at the same time are not compatible');

const NO_KEY = -2;
const NO_DEADLINE = -1;

type Condition = NonNullable<ExpireOperation['condition']>;

/** Reads the options after the time. As in Redis, an unknown word is reported before a conflict between options. */
function readCondition(words: readonly Buffer[]): Condition | undefined | { readonly refusal: RespValue } {
  const given = new Set<string>();
  for (const word of words) {
    const option = optionName(word);
    if (!['NX', 'XX', 'GT', 'LT'].includes(option)) return { refusal: unsupportedOption(word) };
    given.add(option);
  }
  if (given.has('NX') && given.size > 1) return { refusal: NX_EXCLUDES };
  if (given.has('GT') && given.has('LT')) return { refusal: GT_EXCLUDES_LT };
  if (given.has('XX') && given.has('LT')) return 'XX-LT';
  // GT never applies to a key without a deadline, so GT implies XX.
  if (given.has('GT')) return 'GT';
  return [...given][0] as Condition | undefined;
}

function expire(name: string, unit: TimeUnit): (call: Call) => void {
  return (call) => {
    const condition = readCondition(call.args.slice(3));
    if (typeof condition === 'object') return call.reply(condition.refusal);
    const deadline = expiryTime(call.args[2] as Buffer, unit, call.services.livesFromMs(), name);
    if ('refusal' in deadline) return call.reply(deadline.refusal);
    changeDeadline(call, {
      type: 'expire',
      atMs: deadline.atMs,
      ...(condition !== undefined && { condition }),
      answer: 'presence',
    });
  };
}

/** XX: a value that never expires is left as it is, and 0 is the answer. */
function persist(call: Call): void {
  changeDeadline(call, { type: 'expire', atMs: FOREVER_MS, condition: 'XX', answer: 'presence' });
}

function changeDeadline(call: Call, operation: ExpireOperation): void {
  const key = call.args[1] as Buffer;
  const problem = keyProblem(key);
  if (problem !== undefined) return call.reply(problem);
  withConsistency(call, key, (consistency) =>
    operate(call, consistency, key, operation, (result, failed) => call.reply(failed ?? (result?.applied ? 1 : 0))),
  );
}

/** Shows the deadline as time left or as time since 1970, in seconds (rounded) or milliseconds. */
function show({ fromNow, inSeconds }: TimeUnit): (call: Call) => void {
  return (call) =>
    withConsistency(call, call.args[1] as Buffer, (consistency) =>
      readWinner(call, consistency, call.args[1] as Buffer, (value, failed) => {
        if (value === undefined) return call.reply(failed ?? NO_KEY);
        const atMs = deadlineMsOf(value);
        const shown = (atMs ?? 0) - (fromNow ? Math.min(atMs ?? 0, call.services.nowMs()) : 0);
        const reply = atMs === undefined ? NO_DEADLINE : inSeconds ? Math.floor((shown + 500) / 1000) : shown;
        if (value.collection !== 'mark') return call.reply(reply);
        hasNoParts(call, consistency, call.args[1] as Buffer, (isGone) => call.reply(isGone ? NO_KEY : reply));
      }),
    );
}

const GENERIC = { firstKey: 1, lastKey: 1, keyStep: 1, group: 'generic' } as const;
const EXPIRES = {
  arity: -3,
  flags: ['write', 'fast'],
  ...GENERIC,
  keyFlags: ['RW', 'update'],
} as const;
const SHOWS = {
  arity: 2,
  flags: ['readonly', 'fast'],
  ...GENERIC,
  keyFlags: ['RO', 'access'],
  local: true,
} as const;
const SHOWS_REST = {
  ...SHOWS,
} as const;

export const EXPIRY_COMMANDS: readonly CommandSpec[] = [
  {
    name: 'expire',
    ...EXPIRES,
    streamed: true,
    handler: expire('expire', TIME_UNITS.EX),
  },
  {
    name: 'pexpire',
    ...EXPIRES,
    streamed: true,
    handler: expire('pexpire', TIME_UNITS.PX),
  },
  {
    name: 'expireat',
    ...EXPIRES,
    streamed: true,
    handler: expire('expireat', TIME_UNITS.EXAT),
  },
  {
    name: 'pexpireat',
    ...EXPIRES,
    streamed: true,
    handler: expire('pexpireat', TIME_UNITS.PXAT),
  },
  {
    name: 'persist',
    arity: 2,
    flags: ['write', 'fast'],
    ...GENERIC,
    keyFlags: ['RW', 'update'],
    streamed: true,
    handler: persist,
  },
  {
    name: 'ttl',
    ...SHOWS_REST,
    handler: show(TIME_UNITS.EX),
  },
  {
    name: 'pttl',
    ...SHOWS_REST,
    handler: show(TIME_UNITS.PX),
  },
  {
    name: 'expiretime',
    ...SHOWS,
    handler: show(TIME_UNITS.EXAT),
  },
  {
    name: 'pexpiretime',
    ...SHOWS,
    handler: show(TIME_UNITS.PXAT),
  },
];
