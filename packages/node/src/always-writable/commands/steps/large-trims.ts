/**
 * An exact trim is atomic while its removals fit in one write. Before a larger one, the entry node removes most of the
 * entries with approximate trims, each of which fits. Then it sends the client's command again.
 */
import { Buffer } from 'node:buffer';
import { type RespValue, readTrimOptions, type Trim } from '@kvd/redis';
import { type Call, type CommandSpec, derivedCall, type Handler } from '../../../database/database.ts';
import { bytesOfReply, numberAt } from '../../../database/encoded-replies.ts';
import { errorIn, isOverLimit } from '../../../resources/error-reply.ts';
import { runOneThere } from '../at-coordinator.ts';
import { withSteps } from './several-writes.ts';

const [XTRIM, ABOUT, ...STEP_LIMIT] = ['XTRIM', '~', 'LIMIT', '1000'].map((text) => Buffer.from(text));

/** The route of XADD and XTRIM. */
export function trimmingInSteps(usual: Handler, { name }: CommandSpec): Handler {
  const isAdd = name === 'xadd';
  return (call) => {
    const reply = (result: RespValue): void => {
      const trim = isOverLimit(result) ? readTrimOptions(call.args, isAdd ? () => {} : undefined).trim : undefined;
      if (trim === undefined || trim.isApproximate) call.reply(result);
      else trimFirst(withSteps(call), trim, isAdd);
    };
    usual(derivedCall(call, { reply }));
  };
}

function trimFirst(call: Call, { at, thresholdAt, policy }: Trim, isAdd: boolean): void {
  const { args } = call;
  const step = [XTRIM, args[1], args[at], ABOUT, args[thresholdAt], ...STEP_LIMIT] as Buffer[];
  if (policy !== undefined) step.push(Buffer.from(policy));
  let removed = 0;
  const send = (command: readonly Buffer[]): void =>
    runOneThere(call, { commands: [command], keys: [args[1] as Buffer], isReadOnly: false }, (result) => {
      const error = errorIn(result);
      if (error !== undefined) return call.reply(removed === 0 ? result : error.after(`${removed} were removed`));
      if (command === args && isAdd) return call.reply(result);
      const count = numberAt(bytesOfReply(result)).value;
      removed += count;
      if (command === args) call.reply(removed);
      else send(count === 0 ? args : step);
    });
  send(step);
}
