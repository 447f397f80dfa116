/** Helpers of commands that span databases. COPY and MOVE send transactions on one key, in a database of any kind. */
import { Buffer } from 'node:buffer';
import { type Command, errorOf, failure, Refused, type RespValue } from '@kvd/redis';
import { DATABASES, deadlineMsOf, hasSeveralTypes, type LiveValue, valuesToCopy } from '@kvd/replication';
import { asBuffer, decodeOutline } from '@kvd/replication/internal';
import { historyOf, refusalOfRole } from '../../cluster/databases/history-settings.ts';
import { REPLACE } from '../../database/argument-checks.ts';
import { type Call, derivedCall, type KeyTransaction, kindOf } from '../../database/database.ts';
import { bulkStrings, bytesOfReply, isNothing, numberAt } from '../../database/encoded-replies.ts';
import {
  COPY_SIBLINGS,
  COPY_TO,
  HAS_SEVERAL_TYPES,
  MOVE_SIBLINGS,
  MOVE_TO,
  READ_OUTLINES,
  refusalOfSiblings,
} from '../../database/executor/internal-commands.ts';

const ABSTTL = Buffer.from('absttl');
const NX = Buffer.from('nx');

/** The internal commands that write the target: for a key with one value, and for one with siblings. */
const WRITES = { copy: [COPY_TO, COPY_SIBLINGS], move: [MOVE_TO, MOVE_SIBLINGS] } as const;

/** The same call in another database. Throws Refused. */
export function callIn(call: Call, database: number): Call {
  if (database < 0 || database >= DATABASES) throw new Refused('ERR DB index is out of range');
  return derivedCall(call, { services: call.services.inDatabase(database) });
}

/** A command of several requests calls it before the first one. Throws Refused for a standby. */
export function checkTakesWrites({ services }: Call, database: number): void {
  const { role } = historyOf(services.keyspaces(), database);
  if (role !== 'primary') throw new Refused(refusalOfRole(database, role));
}

/** A key as the arguments of RESTORE with ABSTTL. */
export interface Contents {
  readonly deadline: Buffer;
  readonly payload: Buffer;
  /** Set if the key has a conflict. The payload holds only the last of these values. */
  readonly siblings: readonly LiveValue[] | undefined;
}

export function readsOf({ services }: Call, key: Buffer): readonly Command[] {
  const reads: Command[] = ['dump', 'pexpiretime'].map((name) => [Buffer.from(name), key]);
  // An outline leaves out a value only if the record has no other.
  return kindOf(services).conflicts === undefined ? reads : [...reads, [READ_OUTLINES, key]];
}

/** Takes the replies to `readsOf` for the command's first key. Undefined if the key does not exist. */
export function contentsIn(
  { services, args }: Call,
  [dumped = null, expiry = null, outlines]: readonly RespValue[],
): Contents | { readonly refusal: RespValue } | undefined {
  if (isNothing(dumped)) return undefined;
  const deadline = Buffer.from(String(Math.max(0, numberAt(bytesOfReply(expiry)).value)));
  const record = outlines === undefined ? undefined : bulkStrings(bytesOfReply(outlines))[0];
  const outline = record?.length ? decodeOutline(record) : undefined;
  if (outline && services.keyspaceOf(args[1]).rule === 'siblings' && hasSeveralTypes(outline, services.nowMs()))
    return { refusal: failure(HAS_SEVERAL_TYPES) };
  const siblings = outline && valuesToCopy(outline, services.nowMs());
  return { deadline, payload: bulkStrings(bytesOfReply(dumped))[0] as Buffer, siblings };
}

export interface Target {
  readonly command: keyof typeof WRITES;
  readonly key: Buffer;
  readonly replaces: boolean;
}

/**
 * Returns the command that writes the contents in the call's database. If that database cannot take their siblings, the
 * client gets an error, and the result is undefined.
 */
export function writeOf(call: Call, { command, key, replaces }: Target, contents: Contents): Command | undefined {
  const [{ deadline, payload, siblings }, [forOne, forSeveral]] = [contents, WRITES[command]];
  if (siblings === undefined) return [forOne, key, deadline, payload, ABSTTL, ...(replaces ? [REPLACE] : [])];
  const { conflicts } = kindOf(call.services);
  const refusal = conflicts === undefined ? refusalOfSiblings('a consistent database') : conflicts.refusal(call);
  if (refusal !== undefined) return void call.reply(failure(refusal));
  const values = siblings.flatMap((value) => [Buffer.from(String(deadlineMsOf(value) ?? 0)), asBuffer(value.bytes)]);
  return [forSeveral, key, replaces ? REPLACE : NX, ...values];
}

/** The client gets the first error. */
export function transact(
  call: Call,
  transaction: KeyTransaction,
  succeeded: (replies: readonly RespValue[], version: Uint8Array | undefined) => void,
): void {
  const done = (replies: readonly RespValue[] = [], version?: Uint8Array): void => {
    const error = replies.find((reply) => errorOf(reply) !== undefined);
    if (error === undefined) succeeded(replies, version);
    else call.reply(error);
  };
  kindOf(call.services).transact(call, transaction, done);
}
