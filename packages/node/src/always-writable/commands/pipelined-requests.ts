/**
 * Combines the commands that wait in a slot's queue (clients/slot-queues.ts) into few requests. The first command is
 * sent together with as many of the following commands as fit into one of these kinds of request:
 *
 *   operations on one key     INCR a, INCR a, EXPIRE a 9     one `sequence`, which a fallback can coordinate too
 *   reads of records          GET {t}a, GET {t}b             one read, answered at the entry node
 *   anything else             HSET {t}a f 1, GET {t}b        one transaction at the coordinator
 *
 * The commands of a request are answered in order. If a request cannot run as a whole and has done nothing, its
 * commands start again in smaller groups.
 */

import { decides, decidesTogether, onlyMerges } from '../requests/command-classes.ts';
import { failure, type KeyOperation, type Read, type RespValue, unlessRefused } from '@kvd/redis';
import { type Consistency, type SingleOperation, sequenceResults } from '@kvd/replication';
import { argumentProblem } from '../../database/argument-checks.ts';
import { isReadOnly } from '../../database/command-traits.ts';
import {
  type CommandSpec,
  type CommandTable,
  derivedCall,
  type Grouping,
  type PipelinedCall,
} from '../../database/database.ts';
import { countedByReply } from '../../database/executor/key-lookups.ts';
import { beginGroup, gather, specOfCall } from '../../database/pipeline.ts';
import { CLIENT_HAS_GONE, replyFrom } from '../../database/reply-errors.ts';
import { failed } from '../requests/refusals.ts';
import type { WriteFailure } from '../requests/request.ts';
import { findLive } from './across-slots/atomic-writes.ts';
import type { Settled } from './across-slots/scatter.ts';
import { operationOf, withLimit } from './as-operation.ts';
import { isRejected, lacksOwner, runThere } from './at-coordinator.ts';
import { isPlainSession, readRecords } from './at-entry.ts';
import { writeFailed } from './failures.ts';
import { consistencyOf, OUTLINE, sendOperation, settleWrite } from './key-requests.ts';
import { type EncodedRecords, RecordView } from './record-view.ts';

/** The most arguments in a transaction. Most commands write no more records than they have arguments. */
const ARGUMENTS_MAX = 1000;
/**
 * The most operations in a sequence that mixes increments and expiry changes. The limit is needed because each
 * operation of such a sequence is applied separately.
 */
const WITH_DEADLINES_MAX = 64;
/**
 * This many consecutive operations on one key, or consecutive reads of records, get their own request, which costs less
 * than a transaction.
 */
const WORTH_A_REQUEST = 16;

const OVERTAKEN = failure(
  'TRYAGAIN kvd: the read has no answer, and a later write of its pipeline may have taken effect',
);

type Group = readonly PipelinedCall[];

/**
 * Sends `first` and the queued commands that can join it as one request. Returns false, and sends nothing, if `first`
 * has to run alone.
 */
export function sendPipeline(first: PipelinedCall): boolean {
  const consistency = consistencyOf(first, first.keys[0]);
  if ('refusal' in consistency) return false;
  if (!isPlainSession(first, consistency)) first.grouping = 'key';
  const transaction = gatherTransaction(first, consistency);
  const least = Math.max(2, Math.min(transaction.length, WORTH_A_REQUEST));
  const operations = gatherOperations(first);
  const mayRead = (call: PipelinedCall): boolean =>
    isRecordRead(call) && (first.grouping === 'slot' || hasSameKey(call, first));
  const reads = operations.length >= least ? [] : gather(first, mayRead);
  if (operations.length >= least) sendSequence(beginGroup(first, operations.length, noteHot), operations, consistency);
  else if (reads.length >= least) sendReads(beginGroup(first, reads.length, noteHot));
  else if (transaction.length > 1) sendTransaction(beginGroup(first, transaction.length, noteHot), consistency);
  else return false;
  return true;
}

function noteHot({ services, slot, keys }: PipelinedCall): void {
  services.hot.note(services.database, slot as number, keys[0] as Buffer);
}

function gatherOperations(first: PipelinedCall): readonly SingleOperation[] {
  const operations: SingleOperation[] = [];
  let [hasAddition, hasOther, hasDeadline] = [false, false, false];
  gather(first, (call) => {
    const command = hasSameKey(call, first) ? specOfCall(call).operation : undefined;
    const operation = command && unlessRefused(() => operationOf(call, command));
    if (operation === undefined) return false;
    if (operation.type === 'expire') hasDeadline = true;
    else if (operation.type === 'add' || operation.type === 'add-float') hasAddition = true;
    else hasOther = true;
    // Do not mix increments with writes of a value. A sequence has only one dot, which cannot identify both.
    if (hasAddition && (hasOther || (hasDeadline && operations.length >= WITH_DEADLINES_MAX))) return false;
    return operations.push(operation) > 0;
  });
  return operations;
}

function gatherTransaction(first: PipelinedCall, { r, w }: Consistency): Group {
  let count = 0;
  return gather(first, (call) => {
    for (const args of commandsOf(call)) count += argumentProblem(call, args) === undefined ? args.length : Infinity;
    if (count > ARGUMENTS_MAX) return false;
    if (first.grouping === 'key') return hasSameKey(call, first) && !isRead(call) && !needsNoOwner(call);
    // Mix reads and writes only if R ≤ W. A read in a transaction with writes relies on the W replicas that the writes
    // reach.
    return r <= w || isRead(call) === isRead(first);
  });
}

/** Puts the commands back into their queue, to start again in smaller groups. */
function regroup(group: Group, grouping: Grouping): void {
  const first = group[0] as PipelinedCall;
  if (first.session.isClientGone) {
    for (const call of group) call.reply(call.failure ?? CLIENT_HAS_GONE);
    return;
  }
  for (const call of group) [call.stage, call.grouping] = ['waiting', grouping];
  first.restart();
}

function sendSequence(group: Group, operations: readonly SingleOperation[], consistency: Consistency): void {
  const first = group[0] as PipelinedCall;
  const key = first.keys[0] as Buffer;
  sendOperation(first, key, { type: 'sequence', operations }, consistency, (outcome) => {
    const maySucceedAlone =
      outcome.status !== 'ok' &&
      lacksOwner(outcome) &&
      operations.some((each) => isPlainMerge(first.services.commandTable, each)) &&
      !operations.every((each) => isPlainMerge(first.services.commandTable, each));
    if (outcome.status !== 'ok' && (isRejected(outcome) || maySucceedAlone)) return regroup(group, 'none');
    const error = settleWrite(first, key, consistency, outcome);
    const results = outcome.status === 'ok' ? sequenceResults(outcome.result) : [];
    for (const [i, call] of group.entries()) {
      const [result, command] = [results[i], specOfCall(call).operation as KeyOperation];
      if (result === undefined) call.reply(error as RespValue);
      else {
        const reply =
          'rejected' in result
            ? withLimit(call, failed('rejected', result.rejected))
            : command.reply(result, call.args);
        call.reply(countedByReply(call, specOfCall(call).lookups, reply));
      }
    }
  });
}

/** Returns whether a fallback accepts the operation, even without a copy of the key. */
function isPlainMerge(table: CommandTable, operation: SingleOperation): boolean {
  return !decides(table, operation) && operation.type !== 'expire';
}

function sendReads(group: Group): void {
  const first = group[0] as PipelinedCall;
  const keys = group.map((call) => call.keys[0] as Buffer);
  const settled: Settled<EncodedRecords> = (records, failed) => {
    const view = new RecordView(first, records, keys);
    const replies = group.map((call) => {
      view.call = call;
      return failed ?? replyFrom(view, specOfCall(call).read as Read, call.args);
    });
    if (!view.isUnsure) view.countLookups();
    if (view.isUnsure && first.grouping === 'slot') return sendTransaction(group);
    if (view.isUnsure) return regroup(group, 'none');
    for (const [i, call] of group.entries()) call.reply(replies[i] as RespValue);
  };
  const options = group.every((call) => specOfCall(call).needsNoValue) ? OUTLINE : undefined;
  readRecords(first, { keys, options }, settled, () => regroup(group, 'key'));
}

/**
 * Sends a group of commands to their coordinator as one transaction. `consistency` is needed only if the group deletes
 * keys.
 */
function sendTransaction(group: Group, consistency?: Consistency): void {
  const first = group[0] as PipelinedCall;
  const smaller = first.grouping === 'slot' ? 'key' : 'none';
  const lastWrite = group.findLast((call) => !isRead(call));
  const recover = (failure: WriteFailure): boolean => {
    const maySucceed =
      isRejected(failure) || (lacksOwner(failure) && (group.some(needsNoOwner) || hasMergesAndOthers(group)));
    if (!maySucceed && (lastWrite === undefined || !group.some(isRead))) return false;
    // Retry the reads of the failed group, because reads may succeed where writes fail. If the writes may have
    // happened, fail each read that precedes a write, because a retry could see that later write.
    for (const call of maySucceed ? [] : group) {
      if (!isRead(call)) call.failure = writeFailed(failure, first.services);
      else if (failure.status === 'indeterminate') call.failure = OVERTAKEN;
      if (call === lastWrite) break;
    }
    regroup(group, smaller);
    return true;
  };
  const replyToAll = (failed: RespValue): void => {
    for (const call of group) call.reply(failed);
  };
  const deleted = group.flatMap((call) => (deletesKeys(specOfCall(call)) ? call.keys : []));
  findLive(first, consistency as Consistency, deleted, (before) => {
    if (before === undefined) return regroup(group, smaller);
    const commands = [...before, ...group.flatMap(commandsOf)];
    const options = { decides: group.some((call) => specOfCall(call).queued !== undefined && isDeciding(call)) };
    // Use the keys of the last write as the request's keys, because a later WAIT asks about that write.
    const keys = (lastWrite ?? first).keys;
    const request = { commands, keys, isReadOnly: lastWrite === undefined, isPipelined: true, recover, options };
    runThere(derivedCall(first, { reply: replyToAll }), request, (replies = []) => {
      let next = before.length;
      for (const call of group) {
        const { queued } = specOfCall(call);
        call.reply(
          queued === undefined ? (replies[next++] as RespValue) : replies.slice(next, (next += queued.length)),
        );
      }
    });
  });
}

function commandsOf(call: PipelinedCall): readonly (readonly Buffer[])[] {
  return specOfCall(call).queued ?? [call.args];
}

function isDeciding(call: PipelinedCall): boolean {
  return !isRead(call) && decidesTogether(call.services.commandTable, commandsOf(call));
}

/**
 * Returns whether splitting the group may let some commands succeed. Commands that do not decide may succeed without
 * those that do, and commands that only merge need no owner.
 */
function hasMergesAndOthers(group: Group): boolean {
  const merges = (call: PipelinedCall): boolean =>
    commandsOf(call).every((command) => onlyMerges(call.services.commandTable, command));
  return [isDeciding, merges].some((test) => group.some(test) && !group.every(test));
}

function isRead(call: PipelinedCall): boolean {
  return isReadOnly(specOfCall(call));
}

function isRecordRead(call: PipelinedCall): boolean {
  return specOfCall(call).local === true && call.keys.length === 1;
}

/**
 * Returns whether fallbacks can serve the command if it is sent alone. They can for commands on strings or entire keys.
 */
function needsNoOwner(call: PipelinedCall): boolean {
  const spec = specOfCall(call);
  return spec.operation !== undefined || spec.local === true || deletesKeys(spec) || spec.name === 'mset';
}

/** Whether the command is DEL or UNLINK. These commands must also delete a value that only other replicas hold. */
function deletesKeys({ name }: CommandSpec): boolean {
  return name === 'del' || name === 'unlink';
}

function hasSameKey({ keys }: PipelinedCall, first: PipelinedCall): boolean {
  return keys.length === 1 && (keys[0] as Buffer).equals(first.keys[0] as Buffer);
}
