/**
 * The entry node's side of `KVD.WITH REQUEST`, in a database of either kind. It puts the internal command
 * `run-request-once` before the commands of a write, and executor/request-record.ts does the rest.
 */
import { Buffer } from 'node:buffer';
import { type Command, failure, nameOf, type RespValue } from '@kvd/redis';
import { requestKeyOf } from '../key-formats/request-keys.ts';
import type { Feature } from '../peers/member-versions.ts';
import { errorIn } from '../resources/error-reply.ts';
import { sha256 } from '../runtime/node-mac.ts';
import { type Call, derivedCall, type NamedRequest } from './database.ts';
import { MODES, ONCE } from './executor/request-record.ts';

const REQUEST_IDS: Feature = { name: 'request ids', version: 9 };
const CHECKSUM_BYTES = 8;

export function namedRequest(token: Uint8Array, commands: Iterable<Command>): NamedRequest {
  const digest = sha256();
  for (const [name, ...args] of commands) {
    digest.update(Buffer.from(`${nameOf(name as Buffer)} ${args.map(({ length }) => length)} `));
    for (const arg of args) digest.update(arg);
  }
  return { token, checksum: Buffer.from(digest.digest('hex').slice(0, 2 * CHECKSUM_BYTES), 'hex') };
}

/** Returns the id for a second write that the request makes to the same keys. */
export function followUpOf(request: NamedRequest): NamedRequest {
  return { ...request, token: request.token.toReversed() };
}

/** Returns the call for one of several writes that a request makes. Step 0 has the request's own id. */
export function callOfStep(call: Call, step: number | string): Call {
  if (call.request === undefined || step === 0) return call;
  const { token, checksum } = call.request;
  const digest = sha256()
    .update(token)
    .update(Buffer.from(`${step}`))
    .digest('hex');
  const request = { token: Buffer.from(digest, 'hex').subarray(0, token.length), checksum, isStep: true };
  return derivedCall(call, { request });
}

/** Returns the command that makes the write of `key` and its companions take effect once. */
export function onceCommand({ token, checksum, waitsOn, isStep }: NamedRequest, key: Buffer): Command {
  const mode = waitsOn === undefined ? (isStep ? MODES.step : MODES.always) : MODES.unlessEmpty;
  return [ONCE, requestKeyOf(waitsOn ?? key, token), checksum, mode];
}

/** The error for a request that would work without its id. */
export function cannotHaveId(why: string): RespValue {
  return failure(`NOID kvd: ${why}; nothing was done; send the command without REQUEST`);
}

/** Returns the error for a request with an id while a member runs an older release. */
export function whyNoIdsYet({ services }: Call): RespValue | undefined {
  const refusal = services.versions.refusalOf(REQUEST_IDS);
  return refusal === undefined ? undefined : failure(`NOID ${errorIn(failure(refusal))?.parts.message}`);
}
