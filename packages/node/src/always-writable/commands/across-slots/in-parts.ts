/** JSON.MGET, JSON.MSET and MSETEX take keys of any slots, like MGET and MSET. Each slot's part is atomic. */
import { Buffer } from 'node:buffer';
import {
  canonicalJson,
  errorOf,
  failure,
  OK,
  parsePath,
  REPLY_BYTES_MAX,
  type RespValue,
  readManySets,
  replyTooLarge,
  spells,
  wrongArity,
} from '@kvd/redis';
import { commonSlot } from '../../../cluster/databases/database-layout.ts';
import { argumentProblem, keyProblem } from '../../../database/argument-checks.ts';
import { keysOf } from '../../../database/command-traits.ts';
import { type Call, type CommandSpec, derivedCall, type Handler } from '../../../database/database.ts';
import { bytesOfReply, numberAt } from '../../../database/encoded-replies.ts';
import { replyOfError } from '../../../database/reply-errors.ts';
import { runOneThere } from '../at-coordinator.ts';
import { CROSS_SLOT_ERROR } from '../failures.ts';
import { replaceBySlot, runBySlot } from './by-slot.ts';
import { type Round, runInRound } from './joint-write.ts';

const BELOW_ROOT = failure(
  `${errorOf(CROSS_SLOT_ERROR)}; across slots, JSON.MSET takes only the path $, so send other paths with JSON.SET`,
);
const [DOLLAR, LINE_FEED] = [0x24, 0x0a];

/** `inParts` serves keys of several slots. It gets the handler for those of one slot, and may throw Refused. */
function acrossSlots(
  inParts: (call: Call, inOneSlot: Handler) => void,
): (usual: Handler, spec: CommandSpec) => Handler {
  return (usual, spec) => (call) => {
    const keys = keysOf(spec, call.args);
    if (keys.length === 0 || commonSlot(call.services, keys) !== undefined) return usual(call);
    const problem = argumentProblem(call, call.args) ?? keys.map(keyProblem).find(Boolean);
    if (problem === undefined) inParts(call, usual);
    else call.reply(problem);
  };
}

export const jsonMgetBySlot = acrossSlots((call) => {
  const [path, values] = [call.args.at(-1) as Buffer, new Array<RespValue>(call.args.length - 2)];
  let totalBytes = 0;
  const take = (reply: RespValue, positions: readonly number[]): RespValue | undefined => {
    const bytes = bytesOfReply(reply);
    let at = numberAt(bytes).end;
    for (const position of positions) {
      const start = bytes.indexOf(LINE_FEED, at) + 1;
      const length = bytes[at] === DOLLAR ? Number(bytes.toString('latin1', at + 1, start)) : -1;
      values[position] = length < 0 ? null : bytes.subarray(start, start + length);
      at = length < 0 ? start : start + length + 2;
    }
    return (totalBytes += bytes.length) > REPLY_BYTES_MAX ? replyTooLarge(REPLY_BYTES_MAX) : undefined;
  };
  const runGroup = (part: Call, keys: readonly Buffer[]): void =>
    runOneThere(part, { commands: [[...part.args, path]], keys, isReadOnly: true }, (reply) => part.reply(reply));
  runBySlot(withArguments(call, call.args.slice(0, -1)), {
    width: 1,
    isWrite: false,
    runGroup,
    take,
    result: () => values,
  });
});

/** A syntax error in any part must leave all keys unchanged. */
export const jsonMsetBySlot = acrossSlots((call) => {
  const { args, services } = call;
  if (args.length % 3 !== 1) return call.reply(wrongArity('json.mset'));
  const checkFrom = (from: number): void => {
    try {
      for (let i = from; i < args.length; i += 3) {
        if (i > from && services.scheduler.isSpent) return services.scheduler.later(() => checkFrom(i));
        parsePath(args[i + 1]);
        canonicalJson(args[i + 2] as Buffer);
      }
    } catch (error) {
      return call.reply(replyOfError(error));
    }
    if (args.some((arg, at) => at % 3 === 2 && !spells(arg, '$') && !spells(arg, '.'))) return call.reply(BELOW_ROOT);
    replaceBySlot(call, 3, OK, (part, keys, round) => replaceThere(part, part.args, keys, round));
  };
  checkFrom(1);
});

/** With NX or XX the command is all or nothing, which needs one slot. */
export const msetexBySlot = acrossSlots((call, inOneSlot) => {
  const { pairs, condition } = readManySets(call.args, call.services);
  if (condition !== undefined) return inOneSlot(call);
  const [name, options] = [call.args[0] as Buffer, call.args.slice(2 + pairs.length)];
  replaceBySlot(withArguments(call, [name, ...pairs]), 2, 1, (part, keys, round) =>
    replaceThere(part, [name, Buffer.from(String(keys.length)), ...part.args.slice(1), ...options], keys, round),
  );
});

function replaceThere(call: Call, command: readonly Buffer[], keys: readonly Buffer[], round: Round | undefined): void {
  runInRound(call, round, { commands: [command], keys, isReadOnly: false }, ([reply = null] = []) => call.reply(reply));
}

function withArguments(call: Call, args: readonly Buffer[]): Call {
  return derivedCall(call, { args, reply: (value) => call.reply(value) });
}
