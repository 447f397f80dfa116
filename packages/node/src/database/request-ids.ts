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
import type { Call, NamedRequest } from './database.ts';
import { ONCE } from './executor/request-record.ts';

const REQUEST_IDS: Feature = { name: 'request ids', version: 9 };
const CHECKSUM_BYTES = 8;
const [ALWAYS, UNLESS_EMPTY] = [Buffer.alloc(0), Buffer.from('unless-empty')];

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

/** Returns the id for one of several numbered writes that the request makes to a key. */
export function stepOf(request: NamedRequest, step: number): NamedRequest {
  return { ...request, token: request.token.with(0, (request.token[0] as number) ^ step) };
}

/** Returns the command that makes the write of `key` and its companions take effect once. */
export function onceCommand({ token, checksum, waitsOn }: NamedRequest, key: Buffer): Command {
  return [ONCE, requestKeyOf(waitsOn ?? key, token), checksum, waitsOn === undefined ? ALWAYS : UNLESS_EMPTY];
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
