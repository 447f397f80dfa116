/** Runs a command that the table has resolved, and turns its exceptions into replies. */
import { Buffer } from 'node:buffer';
import { encodeReply, errorOf, failure, Refused, type RespValue } from '@kvd/redis';
import { hasCode, reportBug } from '../errors.ts';
import { type Call, type CommandSpec, derivedCall, kindOf, type Resolved } from './database.ts';
import { internalError, NOT_AUTHENTICATED } from './reply-errors.ts';

/** Runs the command, and replies with an error if it throws. A handler may reject its arguments by throwing Refused. */
export function run(resolved: Resolved, call: Call): void {
  if (resolved.spec === undefined) return call.reply(resolved.refusal);
  if (!call.session.authenticated && !resolved.spec.flags.includes('no_auth')) return call.reply(NOT_AUTHENTICATED);
  try {
    const { spec } = resolved;
    if (spec.handler === undefined) kindOf(call.services).run(call, spec);
    else spec.handler(call);
  } catch (error) {
    if (error instanceof Refused) return call.reply(failure(error.message));
    if (!hasCode(error)) return call.reply(internalError(reportBug(call.services.runtime.log, error)));
    const fields = { command: resolved.name, code: error.code, error: error.message };
    call.services.runtime.log('error', 'command-failed', fields);
    call.reply(internalError(error));
  }
}

/**
 * Creates the call for a command that the node issues while it handles the client's `call`. `done` gets the encoded
 * reply. If the command fails, `done` is not called, and the client gets the error.
 */
export function ownCall(call: Call, words: readonly (Buffer | string)[], done: (reply: Buffer) => void): Call {
  const reply = (value: RespValue): void =>
    errorOf(value) === undefined ? done(encodeReply(value, call.protocol)) : call.reply(value);
  return derivedCall(call, { args: words.map((word) => (typeof word === 'string' ? Buffer.from(word) : word)), reply });
}

/** Runs a command that the node itself issues on the call's database. See `ownCall`. */
export function ask(call: Call, words: readonly string[], done: (reply: Buffer) => void): void {
  const own = ownCall(call, words, done);
  kindOf(call.services).run(own, call.services.commandTable.resolve(own.args).spec as CommandSpec);
}
