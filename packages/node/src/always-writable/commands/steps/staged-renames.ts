/**
 * RENAME of a staged key that is too large for one write. The entry node has its elements copied page by page, while a
 * loading marker says that the target is incomplete. Neither a size limit nor the loss of the client stops that.
 *
 * Invariant: before the target changes, the intent and the progress of the rename are stored. So after any failure the
 * target is unchanged, or rename-recovery.ts copies the rest.
 */
import { Buffer } from 'node:buffer';
import { BUSY_KEY, type Command, errorOf, failure, NOTHING, OK, type RespValue } from '@kvd/redis';
import { addressIn } from '../../../cluster/databases/database-layout.ts';
import { loadingMarkerOf } from '../../../key-formats/loading-markers.ts';
import { isStagedKey } from '../../../key-formats/staged-keys.ts';
import { type Call, derivedCall, type Handler } from '../../../database/database.ts';
import { bulkStrings, bytesOfReply, numberAt } from '../../../database/encoded-replies.ts';
import { withKeyPinned } from '../../../database/eviction/cache-use.ts';
import { type ErrorReply, errorIn, isOverLimit } from '../../../resources/error-reply.ts';
import { BEGIN_COPY, COPY_PAGE, RESUME_COPY } from '../../replica/commands/record-commands.ts';
import type { CopyState } from '../../replica/store/staged-copy.ts';
import { runOneThere, runThere } from '../at-coordinator.ts';
import { withSteps } from './several-writes.ts';
import { StagedRename } from './staged-rename.ts';

export const INTERFERED = failure('ERR kvd: another client wrote the key while it was restored');
const RESUMED_LATER = 'the cluster copies the rest of the new value by itself';
/** Consumers that empty a half-copied queue look like a client that deletes it. So its staged key is kept for a while. */
export const DROPPED_KEPT_MS = 3_600_000;
const ATTEMPTS = 3;
const [DEL, EXISTS] = [Buffer.from('DEL'), Buffer.from('EXISTS')];

type Entry = readonly [key: Buffer, value: Buffer];

export function withStagedRenames(usual: Handler): Handler {
  return (call) => {
    const [, staged, key] = call.args as readonly [Buffer, Buffer, Buffer];
    if (!isStagedKey(staged) || staged.equals(key)) return usual(call);
    const reply = (value: RespValue): void =>
      isOverLimit(value)
        ? withKeyPinned(call, key, (pinned) => renameInSteps(pinned, new StagedRename({ staged, target: key })))
        : call.reply(value);
    usual(derivedCall(call, { reply }));
  };
}

/** Whether the error of `renameInSteps` or `createInSteps` says that nobody will copy the staged key any more. */
export function hasGivenUp(reply: RespValue): boolean {
  const code = errorIn(reply)?.parts.code;
  return code === 'OOM' || code === 'BUSYKEY' || reply === INTERFERED;
}

export function renameInSteps(call: Call, rename: StagedRename): void {
  const steps = withSteps(call, { outlivesClient: true });
  whileStored(steps, entriesOf(rename), (done) =>
    runOneThere(steps, { commands: [[BEGIN_COPY, ...rename.keys]], keys: rename.keys, isReadOnly: false }, (reply) =>
      errorOf(reply) === undefined ? copyPages(steps, rename, done) : steps.reply(reply),
    ),
  );
}

/** Like `renameInSteps`, but replies BUSYKEY if the target exists, and never undoes what a client writes to it. */
export function createInSteps(call: Call, rename: StagedRename): void {
  const [steps, { target, keys }] = [withSteps(call, { outlivesClient: true }), rename];
  const address = addressIn(call.services, target);
  runThere(
    steps,
    { commands: [[EXISTS, target]], keys: [target], isReadOnly: true },
    ([count = null] = [], context) => {
      if (numberAt(bytesOfReply(count)).value > 0) return steps.reply(failure(BUSY_KEY));
      const watched = [{ address, context: context as Uint8Array }];
      whileStored(steps, entriesOf(rename), (done) =>
        runThere(
          steps,
          { commands: [[BEGIN_COPY, ...keys]], keys, isReadOnly: false, watched },
          ([reply] = [], written) => {
            if (reply === undefined) done(INTERFERED);
            else if (errorOf(reply) !== undefined) steps.reply(reply);
            else copyToNewKey(steps, rename, written, done);
          },
        ),
      );
    },
  );
}

function entriesOf(rename: StagedRename): readonly Entry[] {
  return [markerEntry(rename.target), [rename.intent, rename.encode()]];
}

export function markerEntry(key: Buffer): Entry {
  return [Buffer.from(loadingMarkerOf(key)), key];
}

/** Keeps the entries, which share a slot, until `work` has called back. It then replies, by default OK, even if they cannot be deleted. */
export function whileStored(
  call: Call,
  entries: readonly Entry[],
  work: (done: (result?: RespValue) => void) => void,
): void {
  const keys = entries.map(([key]) => key);
  const run = (command: Command, done: (reply: RespValue) => void): void =>
    runOneThere(call, { commands: [command], keys, isReadOnly: false }, done);
  run([Buffer.from('MSET'), ...entries.flat()], (reply) => {
    if (errorOf(reply) === undefined) work((result = OK) => run([DEL, ...keys], () => call.reply(result)));
    else call.reply(reply);
  });
}

/** Runs a command whose first argument is its only key. */
export function runOnKey(call: Call, command: Command, done: (reply: RespValue) => void): void {
  runOneThere(call, { commands: [command], keys: [command[1] as Buffer], isReadOnly: false }, done);
}

/**
 * Starts again after a failed step, or after another client's write. The last attempt copies the remaining pages despite
 * such writes, so that a busy key does not stay truncated.
 */
function copyPages(call: Call, rename: StagedRename, onComplete: () => void, attempt = 1): void {
  const { staged, progress, keys } = rename;
  const address = addressIn(call.services, rename.target);
  const fail = (error: RespValue): void => {
    if (attempt < ATTEMPTS) return copyPages(call, rename, onComplete, attempt + 1);
    call.reply((errorIn(error) as ErrorReply).after(RESUMED_LATER));
  };
  const failing = derivedCall(call, { reply: fail });
  let isDisturbed = false;
  const step = (from: Buffer | undefined, context?: Uint8Array): void => {
    if (from === undefined && isDisturbed) return fail(INTERFERED);
    const commands = [from === undefined ? [DEL, staged, progress] : [COPY_PAGE, ...keys, from]];
    const watched = context === undefined || isDisturbed ? [] : [{ address, context }];
    runThere(failing, { commands, keys, isReadOnly: false, watched }, ([reply] = [], written) => {
      if (reply === undefined) {
        isDisturbed = true;
        return attempt < ATTEMPTS ? fail(INTERFERED) : step(from);
      }
      if (errorOf(reply) !== undefined) return fail(reply);
      if (from === undefined) return onComplete();
      const [next] = bulkStrings(bytesOfReply(reply));
      step(next?.length ? next : undefined, written);
    });
  };
  step(NOTHING);
}

/** Takes the steps that a recovery would take, because those keep what clients write. A watch shows whether one has. */
function copyToNewKey(
  call: Call,
  { target, keys }: StagedRename,
  firstContext: Uint8Array | undefined,
  onEnd: (result: RespValue) => void,
): void {
  const address = addressIn(call.services, target);
  const fail = (error: RespValue): void => call.reply((errorIn(error) as ErrorReply).after(RESUMED_LATER));
  const commands = [[RESUME_COPY, ...keys, Buffer.from(`${Math.floor(call.services.nowMs() + DROPPED_KEPT_MS)}`)]];
  let [hasPages, isDisturbed] = [false, false];
  const step = (context: Uint8Array | undefined): void => {
    const watched = context === undefined || isDisturbed ? [] : [{ address, context }];
    runThere(
      derivedCall(call, { reply: fail }),
      { commands, keys, isReadOnly: false, watched },
      ([reply] = [], written) => {
        if (reply === undefined) {
          isDisturbed = true;
          return step(undefined);
        }
        if (errorOf(reply) !== undefined) return fail(reply);
        const state = String(bulkStrings(bytesOfReply(reply))[0]) as CopyState;
        if (state !== 'copying') return onEnd(isDisturbed ? (hasPages ? INTERFERED : failure(BUSY_KEY)) : OK);
        // The first page has found the target absent, whatever happened before.
        if (!hasPages) [hasPages, isDisturbed] = [true, false];
        step(written);
      },
    );
  };
  step(firstContext);
}
