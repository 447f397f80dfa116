/** Makes the requests of commands: chooses their consistency, reads and writes keys, and checks sizes. */
import { failure, type RespValue, valueTooLarge } from '@kvd/redis';
import {
  type Consistency,
  type DottedRecord,
  decodeRecordContext,
  decodeSeen,
  type PutOperation,
  type ReadOutcome,
  VersionVector,
  type WriteOperation,
  type WriteOutcome,
} from '@kvd/replication';
import { decodeOutline } from '@kvd/replication/internal';
import { scopeOf } from '../../cluster/keyspaces/consistency.ts';
import { keyProblem } from '../../database/argument-checks.ts';
import type { Call, Database, DatabaseServices } from '../../database/database.ts';
import { replyOfError } from '../../database/reply-errors.ts';
import { textOf } from '../../messaging/broker.ts';
import { type WatchedKey, watchName } from '../../sessions/watched-key.ts';
import type { Entry } from '../driver/entry.ts';
import { type KeyRequests, type RequestOptions, type Via, type Written, wrapping } from '../requests/request.ts';
import type { Settled } from './across-slots/scatter.ts';
import { causalRequests } from './causal-requests.ts';
import { CLIENT_GONE, NOT_HERE_YET, readFailed, writeFailed } from './failures.ts';

/**
 * The last argument and result of `ofReads`. Reusing the result lets requests share one consistency object, so that
 * they can join a batch without a comparison of its fields.
 */
let lastOfReads: Record<'from' | 'made', Consistency> | undefined;

/** The options of a read that needs no value. */
export const OUTLINE: RequestOptions = { takesOutline: true };

/**
 * Returns the command's consistency for a key, or for the default keyspace if no key is given. If the consistency is
 * invalid, returns the error for the client.
 */
export function consistencyOf(call: Call, key?: Buffer): Consistency | { readonly refusal: RespValue } {
  const { services, session, overrides } = call;
  const made =
    overrides === undefined
      ? session.consistency(services, key)
      : services.consistency({ ...session.overrides, ...overrides }, key);
  return typeof made === 'string' ? { refusal: failure(`ERR ${made}`) } : made;
}

/** Calls `go` with the consistency of `consistencyOf`. If that is invalid, the client gets an error instead. */
export function withConsistency(call: Call, key: Buffer | undefined, go: (consistency: Consistency) => void): void {
  const consistency = consistencyOf(call, key);
  if ('refusal' in consistency) call.reply(consistency.refusal);
  else go(consistency);
}

/**
 * The consistency for commands that only read at the coordinator. Unless the mode is strict, no other node has to store
 * anything before the client is answered.
 */
export function ofReads(consistency: Consistency): Consistency {
  if (consistency.mode === 'strict') return consistency;
  if (lastOfReads?.from !== consistency)
    lastOfReads = { from: consistency, made: { ...consistency, w: 1, pw: 0, dw: 0, durability: 'memory' } };
  return lastOfReads.made;
}

/**
 * Returns whether requests with this consistency wait for other data centres. Such requests compare and merge only one
 * record.
 */
export function spansDatacenters(services: DatabaseServices, consistency: Consistency): boolean {
  return services.ring().datacenters.size > 1 && scopeOf(consistency) !== 'local';
}

export function entryOf({ kinds }: Pick<DatabaseServices, 'kinds'>): Entry {
  return (kinds.alwaysWritable as Database & { readonly entry: Entry }).entry;
}

/**
 * Returns the object through which a command sends its reads and writes. The object enforces the guarantees of the
 * session, and starts no write for a client that has disconnected.
 */
export function requestsOf({ services, session, via }: Call): KeyRequests {
  let requests: KeyRequests = entryOf(services);
  if (via !== undefined) requests = (via as Via)(requests);
  if (session.causal !== undefined) requests = causalRequests(session.causal, services, requests);
  return session.isClientGone && !requests.outlivesClient ? withoutWrites(requests) : requests;
}

function withoutWrites(requests: KeyRequests): KeyRequests {
  return { ...wrapping(requests, (send) => send), write: (_key, _operation, _consistency, done) => done(CLIENT_GONE) };
}

/** Sends an operation on one record. `done` should call `settleWrite`. */
export function sendOperation(
  call: Call,
  key: Buffer,
  operation: WriteOperation,
  consistency: Consistency,
  done: Written,
): void {
  const isOwn = call.session.tracker?.options.noLoop && operation.type === 'put';
  requestsOf(call).write(key, operation, consistency, isOwn ? notingOwn(call, key, operation, done) : done);
}

/**
 * Wraps `done` to record a successful put as the client's own change, for which tracking with NOLOOP sends no
 * invalidation. This applies only to a put that replaces all values of the key. Any other write may build on changes
 * that the client has not seen.
 */
function notingOwn(
  { session, services }: Call,
  key: Buffer,
  { supersedes, deadline }: PutOperation,
  done: (outcome: WriteOutcome) => void,
): (outcome: WriteOutcome) => void {
  return (outcome) => {
    const hasExpired = typeof deadline === 'number' && deadline <= services.nowMs();
    if (outcome.status === 'ok' && outcome.result.applied && supersedes === 'held' && !hasExpired)
      session.tracker?.noteOwn(textOf(decodeSeen(outcome.context).vector.encode()), textOf(key));
    done(outcome);
  };
}

/** Notes the write for WAIT. Returns the error reply if the write has not succeeded. */
export function settleWrite(
  call: Call,
  key: Buffer,
  consistency: Consistency,
  outcome: WriteOutcome,
): RespValue | undefined {
  if (outcome.status !== 'ok') return writeFailed(outcome, call.services);
  return void call.session.writes.note(call.services, key, consistency, outcome);
}

/** Runs the operation atomically at the key's coordinator. */
export function operate(
  call: Call,
  consistency: Consistency,
  key: Buffer,
  operation: WriteOperation,
  settled: Settled<Extract<WriteOutcome, { readonly status: 'ok' }>>,
): void {
  sendOperation(call, key, operation, consistency, (outcome) =>
    settled(outcome.status === 'ok' ? outcome : undefined, settleWrite(call, key, consistency, outcome)),
  );
}

/** Reads the key's encoded record. With KVD.LOCAL, reads only this node's own replica. */
export function readBytes(
  call: Call,
  consistency: Consistency,
  key: Buffer,
  settled: Settled<Uint8Array>,
  options?: RequestOptions,
): void {
  const problem = keyProblem(key);
  if (problem !== undefined) return settled(undefined, problem);
  if (call.local) {
    const held = entryOf(call.services).readLocal(key);
    return settled(held ?? undefined, held === null ? NOT_HERE_YET : undefined);
  }
  const done = (outcome: ReadOutcome): void => {
    if (outcome.status !== 'ok') return settled(undefined, readFailed(outcome));
    noteIfWatched(call, key, outcome.record);
    settled(outcome.record);
  };
  requestsOf(call).read(key, consistency, done, options);
}

/** Like `readBytes`, but decodes the record. */
export function readRecord(
  call: Call,
  consistency: Consistency,
  key: Buffer,
  settled: Settled<DottedRecord>,
  options?: RequestOptions,
): void {
  const decode: Settled<Uint8Array> = (bytes, failed) => {
    let record: DottedRecord | undefined;
    try {
      record = bytes && decodeOutline(bytes);
    } catch (error) {
      return settled(undefined, replyOfError(error));
    }
    settled(record, failed);
  };
  readBytes(call, consistency, key, decode, options);
}

/** Like `readRecord`, but the record may omit the bytes of a large string value. */
export function readOutline(call: Call, consistency: Consistency, key: Buffer, settled: Settled<DottedRecord>): void {
  readRecord(call, consistency, key, settled, OUTLINE);
}

export function noteIfWatched(call: Call, key: Buffer, record: Uint8Array | undefined): void {
  watchOf(call, key)?.noteRead(record ? decodeRecordContext(record) : VersionVector.EMPTY);
}

/** Returns the WATCH state of the key, or undefined if the connection does not watch the key. */
export function watchOf({ session, services }: Call, key: Buffer): WatchedKey | undefined {
  const watched = session.watched.size === 0 ? undefined : session.watched.get(watchName(services.database, key));
  return watched?.hasBegun === true ? watched : undefined;
}

/** Why the key or the value is too large; `undefined` if they may be written. */
export function sizeProblem({ services }: Call, key: Buffer, { length }: Uint8Array): RespValue | undefined {
  const { maxValueBytes } = services.config;
  return keyProblem(key) ?? (length > maxValueBytes ? valueTooLarge(length, maxValueBytes) : undefined);
}

/** Returns whether all of `keys` are the same key. */
export function areOneKey(keys: readonly Buffer[]): boolean {
  for (let i = 1; i < keys.length; i++) if (!(keys[i] as Buffer).equals(keys[0] as Buffer)) return false;
  return true;
}
