/**
 * What a command is, whatever runs it. The traits serve dispatch, arity errors, the order of a connection's commands and
 * the replies of COMMAND. The text for people is in docs.json.
 */
import type { DataCommand, RespValue, Run } from '@kvd/redis';
import type { DatabasePlace } from '../cluster/databases/database-layout.ts';
import type { Waiter } from '../messaging/waiting-clients.ts';
import type { Rank } from './write-ranks.ts';

/** One request of a blocking command. */
export interface Attempt {
  readonly args: readonly Buffer[];
  /** All keys of `args`. */
  readonly keys: readonly Buffer[];
  /**
   * A command that runs with it, at the same moment. `took` gets its reply, and may return the milliseconds after which
   * the attempt is repeated even without a write.
   */
  readonly beside?: { readonly args: readonly Buffer[]; readonly took: (reply: RespValue) => number | undefined };
}

/** What a blocking command waits for. */
export interface Wait extends Pick<Waiter, 'queue'> {
  /** 0: for ever. */
  readonly timeoutMs: number;
  /** The keys whose writes may end the wait, in the order of preference. */
  readonly keys: readonly Buffer[];
  readonly isReadOnly: boolean;
  /** The wait ends when a key is deleted. */
  readonly endsWithKey?: boolean;
  /** The attempts before the client waits, in order. */
  readonly first: readonly Attempt[];
  /** The attempt after a write to the key. */
  again(key: Buffer): Attempt;
  /** The command for such an attempt on all keys at once. */
  againOnAll(): readonly Buffer[];
  /** The command that puts back what this reply has taken. Absent if a lost reply loses nothing. */
  undo?(reply: Buffer): readonly Buffer[];
}

export interface CommandTraits extends Omit<DataCommand, 'subcommands' | 'variant'> {
  /** The arguments of the command that this one runs, for specs such as KVD.WITH; empty when there is none. */
  readonly behind?: (args: readonly Buffer[]) => readonly Buffer[];
  /** Such as KEYS and FLUSHDB. Only a consistent database runs these in a transaction or a script. */
  readonly usesAllKeys?: boolean;
  /** Whether the command may wait for a write of another client. Its `run` never does. */
  readonly mayBlock?: (args: readonly Buffer[]) => boolean;
  /** With `mayBlock`. Throws Refused. */
  readonly waitOf?: (args: readonly Buffer[], database: DatabasePlace) => Wait;
  /** With `mayBlock`: runs in place of `run` once the client waits. It writes nothing when it finds nothing. */
  readonly runAgain?: Run;
  /** For an EXEC that may share a request with its neighbours in a pipeline: its commands. */
  readonly queued?: readonly (readonly Buffer[])[];
  /** The name, with that of the command if this is a subcommand. Set for the specs of the command table. */
  readonly fullName?: string;
  /** The keys that count as hits or misses. `sources`: all but the first. The last two depend on the options. */
  readonly lookups?: 'all' | 'first' | 'sources' | 'with-get' | 'without-write' | undefined;
  /** For an EXEC: the full names of its commands. */
  readonly queuedNames?: readonly string[];
  /** Its place among a connection's writes. Set for the specs of the command table that are not read-only. */
  readonly rank?: Rank | undefined;
  /** May run behind KVD.LOCAL. */
  readonly local?: boolean;
  /** May not run behind KVD.WITH or KVD.LOCAL. */
  readonly outermost?: boolean;
  /** The command's own handler makes it take effect once, so it may have a request id, even if it is `outermost`. */
  readonly takesId?: boolean;
  /**
   * The command takes effect after all earlier commands of its connection and before all later ones. `behind-keys`:
   * this applies only while an earlier command on keys is unanswered; many such commands in a row run concurrently.
   */
  readonly alone?: boolean | 'behind-keys';
}

/** Whether the spec accepts this number of arguments. */
export function arityFits(spec: CommandTraits, count: number): boolean {
  return spec.arity >= 0 ? count === spec.arity : count >= -spec.arity;
}

const NO_KEYS: readonly Buffer[] = [];

/** The keys among the arguments. The number of arguments must fit the spec's arity. */
export function keysOf(spec: CommandTraits, args: readonly Buffer[]): readonly Buffer[] {
  if (spec.findKeys !== undefined) return spec.findKeys(args);
  const { firstKey = 0, lastKey = 0, keyStep = 1 } = spec;
  if (firstKey === 0) return NO_KEYS;
  const last = lastKey < 0 ? args.length + lastKey : lastKey;
  if (last === firstKey) return [args[firstKey] as Buffer];
  const keys: Buffer[] = [];
  for (let i = firstKey; i <= last; i += keyStep) keys.push(args[i] as Buffer);
  return keys;
}

/** Undefined unless all commands of the spec have exactly one key. */
export function onlyKeyOf(
  { findKeys, firstKey = 0, lastKey }: CommandTraits,
  args: readonly Buffer[],
): Buffer | undefined {
  return findKeys === undefined && firstKey > 0 && firstKey === lastKey ? args[firstKey] : undefined;
}

/** Commands of this spec may have keys. */
export function takesKeys({ findKeys, firstKey = 0 }: CommandTraits): boolean {
  return findKeys !== undefined || firstKey !== 0;
}

/** True when a command of this spec leaves what it reads as it is. */
export function isReadOnly(spec: CommandTraits): boolean {
  return spec.flags.includes('readonly');
}

/** Whether the command is a function of the keys that it names, which a transaction or a script can run. */
export function runsOnKeys({ run, operation }: CommandTraits): boolean {
  return run !== undefined || operation !== undefined;
}
