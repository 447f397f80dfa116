/**
 * Commands that write very many fields, members or elements of one key run in batches, and other clients are served in
 * between. A concurrent reader may see only some of the batches. In a transaction everything is written as one, and the
 * limit may be lower.
 */
import { bytesIn, errorOf, isFailure, type RespProtocol, type RespValue, type Steps } from '@kvd/redis';
import type { Scheduler } from '../../../resources/scheduler.ts';
import { bytesOfReply, numberAt } from '../../../database/encoded-replies.ts';
import { afterSteps } from '../../../database/reply-errors.ts';

/** A command with more arguments runs alone on its connection: see running-command.ts. */
export const ARGUMENTS_AT_ONCE = 1000;

/** A step ends with the element that passes this size. */
const STEP_BYTES = 4 * 1024 * 1024;

/** The command that runs in steps. */
export interface StepwiseCall {
  readonly services: { readonly scheduler: Scheduler };
  readonly args: readonly Buffer[];
  readonly protocol: RespProtocol;
  readonly reply: (value: RespValue) => void;
}

/** Sends one step to the coordinator. `done` gets the encoded reply, or the error. */
export type RunStep = (args: readonly Buffer[], done: (reply: RespValue) => void) => void;

/** False: the command is short or invalid, and must run unchanged. `bytesMax`: what may be written atomically. */
export function needsSteps(args: readonly Buffer[], { from, width }: Steps, bytesMax = Infinity): boolean {
  const count = args.length - from;
  return count % width === 0 && (count > ARGUMENTS_AT_ONCE || bytesIn(args) > bytesMax);
}

export function runInSteps({ args, reply, services }: StepwiseCall, { from, width, total }: Steps, run: RunStep): void {
  let sum = 0;
  const next = (at: number): void => {
    const last = Math.min(at + services.scheduler.stepSize(ARGUMENTS_AT_ONCE), args.length);
    let end = at;
    for (let bytes = 0; end < last && bytes < STEP_BYTES; end += width) bytes += bytesIn(args.slice(end, end + width));
    run([...args.slice(0, from), ...args.slice(at, end)], (result) => {
      const error = errorOf(result);
      if (error !== undefined)
        return reply(at === from ? result : afterSteps(error, `the first ${(at - from) / width} were done`));
      sum += numberAt(bytesOfReply(result)).value;
      if (end < args.length) next(end);
      else reply(total === 'sum' ? sum : result);
    });
  };
  next(from);
}

/** Whether the request was refused because it exceeds a limit of what can be done atomically: see TooMuch. */
export function isTooMuch(reply: RespValue): boolean {
  return isFailure(reply) && /^ERR kvd: .*; nothing was done$/.test(reply.text);
}
