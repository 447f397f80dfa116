/**
 * A command spec says what a command is and does. It serves dispatch, arity errors, the order of a connection's commands
 * and the replies of COMMAND. The text for people is in docs.json.
 *
 * What a command does to keys is its `run`: a function of a transaction on one slot. Its `handler` only decides how the
 * command travels when it is sent alone (execution/).
 */
import type { DataCommand, RespProtocol, RespValue, Run } from '@kvd/redis';
import type { KeyRequests, NodeServices } from './cluster-services.ts';
import type { ConsistencyOverrides } from '../cluster/keyspaces/consistency.ts';
import type { Waiter } from '../messaging/waiting-clients.ts';
import type { Session } from '../sessions/session.ts';
import type { ReplicatedStore } from '../always-writable/replica/store/replicated-store.ts';
import type { Removal } from '../always-writable/replica/commands/large-removals.ts';

/** One command as it runs. */
export interface Call {
  readonly services: NodeServices;
  readonly session: Session;
  /** The protocol of the reply. The session may have another by now: HELLO and RESET overtake waiting commands. */
  readonly protocol: RespProtocol;
  /** Name and arguments; valid until the reply. */
  readonly args: readonly Buffer[];
  /** Set by KVD.WITH; undefined: the session's settings apply. */
  readonly overrides: ConsistencyOverrides | undefined;
  /** The client's own id for the request, 16 bytes, set by KVD.WITH REQUEST. Only for specs that are `repeatable`. */
  readonly requestToken?: Uint8Array | undefined;
  /** Set by KVD.LOCAL: use only this node's own store. */
  readonly local: boolean;
  /** Makes the command's requests in place of `services`, to trace or retry them. */
  readonly via?: KeyRequests | undefined;
  /** To be called exactly once, now or later. */
  readonly reply: (value: RespValue) => void;
}

export type Handler = (call: Call) => void;

/** A call like `call`, with the given fields replaced. */
export function derivedCall(call: Call, changes: Partial<Call>): Call {
  const { services, session, protocol, args, overrides, requestToken, local, via, reply } = call;
  return { services, session, protocol, args, overrides, requestToken, local, via, reply, ...changes };
}

/** One request to a coordinator. */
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

export interface CommandSpec extends Omit<DataCommand, 'run' | 'subcommands' | 'variant'> {
  /** The arguments of the command that this one runs, for specs such as KVD.WITH; empty when there is none. */
  readonly behind?: (args: readonly Buffer[]) => readonly Buffer[];
  readonly subcommands?: readonly CommandSpec[];
  readonly variant?: CommandSpec;
  /** Absent where only the subcommands can be run. */
  readonly handler?: Handler;
  /** Replaces `handler` in a consistent database. */
  readonly consistentHandler?: Handler;
  /** What the leader of a consistent database runs. */
  readonly paged?: DataCommand | undefined;
  /** What the command does to the keys of one slot. A command needs it to run inside MULTI, or together with others. */
  readonly run?: Run<ReplicatedStore>;
  /** Whether the command may wait for a write of another client. Its `run` never does. */
  readonly mayBlock?: (args: readonly Buffer[]) => boolean;
  /** With `mayBlock`. Throws Refused. */
  readonly waitOf?: (call: Call) => Wait;
  /** With `mayBlock`: runs in place of `run` once the client waits. It writes nothing when it finds nothing. */
  readonly runAgain?: Run<ReplicatedStore>;
  /** DEL and UNLINK: a value that only other replicas hold must be deleted too. */
  readonly deletesKeys?: boolean;
  /** For an EXEC that may share a request with its neighbours in a pipeline: its commands. */
  readonly queued?: readonly (readonly Buffer[])[];
  /** With `run`: how to remove in steps when there is too much to remove atomically. */
  readonly removal?: Removal | undefined;
  /** May be given an id by KVD.WITH REQUEST, under which it takes effect once. */
  readonly repeatable?: boolean;
  /** The name, with that of the command if this is a subcommand. Set for the specs of the command table. */
  readonly fullName?: string;
  /** The keys that count as hits or misses. `sources`: all but the first. The last two depend on the options. */
  readonly lookups?: 'all' | 'first' | 'sources' | 'with-get' | 'without-write' | undefined;
  /** For an EXEC: the full names of its commands. */
  readonly queuedNames?: readonly string[];
  /** May run behind KVD.LOCAL. */
  readonly local?: boolean;
  /** May not run behind KVD.WITH or KVD.LOCAL. */
  readonly outermost?: boolean;
  /**
   * The command takes effect after all earlier commands of its connection and before all later ones. `behind-keys`:
   * this applies only while an earlier command on keys is unanswered; many such commands in a row run concurrently.
   */
  readonly alone?: boolean | 'behind-keys';
}

/** Whether the spec accepts this number of arguments. */
export function arityFits(spec: CommandSpec, count: number): boolean {
  return spec.arity >= 0 ? count === spec.arity : count >= -spec.arity;
}

const NO_KEYS: readonly Buffer[] = [];

/** The keys among the arguments. The number of arguments must fit the spec's arity. */
export function keysOf(spec: CommandSpec, args: readonly Buffer[]): readonly Buffer[] {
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
  { findKeys, firstKey = 0, lastKey }: CommandSpec,
  args: readonly Buffer[],
): Buffer | undefined {
  return findKeys === undefined && firstKey > 0 && firstKey === lastKey ? args[firstKey] : undefined;
}

/** Commands of this spec may have keys. */
export function takesKeys({ findKeys, firstKey = 0 }: CommandSpec): boolean {
  return findKeys !== undefined || firstKey !== 0;
}

/** True when a command of this spec leaves what it reads as it is. */
export function isReadOnly(spec: CommandSpec): boolean {
  return spec.flags.includes('readonly');
}
