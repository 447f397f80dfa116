/**
 * Commands that only nodes send, in a database of either kind: docs/internals/protocol.md "Internal commands".
 *
 *   `first-attempt TOPIC COMMAND …`, `next-attempt TOPIC COMMAND …`
 *       An attempt of a blocking command, before and after the client began to wait. Unless `TOPIC` is empty, the
 *       coordinator sends the reply as a notice before it replicates the write.
 *   `removal-step PROGRESS COMMAND …`, `push-step PROGRESS COMMAND …`
 *       A step of a large removal or push. `PROGRESS` is empty at first, and then comes from the previous reply.
 *   `last-ids KEY …`
 *       Returns the last ID of each stream, for `$` in a blocking `XREAD`.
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
 *   `in-shard COMMAND …`
 *       Limits a read such as SCAN to the keys of the shard that gets it.
 *   `run-request-once KEY CHECKSUM MODE`
 *       Makes the commands after it take effect once (request-record.ts). It has no reply.
 *   `reply-with KEY [ARG …]`
 *       Replies with the list of its arguments, so that a request key stores them.
 *   `reply-error TEXT`
 *       Replies with the error, in place of a script that cannot run.
 */
import { Buffer } from 'node:buffer';
import {
  type Command,
  dump,
  failure,
  NOTHING,
  noElements,
  ONE_KEY,
  Refused,
  type Run,
  readRestoreOptions,
  restore,
  type Store,
  spells,
  textOfId,
} from '@kvd/redis';
import { keysOf } from '../command-traits.ts';
import type { CommandSpec, CommandTable } from '../database.ts';
import { isPublish } from '../messages/publish.ts';
import { declaredKeys, REPLY_ERROR, RUN_SCRIPT, SHIPPED_COUNT_AT } from '../scripts/shipping.ts';
import { ONCE } from './request-record.ts';

export const LAST_IDS: Buffer = Buffer.from('last-ids');

export const COPY_TO: Buffer = Buffer.from('copy-to');

export const MOVE_TO: Buffer = Buffer.from('move-to');
/** Only an always-writable database runs these three (always-writable/replica/commands/record-commands.ts). */
export const READ_OUTLINES: Buffer = Buffer.from('read-outlines');
export const COPY_SIBLINGS: Buffer = Buffer.from('copy-siblings');
export const MOVE_SIBLINGS: Buffer = Buffer.from('move-siblings');

export const MOVE_UNDO = 'move-undo';
export const KEY_CHECKSUM: Buffer = Buffer.from('key-checksum');
export const WATCH_AFTER = 'watch-after';
export const REPLY_WITH: Buffer = Buffer.from('reply-with');

/** Its error is stored as the reply of a blocking command whose time is over, so that no other attempt takes an element. */
export const END_WAIT: Buffer = Buffer.from('end-wait');
export const WAIT_ENDED = 'ERR kvd: the wait of this request has ended';

export const MOVE_FROM = 'move-from';
export const EVICT = 'evict';
export const REMOVAL_STEP = 'removal-step';
export const PUSH_STEP = 'push-step';
export const IN_SHARD = 'in-shard';

export const WHOLE_KEY = { ...ONE_KEY, flags: ['write'], group: 'generic' } as const;
const INTERNAL = { arity: -2, flags: [], group: 'kvd', firstKey: 1, lastKey: -1, elementsOf: noElements } as const;

/** The spec of an internal command whose arguments are all keys. */
export function internal<On>(name: Buffer | string, run: Run<On>, own?: Partial<CommandSpec>): CommandSpec {
  return { ...INTERNAL, name: String(name), run: run as Run, ...own };
}

/** The error of a RENAME, COPY or MOVE whose target would keep only one sibling. */
export function refusalOfSiblings(target: string): string {
  return `ERR kvd: the key has siblings, which ${target} cannot hold; nothing was done. KVD.GET the key and KVD.PUT one value with the context first`;
}

/** The error of a RENAME, COPY or MOVE of a key that concurrent writes have given different types. */
export const HAS_SEVERAL_TYPES =
  'ERR kvd: the key has siblings of several types, and only the latest type can be copied; nothing was done. To accept that, DUMP the key and RESTORE it with REPLACE first';

const copyTo: Run = (store, args) => {
  if (!readRestoreOptions(args).replaces && store.typeOf(args[1] as Buffer) !== undefined) return 0;
  restore(store, args);
  return 1;
};

/** Returns the CRC-64 of a DUMP payload, which is stored in the payload's last 8 bytes. */
export function checksumOf(payload: Buffer): Buffer {
  return Buffer.from(payload.subarray(-8));
}

/** Returns the CRC-64 of the key's DUMP, or an empty buffer if the key does not exist. */
const storedChecksum: Run = (store, args) => {
  const payload = dump(store, args);
  if (payload === null) return NOTHING;
  if (Buffer.isBuffer(payload)) return checksumOf(payload);
  throw new Refused('ERR kvd: the key is too large to move; use kvctl export and import');
};

/**
 * Deletes a moved key if its checksum still matches. The key is also watched, but its version does not show every
 * change, such as a flush.
 */
const deleteMoved: Run = (store, args) => {
  const checksum = storedChecksum(store, args) as Buffer;
  if (checksum.length > 0 && !checksum.equals(args[2] as Buffer)) throw new Refused('ERR the key has changed');
  return Number(store.delete(args[1] as Buffer));
};

const SPECS_BY_LENGTH = new Map<number, readonly CommandSpec[]>();

export function addInternalCommands(specs: readonly CommandSpec[]): void {
  for (const spec of specs)
    SPECS_BY_LENGTH.set(spec.name.length, [...(SPECS_BY_LENGTH.get(spec.name.length) ?? []), spec]);
}

/** It has no `run`, because the executor handles it. */
export const ONCE_SPEC: CommandSpec = { ...INTERNAL, name: String(ONCE), arity: 4, flags: ['write'], lastKey: 1 };

addInternalCommands([
  ONCE_SPEC,
  { ...WHOLE_KEY, name: String(MOVE_TO), arity: 5, flags: ['write', 'denyoom'], run: copyTo },
  { ...WHOLE_KEY, name: String(KEY_CHECKSUM), arity: 2, flags: [], run: storedChecksum },
  { ...WHOLE_KEY, name: MOVE_FROM, arity: 3, run: deleteMoved },
  { ...WHOLE_KEY, name: MOVE_UNDO, arity: 3, run: deleteMoved },
  internal(WATCH_AFTER, () => null),
  internal(END_WAIT, () => failure(WAIT_ENDED)),
  internal(REPLY_WITH, (_, args) => (args.length > 2 ? args.slice(2) : null), { lastKey: 1 }),
  { ...ONE_KEY, name: String(COPY_TO), arity: -5, flags: ['write', 'denyoom'], group: 'generic', run: copyTo },
  internal<Store>(LAST_IDS, (store, [, ...keys]) =>
    keys.map((key) => textOfId(store.collection(key, 'stream').totals.lastId)),
  ),
  // The spec of `run-script` has no `run`, because the executor runs each command of the script by itself. A script may
  // do anything to its keys.
  {
    name: RUN_SCRIPT,
    arity: -7,
    flags: [],
    group: 'scripting',
    keyFlags: ['RW', 'access', 'delete'],
    findKeys: (args) => declaredKeys(args, SHIPPED_COUNT_AT),
  },
  internal(REPLY_ERROR, (_, args) => failure(String(args[1])), { arity: 2, firstKey: 0 }),
]);

export function internalSpec(args: readonly Buffer[]): CommandSpec | undefined {
  const name = args[0] as Buffer;
  const specs = SPECS_BY_LENGTH.get(name.length);
  // Every command passes here, and a callback would allocate.
  for (let i = 0; specs !== undefined && i < specs.length; i++)
    if (spells(name, (specs[i] as CommandSpec).name)) return specs[i];
  return undefined;
}

/** What a coordinator must know about an attempt of a blocking command. */
export interface AttemptOptions {
  /** True for the command's first attempt. False for the attempts after the client has blocked. */
  readonly isFirst: boolean;
  /** The pub/sub topic to which the coordinator sends an early copy of the reply, before it replicates the write. */
  readonly reportTo: Buffer | undefined;
}

const HYPHEN = 0x2d;
const FIRST_ATTEMPT = 'first-attempt';
const NEXT_ATTEMPT = 'next-attempt';

export function attemptOf(args: readonly Buffer[], { isFirst, reportTo }: AttemptOptions): readonly Buffer[] {
  return [Buffer.from(isFirst ? FIRST_ATTEMPT : NEXT_ATTEMPT), reportTo ?? NOTHING, ...args];
}

/** An internal command that carries a client's command. */
export interface Wrapper {
  readonly args: Command;
  /**
   * The progress that the previous step has returned, or empty in the first step. Set only for a step of a large
   * removal or push.
   */
  readonly progress?: Buffer;
  readonly attempt?: AttemptOptions;
}

/** Parses an internal command that wraps a client's command. Returns undefined for any other command. */
export function wrapperOf(command: Command): Wrapper | undefined {
  const name = command[0] as Buffer;
  // Every wrapper's name has a hyphen and no Redis command's name does, so most commands skip the comparisons below.
  if (!Uint8Array.prototype.includes.call(name, HYPHEN)) return undefined;
  const detail = command[1] as Buffer;
  if (spells(name, IN_SHARD)) return { args: command.slice(1) };
  if (spells(name, REMOVAL_STEP) || spells(name, PUSH_STEP)) return { args: command.slice(2), progress: detail };
  const isFirst = spells(name, FIRST_ATTEMPT);
  if (!isFirst && !spells(name, NEXT_ATTEMPT)) return undefined;
  return { args: command.slice(2), attempt: { isFirst, reportTo: detail.length === 0 ? undefined : detail } };
}

/** The client's command, without a wrapper. */
export function unwrapped(command: Command): Command {
  return wrapperOf(command)?.args ?? command;
}

/** The spec of a client's command or an internal one. Undefined if there is none, or the arity is wrong. */
export function specOf(table: CommandTable, args: Command): CommandSpec | undefined {
  return internalSpec(args) ?? table.resolve(args).spec;
}

/** The keys that a client's command or an internal one names. A channel does not count as a key. */
export function keysNamed(table: CommandTable, command: Command): readonly Buffer[] {
  const args = unwrapped(command);
  const spec = specOf(table, args);
  return spec === undefined || isPublish(spec) ? [] : keysOf(spec, args);
}
