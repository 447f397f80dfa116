/**
 * RENAME of a staged key that is too large for one write. The entry node has its elements copied page by page, while a
 * loading marker says that the target is incomplete. Neither a size limit nor the loss of the client stops that.
 *
 * Invariant: the staged key is deleted only while the target holds all its elements and no others. So after any failure
 * the target is unchanged, or the same RENAME can be sent again.
 */
import { Buffer } from 'node:buffer';
import { type Command, errorOf, failure, NOTHING, OK, type RespValue } from '@kvd/redis';
import { addressIn } from '../../keyspaces/database-layout.ts';
import { loadingMarkerOf } from '../../keyspaces/loading-markers.ts';
import { isStagedKey } from '../../keyspaces/staged-keys.ts';
import { type Call, type CommandSpec, derivedCall } from '../command-spec.ts';
import { bulkStrings, bytesOfReply } from '../common/encoded-replies.ts';
import { withSteps } from '../common/several-writes.ts';
import { FEATURES } from '../compat/features.ts';
import { runOneThere, runThere } from './at-coordinator.ts';
import { withKeyPinned } from './cache-use.ts';
import { isTooMuch } from './in-steps.ts';
import { COPY_PAGE } from './internal-commands.ts';

export const INTERFERED = 'ERR kvd: another client wrote the key while it was restored';
const ATTEMPTS = 3;
const DEL = Buffer.from('DEL');

interface Rename {
  readonly staged: Buffer;
  readonly key: Buffer;
}

export function mayRenameInSteps({ services }: Call): boolean {
  return services.versions.refusalOf(FEATURES.safeReplacements) === undefined;
}

export function withStagedRenames(spec: CommandSpec): CommandSpec {
  const handler = (call: Call): void => {
    const [, staged, key] = call.args as readonly [Buffer, Buffer, Buffer];
    if (!isStagedKey(staged) || staged.equals(key) || !mayRenameInSteps(call)) return spec.handler?.(call);
    const reply = (value: RespValue): void =>
      isTooMuch(value)
        ? withKeyPinned(call, key, (pinned) => renameInSteps(pinned, { staged, key }))
        : call.reply(value);
    spec.handler?.(derivedCall(call, { reply }));
  };
  return { ...spec, handler };
}

/** An error that begins with OOM has left the target unchanged. */
export function renameInSteps(call: Call, rename: Rename): void {
  const steps = withSteps(call, { outlivesClient: true });
  whileMarked(steps, rename.key, (done) => copyPages(steps, rename, done));
}

/** Replies OK once `work` has called back. If the marker cannot be deleted then, the key is complete all the same. */
export function whileMarked(call: Call, key: Buffer, work: (done: () => void) => void): void {
  const marker = Buffer.from(loadingMarkerOf(key));
  runOnKey(call, [Buffer.from('SET'), marker, key], (reply) => {
    if (errorOf(reply) === undefined) work(() => runOnKey(call, [DEL, marker], () => call.reply(OK)));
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
function copyPages(call: Call, { staged, key }: Rename, onComplete: () => void, attempt = 1): void {
  const address = addressIn(call.services, key);
  const fail = (error: RespValue): void => {
    if (attempt < ATTEMPTS) return copyPages(call, { staged, key }, onComplete, attempt + 1);
    const advice = `to finish, rename the key that ends with ${staged.toString('latin1', staged.lastIndexOf(':kvd:'))} to it`;
    call.reply(failure(`${errorOf(error)}; the key may differ from its new value; ${advice}`));
  };
  const failing = derivedCall(call, { reply: fail });
  let isDisturbed = false;
  const step = (from: Buffer | undefined, context?: Uint8Array): void => {
    if (from === undefined && isDisturbed) return fail(failure(INTERFERED));
    const commands = [from === undefined ? [DEL, staged] : [COPY_PAGE, key, staged, from]];
    const watched = context === undefined || isDisturbed ? [] : [{ address, context }];
    runThere(failing, { commands, keys: [key, staged], isReadOnly: false, watched }, ([reply] = [], written) => {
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
