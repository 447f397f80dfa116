/**
 * MOVE. No transaction spans two databases, so the entry node makes three:
 *
 *   read the source ─► create the target, unless it exists ─► delete the source, unless it was written
 *          ▲                                                              │ it was
 *          └───────────── delete the target, unless it was written ◄──────┘
 *
 * Invariant: a key is deleted only if nobody has written it since MOVE saw it, and of source and target at most one is
 * deleted. So a failure can leave the key in both databases, but never in neither.
 *
 * With a request id, each write has an id of its own, and the target also stores the source's version and checksum. So a
 * retry gets the replies of the earlier run, step by step, and continues where that has stopped. It has no version of
 * the target from that time, and goes by the checksum alone.
 */
import { Buffer } from 'node:buffer';
import { type Command, errorOf, failure, integerOf, ONE_KEY, Refused, spells } from '@kvd/redis';
import { asBuffer } from '@kvd/replication/internal';
import { isCopyWithDatabase } from '../../database/argument-checks.ts';
import { type Call, type CommandSpec, derivedCall } from '../../database/database.ts';
import { bulkStrings, bytesOfReply, numberAt } from '../../database/encoded-replies.ts';
import {
  checksumOf,
  KEY_CHECKSUM,
  MOVE_FROM,
  MOVE_UNDO,
  REPLY_WITH,
} from '../../database/executor/internal-commands.ts';
import { callOfStep } from '../../database/request-ids.ts';
import { callIn, checkTakesWrites, contentsIn, readsOf, transact, writeOf } from './across-databases.ts';

const ATTEMPTS_MAX = 8;
const INTEGER = ':'.charCodeAt(0);
const KEEPS_CHANGING = failure(
  'ERR kvd: other clients keep writing the key, so MOVE has left it where it was; pause its writers and try again',
);

/** The key in one of the two databases, as MOVE has seen it. */
interface Seen {
  readonly call: Call;
  readonly version: Uint8Array | undefined;
  readonly checksum: Buffer;
}

export function usesTwoDatabases(args: Command): boolean {
  return spells(args[0] as Buffer, 'move') || isCopyWithDatabase(args);
}

function move(call: Call, attempt = 0): void {
  const { services, args, request, reply } = call;
  const key = args[1] as Buffer;
  const inTarget = callIn(call, integerOf(args[2]));
  if (inTarget.services.database === services.database)
    throw new Refused('ERR source and destination objects are the same');
  const retry = (): void => (attempt + 1 < ATTEMPTS_MAX ? move(call, attempt + 1) : reply(KEEPS_CHANGING));
  const create = (commands: readonly Command[], seen: readonly Uint8Array[]): void =>
    transact(
      callOfStep(inTarget, 2 * attempt),
      { commands, key, isReadOnly: false, needsVersion: true },
      (all, version) => {
        const [created, checksum, stored] = all.map(bytesOfReply) as [Buffer, Buffer, Buffer?];
        if (created[0] !== INTEGER || numberAt(created).value === 0) return reply(0);
        const [readVersion, readChecksum] = (stored === undefined ? seen : bulkStrings(stored)) as [Uint8Array, Buffer];
        const source = { call: callOfStep(call, attempt), version: readVersion, checksum: readChecksum };
        const target = {
          call: callOfStep(inTarget, 2 * attempt + 1),
          version,
          checksum: bulkStrings(checksum)[0] as Buffer,
        };
        deleteOne({ source, target }, retry);
      },
    );
  transact(call, { commands: readsOf(call, key), key, isReadOnly: true, needsVersion: true }, (replies, version) => {
    const contents = contentsIn(call, replies);
    // An earlier run may have moved the key. Three commands without effect then get its three replies.
    if (contents === undefined) return request === undefined ? reply(0) : create(Array(3).fill([REPLY_WITH, key]), []);
    if ('refusal' in contents) return reply(contents.refusal);
    const write = writeOf(inTarget, { command: 'move', key, replaces: false }, contents);
    if (write === undefined) return;
    const seen = [asBuffer(version as Uint8Array), checksumOf(contents.payload)];
    create([write, [KEY_CHECKSUM, key], ...(request === undefined ? [] : [[REPLY_WITH, key, ...seen]])], seen);
  });
}

/** Calls `retry` if it has deleted the target, and replies otherwise. */
function deleteOne({ source, target }: { readonly source: Seen; readonly target: Seen }, retry: () => void): void {
  const { args, request, reply } = source.call;
  const key = args[1] as Buffer;
  const databases = [source, target].map(({ call }) => call.services.database).join(' and ');
  const advice = `${request === undefined ? '' : 'repeat it with its id, or '}compare them, and delete one`;
  const leaveBoth = (why = ''): void =>
    reply(failure(`UNCERTAIN kvd: MOVE may have left the key in both databases ${databases}; ${advice} (${why})`));
  /** `isDeleted` is undefined if the key has been written since `version`. A delete replies with an integer. */
  const write = ({ call, version }: Omit<Seen, 'checksum'>, command: Command, done: (isDeleted?: boolean) => void) =>
    transact(
      derivedCall(call, { reply: (error) => leaveBoth(errorOf(error)) }),
      { commands: [command], key, isReadOnly: false, ifVersion: version },
      ([result]) => done(result === undefined ? undefined : bytesOfReply(result)[0] === INTEGER),
    );
  const finish = (isMoved?: boolean): void => {
    if (isMoved) return reply(1);
    write(target, [Buffer.from(MOVE_UNDO), key, target.checksum], (isUndone) =>
      isUndone ? retry() : leaveBoth('both may have been written meanwhile'),
    );
  };
  write(source, [Buffer.from(MOVE_FROM), key, source.checksum], (isMoved) => {
    if (isMoved !== undefined || request === undefined) return finish(isMoved);
    // The write since may be the delete of another run. If it is not, this stored reply keeps any run from deleting.
    write({ ...source, version: undefined }, [REPLY_WITH, key], finish);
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
  takesId: true,
  handler(call) {
    checkTakesWrites(call, call.services.database);
    move(call);
  },
};
