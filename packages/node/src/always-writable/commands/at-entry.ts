/**
 * Reads that the entry node answers itself: it fetches the records, and runs the command on a view of them.
 *
 * One key is read from R replicas, and so is one element of a collection. Several keys of a slot, or several elements,
 * are read in one transaction at the coordinator, so that they show a single point in time.
 *
 * A read of one element fetches the collection header too, and repairs nothing. It goes to the coordinator instead with
 * R + W ≤ N, in strict mode, in a causal session, while keys are watched, across data centres, if too few owners
 * answer, or if the key has another type.
 */
import { Buffer } from 'node:buffer';
import {
  allAfterKey,
  errorOf,
  type Lookup,
  REPLY_BYTES_MAX,
  type Read,
  type RespValue,
  replyTooLarge,
  TYPE_OF_GROUP,
} from '@kvd/redis';
import { type Consistency, KEY_TYPES, type KeyType, type ReadOutcome } from '@kvd/replication';
import { argumentProblem, keyProblem } from '../../database/argument-checks.ts';
import type { Call, CommandSpec, Handler } from '../../database/database.ts';
import { bytesOfReply, numberAt } from '../../database/encoded-replies.ts';
import { noteLookup } from '../../database/eviction/cache-use.ts';
import { replyFrom } from '../../database/reply-errors.ts';
import { READ_OUTLINES } from '../../database/executor/internal-commands.ts';
import { READ_RECORDS, recordsIn } from '../replica/commands/record-commands.ts';
import type { RequestOptions } from '../requests/request.ts';
import { type Settled, scatter } from './across-slots/scatter.ts';
import { atCoordinator, orElse, runOneThere } from './at-coordinator.ts';
import { clusterOf } from './cluster-access.ts';
import { readFailed } from './failures.ts';
import {
  areOneKey,
  consistencyOf,
  noteIfWatched,
  OUTLINE,
  readBytes,
  requestsOf,
  spansDatacenters,
} from './key-requests.ts';
import { type EncodedRecords, elementView, RecordView } from './record-view.ts';

const EXISTS = Buffer.from('EXISTS');

/** Returns the handler for a command that reads one key. The handler runs `read` at the entry node. */
export function atEntry(spec: CommandSpec, read: Read): Handler {
  // Each call binds this function, because a bound function takes less than half the memory of a closure.
  function answer(this: Call, outcome: ReadOutcome): void {
    if (outcome.status !== 'ok') return this.reply(readFailed(outcome));
    noteIfWatched(this, this.args[1] as Buffer, outcome.record);
    replyFromView(this, read, new RecordView(this, outcome.record));
  }
  return (call) => {
    const key = call.args[1] as Buffer;
    const consistency = consistencyOf(call, key);
    if (call.local || 'refusal' in consistency || keyProblem(key) !== undefined) readAtEntry(call, read, [key]);
    else requestsOf(call).read(key, consistency, answer.bind(call), spec.needsNoValue ? OUTLINE : undefined);
  };
}

/**
 * Fetches the records of `keys`, runs `read` on them at the entry node, and replies. The keys must share a slot and a
 * keyspace.
 */
export function readAtEntry(call: Call, read: Read, keys: readonly Buffer[], options?: RequestOptions): void {
  readRecords(call, { keys, options }, (records, failed) =>
    records === undefined
      ? call.reply(failed as RespValue)
      : replyFromView(call, read, new RecordView(call, records, keys), keys),
  );
}

function replyFromView(call: Call, read: Read, view: RecordView, keys?: readonly Buffer[]): void {
  const reply = replyFrom(view, read, call.args);
  if (view.isUnsure && !call.local) return confirmCollections(call, read, keys ?? call.args.slice(1, 2), reply);
  view.countLookups();
  call.reply(reply);
}

/**
 * Returns the handler for a command that looks elements up by name. A lookup of several elements goes to the
 * coordinator. Hints and repairs arrive record by record, so R replicas may together show half of a write.
 */
export function lookUpAtEntry(spec: CommandSpec, lookup: Lookup): Handler {
  const toCoordinator = atCoordinator(spec);
  const type = TYPE_OF_GROUP[spec.group] as KeyType;
  const code = Buffer.from([KEY_TYPES.indexOf(type)]);
  return (call) => {
    const key = call.args[1] as Buffer;
    const names = allAfterKey(call.args);
    const consistency = consistencyOf(call, key);
    const isPlain = !('refusal' in consistency) && isPlainSession(call, consistency);
    const isValid = (keyProblem(key) ?? argumentProblem(call, call.args)) === undefined;
    if (names.length !== 1 || !isPlain || !isValid) return toCoordinator(call);
    // With R + W ≤ N, read at the coordinator, because R replicas could miss a write that the coordinator has.
    if (consistency.r + consistency.w <= consistency.n) return toCoordinator(call);
    const subkey = Buffer.concat([code, names[0] as Buffer]);
    const done = (outcome: ReadOutcome): void => {
      // If owners were unreachable, try the coordinator, which may reach them. Report any other failure, because after
      // a timeout no time is left for the coordinator.
      if (outcome.status !== 'ok' && outcome.reason !== 'unreachable') return call.reply(readFailed(outcome));
      const view = outcome.status === 'ok' ? elementView(outcome, type, subkey, call.services.nowMs()) : undefined;
      if (view === undefined) return toCoordinator(call);
      const cache = call.services.caches[call.services.database];
      if (cache !== undefined) noteLookup(cache, call, key, view.keyExists);
      call.session.clients.commandStats.addLookup(view.keyExists);
      call.reply(replyFrom(view, lookup, call.args));
    };
    requestsOf(call).read(key, consistency, done, { subkeys: [subkey], takesOutline: spec.needsNoValue === true });
  };
}

/**
 * Returns whether the session's commands may share a request for several keys. They may not with STRICT, CAUSAL or
 * WATCH, or across data centres, because each key then needs more work than a shared request does.
 */
export function isPlainSession({ services, session }: Call, consistency: Consistency): boolean {
  const isPlain = consistency.mode === 'sloppy' && session.causal === undefined && session.watched.size === 0;
  return isPlain && !spansDatacenters(services, consistency);
}

/** Asks the coordinator whether the collections still have elements. If that fails, the client gets `reply`. */
function confirmCollections(call: Call, read: Read, keys: readonly Buffer[], reply: RespValue): void {
  runOneThere(call, { commands: [[EXISTS, ...keys]], keys, isReadOnly: true }, (answer) => {
    if (errorOf(answer) !== undefined) return call.reply(reply);
    const { value: count } = numberAt(bytesOfReply(answer));
    // EXISTS and TOUCH are the only multi-key reads that look at collections, and both reply with this count.
    if (keys.length > 1) call.reply(count);
    else call.reply(count > 0 ? reply : replyFrom(new RecordView(call, undefined), read, call.args));
  });
}

interface WantedRecords {
  readonly keys: readonly Buffer[];
  readonly options: RequestOptions | undefined;
}

/**
 * Reads the records of keys that share a slot and a keyspace, at one moment. If no owner can do that, or the records are
 * too large for one request, `otherwise` is called. By default it reads the keys separately.
 */
export function readRecords(
  call: Call,
  { keys, options }: WantedRecords,
  settled: Settled<EncodedRecords>,
  otherwise = (): void => readSeparately(call, { keys, options }, settled),
): void {
  const { services, session } = call;
  const first = keys[0] as Buffer;
  const consistency = consistencyOf(call, first);
  if ('refusal' in consistency) return settled(undefined, consistency.refusal);
  if (areOneKey(keys)) {
    const forAll: Settled<Uint8Array> = (record, failed) =>
      settled(failed === undefined ? keys.map(() => record) : undefined, failed);
    return readBytes(call, consistency, first, forAll, options);
  }
  if (call.local || spansDatacenters(services, consistency)) return otherwise();
  const recover = orElse(otherwise, consistency.mode === 'sloppy');
  const madeIn = { generation: services.generation() };
  const name = options?.takesOutline ? READ_OUTLINES : READ_RECORDS;
  const request = { commands: [[name, ...keys]], keys, isReadOnly: true, options: { madeIn }, recover };
  runOneThere(call, request, (reply) => {
    if (errorOf(reply) !== undefined) return settled(undefined, reply);
    const records = recordsIn(reply);
    const isStale = keys.some(
      (key, i) => session.causal?.observe(clusterOf(services), madeIn.generation, key, records[i]) === false,
    );
    if (isStale) return otherwise();
    for (const [i, key] of keys.entries()) noteIfWatched(call, key, records[i]);
    settled(records);
  });
}

/** Reads each key from R replicas. */
function readSeparately(call: Call, { keys, options }: WantedRecords, settled: Settled<EncodedRecords>): void {
  const consistency = consistencyOf(call, keys[0]);
  if ('refusal' in consistency) return settled(undefined, consistency.refusal);
  let bytes = 0;
  const readOne = (i: number, done: Settled<Uint8Array>): void =>
    readBytes(
      call,
      consistency,
      keys[i] as Buffer,
      (record, failed) => {
        bytes += record?.length ?? 0;
        done(record, bytes > 2 * REPLY_BYTES_MAX ? replyTooLarge(REPLY_BYTES_MAX) : failed);
      },
      options,
    );
  const finish = (records: EncodedRecords, failed: RespValue | undefined): void =>
    settled(failed === undefined ? records : undefined, failed);
  scatter(call.services.scheduler, keys.length, readOne, finish, { mayRepeat: true });
}
