/**
 * Commands that read several collections and combine them. Keys of one slot are read in one transaction at its
 * coordinator. Keys of different slots are each read at their own.
 */
import { Buffer } from 'node:buffer';
import {
  collectPieces,
  errorOf,
  isFailure,
  isInPieces,
  REPLY_BYTES_MAX,
  type RespValue,
  TOO_LARGE_TO_COLLECT,
} from '@kvd/redis';
import { commonSlot } from '../../../cluster/databases/database-layout.ts';
import type { Call, Handler } from '../../../database/database.ts';
import { bulkStrings, bytesOfReply, numberAt } from '../../../database/encoded-replies.ts';
import { overLimit } from '../../../resources/error-reply.ts';
import { GATHERED_MAX, TOO_MANY_TO_GATHER } from '../../replica/transactions/transaction-limits.ts';
import { orElse, runOneThere, runThere } from '../at-coordinator.ts';
import { REST_LOST } from '../reply-pieces.ts';
import { type Settled, scatter } from './scatter.ts';

/** The keys of a command that takes nothing else. */
export const allKeys = (args: readonly Buffer[]): readonly Buffer[] => args.slice(1);

/** For a command whose arguments are all keys. `read` names the command that reads one key as bulk strings. */
export function overKeys(read: string, combine: (found: readonly (readonly Buffer[])[]) => RespValue): Handler {
  const name = Buffer.from(read);
  const separately: Handler = (call) => {
    const capacity = { items: GATHERED_MAX, bytes: REPLY_BYTES_MAX };
    scatter<readonly Buffer[]>(
      call.services.scheduler,
      call.args.length - 1,
      (i, settled) => readThere(call, [name, call.args[i + 1] as Buffer], capacity, settled),
      (found, failed) => call.reply(failed ?? combine(found as readonly (readonly Buffer[])[])),
    );
  };
  return inOneSlotOr(allKeys, separately);
}

/**
 * A handler that runs a read of keys in one slot at its coordinator, so that it sees one moment. `separately` serves
 * keys of several slots, and collections that are too large to combine in one turn.
 */
export function inOneSlotOr(keysIn: (args: readonly Buffer[]) => readonly Buffer[], separately: Handler): Handler {
  return (call) => {
    const keys = keysIn(call.args);
    if (keys.length < 2 || commonSlot(call.services, keys) === undefined) return separately(call);
    const recover = orElse(() => separately(call), false);
    const request = { commands: [call.args], keys, isReadOnly: true, isPipelined: true, recover };
    runThere(call, request, (replies) => call.reply(replies?.[0] as RespValue));
  };
}

/** `capacity`: what all keys of the command may still take together. */
function readThere(
  call: Call,
  args: readonly Buffer[],
  capacity: { items: number; bytes: number },
  done: Settled<readonly Buffer[]>,
): void {
  const reply = (failed: RespValue): void => done(undefined, failed);
  const request = { commands: [args], keys: [args[1] as Buffer], isReadOnly: true, takesPieces: true };
  runOneThere(call, { ...request, protocol: 2 }, (value) => {
    if (errorOf(value) !== undefined) return reply(value);
    const source = bytesOfReply(value);
    capacity.items -= numberAt(source).value;
    if (capacity.items < 0) {
      if (isInPieces(value)) value.rest.drop();
      return reply(overLimit(TOO_MANY_TO_GATHER));
    }
    if (!isInPieces(value)) {
      capacity.bytes -= source.length;
      return capacity.bytes < 0 ? reply(TOO_LARGE_TO_COLLECT) : done(bulkStrings(source));
    }
    const collected = (whole: RespValue | undefined): void => {
      if (whole === undefined || isFailure(whole)) return reply(whole ?? REST_LOST);
      done(bulkStrings(bytesOfReply(whole)));
    };
    collectPieces(value, collected, capacity);
  });
}
