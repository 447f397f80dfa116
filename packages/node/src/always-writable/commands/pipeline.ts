/**
 * Sends the commands that wait in a slot's queue (clients/slot-queues.ts) as few requests. The first one leaves together
 * with as many of those behind it as fit into one of these:
 *
 *   operations on one key     INCR a, INCR a, EXPIRE a 9     one `sequence`, which a fallback can coordinate too
 *   reads of records          GET {t}a, GET {t}b             one read, answered at the entry node
 *   anything else             HSET {t}a f 1, GET {t}b        one transaction at the coordinator
 *
 * The commands of a request are answered in order. If a request cannot run as a whole and has done nothing, its
 * commands start again in smaller groups.
 */
import { type Consistency, sequenceResults, type SingleOperation } from '@kvd/replication';
import { failure, type KeyOperation, type Read, type RespValue, unlessRefused } from '@kvd/redis';
import { slotOf } from '@kvd/ring';
import { isConsistent, shardOfKey, shardsOf, slotIn } from '../../cluster/keyspaces/database-layout.ts';
import { consistencyOf, keyProblem, sendWrite, settleWrite, OUTLINE } from './key-requests.ts';
import { type Resolved, run } from '../../database/command-table.ts';
import { type Call, type CommandSpec, derivedCall, isReadOnly } from '../../database/command-spec.ts';
import { type ClientTransaction, problemOf, runInOrder, transactionOf } from '../../consistent/commands/requests.ts';
import { countedByReply } from '../../database/executor/key-lookups.ts';
import { operationOf, withLimit } from './as-operation.ts';
import type { Settled } from './across-slots/scatter.ts';
import { type EncodedRecords, RecordView } from './record-view.ts';
import { CLIENT_GONE, readFailed, replyFrom, writeFailed, type WriteFailure } from '../../database/reply-errors.ts';
import { isLarge } from '../../sessions/large-requests.ts';
import { findLive } from './across-slots/atomic-writes.ts';
import { isPlainSession, readRecords } from './at-entry.ts';
import { argumentProblem, isRejected, lacksOwner, runThere } from './at-coordinator.ts';
import { isPublish } from '../../database/messages/publish.ts';
import { isScript } from '../../database/scripts/shipping.ts';

/** The most commands in one request. This many run within the 5 ms that a turn may take. */
const COMMANDS_MAX = 500;
const BYTES_MAX = 1024 * 1024;
/** The most arguments in a transaction. Most commands write no more records than they have arguments. */
const ARGUMENTS_MAX = 1000;
/** The limit for a sequence that mixes additions and deadlines, because each of them is applied separately. */
const WITH_DEADLINES_MAX = 64;
/** This many commands of the first two kinds are worth a request of their own: they cost less there. */
const WORTH_A_REQUEST = 16;

const OVERTAKEN = failure(
  'TRYAGAIN kvd: the read has no answer, and a later write of its pipeline may have taken effect',
);

/** Which neighbours a command may share a request with. */
export type Grouping = 'slot' | 'key' | 'none';

/** `postponed`: it waits for memory for its reply. `overtaken`: it runs, but an earlier read of its request is postponed. */
export type Stage = 'waiting' | 'running' | 'overtaken' | 'postponed';

export interface PipelinedCall extends Call {
  readonly resolved: Resolved;
  readonly keys: readonly Buffer[];
  /** The slot of all its keys; undefined if they are in several. */
  readonly slot: number | undefined;
  readonly requestBytes: number;
  /** The next command in its queue. */
  readonly next: PipelinedCall | undefined;
  stage: Stage;
  /** Whether it may run again if there is no memory for its reply. */
  isRepeatable: boolean;
  grouping: Grouping;
  /** If set, the command has already failed, and gets this reply when its turn comes. */
  failure: RespValue | undefined;
  /** Starts it again. It must be the first of its queue. */
  restart(): void;
}

type Group = readonly PipelinedCall[];

/** Runs the first command of a queue, and those that can share its request. */
export function runPipeline(first: PipelinedCall): void {
  const hasLeader = isConsistent(first.services);
  if (hasLeader) noteConsistent(first);
  if (first.next === undefined || first.grouping === 'none' || !mayShare(first, first)) run(first.resolved, first);
  else if (hasLeader) sendToLeader(first);
  else sendToReplicas(first);
}

function sendToReplicas(first: PipelinedCall): void {
  const consistency = consistencyOf(first, first.keys[0]);
  if ('refusal' in consistency) return run(first.resolved, first);
  if (!isPlainSession(first, consistency)) first.grouping = 'key';
  const transaction = gatherTransaction(first, consistency);
  const least = Math.max(2, Math.min(transaction.length, WORTH_A_REQUEST));
  const operations = gatherOperations(first);
  if (operations.length >= least) return sendSequence(begin(first, operations.length), operations, consistency);
  const reads = gather(first, (call) => isRecordRead(call) && (first.grouping === 'slot' || hasSameKey(call, first)));
  if (reads.length >= least) return sendReads(begin(first, reads.length));
  if (transaction.length > 1) return sendTransaction(begin(first, transaction.length), consistency);
  run(first.resolved, first);
}

/** In a consistent database, each command is a transaction of its own within the request. */
function sendToLeader(first: PipelinedCall): void {
  const transactions: ClientTransaction[] = [];
  const shards = shardsOf(first.services.generation());
  gather(first, (call) => {
    const spec = specOf(call);
    const transaction = transactionOf(call, spec);
    // This saves looking for the key again.
    if (shards > 1 && spec.queued === undefined && !isPublish(spec))
      transaction.shard = shardOfKey(call.keys[0] as Buffer, shards);
    return problemOf(transaction) === undefined && transactions.push(transaction) > 0;
  });
  if (transactions.length === 0) return run(first.resolved, first);
  begin(first, transactions.length);
  runInOrder(transactions);
}

/** For KVD.HOT. Requests to a leader do not pass the coordinator, which notes all others. */
function noteConsistent(call: PipelinedCall): void {
  const { services } = call;
  const key = call.slot !== undefined && services.hot.takesSample() ? call.keys[0] : undefined;
  if (key === undefined) return;
  const [{ database, hot }, shards] = [services, shardsOf(services.generation())];
  hot.count(database, shards === 1 ? slotIn(services, key) : slotOf(key), key);
  if (shards > 1) hot.countShard({ database, shard: shardOfKey(key, shards), shards });
}

function mayShare(call: PipelinedCall, first: PipelinedCall): boolean {
  const { spec } = call.resolved;
  if (call.slot === undefined || call.failure !== undefined) return false;
  if ((spec?.run ?? spec?.queued) === undefined && !isScript(call.args)) return false;
  if (call.slot !== first.slot || call.services !== first.services || call.protocol !== first.protocol) return false;
  // Large writes take turns among all clients, and only the first command has waited for one.
  if (isLarge(call.requestBytes) && !isLarge(first.requestBytes)) return false;
  const keyspace = first.services.keyspaceOf(first.keys[0]);
  return call.keys.every((key) => keyProblem(key) === undefined && call.services.keyspaceOf(key) === keyspace);
}

/** The commands from `first` on, for as long as they fit. */
function gather(first: PipelinedCall, fits: (call: PipelinedCall) => boolean): Group {
  const group: PipelinedCall[] = [];
  let bytes = 0;
  for (
    let call: PipelinedCall | undefined = first;
    call !== undefined && group.length < COMMANDS_MAX;
    call = call.next
  ) {
    bytes += call.requestBytes;
    if (bytes > BYTES_MAX || !mayShare(call, first) || !fits(call)) break;
    group.push(call);
  }
  return group;
}

function gatherOperations(first: PipelinedCall): readonly SingleOperation[] {
  const operations: SingleOperation[] = [];
  let [hasAddition, hasOther, hasDeadline] = [false, false, false];
  gather(first, (call) => {
    const command = hasSameKey(call, first) ? specOf(call).operation : undefined;
    const operation = command && unlessRefused(() => operationOf(call, command));
    if (operation === undefined) return false;
    if (operation.type === 'expire') hasDeadline = true;
    else if (operation.type === 'add' || operation.type === 'add-float') hasAddition = true;
    else hasOther = true;
    // A sequence has one dot, which cannot stand for both an addition and a value.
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
    // A read among writes rests on the W replicas that they reach.
    return r <= w || isRead(call) === isRead(first);
  });
}

/** Marks the first `count` commands as running. */
function begin(first: PipelinedCall, count: number): Group {
  const [group, { services }] = [[first], first];
  const hasLeader = isConsistent(services);
  for (let call = first.next; call !== undefined && group.length < count; call = call.next) {
    call.stage = 'running';
    // The request itself counts only for one command.
    if (hasLeader) noteConsistent(call);
    else services.hot.note(services.database, first.slot as number, call.keys[0] as Buffer);
    group.push(call);
  }
  if (!group.every(({ isRepeatable }) => isRepeatable)) for (const call of group) call.isRepeatable = false;
  return group;
}

/** Puts the commands back into their queue, to start again in smaller groups. */
function regroup(group: Group, grouping: Grouping): void {
  const first = group[0] as PipelinedCall;
  if (first.session.isClientGone) {
    for (const call of group) call.reply(call.failure ?? readFailed(CLIENT_GONE));
    return;
  }
  for (const call of group) [call.stage, call.grouping] = ['waiting', grouping];
  first.restart();
}

function sendSequence(group: Group, operations: readonly SingleOperation[], consistency: Consistency): void {
  const first = group[0] as PipelinedCall;
  const key = first.keys[0] as Buffer;
  sendWrite(first, key, { type: 'sequence', operations }, consistency, (outcome) => {
    if (outcome.status !== 'ok' && isRejected(outcome)) return regroup(group, 'none');
    const failed = settleWrite(first, key, consistency, outcome);
    const results = outcome.status === 'ok' ? sequenceResults(outcome.result) : [];
    for (const [i, call] of group.entries()) {
      const [result, command] = [results[i], specOf(call).operation as KeyOperation];
      if (result === undefined) call.reply(failed as RespValue);
      else {
        const reply =
          'rejected' in result ? withLimit(call, failure(result.rejected)) : command.reply(result, call.args);
        call.reply(countedByReply(call, specOf(call).lookups, reply));
      }
    }
  });
}

function sendReads(group: Group): void {
  const first = group[0] as PipelinedCall;
  const keys = group.map((call) => call.keys[0] as Buffer);
  const settled: Settled<EncodedRecords> = (records, failed) => {
    const view = new RecordView(first, records, keys);
    const replies = group.map((call) => {
      view.call = call;
      return failed ?? replyFrom(view, specOf(call).read as Read, call.args);
    });
    if (!view.isUnsure) view.countLookups();
    if (view.isUnsure && first.grouping === 'slot') return sendTransaction(group);
    if (view.isUnsure) return regroup(group, 'none');
    for (const [i, call] of group.entries()) call.reply(replies[i] as RespValue);
  };
  const options = group.every((call) => specOf(call).needsNoValue) ? OUTLINE : undefined;
  readRecords(first, { keys, options }, settled, () => regroup(group, 'key'));
}

/** `consistency` is needed only if the group deletes keys. */
function sendTransaction(group: Group, consistency?: Consistency): void {
  const first = group[0] as PipelinedCall;
  const smaller = first.grouping === 'slot' ? 'key' : 'none';
  const lastWrite = group.findLast((call) => !isRead(call));
  const recover = (failure: WriteFailure): boolean => {
    const maySucceed = isRejected(failure) || (lacksOwner(failure) && group.some(needsNoOwner));
    if (!maySucceed && (lastWrite === undefined || !group.some(isRead))) return false;
    // Reads may succeed where writes fail, so they run again, unless they could see a write that was sent after them.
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
  const deleted = group.flatMap((call) => (specOf(call).deletesKeys ? call.keys : []));
  findLive(first, consistency as Consistency, deleted, (before) => {
    if (before === undefined) return regroup(group, smaller);
    const commands = [...before, ...group.flatMap(commandsOf)];
    // The request is named after the key of the last write, which WAIT asks about.
    const keys = (lastWrite ?? first).keys;
    const request = { commands, keys, isReadOnly: lastWrite === undefined, isPipelined: true, recover };
    runThere(derivedCall(first, { reply: replyToAll }), request, (replies = []) => {
      let next = before.length;
      for (const call of group) {
        const { queued } = specOf(call);
        call.reply(
          queued === undefined ? (replies[next++] as RespValue) : replies.slice(next, (next += queued.length)),
        );
      }
    });
  });
}

function specOf(call: PipelinedCall): CommandSpec {
  return call.resolved.spec as CommandSpec;
}

function commandsOf(call: PipelinedCall): readonly (readonly Buffer[])[] {
  return specOf(call).queued ?? [call.args];
}

function isRead(call: PipelinedCall): boolean {
  return isReadOnly(specOf(call));
}

function isRecordRead(call: PipelinedCall): boolean {
  return specOf(call).local === true && call.keys.length === 1;
}

/** Whether the command, sent alone, can be served by fallbacks. Those on strings and whole keys can. */
function needsNoOwner(call: PipelinedCall): boolean {
  const { operation, local, deletesKeys, name } = specOf(call);
  return operation !== undefined || local === true || deletesKeys === true || name === 'mset';
}

function hasSameKey({ keys }: PipelinedCall, first: PipelinedCall): boolean {
  return keys.length === 1 && (keys[0] as Buffer).equals(first.keys[0] as Buffer);
}
