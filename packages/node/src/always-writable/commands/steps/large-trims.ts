/**
 * An exact trim is atomic while its removals fit in one write. Before a larger one, the entry node removes most of the
 * entries with approximate trims, each of which fits. Then it sends the client's command again.
 */
import { Buffer } from 'node:buffer';
import { type RespValue, readTrimOptions, type Trim } from '@kvd/redis';
import { type CommandSpec, derivedCall, type Handler } from '../../../database/database.ts';
import { bytesOfReply, numberAt } from '../../../database/encoded-replies.ts';
import { errorIn, isOverLimit } from '../../../resources/error-reply.ts';
import { stepwise } from '../at-coordinator.ts';
import type { RunStep, StepwiseCall } from './in-steps.ts';

const [XTRIM, ABOUT, ...STEP_LIMIT] = ['XTRIM', '~', 'LIMIT', '1000'].map((text) => Buffer.from(text));

type ExactTrim = Trim & { readonly isAdd: boolean };

/** The route of XADD and XTRIM. */
export function trimmingInSteps(usual: Handler, { name }: CommandSpec): Handler {
  return (call) => {
    const reply = (result: RespValue): void => {
      const trim = isOverLimit(result) ? exactTrimOf(name, call.args) : undefined;
      if (trim === undefined) call.reply(result);
      else stepwise(call, [call.args[1] as Buffer], trim, trimInSteps);
    };
    usual(derivedCall(call, { reply }));
  };
}

/** The command must be valid. */
export function exactTrimOf(name: string, args: readonly Buffer[]): ExactTrim | undefined {
  const isAdd = name === 'xadd';
  const trim = isAdd || name === 'xtrim' ? readTrimOptions(args, isAdd ? () => {} : undefined).trim : undefined;
  return trim === undefined || trim.isApproximate ? undefined : { ...trim, isAdd };
}

export function trimInSteps({ args, reply }: StepwiseCall, trim: ExactTrim, run: RunStep): void {
  const { at, thresholdAt, policy, isAdd } = trim;
  const step = [XTRIM, args[1], args[at], ABOUT, args[thresholdAt], ...STEP_LIMIT] as Buffer[];
  if (policy !== undefined) step.push(Buffer.from(policy));
  let removed = 0;
  const send = (command: readonly Buffer[]): void =>
    run(command, (result) => {
      const error = errorIn(result);
      if (error !== undefined) return reply(removed === 0 ? result : error.after(`${removed} were removed`));
      if (command === args && isAdd) return reply(result);
      const count = numberAt(bytesOfReply(result)).value;
      removed += count;
      if (command === args) reply(removed);
      else send(count === 0 ? args : step);
    });
  send(step);
}
