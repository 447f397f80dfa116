/**
 * RENAME of a staged key that is too large for one write. The entry node has its elements copied page by page, while a
 * loading marker says that the target is incomplete. Neither a size limit nor the loss of the client stops that.
 *
 * Invariant: before the target changes, the intent and the progress of the rename are stored. So after any failure the
 * target is unchanged, or rename-recovery.ts copies the rest.
 */
import { Buffer } from 'node:buffer';
import { type Command, errorOf, failure, NOTHING, OK, type RespValue } from '@kvd/redis';
import { addressIn } from '../../keyspaces/database-layout.ts';
import { loadingMarkerOf } from '../../keyspaces/loading-markers.ts';
import { isStagedKey } from '../../keyspaces/staged-keys.ts';
import { StagedRename } from '../../keyspaces/staged-rename.ts';
import { type Call, type CommandSpec, derivedCall } from '../command-spec.ts';
import { bulkStrings, bytesOfReply } from '../common/encoded-replies.ts';
import { withSteps } from '../common/several-writes.ts';
import { FEATURES } from '../compat/features.ts';
import { runOneThere, runThere } from './at-coordinator.ts';
import { withKeyPinned } from './cache-use.ts';
import { isTooMuch } from './in-steps.ts';
import { BEGIN_COPY, COPY_PAGE } from './internal-commands.ts';

export const INTERFERED = 'ERR kvd: another client wrote the key while it was restored';
const ATTEMPTS = 3;
const DEL = Buffer.from('DEL');

type Entry = readonly [key: Buffer, value: Buffer];

export function mayRenameInSteps({ services }: Call): boolean {
  return services.versions.refusalOf(FEATURES.safeReplacements) === undefined;
}

export function withStagedRenames(spec: CommandSpec): CommandSpec {
  const handler = (call: Call): void => {
    const [, staged, key] = call.args as readonly [Buffer, Buffer, Buffer];
    if (!isStagedKey(staged) || staged.equals(key) || !mayRenameInSteps(call)) return spec.handler?.(call);
    const reply = (value: RespValue): void =>
      isTooMuch(value)
        ? withKeyPinned(call, key, (pinned) => renameInSteps(pinned, new StagedRename({ staged, target: key })))
        : call.reply(value);
    spec.handler?.(derivedCall(call, { reply }));
  };
  return { ...spec, handler };
}

/** An error that begins with OOM has left the target unchanged. */
export function renameInSteps(call: Call, rename: StagedRename): void {
  const steps = withSteps(call, { outlivesClient: true });
  whileStored(steps, [markerEntry(rename.target), [rename.intent, rename.encode()]], (done) =>
    runOneThere(steps, { commands: [[BEGIN_COPY, ...rename.keys]], keys: rename.keys, isReadOnly: false }, (reply) =>
      errorOf(reply) === undefined ? copyPages(steps, rename, done) : steps.reply(reply),
    ),
  );
}

export function markerEntry(key: Buffer): Entry {
  return [Buffer.from(loadingMarkerOf(key)), key];
}

/** Keeps the entries, which share a slot, until `work` has called back. It then replies OK, even if they cannot be deleted. */
export function whileStored(call: Call, entries: readonly Entry[], work: (done: () => void) => void): void {
  const keys = entries.map(([key]) => key);
  const run = (command: Command, done: (reply: RespValue) => void): void =>
    runOneThere(call, { commands: [command], keys, isReadOnly: false }, done);
  run([Buffer.from('MSET'), ...entries.flat()], (reply) => {
    if (errorOf(reply) === undefined) work(() => run([DEL, ...keys], () => call.reply(OK)));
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
    call.reply(failure(`${errorOf(error)}; the cluster copies the rest of the new value by itself`));
  };
  const failing = derivedCall(call, { reply: fail });
  let isDisturbed = false;
  const step = (from: Buffer | undefined, context?: Uint8Array): void => {
    if (from === undefined && isDisturbed) return fail(failure(INTERFERED));
    const commands = [from === undefined ? [DEL, staged, progress] : [COPY_PAGE, ...keys, from]];
    const watched = context === undefined || isDisturbed ? [] : [{ address, context }];
    runThere(failing, { commands, keys, isReadOnly: false, watched }, ([reply] = [], written) => {
      if (reply === undefined) {
        isDisturbed = true;
        return attempt < ATTEMPTS ? fail(failure(INTERFERED)) : step(from);
      }
      if (errorOf(reply) !== undefined) return fail(reply);
      if (from === undefined) return onComplete();
      const [next] = bulkStrings(bytesOfReply(reply));
      step(next?.length ? next : undefined, written);
    });
  };
  step(NOTHING);
}
