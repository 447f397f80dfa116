/** Makes the requests of commands: chooses their consistency, reads and writes keys, and checks sizes. */
import type {
  Consistency,
  DottedRecord,
  PutOperation,
  ReadOutcome,
  WriteOperation,
  WriteOutcome,
} from '@kvd/replication';
import { decodeRecordContext, decodeSeen, VersionVector } from '@kvd/replication';
import { failure, type RespValue, valueTooLarge } from '@kvd/redis';
import { textOf } from '../../messaging/broker.ts';
import type { RequestOptions } from '../requests/request.ts';
import { KEY_BYTES_MAX } from '../../settings/config.ts';
import { type WatchedKey, watchName } from '../../sessions/watched-key.ts';
import type { Call } from '../../database/command-spec.ts';
import {
  CLIENT_GONE,
  keyTooLarge,
  NOT_HERE_YET,
  readFailed,
  replyOfError,
  writeFailed,
} from '../../database/reply-errors.ts';
import type { Settled } from './across-slots/scatter.ts';
import type { NodeServices } from '../../database/cluster-services.ts';
import { scopeOf } from '../../cluster/keyspaces/consistency.ts';
import { decodeOutline } from '@kvd/replication/internal';

/** Requests with the same object join a batch without a comparison. */
let lastOfReads: Record<'from' | 'made', Consistency> | undefined;

/** The options of a read that needs no value. */
export const OUTLINE: RequestOptions = { takesOutline: true };

/** The command's consistency for a key, or for the default keyspace if no key is given; or the error for the client. */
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

/** Whether requests with this consistency wait for other data centres. Those compare and merge only one record. */
export function spansDatacenters(services: NodeServices, consistency: Consistency): boolean {
  return services.ring().datacenters.size > 1 && scopeOf(consistency) !== 'local';
}

/** Starts a read, with the guarantees of the session. */
export function sendRead(
  call: Call,
  key: Buffer,
  consistency: Consistency,
  done: (outcome: ReadOutcome) => void,
  options?: RequestOptions,
): void {
  const { causal } = call.session;
  if (causal === undefined) (call.via ?? call.services).read(key, consistency, done, options);
  else causal.read(call, key, consistency, done, options);
}

/** Starts a write, or read-only commands. `onOutcome` should call `settleWrite` for a write. */
export function sendWrite(
  call: Call,
  key: Buffer,
  operation: WriteOperation,
  consistency: Consistency,
  onOutcome: (outcome: WriteOutcome) => void,
  options?: RequestOptions,
): void {
  const { causal, isClientGone, tracker } = call.session;
  const done =
    tracker?.options.noLoop && operation.type === 'put' ? notingOwn(call, key, operation, onOutcome) : onOutcome;
  if (isClientGone && !call.via?.outlivesClient && !(operation.type === 'commands' && operation.isReadOnly))
    done(CLIENT_GONE);
  else if (causal === undefined) (call.via ?? call.services).write(key, operation, consistency, done, options);
  else causal.write(call, key, operation, consistency, done, options);
}

/** NOLOOP skips only a value that replaces all others. Any other write may build on changes that the client has not seen. */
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
  call.session.writes.note(call.services, key, consistency, outcome);
  return outcome.status === 'ok' ? undefined : writeFailed(outcome, call.services);
}

/** Runs the operation atomically at the key's coordinator. */
export function operate(
  call: Call,
  consistency: Consistency,
  key: Buffer,
  operation: WriteOperation,
  settled: Settled<Extract<WriteOutcome, { readonly status: 'ok' }>>,
): void {
  sendWrite(call, key, operation, consistency, (outcome) =>
    settled(outcome.status === 'ok' ? outcome : undefined, settleWrite(call, key, consistency, outcome)),
  );
}

/** Reads the key's encoded record. Behind KVD.LOCAL it is the one that this node holds. */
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
    const held = call.services.readLocal(key);
    return settled(held ?? undefined, held === null ? NOT_HERE_YET : undefined);
  }
  const done = (outcome: ReadOutcome): void => {
    if (outcome.status !== 'ok') return settled(undefined, readFailed(outcome));
    noteIfWatched(call, key, outcome.record);
    settled(outcome.record);
  };
  sendRead(call, key, consistency, done, options);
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

/** Like `readRecord`, but a large string may lack its bytes. */
export function readOutline(call: Call, consistency: Consistency, key: Buffer, settled: Settled<DottedRecord>): void {
  readRecord(call, consistency, key, settled, OUTLINE);
}

export function noteIfWatched(call: Call, key: Buffer, record: Uint8Array | undefined): void {
  watchOf(call, key)?.noteRead(record ? decodeRecordContext(record) : VersionVector.EMPTY);
}

/** The key's entry, if the connection watches it. */
export function watchOf({ session, services }: Call, key: Buffer): WatchedKey | undefined {
  const watched = session.watched.size === 0 ? undefined : session.watched.get(watchName(services.database, key));
  return watched?.hasBegun === true ? watched : undefined;
}

/** Why the key or the value is too large; `undefined` if they may be written. */
export function sizeProblem({ services }: Call, key: Buffer, { length }: Uint8Array): RespValue | undefined {
  const { maxValueBytes } = services.config;
  return keyProblem(key) ?? (length > maxValueBytes ? valueTooLarge(length, maxValueBytes) : undefined);
}

/** Why the key is invalid; `undefined` if it is valid. */
export function keyProblem(key: Buffer): RespValue | undefined {
  return key.length > KEY_BYTES_MAX ? keyTooLarge(key.length, KEY_BYTES_MAX) : undefined;
}

/** Whether all name the same key. */
export function areOneKey(keys: readonly Buffer[]): boolean {
  for (let i = 1; i < keys.length; i++) if (!(keys[i] as Buffer).equals(keys[0] as Buffer)) return false;
  return true;
}
