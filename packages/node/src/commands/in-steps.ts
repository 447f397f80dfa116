/**
 * Commands that write very many fields, members or elements of one key run in batches, and other clients are served in
 * between. A concurrent reader may see only some of the batches. In a transaction everything is written as one, and the
 * limit may be lower.
 */
import { Buffer } from 'node:buffer';
import { errorOf, failure, type RespValue } from '../resp/value.ts';
import type { Call } from './command-row.ts';

/** A command with more words runs alone on its connection: see running-command.ts. */
export const WORDS_AT_ONCE = 1000;

export interface Steps {
  /** The position of the first item among the words. */
  readonly from: number;
  /** Words per item. */
  readonly width: 1 | 2;
  /** The reply to the whole command: the sum of the replies of all steps, or the reply of the last step. */
  readonly tells: 'sum' | 'last';
}

/** Runs the command in steps with `run`. False: it is short or invalid, and the caller must run it unchanged. */
export function runInSteps(
  call: Pick<Call, 'args' | 'reply'>,
  { from, width, tells }: Steps,
  run: (args: readonly Buffer[], done: (reply: RespValue) => void) => void,
): boolean {
  const { args, reply } = call;
  const words = args.length - from;
  if (words <= WORDS_AT_ONCE || words % width !== 0) return false;
  let sum = 0;
  const next = (at: number): void => {
    const end = Math.min(at + WORDS_AT_ONCE, args.length);
    run([...args.slice(0, from), ...args.slice(at, end)], (told) => {
      const error = errorOf(told);
      if (error !== undefined && at > from)
        return reply(failure(`${error}; the first ${(at - from) / width} were done`));
      sum += numberIn(told);
      if (error === undefined && end < args.length) next(end);
      else reply(tells === 'sum' && error === undefined ? sum : told);
    });
  };
  next(from);
  return true;
}

/** The replies come as bytes. */
function numberIn(told: RespValue): number {
  const isEncoded = typeof told === 'object' && told !== null && 'kind' in told && told.kind === 'encoded';
  return isEncoded ? Number.parseInt(Buffer.prototype.latin1Slice.call(told.bytes, 1), 10) || 0 : 0;
}
