/**
 * WAIT and WAITAOF: how many nodes hold the last write of this connection, beside the first. Asking also makes the copies that
 * are missing. As in Redis the answer may be less than was asked for, when the time is over.
 */
import { int64Of, NOT_POSITIVE, Refused, type RespValue, timeoutOf } from '@kvd/redis';
import { type Call, type CommandSpec, type Copies, kindOf } from '../../database/database.ts';
import { family } from '../spec-builders.ts';

const LOCAL_OUT_OF_RANGE = 'ERR value is out of range, value must between 0 and 1';
/** The timeout for 0, which means for ever in Redis. A node does not keep a request for ever. */
const LONGEST_MS = 30_000;

/** `WAIT numreplicas timeout`. */
function wait(call: Call): void {
  const wanted = int64Of(call.args[1]);
  countCopies(call, 'memory', timeoutOf(call.args[2]), (copies) => beside(copies) >= wanted, beside);
}

/**
 * `WAITAOF numlocal numreplicas timeout`: counts nodes that have the write on disk. Local is this node, which may not
 * be an owner.
 */
function waitAof(call: Call): void {
  const localWanted = int64Of(call.args[1], LOCAL_OUT_OF_RANGE);
  if (localWanted < 0n || localWanted > 1n) throw new Refused(LOCAL_OUT_OF_RANGE);
  const wanted = int64Of(call.args[2]);
  if (wanted < 0n) throw new Refused(NOT_POSITIVE);
  const others = ({ nodes, here }: Copies): number => nodes - (here ? 1 : 0);
  const enough = (copies: Copies): boolean => Number(copies.here) >= localWanted && others(copies) >= wanted;
  countCopies(call, 'sync', timeoutOf(call.args[3]), enough, (copies) => [copies.here ? 1 : 0, others(copies)]);
}

/** Redis counts replicas beside the primary. */
function beside({ nodes }: Copies): number {
  return Math.max(0, nodes - 1);
}

function countCopies(
  call: Call,
  durability: 'memory' | 'sync',
  timeoutMs: number,
  isEnough: (copies: Copies) => boolean,
  reply: (copies: Copies) => RespValue,
): void {
  const wanted = { durability, isEnough, timeoutMs: Math.min(timeoutMs || LONGEST_MS, LONGEST_MS) };
  kindOf(call.services).awaitCopies(call, wanted, (copies) => call.reply(reply(copies)));
}

const waiting = family({ flags: ['noscript'], categories: ['connection', 'blocking'], group: 'generic', alone: true });

export const WAIT_COMMANDS: readonly CommandSpec[] = [waiting('wait', 3, wait), waiting('waitaof', 4, waitAof)];
