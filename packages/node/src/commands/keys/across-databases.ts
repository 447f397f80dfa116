/** Helpers of commands that span databases. COPY and MOVE send transactions on one key, in a database of any kind. */
import { Buffer } from 'node:buffer';
import { type Command, errorOf, NOTHING, Refused, type RespValue } from '@kvd/redis';
import { DATABASES } from '@kvd/replication';
import { historyOf, refusalOfRole } from '../../cluster/databases/history-settings.ts';
import { type Call, derivedCall, type KeyTransaction, kindOf } from '../../database/database.ts';
import { bulkStrings, bytesOfReply, isNothing, numberAt } from '../../database/encoded-replies.ts';

export const ABSTTL: Buffer = Buffer.from('absttl');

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
}

export function readsOf(key: Buffer): readonly Command[] {
  return ['dump', 'pexpiretime'].map((name) => [Buffer.from(name), key]);
}

/** Takes the replies to `readsOf`. Undefined if the key does not exist. */
export function contentsIn([dumped = null, expiry = null]: readonly RespValue[]): Contents | undefined {
  if (isNothing(dumped)) return undefined;
  const deadline = Buffer.from(String(Math.max(0, numberAt(bytesOfReply(expiry)).value)));
  return { deadline, payload: bulkStrings(bytesOfReply(dumped))[0] as Buffer };
}

/** The client gets the first error. */
export function transact(
  call: Call,
  transaction: KeyTransaction,
  succeeded: (replies: readonly RespValue[], version: Uint8Array) => void,
): void {
  const done = (replies: readonly RespValue[] = [], version: Uint8Array = NOTHING): void => {
    const error = replies.find((reply) => errorOf(reply) !== undefined);
    if (error === undefined) succeeded(replies, version);
    else call.reply(error);
  };
  kindOf(call.services).transact(call, transaction, done);
}
