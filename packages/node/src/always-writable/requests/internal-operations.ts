/** Inspects an operation with commands before the coordinator runs them. */
import { Buffer } from 'node:buffer';
import { type Command, encodeReply, isFloat, spells, TYPE_OF_GROUP } from '@kvd/redis';
import {
  type CommandsOperation,
  decodeAddress,
  elementAddress,
  KEY_TYPES,
  type SequenceResult,
  type WriteOperation,
} from '@kvd/replication';
import { keysOf } from '../../database/command-traits.ts';
import type { CommandTable } from '../../database/database.ts';
import { EVICT, specOf, unwrapped } from '../../database/executor/internal-commands.ts';
import { isPublish } from '../../database/messages/publish.ts';
import { isShipped } from '../../database/scripts/shipping.ts';
import { addressOfAnyKey } from '../../key-formats/request-keys.ts';
import type { LookedAt } from './stages.ts';

/**
 * A marker that is appended as the last command of an operation that groups pipelined commands. If the marked commands
 * are too much work for one turn, each is sent separately.
 */
export const PIPELINED = 'pipelined';

export function isOfPipeline({ commands }: CommandsOperation): boolean {
  const last = commands.at(-1);
  return last?.length === 1 && spells(last[0] as Uint8Array, PIPELINED);
}

export function hasScripts(operation: WriteOperation): boolean {
  return operation.type === 'commands' && operation.commands.some(isShipped);
}

export function isEviction({ commands }: CommandsOperation): boolean {
  return String(commands[0]?.[0]) === EVICT;
}

const AWAIT_MEMORY = Buffer.from('await-memory');

/**
 * An operation that asks the coordinator for a memory permit, on behalf of the request with the same id. The result has
 * `applied` set if the entry node should send that request now.
 */
export const PERMIT_REQUEST: CommandsOperation = {
  type: 'commands',
  commands: [[AWAIT_MEMORY]],
  protocol: 2,
  isReadOnly: true,
  watched: [],
};

export function isPermitRequest(operation: WriteOperation): boolean {
  const first = operation.type === 'commands' ? operation.commands[0] : undefined;
  return first?.length === 1 && AWAIT_MEMORY.equals(first[0] as Uint8Array);
}

export function areRepeatable(table: CommandTable, { commands, watched }: CommandsOperation): boolean {
  const mayRepeat = (args: readonly Buffer[]): boolean =>
    spells(args[0] as Buffer, PIPELINED) || isRepeatable(table.resolve(args).spec, args);
  return watched.length === 0 && commands.every((command) => mayRepeat(unwrapped(command as Command)));
}

/** Key flags of commands that return elements to the client and remove them. */
const TAKES = ['access', 'delete'] as const;

/** The records and collections that the commands read. `address` is the address of their first key. */
export function lookedAt(table: CommandTable, { commands }: CommandsOperation, address: Uint8Array): LookedAt {
  const { slot, keyspace, generation } = decodeAddress(address);
  const records = new Map<string, Uint8Array>();
  const keys = new Map<string, Uint8Array>();
  let hasWhole = false;
  let isTaking = false;
  let needsValues = false;
  for (const command of commands) {
    const args = unwrapped(command as Command);
    const spec = specOf(table, args);
    if (spec === undefined || isPublish(spec)) continue;
    const isWhole = spec.elementsOf === undefined;
    hasWhole ||= isWhole;
    needsValues ||= !spec.needsNoValue;
    isTaking ||= isWhole && TAKES.every((flag) => spec.keyFlags?.includes(flag) === true);
    for (const key of keysOf(spec, args)) {
      const text = key.toString('latin1');
      let ofKey = keys.get(text);
      if (ofKey === undefined) {
        const made = addressOfAnyKey(slot, keyspace, generation, key);
        keys.set(text, (ofKey = made));
        if (!made.equals(address)) records.set(made.toString('latin1'), made);
      }
      const type = KEY_TYPES.indexOf(TYPE_OF_GROUP[spec.group] ?? 'string');
      for (const name of spec.elementsOf?.(args) ?? []) {
        const element = elementAddress(ofKey, type, name);
        records.set(element.toString('latin1'), element);
      }
    }
  }
  // If a command reads a whole collection, list all keys of the transaction. Such a transaction runs only on a node
  // that is up to date on every one of its keys (command-runner.ts).
  const collections = hasWhole ? [...keys.values()] : [];
  return { records: [...records.values()], collections, isTaking, needsValues, hasScripts: commands.some(isShipped) };
}

/** The heap overhead of the result that carries a published message, in bytes. */
export const RESULT_BYTES = 160;

/**
 * Encodes a PUBLISH as a result with `applied` set to false. The result is appended to the replies of its request, so
 * the request's receipt includes the message.
 */
export function resultOfMessage(command: Command): SequenceResult {
  return { applied: false, value: encodeReply(command, 2) };
}

/**
 * The writes that a second coordinator may run on a collection that others have changed since (retries/receipts.ts).
 *
 * The first run may still reappear from the disk of the lost coordinator. The second run hides the first run's changes
 * to the same elements (replication duplicate-runs.ts), so both runs must choose the same elements. These commands name
 * their elements, add new elements, or pop from an end. An element that the first run popped is then also popped by the
 * second run, or by another client.
 */

const REPEATABLE: ReadonlySet<string> = new Set([
  ...['hset', 'hmset', 'hdel', 'sadd', 'srem', 'zrem'],
  ...['lpush', 'rpush', 'lpop', 'rpop', 'lmpop', 'blpop', 'brpop', 'blmpop'],
  ...['zpopmin', 'zpopmax', 'zmpop', 'bzpopmin', 'bzpopmax', 'bzmpop'],
  ...['publish', 'spublish'],
]);

function isRepeatable(
  spec: { readonly name: string; readonly flags: readonly string[] } | undefined,
  args: readonly Buffer[],
): boolean {
  if (spec === undefined) return false;
  // ZADD is repeatable only without options, when its first score follows the key. With options, one run may write an
  // element that the other run skips.
  if (spec.name === 'zadd') return isFloat(String(args[2]));
  return spec.flags.includes('readonly') || REPEATABLE.has(spec.name);
}
