/**
 * What a command of the replication stream means for kvd. Copying a key again is right for every command, and is the
 * default. Only the commands that change a few elements of a collection are replayed, because a large collection that
 * is written all the time could not be copied fast enough.
 */
import type { Command } from '../../channel.ts';
import type { KeyName } from '../../key-data.ts';
import type { CommandInfo } from '../redis/redis-source.ts';

export type Effect =
  | { readonly kind: 'copy'; readonly name: KeyName }
  | { readonly kind: 'replay'; readonly name: KeyName; readonly command: Command }
  /** Any key of these databases may have changed. */
  | { readonly kind: 'sweep'; readonly databases: readonly number[] | 'all' };

const names = (text: string): ReadonlySet<string> => new Set(text.split(' '));

/** They change no key. The follower itself notes changes of functions. */
const IGNORED = names('ping select multi exec replconf publish spublish script function');

/** Deterministic commands on one key. Redis itself turns SPOP into SREM, EXPIRE into PEXPIREAT, and so on. */
const REPLAYED = names(
  'hset hmset hdel hincrby hpexpireat hpersist sadd srem pexpireat persist ' +
    'zadd zincrby zrem zpopmin zpopmax zremrangebyrank zremrangebyscore zremrangebylex ' +
    'lpush rpush lpushx rpushx lpop rpop lset linsert lrem ltrim xadd xtrim xdel xdelex xack xackdel xsetid',
);

const REPLAYED_OF_XGROUP = names('setid createconsumer delconsumer');

/** They only read their other keys. */
const WRITE_FIRST_KEY = names('sinterstore sunionstore sdiffstore zinterstore zunionstore zdiffstore zrangestore');

/** Their keys are not at fixed positions, or the positions in COMMAND do not cover them all. */
const WRITE_ANY_KEY = names('eval evalsha fcall lmpop zmpop');

export function effectsOf(
  args: readonly Buffer[],
  database: number,
  table: ReadonlyMap<string, CommandInfo>,
): readonly Effect[] {
  const command = lowerCase(args[0]);
  const at = (index: number, inDatabase = database): KeyName => ({ database: inDatabase, key: args[index] as Buffer });
  const copy = (name: KeyName): Effect => ({ kind: 'copy', name });
  const replay = (index: number, name: string, ...rest: readonly Buffer[]): Effect => ({
    kind: 'replay',
    name: at(index),
    command: [name, args[index] as Buffer, ...rest],
  });
  const ofGroup = (index: number, rest: Command): Effect => ({
    kind: 'replay',
    name: at(index),
    command: ['xgroup', ...rest],
  });
  /** The positions after each of these options. */
  const after = (from: number, ...options: readonly string[]): number[] =>
    args.flatMap((arg, i) => (i >= from && i + 1 < args.length && options.includes(lowerCase(arg)) ? [i + 1] : []));

  if (IGNORED.has(command)) return [];
  // kvd adds decimals exactly, so an increment needs the check that only ZINCRBY gets.
  if (command === 'zadd' && args.slice(2, 7).some((arg) => lowerCase(arg) === 'incr')) return [copy(at(1))];
  if (REPLAYED.has(command)) return [replay(1, command, ...args.slice(2))];
  if (WRITE_FIRST_KEY.has(command)) return [copy(at(1))];
  switch (command) {
    // It is in the stream only if it set the field.
    case 'hsetnx':
      return [replay(1, 'hset', ...args.slice(2))];
    case 'smove':
      return [replay(1, 'srem', args[3] as Buffer), replay(2, 'sadd', args[3] as Buffer)];
    // The stream does not say which item was moved.
    case 'rpoplpush':
    case 'lmove':
      return [replay(1, lowerCase(args[3]) === 'left' ? 'lpop' : 'rpop'), copy(at(2))];
    case 'msetex':
      return Array.from({ length: Number(args[1]) }, (_, i) => copy(at(2 + 2 * i)));
    case 'move':
      return [copy(at(1)), copy(at(1, Number(args[2])))];
    case 'copy':
      return [copy(at(2, Number(args[after(3, 'db').at(-1) ?? -1] ?? database)))];
    case 'sort':
    case 'georadius':
    case 'georadiusbymember':
      return after(2, 'store', 'storedist').map((index) => copy(at(index)));
    // Their key follows a subcommand or an option.
    case 'xgroup':
      return REPLAYED_OF_XGROUP.has(lowerCase(args[1])) ? [ofGroup(2, args.slice(1))] : [copy(at(2))];
    // Each delivery is in the stream as an XCLAIM with the group's position, but without its count of read entries.
    case 'xclaim': {
      const moves = after(6, 'lastid').map((index) =>
        ofGroup(1, ['setid', ...args.slice(1, 3), args[index] as Buffer]),
      );
      return [...moves, replay(1, command, ...args.slice(2))];
    }
    case 'flushdb':
      return [{ kind: 'sweep', databases: [database] }];
    case 'swapdb':
      return [{ kind: 'sweep', databases: [Number(args[1]), Number(args[2])] }];
  }
  const positions = WRITE_ANY_KEY.has(command) ? [] : keyPositions(table.get(command), args.length);
  return positions.length === 0 ? [{ kind: 'sweep', databases: 'all' }] : positions.map((index) => copy(at(index)));
}

function keyPositions(info: CommandInfo | undefined, argCount: number): number[] {
  if (info === undefined || info.firstKey <= 0 || info.step <= 0) return [];
  const last = Math.min(argCount - 1, info.lastKey < 0 ? argCount + info.lastKey : info.lastKey);
  const positions: number[] = [];
  for (let index = info.firstKey; index <= last; index += info.step) positions.push(index);
  return positions;
}

/** Of a command name or an option; a long argument is neither. */
export function lowerCase(arg: Buffer | undefined): string {
  return arg?.toString('latin1', 0, 64).toLowerCase() ?? '';
}
