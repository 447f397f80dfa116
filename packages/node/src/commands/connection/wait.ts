/**
 * WAIT and WAITAOF: how many nodes hold the last write of this connection, beside the first. Asking also makes the copies that
 * are missing. As in Redis the answer may be less than was asked for, when the time is over.
 */
import { failure, type RespValue } from '../../resp/value.ts';
import { readInt64 } from '../../resp/decimal.ts';
import type { Copies } from '../../requests/services.ts';
import type { Call, CommandSpec } from '../command-spec.ts';
import { NOT_AN_INTEGER } from '../common/reply-errors.ts';
import { family } from '../spec-builders.ts';

const TIMEOUT_NOT_AN_INTEGER = failure('ERR timeout is not an integer or out of range');
const TIMEOUT_NEGATIVE = failure('ERR timeout is negative');
const NOT_POSITIVE = failure('ERR value is out of range, must be positive');
const LOCAL_OUT_OF_RANGE = failure('ERR value is out of range, value must between 0 and 1');
/** The timeout for 0, which means for ever in Redis. A node does not keep a request for ever. */
const LONGEST_MS = 30_000;
const NO_COPIES: Copies = { nodes: 0, here: false };

/** `WAIT numreplicas timeout`. */
function wait(call: Call): void {
  const [, count, timeout] = call.args as readonly [Buffer, Buffer, Buffer];
  const wanted = readInt64(count);
  if (wanted === undefined) return call.reply(NOT_AN_INTEGER);
  const time = readTimeout(timeout);
  if (typeof time !== 'number') return call.reply(time.refusal);
  ask(
    call,
    'memory',
    time,
    (copies) => BigInt(beside(copies)) >= wanted,
    (copies) => beside(copies),
  );
}

/**
 * `WAITAOF numlocal numreplicas timeout`: counts nodes that have the write on disk. Local is this node, which may not
 * be an owner.
 */
function waitAof(call: Call): void {
  const [, local, count, timeout] = call.args as readonly [Buffer, Buffer, Buffer, Buffer];
  const localWanted = readInt64(local);
  const wanted = readInt64(count);
  if (localWanted === undefined || localWanted < 0n || localWanted > 1n) return call.reply(LOCAL_OUT_OF_RANGE);
  if (wanted === undefined || wanted < 0n) return call.reply(wanted === undefined ? NOT_AN_INTEGER : NOT_POSITIVE);
  const time = readTimeout(timeout);
  if (typeof time !== 'number') return call.reply(time.refusal);
  const others = ({ nodes, here }: Copies): number => nodes - (here ? 1 : 0);
  const enough = (copies: Copies): boolean =>
    BigInt(copies.here ? 1 : 0) >= localWanted && BigInt(others(copies)) >= wanted;
  ask(call, 'sync', time, enough, (copies) => [copies.here ? 1 : 0, others(copies)]);
}

function readTimeout(word: Buffer): number | { readonly refusal: RespValue } {
  const value = readInt64(word);
  if (value === undefined) return { refusal: TIMEOUT_NOT_AN_INTEGER };
  if (value < 0n) return { refusal: TIMEOUT_NEGATIVE };
  return value === 0n || value > LONGEST_MS ? LONGEST_MS : Number(value);
}

/** Redis counts replicas beside the primary. */
function beside({ nodes }: Copies): number {
  return Math.max(0, nodes - 1);
}

/**
 * The answer for a connection that has written nothing. As in Redis, all replicas that can be reached count. Cluster
 * clients send WAIT to every node and take the smallest answer, so a 0 here would hide the answer that matters.
 */
function reachableCopies({ services, session }: Call): Copies {
  const { id: self } = services.config;
  const { members } = services.ring().near(self);
  const reachable = members.filter(({ id }) => id === self || services.reachable(id)).length;
  const consistency = session.consistency(services);
  return { nodes: Math.min(reachable, typeof consistency === 'string' ? 1 : consistency.n), here: true };
}

function ask(
  call: Call,
  durability: 'memory' | 'sync',
  timeoutMs: number,
  isEnough: (copies: Copies) => boolean,
  reply: (copies: Copies) => RespValue,
): void {
  const { writes } = call.session;
  if (writes.flushed !== undefined) return call.reply(reply({ nodes: writes.flushed, here: true }));
  const { last } = writes;
  if (last === undefined) return call.reply(reply(reachableCopies(call)));
  const services = call.services.inDatabase(last.database);
  // If the database was flushed since the write, no node holds the write or ever will.
  if (last.generation !== services.generation()) return call.reply(reply(NO_COPIES));
  const { key, context, consistency } = last;
  const request = { key, context, consistency, durability, isEnough, timeoutMs };
  services.countCopies(request, (copies) => call.reply(reply(copies)));
}

const waiting = family({ flags: ['noscript'], categories: ['connection'], group: 'generic', alone: true });

export const WAIT_COMMANDS: readonly CommandSpec[] = [waiting('wait', 3, wait), waiting('waitaof', 4, waitAof)];
