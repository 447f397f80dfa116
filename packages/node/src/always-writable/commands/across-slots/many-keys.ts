/** How MGET, MSET, DEL and EXISTS reach keys in any slots (by-slot.ts). */
import { exists, mget, OK, REPLY_BYTES_MAX, type RespValue, replyTooLarge, wrongArity } from '@kvd/redis';
import { encodeSeen, isLive, seenIn } from '@kvd/replication';
import { keyProblem } from '../../../database/argument-checks.ts';
import type { Call } from '../../../database/database.ts';
import { blindPut } from '../../../database/executor/key-operations.ts';
import { replyOfError } from '../../../database/reply-errors.ts';
import { DELETE_HELD } from '../../replica/transactions/touched-record.ts';
import { readAtEntry } from '../at-entry.ts';
import { consistencyOf, OUTLINE, operate, readBytes, readOutline, sizeProblem } from '../key-requests.ts';
import { RecordView } from '../record-view.ts';
import { type WriteOne, writeAtomically } from './atomic-writes.ts';
import { GatheredValues } from './gathered-values.ts';
import { type BySlot, replaceBySlot, runBySlot, summed } from './by-slot.ts';

export function mgetBySlot(call: Call): void {
  const values = new Array<RespValue>(call.args.length - 1);
  const gathered = new GatheredValues(call.services.memory, values.length);
  const takeValue = (value: Uint8Array | null, position: number): RespValue | undefined => {
    values[position] = value;
    gathered.count++;
    gathered.bytes += value?.length ?? 0;
    return gathered.bytes > REPLY_BYTES_MAX ? replyTooLarge(REPLY_BYTES_MAX) : undefined;
  };
  const take = (reply: RespValue, positions: readonly number[]): RespValue | undefined =>
    (reply as (Uint8Array | null)[]).map((value, i) => takeValue(value, positions[i] as number)).at(-1);
  const runGroup = (group: Call, keys: readonly Buffer[]): void => readAtEntry(group, mget, keys);
  const runKey: BySlot['runKey'] = (position, settled) => {
    const key = call.args[1 + position] as Buffer;
    const consistency = consistencyOf(call, key);
    if ('refusal' in consistency) return settled(false, consistency.refusal);
    readBytes(call, consistency, key, (record, failed) => settled(false, failed ?? takeRecord(record, key, position)));
  };
  const takeRecord = (record: Uint8Array | undefined, key: Buffer, position: number): RespValue | undefined => {
    try {
      const view = new RecordView(call, record);
      const value = view.peek(key) ?? null;
      view.countLookups();
      return takeValue(value, position);
    } catch (error) {
      return replyOfError(error);
    }
  };
  runBySlot(call, { width: 1, isWrite: false, runGroup, runKey, take, result: () => values, gathered });
}

const setOne: WriteOne = (call, consistency, at, settled, round) => {
  const put = blindPut(call.args[at + 1] as Buffer);
  operate(
    call,
    consistency,
    call.args[at] as Buffer,
    round ? { ...put, joint: round.joint } : put,
    (outcome, failed) => {
      round?.meet(outcome?.result.value);
      settled(outcome !== undefined, failed);
    },
  );
};

export function msetBySlot(call: Call): void {
  const { args } = call;
  let problem = args.length % 2 === 0 ? wrongArity('mset') : undefined;
  for (let i = 1; i < args.length; i += 2) problem ??= sizeProblem(call, args[i] as Buffer, args[i + 1] as Buffer);
  if (problem !== undefined) return call.reply(problem);
  replaceBySlot(call, 2, OK, (group, keys, round) => writeAtomically(group, keys, setOne, false, round));
}

/**
 * If the coordinator finds nothing, R replicas are read before the client is answered. So a value that was written
 * while the coordinator was unreachable is deleted too, with the context that was read.
 */
const deleteOne: WriteOne = (call, consistency, at, settled) => {
  const key = call.args[at] as Buffer;
  operate(call, consistency, key, DELETE_HELD, (outcome, failed) => {
    if (outcome === undefined || outcome.result.applied) return settled(outcome !== undefined, failed);
    readOutline(call, consistency, key, (record, unread) => {
      if (record === undefined || !isLive(record, call.services.nowMs())) return settled(false, unread);
      const seen = { ...DELETE_HELD, supersedes: encodeSeen(seenIn(record)) };
      operate(call, consistency, key, seen, (again, unwritten) => settled(again?.result.applied, unwritten));
    });
  });
};

export function delBySlot(call: Call): void {
  let problem: RespValue | undefined;
  for (let i = 1; i < call.args.length; i++) problem ??= keyProblem(call.args[i] as Buffer);
  if (problem !== undefined) return call.reply(problem);
  const runGroup = (group: Call, keys: readonly Buffer[]): void => writeAtomically(group, keys, deleteOne, true);
  runBySlot(call, { width: 1, isWrite: true, runGroup, ...summed() });
}

export function existsBySlot(call: Call): void {
  const runGroup = (group: Call, keys: readonly Buffer[]): void => readAtEntry(group, exists, keys, OUTLINE);
  runBySlot(call, { width: 1, isWrite: false, runGroup, ...summed() });
}
