/** The requests of COPY and MOVE: transactions on one key, in a database of any kind. */
import { Buffer } from 'node:buffer';
import { type Command, errorOf, NOTHING, Refused, type RespValue } from '@kvd/redis';
import { DATABASES } from '@kvd/replication';
import { addressIn, isConsistent } from '../../cluster/keyspaces/database-layout.ts';
import { type Call, derivedCall } from '../../database/command-spec.ts';
import { bulkStrings, bytesOfReply, isNothing, numberAt } from '../../database/encoded-replies.ts';
import { runAtLeader } from '../../consistent/commands/requests.ts';
import { runThere } from '../../always-writable/commands/at-coordinator.ts';
import { WATCH_AFTER } from '../../database/executor/internal-commands.ts';

export const ABSTTL: Buffer = Buffer.from('absttl');

/** The same call in another database. Throws Refused. */
export function callIn(call: Call, database: number): Call {
  if (database < 0 || database >= DATABASES) throw new Refused('ERR DB index is out of range');
  return derivedCall(call, { services: call.services.inDatabase(database) });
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

interface KeyTransaction {
  readonly commands: readonly Command[];
  readonly key: Buffer;
  readonly isReadOnly: boolean;
  /** Whether the caller needs the version that the key has right after the transaction. */
  readonly needsVersion?: boolean;
  /** If the key has been written since this version, nothing runs and there are no replies. */
  readonly ifVersion?: Uint8Array;
}

/** The client gets the first error. */
export function transact(
  call: Call,
  { commands, key, isReadOnly, needsVersion, ifVersion }: KeyTransaction,
  succeeded: (replies: readonly RespValue[], version: Uint8Array) => void,
): void {
  const done = (replies: readonly RespValue[] = [], version: Uint8Array = NOTHING): void => {
    const error = replies.find((reply) => errorOf(reply) !== undefined);
    if (error === undefined) succeeded(replies, version);
    else call.reply(error);
  };
  if (!isConsistent(call.services)) {
    const watched = ifVersion === undefined ? [] : [{ address: addressIn(call.services, key), context: ifVersion }];
    return runThere(call, { commands, keys: [key], isReadOnly, watched }, done);
  }
  runAtLeader({
    commands: needsVersion ? [...commands, [WATCH_AFTER, key]] : commands,
    isReadOnly,
    watched: ifVersion === undefined ? [] : [{ key, version: String(Buffer.from(ifVersion)) }],
    call,
    done: (replies) =>
      needsVersion && replies ? done(replies.slice(0, -1), bytesOfReply(replies.at(-1) as RespValue)) : done(replies),
  });
}
