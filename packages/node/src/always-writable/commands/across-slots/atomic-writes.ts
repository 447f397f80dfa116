/** MSET and DEL on several keys of one slot and keyspace: one transaction if an owner can run it, else key by key. */
import { Buffer } from 'node:buffer';
import { bytesIn, errorOf, firstsOf, type RespValue } from '@kvd/redis';
import { type Consistency, decodeRecordContext, encodeSeen, isLive, seenIn } from '@kvd/replication';
import type { Call } from '../../../database/database.ts';
import { bytesOfReply, numberAt } from '../../../database/encoded-replies.ts';
import { memoryPlan } from '../../../resources/memory-plan.ts';
import { READ_RECORDS, recordsIn, SEEN_LIVE } from '../../replica/commands/record-commands.ts';
import { orElse } from '../at-coordinator.ts';
import { clusterOf } from '../cluster-access.ts';
import { NO_COPY } from '../failures.ts';
import { areOneKey, consistencyOf, readOutline, spansDatacenters } from '../key-requests.ts';
import { type Round, runInRound, writeJointly } from './joint-write.ts';
import { type Settled, scatter } from './scatter.ts';

/** Writes one key, whose arguments start at `call.args[at]`. `settled` receives whether the key was changed. */
export type WriteOne = (
  call: Call,
  consistency: Consistency,
  at: number,
  settled: Settled<boolean>,
  round?: Round,
) => void;

/**
 * Runs MSET or DEL on keys of one slot, atomically if possible. For DEL, replies with the number of keys that were
 * changed. For MSET, any number in the reply means success.
 */
export function writeAtomically(
  call: Call,
  keys: readonly Buffer[],
  writeOne: WriteOne,
  deletesKeys: boolean,
  round?: Round,
): void {
  const { services, session, args } = call;
  const consistency = consistencyOf(call, keys[0]);
  if ('refusal' in consistency) return call.reply(consistency.refusal);
  const answer = (reply: RespValue): void =>
    call.reply(errorOf(reply) !== undefined ? reply : deletesKeys ? numberAt(bytesOfReply(reply)).value : keys.length);
  if (call.request !== undefined)
    return runInRound(call, round, { commands: [args], keys, isReadOnly: false }, ([reply = null] = []) =>
      answer(reply),
    );
  if (keys.length === 1)
    return writeOne(
      call,
      consistency,
      1,
      (hasChanged, failed) => call.reply(failed ?? Number(hasChanged === true)),
      round,
    );
  const inRound = (own: Call, ownRound?: Round): void => writeSeparately(own, consistency, keys, writeOne, ownRound);
  const needsRound = round === undefined && !deletesKeys && !areOneKey(keys);
  const separately = (): void => (needsRound ? writeJointly(call, inRound) : inRound(call, round));
  const isTooLarge = !services.memory.affords(bytesIn(args), memoryPlan(services.config).assuredWrittenBytes);
  if (isTooLarge || areOneKey(keys) || spansDatacenters(services, consistency)) return separately();
  const recover = orElse(separately, consistency.mode === 'sloppy');
  const { causal } = session;
  const madeIn = { generation: services.generation() };
  findLive(call, consistency, deletesKeys ? keys : [], (before, failed) => {
    if (before === undefined) return call.reply(failed as RespValue);
    const commands = [...before, args, ...(causal === undefined ? [] : [[READ_RECORDS, ...keys]])];
    runInRound(call, round, { commands, keys, isReadOnly: false, options: { madeIn }, recover }, (replies) => {
      const [reply, written] = (replies as RespValue[]).slice(before.length) as [RespValue, RespValue?];
      for (const [i, record] of written === undefined ? [] : recordsIn(written).entries())
        if (record) causal?.saw(clusterOf(services), madeIn.generation, keys[i] as Buffer, decodeRecordContext(record));
      answer(reply);
    });
  });
}

function writeSeparately(
  call: Call,
  consistency: Consistency,
  keys: readonly Buffer[],
  writeOne: WriteOne,
  round: Round | undefined,
): void {
  const width = (call.args.length - 1) / keys.length;
  const isNew = firstsOf();
  // Go from the last key to the first: if a key is named twice, its last value wins, as in Redis.
  const each = (i: number, settled: Settled<boolean>): void => {
    const at = call.args.length - width * (i + 1);
    if (isNew(call.args[at] as Buffer)) writeOne(call, consistency, at, settled, round);
    else settled(false);
  };
  const done = (changed: readonly (boolean | undefined)[], failed: RespValue | undefined): void =>
    call.reply(failed ?? changed.filter(Boolean).length);
  scatter(call.services.scheduler, keys.length, each, done, { bytes: bytesIn(call.args) });
}

/**
 * Reads keys from R replicas before a transaction deletes them. The coordinator may have missed a write while it was
 * unreachable, and its DEL would then find nothing. `settled` receives the commands to put at the start of the
 * transaction.
 */
export function findLive(
  call: Call,
  consistency: Consistency,
  keys: readonly Buffer[],
  settled: Settled<readonly (readonly Buffer[])[]>,
): void {
  const readOne = (i: number, done: Settled<readonly Buffer[]>): void =>
    readOutline(call, consistency, keys[i] as Buffer, (record, failed) => {
      const isThere = record !== undefined && isLive(record, call.services.nowMs());
      done(
        isThere ? [keys[i] as Buffer, Buffer.from(encodeSeen(seenIn(record)))] : [],
        failed === NO_COPY ? undefined : failed,
      );
    });
  const finish = (pairs: readonly (readonly Buffer[] | undefined)[], failed: RespValue | undefined): void => {
    if (failed !== undefined) return settled(undefined, failed);
    const live = pairs.flat() as Buffer[];
    settled(live.length === 0 ? [] : [[SEEN_LIVE, ...live]]);
  };
  scatter(call.services.scheduler, keys.length, readOne, finish, { mayRepeat: true });
}
