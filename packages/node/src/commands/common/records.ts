/** Reads and writes keys for commands, and makes the error replies for failures. */
import { Buffer } from 'node:buffer';
import {
  type Consistency,
  type DottedRecord,
  decodeRecordContext,
  decodeTrustedRecord,
  type LiveValue,
  type OperationResult,
  plainValue,
  sequenceResults,
  VersionVector,
  winner,
  type WriteOperation,
  type WriteOutcome,
} from '@kvd/replication';
import { KEY_BYTES_MAX } from '../../settings/config.ts';
import { failure, type RespValue } from '../../resp/value.ts';
import { noteRead, type WatchedKey, watchName } from '../../sessions/queued.ts';
import type { Call } from '../command-spec.ts';
import {
  internalError,
  keyTooLarge,
  NOT_HERE_YET,
  readFailed,
  valueTooLarge,
  WRONG_TYPE,
  writeFailed,
} from './reply-errors.ts';
import type { Settled } from './scatter.ts';

/** The command's consistency for a key, or for the default keyspace if no key is given; or the error for the client. */
export function consistencyOf(call: Call, key?: Buffer): Consistency | { readonly refusal: RespValue } {
  const { services, session, overrides } = call;
  const made =
    overrides === undefined
      ? session.consistency(services, key)
      : services.consistency({ ...session.overrides, ...overrides }, key);
  return typeof made === 'string' ? { refusal: failure(`ERR ${made}`) } : made;
}

/** Calls `go` with the consistency for the key. If that is invalid, the client gets an error instead. */
export function withConsistency(call: Call, key: Buffer, go: (consistency: Consistency) => void): void {
  const consistency = consistencyOf(call, key);
  if ('refusal' in consistency) call.reply(consistency.refusal);
  else go(consistency);
}

/** Like `withConsistency`, for one of several keys. Each key may be in another keyspace. */
export function withEach<Result>(
  call: Call,
  key: Buffer,
  settled: Settled<Result>,
  go: (consistency: Consistency) => void,
): void {
  const consistency = consistencyOf(call, key);
  if ('refusal' in consistency) settled(undefined, consistency.refusal);
  else go(consistency);
}

/** For commands on all keys: uses the consistency of the default keyspace. */
export function withDefaultConsistency(call: Call, go: (consistency: Consistency) => void): void {
  const consistency = consistencyOf(call);
  if ('refusal' in consistency) call.reply(consistency.refusal);
  else go(consistency);
}

/** The string that GET shows, `undefined` when there is none. Behind KVD.LOCAL it is what this node holds. */
export function readValue(call: Call, consistency: Consistency, key: Buffer, settled: Settled<Uint8Array>): void {
  readBytes(call, consistency, key, (bytes, failed) => {
    const plain = bytes && plainValue(bytes, 'string');
    if (plain !== undefined) {
      call.session.clients.keyHits++;
      return settled(plain);
    }
    settleRecord(bytes, failed, (record, problem) => {
      const value = winnerIn(call, record, problem);
      if (value?.collection !== 'mark') return settled(value?.bytes, problem);
      hasNoParts(call, consistency, key, (isGone) => settled(undefined, isGone ? undefined : WRONG_TYPE));
    });
  });
}

/**
 * The consistency for commands that only read at the coordinator. Unless the mode is strict, no other node has to store
 * anything before the client is answered.
 */
export function ofReads(consistency: Consistency): Consistency {
  if (consistency.mode === 'strict') return consistency;
  return { ...consistency, w: 1, pw: 0, dw: 0, durability: 'memory' };
}

/**
 * The record of a collection may outlive its last part: the part expired, or the coordinator that removed it could not
 * know that it was the last. So this asks the coordinator, which has the parts. Without an answer, the collection
 * counts as existing.
 */
export function hasNoParts(
  { services }: Call,
  consistency: Consistency,
  key: Buffer,
  done: (isGone: boolean) => void,
): void {
  const operation = { type: 'commands', commands: [[TYPE, key]], protocol: 2, isReadOnly: true, watched: [] } as const;
  services.write(key, operation, ofReads(consistency), (outcome) => {
    const [found] = outcome.status === 'ok' ? sequenceResults(outcome.result) : [];
    done(found !== undefined && 'value' in found && found.value !== undefined && NONE.equals(found.value));
  });
}

const TYPE = Buffer.from('TYPE');
const NONE = Buffer.from('+none\r\n');

/** Like `readValue`, but also gives the deadline. A key that the client has `named` is counted as a hit or a miss. */
export function readWinner(
  call: Call,
  consistency: Consistency,
  key: Buffer,
  settled: Settled<LiveValue>,
  named = true,
): void {
  readRecord(call, consistency, key, (record, failed) => settled(winnerIn(call, record, failed, named), failed));
}

function winnerIn(
  { session, services }: Call,
  record: DottedRecord | undefined,
  failed: RespValue | undefined,
  named = true,
): LiveValue | undefined {
  const value = record && winner(record, services.nowMs());
  if (named && value !== undefined) session.clients.keyHits++;
  else if (named && failed === undefined) session.clients.keyMisses++;
  return value;
}

/** Reads the whole record of the key. */
export function readRecord(call: Call, consistency: Consistency, key: Buffer, settled: Settled<DottedRecord>): void {
  readBytes(call, consistency, key, (bytes, failed) => settleRecord(bytes, failed, settled));
}

function readBytes(call: Call, consistency: Consistency, key: Buffer, settled: Settled<Uint8Array>): void {
  const problem = keyProblem(key);
  if (problem !== undefined) return settled(undefined, problem);
  if (call.local) {
    const held = call.services.readLocal(key);
    return held === null ? settled(undefined, NOT_HERE_YET) : settled(held);
  }
  call.services.read(key, consistency, (outcome) => {
    if (outcome.status !== 'ok') return settled(undefined, readFailed(outcome));
    const { record } = outcome;
    const watched = watchOf(call, key);
    if (watched !== undefined) noteRead(watched, record ? decodeRecordContext(record) : VersionVector.EMPTY);
    settled(record);
  });
}

/** The key's entry, if the connection watches it. */
export function watchOf({ session, services }: Call, key: Buffer): WatchedKey | undefined {
  const watched = session.watched.size === 0 ? undefined : session.watched.get(watchName(services.database, key));
  return watched?.hasBegun === true ? watched : undefined;
}

function settleRecord(
  bytes: Uint8Array | undefined,
  failed: RespValue | undefined,
  settled: Settled<DottedRecord>,
): void {
  if (bytes === undefined) return settled(undefined, failed);
  let record: DottedRecord;
  try {
    record = decodeTrustedRecord(bytes);
  } catch (error) {
    return settled(undefined, internalError(error as Error & { readonly code: string }));
  }
  settled(record);
}

/** Runs the operation atomically at the key's coordinator. The result says what it found and wrote. */
export function operate(
  call: Call,
  consistency: Consistency,
  key: Buffer,
  operation: WriteOperation,
  settled: Settled<OperationResult>,
): void {
  written(call, key, consistency, operation, (outcome) => {
    if (outcome.status === 'ok') settled(outcome.result);
    else
      settled(
        undefined,
        writeFailed(outcome, () => call.services.members()),
      );
  });
}

/** Every write of a connection goes this way: WAIT asks about the last one, and commands on all keys wait for it. */
export function written(
  call: Call,
  key: Buffer,
  consistency: Consistency,
  operation: WriteOperation,
  done: (outcome: WriteOutcome) => void,
): void {
  const { writes, writeOptions } = call.session;
  writes.begin();
  const settled = (outcome: WriteOutcome): void => {
    done(outcome);
    const { database } = call.services;
    writes.end({ key, consistency, database, generation: call.services.generation() }, outcome);
  };
  call.services.write(key, operation, consistency, settled, writeOptions);
}

/**
 * Why the key and value (or a value of this length) may not be written; `undefined` if they may. Call it before any
 * write.
 */
export function sizeProblem(call: Call, key: Buffer, value: Uint8Array | number): RespValue | undefined {
  const { maxValueBytes } = call.services.config;
  return keyProblem(key) ?? valueProblem(typeof value === 'number' ? value : value.length, maxValueBytes);
}

function valueProblem(bytes: number, bytesMax: number): RespValue | undefined {
  return bytes > bytesMax ? valueTooLarge(bytes, bytesMax) : undefined;
}

/** Why the key is invalid; `undefined` if it is valid. */
export function keyProblem(key: Buffer): RespValue | undefined {
  return key.length > KEY_BYTES_MAX ? keyTooLarge(key.length, KEY_BYTES_MAX) : undefined;
}

/** Tells whether it is asked about a key for the first time: a command that names a key twice means one key. */
export function firstsOf(): (key: Buffer) => boolean {
  const seen = new Set<string>();
  return (key) => {
    const text = key.toString('latin1');
    return !seen.has(text) && seen.add(text) !== undefined;
  };
}
