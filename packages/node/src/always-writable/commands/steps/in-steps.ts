/**
 * Commands that write very many fields, members or elements of one key run in batches, and other clients are served in
 * between. A concurrent reader may see only some of the batches. In a transaction everything is written as one, and the
 * limit may be lower.
 */
import { bytesIn, NOTHING, OK, type RespProtocol, type RespValue, type Steps } from '@kvd/redis';
import { bulkStrings, bytesOfReply, numberAt } from '../../../database/encoded-replies.ts';
import { PUSH_STEP, REMOVAL_STEP } from '../../../database/executor/internal-commands.ts';
import { errorIn } from '../../../resources/error-reply.ts';
import type { Scheduler } from '../../../resources/scheduler.ts';
import type { Removal } from '../../replica/commands/large-removals.ts';

/** A command with more arguments runs alone on its connection: see running-command.ts. */
export const ARGUMENTS_AT_ONCE = 1000;

/** A step ends with the element that passes this size. */
const STEP_BYTES = 4 * 1024 * 1024;

/** The command that runs in steps. */
export interface StepwiseCall {
  readonly services: { readonly scheduler: Scheduler };
  readonly args: readonly Buffer[];
  readonly protocol: RespProtocol;
  /** Set if the command has a request id. All its attempts must then take the same steps. */
  readonly request?: object | undefined;
  readonly reply: (value: RespValue) => void;
}

/** Sends one step to the coordinator. `done` gets the encoded reply, or the error. */
export type RunStep = (args: readonly Buffer[], done: (reply: RespValue) => void) => void;

/** False: the command is short or invalid, and must run unchanged. `bytesMax`: what may be written atomically. */
export function needsSteps(args: readonly Buffer[], { from, width }: Steps, bytesMax = Infinity): boolean {
  const count = args.length - from;
  return count % width === 0 && (count > ARGUMENTS_AT_ONCE || bytesIn(args) > bytesMax);
}

/** The position behind the last argument of the step that begins at `at`. */
function endOfStep({ args, services, request }: StepwiseCall, at: number, width: number): number {
  const most = request === undefined ? services.scheduler.stepSize(ARGUMENTS_AT_ONCE) : ARGUMENTS_AT_ONCE;
  const last = Math.min(at + most, args.length);
  let end = at;
  for (let bytes = 0; end < last && bytes < STEP_BYTES; end += width) bytes += bytesIn(args.slice(end, end + width));
  return end;
}

export function runInSteps(call: StepwiseCall, { from, width, total }: Steps, run: RunStep): void {
  const { args, reply } = call;
  let sum = 0;
  const next = (at: number): void => {
    const end = endOfStep(call, at, width);
    run([...args.slice(0, from), ...args.slice(at, end)], (result) => {
      const error = errorIn(result);
      if (error !== undefined)
        return reply(at === from ? result : error.after(`the first ${(at - from) / width} were done`));
      sum += numberAt(bytesOfReply(result)).value;
      if (end < args.length) next(end);
      else reply(total === 'sum' ? sum : result);
    });
  };
  next(from);
}

/** Sends the steps of a large push (replica/commands/large-pushes.ts). */
export function pushInSteps(call: StepwiseCall, { from, width }: Steps, run: RunStep): void {
  const { args, reply } = call;
  const next = (at: number, progress: Buffer): void => {
    const end = endOfStep(call, at, width);
    run([Buffer.from(PUSH_STEP), progress, ...args.slice(0, from), ...args.slice(at, end)], (result) => {
      const error = errorIn(result);
      if (error !== undefined) return reply(at === from ? result : error.after(`the first ${at - from} were done`));
      const [length, rest] = bulkStrings(bytesOfReply(result));
      if (rest !== undefined && end < args.length) next(end, rest);
      else reply(Number(String(length)));
    });
  };
  next(from, NOTHING);
}

/** Sends the steps of a large removal (replica/commands/large-removals.ts). */
export function removeInSteps({ args, reply }: StepwiseCall, removal: Removal, run: RunStep): void {
  let removed = 0;
  const next = (progress: Buffer): void =>
    run([Buffer.from(REMOVAL_STEP), progress, ...args], (result) => {
      const error = errorIn(result);
      if (error !== undefined) return reply(removed === 0 ? result : error.after(`${removed} were removed`));
      const [count, rest] = bulkStrings(bytesOfReply(result));
      removed += Number(String(count));
      if (rest !== undefined) next(rest);
      else reply(removal.reply === 'ok' ? OK : removed);
    });
  next(NOTHING);
}
