/**
 * Commands that read several collections and combine them. Keys of one slot are read in one transaction at its
 * coordinator. Keys of different slots are each read at their own.
 */
import type { Buffer } from 'node:buffer';
import { REPLY_BYTES_MAX } from '../../resp/limits.ts';
import {
  collectPieces,
  errorOf,
  isFailure,
  isInPieces,
  type RespValue,
  TOO_LARGE_TO_COLLECT,
} from '../../resp/value.ts';
import { LongRead } from '../../shard/long-read.ts';
import { GATHERED_MAX, Refused, TOO_MANY_TO_GATHER } from '../../shard/transaction-limits.ts';
import type { Run } from '../../shard/transaction.ts';
import { REST_LOST } from './reply-pieces.ts';
import { isRejected, runThere } from './at-coordinator.ts';
import { type Call, type CommandSpec, commonSlot, derivedCall, type Handler } from '../command-spec.ts';
import { resolve } from '../command-table.ts';
import { bulkStrings, bytesOfReply, numberAt } from '../common/encoded-replies.ts';
import { optionName } from '../common/expiry-options.ts';
import { readInt64 } from '../../resp/decimal.ts';
import { scatter } from '../common/scatter.ts';
import { SYNTAX } from '../common/refusals.ts';
import type { WriteFailure } from '../common/reply-errors.ts';

/** The keys that follow their count, which is at `at`. The command itself reports an invalid count. */
export function numberedKeys(args: readonly Buffer[], at: number): readonly Buffer[] {
  const count = readInt64(args[at] as Buffer);
  const isGood = count !== undefined && count >= 1n && count <= args.length - at - 1;
  return isGood ? args.slice(at + 1, at + 1 + Number(count)) : [];
}

/**
 * The first key, and the key after STORE. The options begin at `from`. `words`: the number of arguments of each option
 * that has any.
 */
export function keysWithStore(
  args: readonly Buffer[],
  from: number,
  words: Readonly<Record<string, number>>,
): readonly Buffer[] {
  let store: Buffer | undefined;
  for (let i = from; i < args.length; i++) {
    const option = optionName(args[i] as Buffer);
    const count = words[option] ?? 0;
    if (count > 0 && option.startsWith('STORE')) store = args[i + 1] ?? store;
    i += count;
  }
  return store === undefined ? [args[1] as Buffer] : [args[1] as Buffer, store];
}

/** Throws Refused where the number of keys makes no sense. */
export function checkNumber(args: readonly Buffer[], at: number, tooMany = SYNTAX): void {
  const count = readInt64(args[at] as Buffer);
  if (count === undefined || count < 1n) throw new Refused('ERR numkeys should be greater than 0');
  if (count > args.length - at - 1) throw new Refused(tooMany);
}

/** `read`: the command that reads one key, and answers with bulk strings. `tell` combines the answers. */
export function overKeys(
  read: (key: Buffer) => readonly Buffer[],
  keys: (args: readonly Buffer[]) => readonly Buffer[],
  tell: (found: readonly (readonly Buffer[])[], args: readonly Buffer[]) => RespValue,
): Pick<CommandSpec, 'handler' | 'run'> {
  const run: Run = (transaction, args) => {
    const found = keys(args).map((key) => {
      const words = read(key);
      const { run: command } = resolve(words).spec as Required<Pick<CommandSpec, 'run'>>;
      const reply = command(transaction, words);
      return (reply instanceof LongRead ? transaction.gather(reply.all()) : itemsOf(reply)) as readonly Buffer[];
    });
    return tell(found, args);
  };
  return {
    run,
    handler: inOneSlotOr(keys, (call) => {
      const { args } = call;
      const all = keys(args);
      const room = { items: GATHERED_MAX, bytes: REPLY_BYTES_MAX };
      scatter<readonly Buffer[]>(
        call.services.budget,
        all.length,
        (i, settled) => readThere(call, read(all[i] as Buffer), room, settled),
        (found, failed) => call.reply(failed ?? tell(found as readonly (readonly Buffer[])[], args)),
      );
    }),
  };
}

/**
 * A handler that runs a read of keys in one slot at its coordinator, so that it sees one moment. `separately` serves
 * keys of several slots, and collections that are too large to combine in one turn.
 */
export function inOneSlotOr(keysIn: (args: readonly Buffer[]) => readonly Buffer[], separately: Handler): Handler {
  return (call) => {
    const keys = keysIn(call.args);
    if (keys.length < 2 || commonSlot(keys) === undefined) return separately(call);
    const recover = (failure: WriteFailure): boolean => {
      if (isRejected(failure)) separately(call);
      return isRejected(failure);
    };
    const request = { commands: [call.args], keys, isReadOnly: true, isPipelined: true, recover };
    runThere(call, request, (replies) => call.reply(replies?.[0] as RespValue));
  };
}

function itemsOf(reply: ReturnType<Run>): unknown {
  return typeof reply === 'object' && reply !== null && 'kind' in reply && reply.kind === 'set' ? reply.items : reply;
}

/** `room`: what all keys of the command may still take together. */
function readThere(
  call: Call,
  args: readonly Buffer[],
  room: { items: number; bytes: number },
  done: (found: readonly Buffer[] | undefined, failed?: RespValue) => void,
): void {
  const reply = (failed: RespValue): void => done(undefined, failed);
  const asked = derivedCall(call, { args, reply });
  const what = {
    commands: [args],
    keys: [args[1] as Buffer],
    isReadOnly: true,
    protocol: 2,
    takesPieces: true,
  } as const;
  runThere(asked, what, (replies) => {
    const value = replies?.[0] as RespValue;
    if (errorOf(value) !== undefined) return reply(value);
    const source = bytesOfReply(value);
    room.items -= numberAt(source).value;
    if (room.items < 0) {
      if (isInPieces(value)) value.rest.drop();
      return reply({ kind: 'error', text: TOO_MANY_TO_GATHER });
    }
    if (!isInPieces(value)) {
      room.bytes -= source.length;
      return room.bytes < 0 ? reply(TOO_LARGE_TO_COLLECT) : done(bulkStrings(source));
    }
    const collected = (whole: RespValue | undefined): void => {
      if (whole === undefined || isFailure(whole)) return reply(whole ?? REST_LOST);
      done(bulkStrings(bytesOfReply(whole)));
    };
    collectPieces(value, collected, room);
  });
}
