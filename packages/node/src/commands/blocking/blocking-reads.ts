/** XREAD and XREADGROUP with BLOCK. */
import { Buffer } from 'node:buffer';
import { NO_ARRAY } from '../../resp/value.ts';
import { Refused } from '../../shard/transaction-limits.ts';
import type { Run } from '../../shard/transaction.ts';
import { type CommandSpec, type Handler, isReadOnly } from '../command-spec.ts';
import { optionName } from '../common/arguments.ts';
import { bulkStrings, bytesOfReply } from '../common/encoded-replies.ts';
import { LAST_IDS } from '../execution/internal-commands.ts';
import { findGroup } from '../streams/group.ts';
import { isSign } from '../streams/ids.ts';
import { keysOfStreamRead, parseStreamRead, xread } from '../streams/reads.ts';
import { Stream } from '../streams/stream.ts';
import { type Attempt, BlockedCommand, type Wait } from './blocked-command.ts';

const KEY_GONE = 'UNBLOCKED the stream key no longer exists';
const GROUP_GONE = 'NOGROUP the consumer group this client was blocked on no longer exists';

function mayBlock(args: readonly Buffer[]): boolean {
  const isNamed = args.some((each) => optionName(each) === 'BLOCK');
  return isNamed && keysOfStreamRead(args).length > 0 && parseStreamRead(args).blockMs !== undefined;
}

/** As in Redis, XREAD keeps waiting when its key is no stream any more, and XREADGROUP does not. */
const runAgain: Run = (transaction, args) => {
  const { keys, member } = parseStreamRead(args);
  const key = keys[0] as Buffer;
  const isStream = transaction.typeOf(key) === 'stream';
  if (member === undefined) return isStream ? xread(transaction, args) : NO_ARRAY;
  if (!isStream) throw new Refused(KEY_GONE);
  if (findGroup(new Stream(transaction, key), member.group) === undefined) throw new Refused(GROUP_GONE);
  return xread(transaction, args);
};

function waitOf(spec: CommandSpec, args: readonly Buffer[]): Wait {
  const { blockMs = 0, keys, firstIdAt, member } = parseStreamRead(args);
  let ids = args.slice(firstIdAt);
  // `$` stands for the last ID at the moment of the first attempt.
  const beside: Attempt['beside'] = {
    args: [LAST_IDS, ...keys],
    took: (reply) => {
      const last = bulkStrings(bytesOfReply(reply));
      ids = ids.map((id, i) => (isSign(id, '$') ? Buffer.from(last[i] as Buffer) : id));
    },
  };
  return {
    timeoutMs: blockMs,
    keys,
    queue: member && `group ${member.group.toString('latin1')}`,
    isReadOnly: isReadOnly(spec),
    endsWithKey: member !== undefined,
    first: [{ args, keys, ...(ids.some((id) => isSign(id, '$')) && member === undefined && { beside }) }],
    again: (key) => {
      const id = ids[keys.indexOf(key)] as Buffer;
      return { args: [...args.slice(0, firstIdAt - keys.length), key, id], keys: [key] };
    },
  };
}

/** Lets the command wait if it has BLOCK. */
export function blockingRead(spec: CommandSpec): CommandSpec {
  const handler: Handler = (call) =>
    mayBlock(call.args) ? new BlockedCommand(call, waitOf(spec, call.args)).start() : spec.handler?.(call);
  return { ...spec, mayBlock, runAgain, handler };
}
