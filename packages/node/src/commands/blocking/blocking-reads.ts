/** XREAD and XREADGROUP with BLOCK. */
import { Buffer } from 'node:buffer';
import { isSign, keysOfStreamRead, NO_ARRAY, optionName, parseStreamRead, type Run, xread } from '@kvd/redis';
import { type Attempt, isReadOnly, type Wait } from '../../database/command-traits.ts';
import type { CommandSpec } from '../../database/database.ts';
import { bulkStrings, bytesOfReply, numberAt } from '../../database/encoded-replies.ts';
import { LAST_IDS } from '../../database/executor/internal-commands.ts';

const PTTL = Buffer.from('PTTL');

function mayBlock(args: readonly Buffer[]): boolean {
  const isNamed = args.some((each) => optionName(each) === 'BLOCK');
  return isNamed && keysOfStreamRead(args).length > 0 && parseStreamRead(args).blockMs !== undefined;
}

/** As in Redis, XREAD keeps waiting when its key is no stream any more, and XREADGROUP does not. */
const runAgain: Run = (transaction, args) => {
  const { keys, firstIdAt, member } = parseStreamRead(args);
  const isRead = keys.map((key) => member !== undefined || transaction.typeOf(key) === 'stream');
  if (!isRead.includes(true)) return NO_ARRAY;
  const firstKeyAt = firstIdAt - keys.length;
  const narrowed = args.filter((_, i) => i < firstKeyAt || isRead[(i - firstKeyAt) % keys.length]);
  return xread(transaction, narrowed, true);
};

/** No write signals that a key has expired, so the client tries again when the key's TTL ends. */
function untilExpiry(key: Buffer): NonNullable<Attempt['beside']> {
  return {
    args: [PTTL, key],
    took: (reply) => {
      const ttlMs = numberAt(bytesOfReply(reply)).value;
      return ttlMs >= 0 ? ttlMs + 1 : undefined;
    },
  };
}

function waitOf(spec: CommandSpec, args: readonly Buffer[]): Wait {
  const { blockMs = 0, keys, firstIdAt, member } = parseStreamRead(args);
  let ids = args.slice(firstIdAt);
  // `$` stands for the last ID at the moment of the first attempt.
  const beside: Attempt['beside'] = {
    args: [LAST_IDS, ...keys],
    took: (reply) => {
      const last = bulkStrings(bytesOfReply(reply));
      ids = ids.map((id, i) => (isSign(id, '$') ? Buffer.from(last[i] as Buffer) : id));
      return undefined;
    },
  };
  return {
    timeoutMs: blockMs,
    keys,
    queue: member && `group ${member.group.toString('latin1')}`,
    isReadOnly: isReadOnly(spec),
    endsWithKey: member !== undefined,
    first: [{ args, keys, ...(ids.some((id) => isSign(id, '$')) && member === undefined && { beside }) }],
    againOnAll: () => args.slice(0, firstIdAt).concat(ids),
    again: (key) => {
      const id = ids[keys.indexOf(key)] as Buffer;
      return {
        args: [...args.slice(0, firstIdAt - keys.length), key, id],
        keys: [key],
        ...(member && { beside: untilExpiry(key) }),
      };
    },
  };
}

/** Lets the command wait if it has BLOCK. */
export function blockingRead(spec: CommandSpec): CommandSpec {
  return { ...spec, mayBlock, runAgain, waitOf: (args) => waitOf(spec, args) };
}
