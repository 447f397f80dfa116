/**
 * MOVE. No transaction spans two databases, so the entry node makes three:
 *
 *   read the source ─► create the target, unless it exists ─► delete the source, unless it was written
 *          ▲                                                              │ it was
 *          └───────────── delete the target, unless it was written ◄──────┘
 *
 * Invariant: a key is deleted only if nobody has written it since MOVE saw it, and of source and target at most one is
 * deleted. So a failure can leave the key in both databases, but never in neither.
 */
import { Buffer } from 'node:buffer';
import { type Command, errorOf, failure, integerOf, ONE_KEY, Refused, spells } from '@kvd/redis';
import { isCopyWithDatabase } from '../../database/argument-checks.ts';
import { type Call, type CommandSpec, derivedCall } from '../../database/database.ts';
import { bulkStrings, bytesOfReply, numberAt } from '../../database/encoded-replies.ts';
import { checksumOf, KEY_CHECKSUM, MOVE_FROM, MOVE_UNDO } from '../../database/executor/internal-commands.ts';
import { callIn, checkTakesWrites, contentsIn, readsOf, transact, writeOf } from './across-databases.ts';

const ATTEMPTS_MAX = 8;
const KEEPS_CHANGING = failure(
  'ERR kvd: other clients keep writing the key, so MOVE has left it where it was; pause its writers and try again',
);

/** The key in one of the two databases, as MOVE has seen it. */
interface Seen {
  readonly call: Call;
  readonly version: Uint8Array;
  readonly checksum: Buffer;
}

export function usesTwoDatabases(args: Command): boolean {
  return spells(args[0] as Buffer, 'move') || isCopyWithDatabase(args);
}

function move(call: Call, attempt = 1): void {
  const { services, args, reply } = call;
  const key = args[1] as Buffer;
  const inTarget = callIn(call, integerOf(args[2]));
  if (inTarget.services.database === services.database)
    throw new Refused('ERR source and destination objects are the same');
  const retry = (): void => (attempt < ATTEMPTS_MAX ? move(call, attempt + 1) : reply(KEEPS_CHANGING));
  transact(
    call,
    { commands: readsOf(call, key), key, isReadOnly: true, needsVersion: true },
    (replies, readVersion) => {
      const contents = contentsIn(call, replies);
      if (contents === undefined) return reply(0);
      const source = { call, version: readVersion, checksum: checksumOf(contents.payload) };
      const write = writeOf(inTarget, { command: 'move', key, replaces: false }, contents);
      if (write === undefined) return;
      const commands = [write, [KEY_CHECKSUM, key]];
      transact(inTarget, { commands, key, isReadOnly: false, needsVersion: true }, (written, version) => {
        const [created, checksum] = written.map(bytesOfReply) as [Buffer, Buffer];
        if (numberAt(created).value === 0) return reply(0);
        const target = { call: inTarget, version, checksum: bulkStrings(checksum)[0] as Buffer };
        deleteOne({ source, target }, retry);
      });
    },
  );
}

/** Calls `retry` if it has deleted the target, and replies otherwise. */
function deleteOne({ source, target }: { readonly source: Seen; readonly target: Seen }, retry: () => void): void {
  const { args, reply } = source.call;
  const key = args[1] as Buffer;
  const databases = [source, target].map(({ call }) => call.services.database).join(' and ');
  const leaveBoth = (why = ''): void =>
    reply(
      failure(
        `UNCERTAIN kvd: MOVE may have left the key in both databases ${databases}; compare them, and delete one (${why})`,
      ),
    );
  const remove = (name: string, { call, version, checksum }: Seen, done: (isDeleted: boolean) => void): void =>
    transact(
      derivedCall(call, { reply: (error) => leaveBoth(errorOf(error)) }),
      { commands: [[Buffer.from(name), key, checksum]], key, isReadOnly: false, ifVersion: version },
      (replies) => done(replies.length > 0),
    );
  remove(MOVE_FROM, source, (isMoved) => {
    if (isMoved) reply(1);
    else
      remove(MOVE_UNDO, target, (isUndone) => (isUndone ? retry() : leaveBoth('both may have been written meanwhile')));
  });
}

export const MOVE_COMMAND: CommandSpec = {
  ...ONE_KEY,
  name: 'move',
  arity: 3,
  flags: ['write', 'fast'],
  group: 'generic',
  keyFlags: ['RW', 'access', 'update'],
  alone: true,
  handler(call) {
    checkTakesWrites(call, call.services.database);
    move(call);
  },
};
