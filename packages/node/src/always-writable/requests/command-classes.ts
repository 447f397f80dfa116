/**
 * The two classes of writes. A write that merges is accepted by any W nodes. A write that decides has an effect or a
 * reply that depends on what the key held, so it must be an exact decision of its slot. A write decides unless it is
 * listed here.
 */
import type { CommandTable } from '../../database/database.ts';
import { isScript } from '../../database/scripts/shipping.ts';
import type { Buffer } from 'node:buffer';
import { type Command, spells } from '@kvd/redis';
import { type CommandsOperation, FOREVER_MS, type WriteOperation } from '@kvd/replication';
import { isReadOnly } from '../../database/command-traits.ts';
import { specOf, unwrapped } from '../../database/executor/internal-commands.ts';
import { isPublish } from '../../database/messages/publish.ts';
import { isShipped } from '../../database/scripts/shipping.ts';
import { isOfPipeline } from './internal-operations.ts';

/**
 * The first version of the peer protocol that supports deadlines that outlast changes, the steps of a long push, and
 * commands at a fallback.
 */
export const MERGES_VERSION = 9;

type Test = (args: Command) => boolean;

const always: Test = () => true;

/**
 * Returns a test that passes if none of the space-separated `words` is among the arguments. The test checks `count`
 * arguments from the position `from`, by default up to the end.
 */
function without(words: string, from: (args: Command) => number, count = Infinity): Test {
  const names = words.split(' ');
  return (args) => {
    const options = args.slice(from(args), from(args) + count);
    return !options.some((option) => names.some((name) => spells(option, name)));
  };
}

function isRoot(path: Buffer | undefined): boolean {
  return path === undefined || spells(path, '$') || spells(path, '.');
}

function each(names: string, test: Test): (readonly [string, Test])[] {
  return names.split(' ').map((name) => [name, test] as const);
}

/** Maps a command name to a test of whether the command merges with the given arguments. */
const MERGES: ReadonlyMap<string, Test> = new Map([
  ...each('setex psetex mset del unlink persist getex', always),
  ...each('hset hmset hdel hpersist hgetex sadd srem zrem zremrangebyscore zremrangebylex lpush rpush pfadd', always),
  ...each('evict put-siblings seen-live joint-write', always),
  ...each(
    'set',
    without('nx xx get ifeq ifne ifdeq ifdne', () => 3),
  ),
  ...each(
    'msetex',
    without('nx xx', (args) => 2 + 2 * Number(String(args[1]))),
  ),
  ...each('expire pexpire expireat pexpireat', (args) => args.length === 3),
  ...each(
    'hexpire hpexpire hexpireat hpexpireat',
    without('nx xx gt lt', () => 3, 1),
  ),
  ...each(
    'hsetex',
    without('fnx fxx keepttl', () => 2, 3),
  ),
  ...each(
    'zadd',
    without('nx xx incr', () => 2, 4),
  ),
  ...each(
    'geoadd',
    without('nx xx', () => 2, 2),
  ),
  ...each('restore', (args) => args.slice(4).some((option) => spells(option, 'replace'))),
  ...each('json.set', (args) => args.length === 4 && isRoot(args[2])),
  ...each('json.del json.forget', (args) => isRoot(args[2])),
  ...each('json.mset', (args) => args.every((arg, at) => at % 3 !== 2 || isRoot(arg))),
]);

/** Classifies a command as a write that merges, a write that decides, or a command that only reads keys. */
function classOf(table: CommandTable, command: Command): 'merges' | 'decides' | 'reads' {
  const args = unwrapped(command);
  const spec = specOf(table, args);
  if (spec !== undefined && MERGES.get(spec.fullName ?? spec.name)?.(args) === true) return 'merges';
  if (isShipped(command) || isScript(command)) return 'decides';
  if (spec === undefined || isPublish(spec)) return 'merges';
  return isReadOnly(spec) ? 'reads' : 'decides';
}

/** Whether a MULTI with these commands decides. Its writes may depend on what it reads. */
export function decidesTogether(table: CommandTable, commands: readonly Command[]): boolean {
  const classes = new Set(commands.map((each) => classOf(table, each)));
  return classes.has('decides') || classes.size > 1;
}

function commandsDecide(table: CommandTable, operation: CommandsOperation): boolean {
  const commands = operation.commands as readonly Command[];
  if (operation.isReadOnly) return false;
  if (operation.watched.length > 0) return true;
  if (isOfPipeline(operation)) return commands.some((command) => classOf(table, command) === 'decides');
  return commands.some((command) => classOf(table, command) !== 'merges');
}

export function decides(table: CommandTable, operation: WriteOperation): boolean {
  switch (operation.type) {
    case 'put':
      return operation.supersedes === 'held' && (operation.condition !== undefined || operation.answer === undefined);
    case 'delete':
      return operation.supersedes === 'held' && operation.answer === undefined;
    case 'expire':
      // An expiry with a condition decides. The exception is PERSIST, which is sent as an EXPIRE XX to `FOREVER_MS`.
      return operation.condition !== undefined && operation.atMs !== FOREVER_MS;
    case 'merge':
      return false;
    case 'sequence':
      return operation.operations.some((each) => decides(table, each));
    case 'commands':
      return commandsDecide(table, operation);
    default:
      return true;
  }
}

/**
 * The commands that merge but also return the stored value. A fallback must not run them, because it would report the
 * value as absent.
 */
const RETURN_VALUES: ReadonlySet<string> = new Set(['getex', 'hgetex']);

/** Whether a fallback may run the command. The command must merge, and read nothing except a count. */
export function onlyMerges(table: CommandTable, command: Command): boolean {
  return classOf(table, command) === 'merges' && !RETURN_VALUES.has(specOf(table, unwrapped(command))?.name ?? '');
}

/**
 * Whether a fallback may coordinate the operation. The result does not apply to strict writes and exact decisions,
 * which always need an owner.
 */
export function needsNoOwner(table: CommandTable, operation: WriteOperation): boolean {
  if (operation.type === 'sequence') return operation.operations.every((each) => needsNoOwner(table, each));
  if (operation.type === 'expire') return operation.answer === 'presence';
  if (operation.type !== 'commands') return true;
  const { isReadOnly, watched, commands } = operation;
  return (
    !isReadOnly && watched.length === 0 && (commands as readonly Command[]).every((each) => onlyMerges(table, each))
  );
}

/**
 * Whether a nearly full disk should refuse the write. As in Redis, a full node accepts pops and other commands that
 * free space.
 */
export function addsData(table: CommandTable, operation: WriteOperation): boolean {
  if (operation.type === 'sequence') return operation.operations.some((each) => addsData(table, each));
  if (operation.type !== 'commands') return !['delete', 'expire', 'merge'].includes(operation.type);
  const mayAdd = (command: Command): boolean =>
    isShipped(command) || specOf(table, unwrapped(command))?.flags.includes('denyoom') === true;
  return (operation.commands as readonly Command[]).some(mayAdd);
}
