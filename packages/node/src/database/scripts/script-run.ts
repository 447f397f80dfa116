/** Runs a script on this node, and decides how to handle each command that it calls. */
import {
  failure,
  type Fate,
  Interpreter,
  type Meter,
  NOT_AN_INTEGER,
  notAvailable,
  OK,
  readInt64,
  type RespProtocol,
  type RespValue,
  type ScriptHost,
  simple,
  TooMuch,
  wrongArity,
} from '@kvd/redis';
import { textOf } from '../../messaging/broker.ts';
import type { LogLevel } from '../../runtime/runtime.ts';
import { REDIS_VERSION } from '../../settings/config.ts';
import { keyProblem, sizeProblem, withoutOwnDatabase } from '../argument-checks.ts';
import { isReadOnly, keysOf, runsOnKeys } from '../command-traits.ts';
import type { CommandSpec, CommandTable, DatabaseServices, ExecutorServices } from '../database.ts';
import { timeReply } from '../encoded-replies.ts';
import { deferPublish, isPublish } from '../messages/publish.ts';
import { refusedByDesign } from '../refused-commands.ts';
import { detachedClientInfo } from '../rights/client-info.ts';
import { currentPermissions, type Denial, describeDenial, type Permissions } from '../rights/permissions.ts';
import { flagsOf, identityOf, withinLimits } from './bodies.ts';
import { catalogOf } from './libraries.ts';
import { MonitoredScript } from './monitored-script.ts';
import { askNode, isAboutNode, stepsOf } from './node-commands.ts';
import { type ScriptCall, WRITE_FLAG } from './shipping.ts';
import type { Speculation } from './speculation.ts';

/** The environment in which a script runs: its database, its time, and the callbacks that run its commands. */
export interface Surroundings {
  /** The services of the script's database. */
  readonly services: ExecutorServices;
  readonly protocol: RespProtocol;
  /** The current time, which does not advance during a script. */
  readonly nowMs: number;
  /** The error for commands that add data, if the database is full. */
  readonly quotaRefusal?: string | undefined;
  /**
   * Limits the script's work once it has read data that another shard has not sent yet. Set only if data may be
   * missing.
   */
  readonly speculation?: Speculation | undefined;
  /**
   * Returns the object that records whether this run of the transaction takes effect. If the run is discarded, the
   * library of a called function is reloaded, because the run may have changed the library's local variables.
   */
  readonly fate: () => Fate;
  /** Whether `runOnKeys` can also run commands that use all keys of the database. */
  readonly seesAllKeys?: boolean;
  /** Runs a command on the keys of a slot. An exception ends the script. */
  readonly runOnKeys: (spec: CommandSpec, args: readonly Buffer[], keys: readonly Buffer[]) => RespValue;
  /** Holds back a PUBLISH from the script until the script has taken effect. */
  readonly publishLater: (args: readonly Buffer[]) => void;
}

/**
 * The memory limit for remembering which keys one script has read, for a client with CLIENT TRACKING. Each key counts
 * its length plus `TRACKED_KEY_BYTES`.
 */
const TRACKED_BYTES_MAX = 4 * 1024 * 1024;
const TRACKED_KEY_BYTES = 64;

const UNKNOWN = failure('ERR Unknown Redis command called from script');
const WRONG_ARITY = failure('ERR Wrong number of args calling Redis command from script');
const NOT_ALLOWED = failure('ERR This Redis command is not allowed from script');
const NO_WRITES = failure('ERR Write commands are not allowed from read-only scripts.');
const OTHER_DATABASE = failure('ERR kvd: a script stays in its database; send SELECT before the script');

type Keyless = (args: readonly Buffer[], surroundings: Surroundings) => RespValue;

/**
 * The script versions of commands that do not run on keys. Their usual handlers need a connection, which a script
 * lacks.
 */
const KEYLESS: ReadonlyMap<string, Keyless> = new Map<string, Keyless>([
  ['time', (_, { nowMs }) => timeReply(nowMs)],
  ['ping', (args) => (args.length > 2 ? wrongArity('ping') : (args[1] ?? simple('PONG')))],
  ['publish', deferPublish],
  ['spublish', deferPublish],
  // WAIT and WAITAOF report 0 at once: a script cannot block, and no replica or disk has its writes yet.
  ['wait', (args) => integerProblem(args) ?? 0],
  ['waitaof', (args) => integerProblem(args) ?? [0, 0]],
  ['copy', () => failure('ERR kvd: a script stays in its database; send COPY with DB before or after the script')],
  ['move', () => failure('ERR kvd: a script stays in its database; send MOVE before or after the script')],
  ['echo', (args) => args[1] as Buffer],
  [
    'select',
    (args, { services }) => (readInt64(args[1] as Buffer) === BigInt(services.database) ? OK : OTHER_DATABASE),
  ],
]);

function integerProblem([, ...args]: readonly Buffer[]): RespValue | undefined {
  return args.some((each) => readInt64(each) === undefined) ? failure(NOT_AN_INTEGER) : undefined;
}

export function interpreterFor(
  { scriptStepsMax, scriptMemoryBytes }: DatabaseServices['config'],
  onBusy: () => void,
): Interpreter {
  return new Interpreter({
    steps: scriptStepsMax,
    memoryBytes: scriptMemoryBytes,
    redisVersion: REDIS_VERSION,
    onBusy,
  });
}

/**
 * Runs the script and returns its reply. Throws TooMuch if the script exceeds a limit, and passes on any exception from
 * `runOnKeys`.
 */
export function runScript(call: ScriptCall, surroundings: Surroundings): RespValue {
  const { script, functionName, keys, args, seed } = call;
  const { services, protocol } = surroundings;
  const promisesNoWrites = functionName === undefined ? flagsOf(script.body)?.includes('no-writes') : undefined;
  if (call.isReadOnly && promisesNoWrites === false) return failure(WRITE_FLAG);
  const host = new Host(call, surroundings, call.isReadOnly || promisesNoWrites === true);
  const fate = functionName === undefined ? undefined : surroundings.fate();
  const invocation = { user: identityOf(call.user), functionName, fate, keys, args, protocol, seed, host };
  const bytes = withinLimits(services, () => services.lua.run(script, invocation));
  if (host.isSpeculating) return { kind: 'encoded', bytes };
  if (call.reader !== undefined) services.tracking.invalidations.reportReads(call.reader, host.undeclaredReads());
  host.monitored?.send();
  return { kind: 'encoded', bytes };
}

class Host implements ScriptHost {
  readonly monitored: MonitoredScript | undefined;
  readonly #call: ScriptCall;
  readonly #surroundings: Surroundings;
  readonly #isReadOnly: boolean;
  /** The keys that the script has read, as latin1 strings. Collected only for a client with CLIENT TRACKING. */
  #reads: Set<string> | undefined;
  #readBytes = 0;
  /** True if the database is full, until the script has written. */
  #isOverQuota: boolean;
  /** The user's permissions, loaded at the script's first command. */
  #permissions: Permissions | undefined;

  constructor(call: ScriptCall, surroundings: Surroundings, isReadOnly: boolean) {
    if (call.monitoredAt !== undefined) this.monitored = new MonitoredScript(surroundings.services, call.monitoredAt);
    this.#call = call;
    this.#surroundings = surroundings;
    this.#isReadOnly = isReadOnly;
    this.#isOverQuota = surroundings.quotaRefusal !== undefined;
  }

  /**
   * Whether the script has read data that another shard has not sent yet. It may then have seen wrong values, so none
   * of its effects may become visible.
   */
  get isSpeculating(): boolean {
    return this.#surroundings.speculation?.hasBegun === true;
  }

  onBusy(meter: Meter): void {
    this.#surroundings.speculation?.check(meter);
  }

  call(given: readonly Buffer[], meter: Meter): RespValue {
    const { services, speculation } = this.#surroundings;
    speculation?.check(meter);
    let args = given;
    let found = services.commandTable.resolve(args);
    if (found.name === 'copy')
      found = services.commandTable.resolve((args = withoutOwnDatabase(given, services.database)));
    const { spec, name } = found;
    if (spec === undefined) return whyNotFound(services.commandTable, name, args);
    if (spec.flags.includes('noscript') && !spec.flags.includes('blocking') && !KEYLESS.has(name)) return NOT_ALLOWED;
    const denial = this.#call.user && this.#denialOf(args);
    if (denial !== undefined) return this.#deny(denial);
    if (this.#isReadOnly && hasEffects(spec)) return NO_WRITES;
    this.monitored?.add(given);
    const canRun = runsOnKeys(spec) || (spec.usesAllKeys === true && this.#surroundings.seesAllKeys === true);
    if (!canRun && isAboutNode(name)) {
      meter.spend(stepsOf(services, name));
      return askNode(services, args);
    }
    if (!canRun) return (KEYLESS.get(name) ?? unavailable(name))(args, this.#surroundings);
    const keys = keysOf(spec, args);
    let problem = sizeProblem(services, args);
    for (let i = 0; i < keys.length; i++) problem ??= keyProblem(keys[i] as Buffer);
    if (this.#isOverQuota) problem ??= this.#quotaProblem(spec);
    if (problem !== undefined) return problem;
    if (this.#call.reader !== undefined && isReadOnly(spec)) for (const key of keys) this.#noteRead(key);
    return this.#surroundings.runOnKeys(spec, args, keys);
  }

  /**
   * Checks a script's command while the database is full, and returns the error if the command is refused. As in Redis,
   * a script that has already written may continue, so that workers can drain a full queue. For a script that declares
   * flags, the error is thrown as TooMuch instead of returned. Such a script must not be able to catch the error,
   * because Redis would not have started the script at all.
   */
  #quotaProblem({ flags }: CommandSpec): RespValue | undefined {
    const { quotaRefusal = '', services } = this.#surroundings;
    if (flags.includes('denyoom')) {
      const declared = declaredFlags(services, this.#call);
      if (declared === undefined) return failure(quotaRefusal);
      if (!declared.includes('allow-oom')) throw new TooMuch(quotaRefusal);
    }
    this.#isOverQuota = !flags.includes('write');
    return undefined;
  }

  #noteRead(key: Buffer): void {
    const name = textOf(key);
    if (this.#readBytes > TRACKED_BYTES_MAX || this.#reads?.has(name)) return;
    (this.#reads ??= new Set()).add(name);
    this.#readBytes += TRACKED_KEY_BYTES + name.length;
  }

  /**
   * Returns the keys that the script has read but not declared, or undefined if there are too many. The entry node
   * tracks the declared keys itself.
   */
  undeclaredReads(): readonly string[] | undefined {
    for (const key of this.#call.keys) this.#reads?.delete(textOf(key));
    return this.#readBytes > TRACKED_BYTES_MAX ? undefined : [...(this.#reads ?? [])];
  }

  isPermitted(args: readonly Buffer[]): boolean | undefined {
    return this.#surroundings.services.commandTable.resolve(args).spec === undefined
      ? undefined
      : this.#denialOf(args) === undefined;
  }

  log(level: LogLevel, message: string): void {
    if (this.isSpeculating) return;
    this.#surroundings.services.runtime.log(level, 'script-log', {
      script: this.#call.functionName ?? this.#call.script.digest,
      text: message,
    });
  }

  monotonicMs(): number {
    return this.#surroundings.services.runtime.clock.monotonicMs();
  }

  /**
   * Adds the denial to the ACL log and returns the error. The entry identifies the client only by its user, because the
   * client may be connected to another node.
   */
  #deny(denial: Denial): RespValue {
    const { services } = this.#surroundings;
    const user = this.#call.user?.name ?? '';
    const client = detachedClientInfo(services, this.#call.user);
    if (!this.isSpeculating) services.denials.note({ ...denial, context: 'lua', user }, client, services.nowMs());
    return failure(`ERR ACL failure in script: ${describeDenial(user, denial)}`);
  }

  /**
   * Returns why the script's user may not run the command, or undefined if the user may. A user that was deleted after
   * logging in has no rights.
   */
  #denialOf(args: readonly Buffer[]): Denial | undefined {
    const { user } = this.#call;
    if (user === undefined) return undefined;
    const permissions = (this.#permissions ??= currentPermissions(this.#surroundings.services.keyspaces(), user));
    return permissions === undefined
      ? { reason: 'command', object: this.#surroundings.services.commandTable.resolve(args).name }
      : permissions.denialOf(this.#surroundings.services.commandTable, args, this.#surroundings.services.database);
  }
}

/**
 * Returns the flags that a function declares, or that a script declares in its `#!` line. Undefined without that line.
 */
function declaredFlags(
  services: DatabaseServices,
  { script, functionName }: ScriptCall,
): readonly string[] | undefined {
  if (functionName === undefined) return flagsOf(script.body);
  return catalogOf(services.keyspaces()).functions.get(functionName.toLowerCase())?.flags ?? [];
}

/**
 * Returns the error for an unresolved command. `name` is the command's name if only its subcommand or its number of
 * arguments is wrong.
 */
function whyNotFound(table: CommandTable, name: string, args: readonly Buffer[]): RespValue {
  if (refusedByDesign(args) !== undefined) return NOT_ALLOWED;
  const spec = table.find(name)?.spec;
  return spec === undefined || (spec.subcommands !== undefined && args.length > 1) ? UNKNOWN : WRONG_ARITY;
}

function hasEffects(spec: CommandSpec): boolean {
  return runsOnKeys(spec) ? !isReadOnly(spec) : spec.flags.includes('write') || isPublish(spec);
}

function unavailable(name: string): Keyless {
  const advice = 'a script sees only the keys of its slot, by name; send the command before or after the script';
  return () => notAvailable(name.replace('|', ' ').toUpperCase(), advice, 'in a script');
}
