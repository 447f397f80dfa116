/**
 * Which keys of a command count as hits or misses in INFO. As in Redis, these are the keys that it looks up to read them.
 * A key that exists is a hit, even if it has the wrong type or lacks the element.
 */
import { type Command, type RespValue, spells } from '@kvd/redis';
import { errorIn } from '../../resources/error-reply.ts';
import type { RunCounts } from '../../stats/run-counts.ts';
import { isReadOnly, keysOf, onlyKeyOf, takesKeys } from '../command-traits.ts';
import type { Call, CommandSpec } from '../database.ts';

type Lookups = CommandSpec['lookups'];

function all(lookups: Lookups, names: string): readonly (readonly [string, Lookups])[] {
  return names.split(' ').map((name) => [name, lookups]);
}

/** Other commands count all their keys if they only read, and otherwise none. */
const EXCEPTIONS: ReadonlyMap<string, Lookups> = new Map([
  ...all('all', 'getset getdel getex pfmerge pfcount xreadgroup xack xclaim xautoclaim'),
  ...all('first', 'copy sort georadius georadiusbymember'),
  ...all(
    'sources',
    'bitop sinterstore sunionstore sdiffstore zinterstore zunionstore zdiffstore zrangestore geosearchstore',
  ),
  ...all('with-get', 'set'),
  ...all('without-write', 'bitfield'),
  ...all(undefined, 'memory|usage'),
]);

function lookupsOf(spec: CommandSpec, fullName = spec.name): Lookups {
  if (EXCEPTIONS.has(fullName)) return EXCEPTIONS.get(fullName);
  return isReadOnly(spec) && takesKeys(spec) ? 'all' : undefined;
}

/** Adds what the statistics need to know to a spec and its subcommands. */
export function withStatistics(spec: CommandSpec, fullName = spec.name): CommandSpec {
  const { subcommands, variant } = spec;
  return {
    ...spec,
    ...(subcommands && { subcommands: subcommands.map((each) => withStatistics(each, `${fullName}|${each.name}`)) }),
    ...(variant && { variant: withStatistics(variant, fullName) }),
    fullName,
    lookups: lookupsOf(spec, fullName),
  };
}

export function hasLookups(lookups: Lookups, args: Command): boolean {
  if (lookups === 'with-get') return hasWord(args, 3, 'get');
  if (lookups === 'without-write') return !hasWord(args, 2, 'set') && !hasWord(args, 2, 'incrby');
  return lookups !== undefined;
}

function hasWord(args: Command, from: number, word: string): boolean {
  for (let i = from; i < args.length; i++) if (spells(args[i] as Buffer, word)) return true;
  return false;
}

/** Call it before a command that `hasLookups` runs. */
export function countLookups(
  spec: CommandSpec,
  args: Command,
  store: { holds(key: Buffer): boolean },
  counts: RunCounts,
): void {
  const onlyKey = onlyKeyOf(spec, args);
  if (onlyKey !== undefined) return counts.addLookup(store.holds(onlyKey));
  const keys = keysOf(spec, args).slice(spec.lookups === 'sources' ? 1 : 0, spec.lookups === 'first' ? 1 : undefined);
  for (const key of keys) counts.addLookup(store.holds(key));
}

/** For a write that travels as an operation on its record. Its reply is the old string. Returns the reply. */
export function countedByReply({ args, session }: Call, lookups: Lookups, reply: RespValue): RespValue {
  if (!hasLookups(lookups, args)) return reply;
  if ((errorIn(reply)?.parts.code ?? 'WRONGTYPE') === 'WRONGTYPE')
    session.clients.commandStats.addLookup(reply !== null);
  return reply;
}
