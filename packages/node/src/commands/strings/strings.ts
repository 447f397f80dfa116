/** GET MGET MSET STRLEN GETRANGE SUBSTR. */
import { Buffer } from 'node:buffer';
import { REPLY_BYTES_MAX } from '../../resp/limits.ts';
import { OK } from '../../resp/value.ts';
import { readInt64 } from '../../resp/decimal.ts';
import type { Call, CommandSpec } from '../command-spec.ts';
import { firstsOf, operate, readValue, readWinner, sizeProblem, withConsistency, withEach } from '../common/records.ts';
import { NOT_AN_INTEGER, replyTooLarge, wrongArity } from '../common/reply-errors.ts';
import { scatter, type Settled } from '../common/scatter.ts';

const NOTHING = Buffer.alloc(0);

function get(call: Call): void {
  const key = call.args[1] as Buffer;
  withConsistency(call, key, (consistency) =>
    readValue(call, consistency, key, (value, failed) => call.reply(failed ?? value ?? null)),
  );
}

function strlen(call: Call): void {
  const key = call.args[1] as Buffer;
  withConsistency(call, key, (consistency) =>
    readValue(call, consistency, key, (value, failed) => call.reply(failed ?? value?.length ?? 0)),
  );
}

/** A part of the value, both ends included; a negative place counts from the end. */
function getrange(call: Call): void {
  const from = readInt64(call.args[2] as Buffer);
  const to = readInt64(call.args[3] as Buffer);
  if (from === undefined || to === undefined) return call.reply(NOT_AN_INTEGER);
  const key = call.args[1] as Buffer;
  withConsistency(call, key, (consistency) =>
    readValue(call, consistency, key, (value = NOTHING, failed) => call.reply(failed ?? partOf(value, from, to))),
  );
}

/** As in Redis, a position before the value means its start, and a range beyond its end is cut off. */
function partOf(value: Uint8Array, from: bigint, to: bigint): Uint8Array {
  if (from < 0n && to < 0n && from > to) return NOTHING;
  const place = (at: bigint): number => Math.max(0, Number(at) + (at < 0n ? value.length : 0));
  return value.subarray(place(from), Math.min(place(to), value.length - 1) + 1);
}

function mget(call: Call): void {
  let bytes = 0;
  const one = (index: number, settled: Settled<Uint8Array>): void => {
    const key = call.args[index + 1] as Buffer;
    withEach(call, key, settled, (consistency) =>
      readWinner(call, consistency, key, (found, failed) => {
        const value = found?.collection === 'mark' ? undefined : found?.bytes;
        bytes += value?.length ?? 0;
        settled(value, bytes > REPLY_BYTES_MAX ? replyTooLarge(REPLY_BYTES_MAX) : failed);
      }),
    );
  };
  scatter<Uint8Array>(
    call.services.budget,
    call.args.length - 1,
    one,
    (values, failed) => call.reply(failed ?? values.map((value) => value ?? null)),
    { mayRepeat: true },
  );
}

function mset(call: Call): void {
  if (call.args.length % 2 === 0) return call.reply(wrongArity('mset'));
  for (let i = 1; i < call.args.length; i += 2) {
    const problem = sizeProblem(call, call.args[i] as Buffer, call.args[i + 1] as Buffer);
    if (problem !== undefined) return call.reply(problem);
  }
  // Go from the last pair to the first: if a key is named twice, its last value wins, as in Redis.
  const isNew = firstsOf();
  const one = (index: number, settled: Settled<true>): void => {
    const at = call.args.length - 2 * (index + 1);
    const key = call.args[at] as Buffer;
    if (!isNew(key)) return settled(true);
    withEach(call, key, settled, (consistency) => {
      const put = { type: 'put', value: call.args[at + 1] as Buffer, supersedes: 'held', answer: 'presence' } as const;
      operate(call, consistency, key, put, (result, failed) => settled(result && true, failed));
    });
  };
  scatter(call.services.budget, (call.args.length - 1) / 2, one, (_, failed) => call.reply(failed ?? OK));
}

const ONE_KEY = { firstKey: 1, lastKey: 1, keyStep: 1 } as const;
const READS = { keyFlags: ['RO', 'access'], flags: ['readonly', 'fast'], local: true } as const;

const RANGE = {
  arity: 4,
  flags: ['readonly'],
  ...ONE_KEY,
  keyFlags: ['RO', 'access'],
  local: true,
  group: 'string',
  handler: getrange,
} as const;

export const STRING_COMMANDS: readonly CommandSpec[] = [
  {
    name: 'get',
    arity: 2,
    ...ONE_KEY,
    ...READS,
    group: 'string',
    handler: get,
  },
  {
    name: 'getrange',
    ...RANGE,
  },
  {
    name: 'substr',
    ...RANGE,
  },
  {
    name: 'mget',
    arity: -2,
    firstKey: 1,
    lastKey: -1,
    keyStep: 1,
    ...READS,
    group: 'string',
    handler: mget,
  },
  {
    name: 'mset',
    arity: -3,
    flags: ['write', 'denyoom'],
    firstKey: 1,
    lastKey: -1,
    keyStep: 2,
    keyFlags: ['OW', 'update'],
    group: 'string',
    handler: mset,
  },
  {
    name: 'strlen',
    arity: 2,
    ...ONE_KEY,
    keyFlags: ['RO'],
    flags: ['readonly', 'fast'],
    local: true,
    group: 'string',
    handler: strlen,
  },
];
