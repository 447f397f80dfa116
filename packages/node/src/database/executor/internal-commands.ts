/**
 * Commands that only nodes send, inside a `commands` operation: docs/reference/protocol.md "Internal commands".
 *
 *   `pipelined`
 *       As the last command, limits the operation to 1000 written records and 5000 visited elements. It has no reply.
 *   `read-records KEY …`
 *       Replies with the encoded record of each key, or an empty string. In strict mode the records of strings are also
 *       replicated.
 *   `first-attempt TOPIC COMMAND …`, `next-attempt TOPIC COMMAND …`
 *       An attempt of a blocking command, before and after the client began to wait. Unless `TOPIC` is empty, the
 *       coordinator sends the reply as a notice before it replicates the write.
 *   `last-ids KEY …`
 *       Returns the last ID of each stream, for `$` in a blocking `XREAD`.
 *   `seen-live KEY CONTEXT …`
 *       Names live values that the entry node has read. A later `DEL` that finds nothing deletes with that context.
 *   `removal-step PROGRESS COMMAND …`
 *       Runs one step of a large removal. Replies with the number of removed elements and, unless all is done, the next
 *       progress. The first progress is empty.
 *   `next-piece NAME [DROP]`
 *       Replies with the next piece of a long reply, or drops the rest.
 *   `evict KEY`
 *       Deletes the key if the policy of its database allows that, and replies 1 or 0.
 *   `run-script DIGEST BODY MODE SEED USER NUMKEYS KEY … ARG …`
 *       Runs a script. `BODY` is empty at first; a coordinator that lacks the script rejects the operation, and gets it
 *       again with the body. For a tracking client, its node and its ID follow `SEED`, each after a space.
 *       An entry node with monitors adds its name as a fourth word; the two before it may be empty. `MODE`
 *       is `ro` or empty. For `FCALL`, a space and the function's name follow, and `DIGEST` and `BODY` are
 *       those of its library. `USER` is the creation time and the name, or empty for the default user.
 *   `copy-to KEY DEADLINE PAYLOAD ABSTTL [REPLACE]`
 *       Writes the target of a `COPY` to another database. It works like `RESTORE`, but replies 1, or 0 if the key is
 *       kept.
 *   `move-to KEY DEADLINE PAYLOAD ABSTTL`
 *       Like `copy-to`, for the target of a `MOVE`.
 *   `key-checksum KEY`
 *       Replies with the CRC-64 of the key's `DUMP`.
 *   `move-from KEY CRC`, `move-undo KEY CRC`
 *       Delete the source, or the target, of a `MOVE`. They fail if the key's `DUMP` has another CRC-64.
 *   `watch-after KEY`
 *       In a consistent database, appends to the replies the version that a `WATCH` right after the transaction gets.
 *   `copy-page TARGET SOURCE FROM`
 *       Copies a page of a staged key's elements, and replies with the next `FROM`. That is empty for the first page,
 *       which replaces the target, and after the last one. A size limit does not refuse it.
 *   `put-siblings KEY MODE DEADLINE VALUE [DEADLINE VALUE …]`
 *       Runs `KVD.LOAD SIBLINGS`.
 *   `await-memory`
 *       Alone, and with the id of a request that was refused for lack of memory, waits up to 200 ms for its permit. The
 *       result is applied if that request should be sent again now.
 *   `reply-error TEXT`
 *       Replies with the error, in place of a script that cannot run.
 */
import { Buffer } from 'node:buffer';
import {
  dump,
  failure,
  noElements,
  NOTHING,
  ONE_KEY,
  readRestoreOptions,
  Refused,
  type RespValue,
  restore,
  type Run,
  spells,
  textOfId,
} from '@kvd/redis';
import { EVICT, MOVE_FROM, RUN_SCRIPT } from '../../always-writable/requests/internal-operations.ts';
import { bulkStrings, bytesOfReply } from '../encoded-replies.ts';
import type { CommandSpec } from '../command-spec.ts';
import { REMOVAL_STEP } from '../../always-writable/replica/commands/large-removals.ts';
import type { ReplicatedStore } from '../../always-writable/replica/store/replicated-store.ts';
import { beginCopy, type CopyKeys, copyPage, resumeCopy } from '../../always-writable/replica/store/staged-copy.ts';
import { putWith } from '../../always-writable/replica/store/key-writer.ts';
import { declaredKeys, REPLY_ERROR, SHIPPED_COUNT_AT } from '../scripts/shipping.ts';

/** Gives the next piece of a long reply, or drops the rest. */
export const NEXT_PIECE = 'next-piece';
/** `read-records key …` replies with the encoded record of each key, empty if there is none. */
export const READ_RECORDS: Buffer = Buffer.from('read-records');
/** The same, with outlines in place of the records of large strings. */
export const READ_OUTLINES: Buffer = Buffer.from('read-outlines');
/** `seen-live key context …` names values that other replicas hold, so that a later DEL removes them too. */
export const SEEN_LIVE: Buffer = Buffer.from('seen-live');

/** `last-ids key …` replies with the last ID of each stream. */
export const LAST_IDS: Buffer = Buffer.from('last-ids');

/** The second half of a COPY to another database. It has the arguments of RESTORE, and the reply of COPY. */
export const COPY_TO: Buffer = Buffer.from('copy-to');

/** Creates the target of a MOVE. It differs from COPY_TO only in its event. */
export const MOVE_TO: Buffer = Buffer.from('move-to');
/** `move-undo key checksum` deletes that target again. */
export const MOVE_UNDO = 'move-undo';
/** `key-checksum key` replies with the checksum of the key's DUMP. */
export const KEY_CHECKSUM: Buffer = Buffer.from('key-checksum');
/** `watch-after key` asks the leader of a consistent database for the version that the transaction leaves behind. */
export const WATCH_AFTER: Buffer = Buffer.from('watch-after');

export const BEGIN_COPY: Buffer = Buffer.from('begin-copy');
export const RESUME_COPY: Buffer = Buffer.from('resume-copy');
export const COPY_PAGE: Buffer = Buffer.from('copy-page');
export const PUT_SIBLINGS: Buffer = Buffer.from('put-siblings');

const WHOLE_KEY = { ...ONE_KEY, flags: ['write'], group: 'generic' } as const;
const INTERNAL = { arity: -2, flags: [], group: 'kvd', firstKey: 1, lastKey: -1, elementsOf: noElements } as const;

function internal(name: Buffer | string, run: Run<ReplicatedStore>, own?: Partial<CommandSpec>): CommandSpec {
  return { ...INTERNAL, name: String(name), run, ...own };
}

const seenLive: Run<ReplicatedStore> = (store, args) => {
  for (let i = 1; i + 1 < args.length; i += 2) store.noteSeenLive(args[i] as Buffer, args[i + 1] as Buffer);
  return null;
};

const copyTo: Run = (store, args) => {
  if (!readRestoreOptions(args).replaces && store.typeOf(args[1] as Buffer) !== undefined) return 0;
  restore(store, args);
  return 1;
};

/** The limit or the key may have changed since the key was chosen. */
const evict: Run<ReplicatedStore> = (store, args) => {
  const [{ cache }, key] = [store, args[1] as Buffer];
  const mayGo = cache?.evicts === true && (!cache.needsDeadline || store.find(key)?.deadlineMs !== undefined);
  return Number(mayGo && !cache.isProtected(key) && store.delete(key));
};

/** A payload of DUMP ends with its CRC-64. */
export function checksumOf(payload: Buffer): Buffer {
  return Buffer.from(payload.subarray(-8));
}

/** Empty if the key does not exist. */
const storedChecksum: Run = (store, args) => {
  const payload = dump(store, args);
  if (payload === null) return NOTHING;
  if (Buffer.isBuffer(payload)) return checksumOf(payload);
  throw new Refused('ERR kvd: the key is too large to move; use kvctl export and import');
};

/** The key is watched too. The checksum covers what its version does not show, such as a flush. */
const deleteMoved: Run = (store, args) => {
  const checksum = storedChecksum(store, args) as Buffer;
  if (checksum.length > 0 && !checksum.equals(args[2] as Buffer)) throw new Refused('ERR the key has changed');
  return Number(store.delete(args[1] as Buffer));
};

/** A step of a staged copy has the arguments `target staged progress`, and perhaps one more. */
function copyStep(
  name: Buffer,
  step: (store: ReplicatedStore, keys: CopyKeys, argument: Buffer) => Uint8Array | undefined,
): CommandSpec {
  const run: Run<ReplicatedStore> = (store, args) => {
    const [, target, staged, progress] = args as readonly [Buffer, Buffer, Buffer, Buffer];
    return step(store, { target, staged, progress }, args[4] ?? NOTHING) ?? NOTHING;
  };
  return { ...WHOLE_KEY, name: String(name), arity: -4, lastKey: 3, run };
}

const putSiblings: Run<ReplicatedStore> = (store, args) => {
  const key = args[1] as Buffer;
  if (spells(args[2] as Buffer, 'nx') && store.typeOf(key) !== undefined) return 0;
  for (let i = 3; i < args.length; i += 2) {
    const [deadline, value] = [Number(String(args[i])), args[i + 1] as Buffer];
    const expiry = deadline > 0 ? { deadline } : {};
    store.change(key, i === 3 ? putWith(value, expiry) : { type: 'put', value, supersedes: 'nothing', ...expiry });
  }
  return 1;
};

const SPECS: readonly CommandSpec[] = [
  copyStep(BEGIN_COPY, (store, keys) => void beginCopy(store, keys)),
  copyStep(COPY_PAGE, copyPage),
  copyStep(RESUME_COPY, (store, keys, keptUntil) => Buffer.from(resumeCopy(store, keys, Number(String(keptUntil))))),
  { ...WHOLE_KEY, name: String(PUT_SIBLINGS), arity: -5, flags: ['write', 'denyoom'], run: putSiblings },
  internal(EVICT, evict, { flags: ['write'] }),
  { ...WHOLE_KEY, name: String(MOVE_TO), arity: 5, flags: ['write', 'denyoom'], run: copyTo },
  { ...WHOLE_KEY, name: String(KEY_CHECKSUM), arity: 2, flags: [], run: storedChecksum },
  { ...WHOLE_KEY, name: MOVE_FROM, arity: 3, run: deleteMoved },
  { ...WHOLE_KEY, name: MOVE_UNDO, arity: 3, run: deleteMoved },
  internal(WATCH_AFTER, () => null),
  { ...ONE_KEY, name: String(COPY_TO), arity: -5, flags: ['write', 'denyoom'], group: 'generic', run: copyTo },
  internal(LAST_IDS, (store, [, ...keys]) =>
    keys.map((key) => textOfId(store.collection(key, 'stream').totals.lastId)),
  ),
  internal(READ_RECORDS, (store, args) => args.slice(1).map((key) => store.exportRecord(key, 'whole') ?? NOTHING)),
  internal(READ_OUTLINES, (store, args) => args.slice(1).map((key) => store.exportRecord(key, 'outline') ?? NOTHING), {
    needsNoValue: true,
  }),
  internal(SEEN_LIVE, seenLive, { keyStep: 2, needsNoValue: true }),
  // It has no `run`: coordinator.ts runs each command of the script by itself. A script may do anything to its keys.
  {
    name: RUN_SCRIPT,
    arity: -7,
    flags: [],
    group: 'scripting',
    keyFlags: ['RW', 'access', 'delete'],
    findKeys: (args) => declaredKeys(args, SHIPPED_COUNT_AT),
  },
  internal(REPLY_ERROR, (_, args) => failure(String(args[1])), { arity: 2, firstKey: 0 }),
];

const SPECS_BY_LENGTH = Map.groupBy(SPECS, ({ name }) => name.length);

export function internalSpec(args: readonly Buffer[]): CommandSpec | undefined {
  const name = args[0] as Buffer;
  return SPECS_BY_LENGTH.get(name.length)?.find((spec) => spells(name, spec.name));
}

/** The records in a reply of READ_RECORDS. */
export function recordsIn(reply: RespValue): readonly (Buffer | undefined)[] {
  return bulkStrings(bytesOfReply(reply)).map((record) => (record.length === 0 ? undefined : record));
}

/** What a coordinator must know of an attempt of a blocking command (blocking/blocked-command.ts). */
export interface AttemptOptions {
  /** False once the client waits. */
  readonly isFirst: boolean;
  /** Where to report the reply before the write is replicated. */
  readonly reportTo: Buffer | undefined;
}

const FIRST_ATTEMPT = 'first-attempt';
const NEXT_ATTEMPT = 'next-attempt';

export function attemptOf(args: readonly Buffer[], { isFirst, reportTo }: AttemptOptions): readonly Buffer[] {
  return [Buffer.from(isFirst ? FIRST_ATTEMPT : NEXT_ATTEMPT), reportTo ?? NOTHING, ...args];
}

/** The client's command. With its progress if this is a step of a large removal, or its options if it is an attempt. */
export function unwrapped(command: readonly Buffer[]): {
  readonly args: readonly Buffer[];
  readonly progress?: Buffer;
  readonly attempt?: AttemptOptions;
} {
  const name = command[0] as Buffer;
  const detail = command[1] as Buffer;
  if (spells(name, REMOVAL_STEP)) return { args: command.slice(2), progress: detail };
  const isFirst = spells(name, FIRST_ATTEMPT);
  if (!isFirst && !spells(name, NEXT_ATTEMPT)) return { args: command };
  return { args: command.slice(2), attempt: { isFirst, reportTo: detail.length === 0 ? undefined : detail } };
}
