import { NOTHING, type RespValue, type Run, spells } from '@kvd/redis';
import type { CommandSpec } from '../../../database/database.ts';
import { bulkStrings, bytesOfReply } from '../../../database/encoded-replies.ts';
import {
  addInternalCommands,
  COPY_SIBLINGS,
  EVICT,
  internal,
  MOVE_SIBLINGS,
  READ_OUTLINES,
  WHOLE_KEY,
} from '../../../database/executor/internal-commands.ts';
import type { Extent } from '../records/record-store.ts';
import type { ReplicatedStore } from '../store/replicated-store.ts';
import { checkKeepsSiblings, type Sibling, writeSiblings } from '../store/sibling-values.ts';
import { beginCopy, type CopyKeys, copyPage, resumeCopy } from '../store/staged-copy.ts';

/**
 * The commands that only a coordinator runs on its records: docs/internals/protocol.md "Internal commands".
 *
 *   `pipelined`
 *       As the last command, limits the operation to 1000 written records and 5000 visited elements. It has no reply.
 *   `read-records KEY …`, `read-outlines KEY …`
 *       Replies with the encoded record of each key, or an empty string. In strict mode the records of strings are also
 *       replicated.
 *   `seen-live KEY CONTEXT …`
 *       Names live values that the entry node has read. A later `DEL` that finds nothing deletes with that context.
 *   `joint-write TIME FIRST-TIME KEY …`
 *       Makes the commands behind it a part of a joint write (joint-writes.ts). Replies with a time or an empty string
 *       for each key.
 *   `removal-step PROGRESS COMMAND …`
 *       Runs one step of a large removal. Replies with the number of removed elements and, unless all is done, the next
 *       progress. The first progress is empty.
 *   `next-piece NAME [DROP]`
 *       Replies with the next piece of a long reply, or drops the rest.
 *   `evict KEY`
 *       Deletes the key if the policy of its database allows that, and replies 1 or 0.
 *   `copy-page TARGET SOURCE FROM`
 *       Copies a page of a staged key's elements, and replies with the next `FROM`. That is empty for the first page,
 *       which replaces the target, and after the last one. A size limit does not refuse it.
 *   `put-siblings KEY MODE DEADLINE VALUE [DEADLINE VALUE …]`
 *       Runs `KVD.LOAD SIBLINGS`.
 *   `copy-siblings …`, `move-siblings …`
 *       Like `put-siblings`, for the target of a `COPY` or `MOVE` to another database. They fail under the rule `lww`.
 *   `await-memory`
 *       Alone, and with the id of a request that was refused for lack of memory, waits up to 200 ms for its permit. The
 *       result is applied if that request should be sent again now.
 */

export const READ_RECORDS: Buffer = Buffer.from('read-records');
export const SEEN_LIVE: Buffer = Buffer.from('seen-live');
export const JOINT_WRITE: Buffer = Buffer.from('joint-write');
export const BEGIN_COPY: Buffer = Buffer.from('begin-copy');
export const RESUME_COPY: Buffer = Buffer.from('resume-copy');
export const COPY_PAGE: Buffer = Buffer.from('copy-page');
export const PUT_SIBLINGS: Buffer = Buffer.from('put-siblings');
export const NEXT_PIECE = 'next-piece';

const seenLive: Run<ReplicatedStore> = (store, args) => {
  for (let i = 1; i + 1 < args.length; i += 2) store.noteSeenLive(args[i] as Buffer, args[i + 1] as Buffer);
  return null;
};

const jointWrite: Run<ReplicatedStore> = (store, [, time, firstTime, ...keys]) => {
  const joint = { time: Number(String(time)), firstTime: Number(String(firstTime)) };
  return keys.map((key) => store.join(key, joint));
};

/** The limit or the key may have changed since the key was chosen. */
const evict: Run<ReplicatedStore> = (store, args) => {
  const [{ cache }, key] = [store, args[1] as Buffer];
  const mayGo = cache?.evicts === true && (!cache.needsDeadline || store.find(key)?.deadlineMs !== undefined);
  return Number(mayGo && !cache.isProtected(key) && store.delete(key));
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
  return { ...WHOLE_KEY, name: String(name), arity: -4, lastKey: 3, run: run as Run };
}

const putSiblings: Run<ReplicatedStore> = (store, args) => {
  const key = args[1] as Buffer;
  if (spells(args[2] as Buffer, 'nx') && store.typeOf(key) !== undefined) return 0;
  const siblings: Sibling[] = [];
  for (let i = 3; i < args.length; i += 2)
    siblings.push({ deadline: Number(String(args[i])) || undefined, value: args[i + 1] as Buffer });
  writeSiblings(store, key, siblings);
  return 1;
};

const putAllSiblings: Run<ReplicatedStore> = (store, args) => {
  checkKeepsSiblings(store, args[1] as Buffer);
  return putSiblings(store, args);
};

function writingSiblings(name: Buffer, run: Run<ReplicatedStore>): CommandSpec {
  return { ...WHOLE_KEY, name: String(name), arity: -5, flags: ['write', 'denyoom'], run: run as Run };
}

/** The records in a reply of READ_RECORDS. */
export function recordsIn(reply: RespValue): readonly (Buffer | undefined)[] {
  return bulkStrings(bytesOfReply(reply)).map((record) => (record.length === 0 ? undefined : record));
}

function exporting(extent: Extent): Run<ReplicatedStore> {
  return (store, args) => args.slice(1).map((key) => store.exportRecord(key, extent) ?? NOTHING);
}

addInternalCommands([
  copyStep(BEGIN_COPY, (store, keys) => void beginCopy(store, keys)),
  copyStep(COPY_PAGE, copyPage),
  copyStep(RESUME_COPY, (store, keys, keptUntil) => Buffer.from(resumeCopy(store, keys, Number(String(keptUntil))))),
  writingSiblings(PUT_SIBLINGS, putSiblings),
  writingSiblings(COPY_SIBLINGS, putAllSiblings),
  writingSiblings(MOVE_SIBLINGS, putAllSiblings),
  internal(EVICT, evict, { flags: ['write'] }),
  internal(READ_RECORDS, exporting('whole')),
  internal(READ_OUTLINES, exporting('outline'), { needsNoValue: true }),
  internal(JOINT_WRITE, jointWrite, { arity: -4, firstKey: 3, needsNoValue: true }),
  internal(SEEN_LIVE, seenLive, { keyStep: 2, needsNoValue: true }),
]);
