/** The table `redis`, through which a script reaches its host. */
import { commandArguments } from './command-arguments.ts';
import type { Buffer } from 'node:buffer';
import type { RespProtocol } from '../resp/encoder.ts';
import { inProtocol, isFailure, type RespValue } from '../resp/value.ts';
import { sha1Hex } from './system.ts';
import { STRING } from './c-api.ts';
import { FORMAT_STEPS } from './numbers.ts';
import { pushReply, pushTagged, withoutOuterBreaks } from './replies.ts';
import { type Stack, VALUE_STEPS } from './stack.ts';

type LogLevel = 'debug' | 'info' | 'warn' | 'error';

/** Counts the steps of the script that is running. */
export interface Meter {
  readonly stepsTaken: number;
  spend(steps: number): void;
}

/** What a script runs against. */
export interface ScriptHost {
  /** Runs a command. An exception ends the script, which cannot catch it. A slow command spends further steps. */
  call(args: readonly Buffer[], meter: Meter): RespValue;
  /** Called every few milliseconds while a long script runs. An exception ends the script, and drops its machine. */
  onBusy?(meter: Meter): void;
  /** Whether the user may run the command. Undefined if there is no such command. */
  isPermitted(args: readonly Buffer[]): boolean | undefined;
  log(level: LogLevel, message: string): void;
  /** For `os.clock`. */
  monotonicMs(): number;
}

/** The state of one run of a script. */
export interface ScriptRun {
  readonly host: ScriptHost;
  protocol: RespProtocol;
  /** What the host has thrown. */
  failure: { readonly error: unknown } | undefined;
}

/** A line in the log takes as long as twenty commands. */
const LOG_STEPS = 10_000;
const LOG_BYTES_MAX = 1024;
const LOG_LEVELS: readonly LogLevel[] = ['debug', 'debug', 'info', 'warn'];
const REPLICATE_ALL = 3;

const CONSTANTS = {
  ...{ LOG_DEBUG: 0, LOG_VERBOSE: 1, LOG_NOTICE: 2, LOG_WARNING: 3 },
  ...{ REPL_NONE: 0, REPL_AOF: 1, REPL_SLAVE: 2, REPL_REPLICA: 2, REPL_ALL: REPLICATE_ALL },
};

/** `version`: that of Redis, as INFO gives it. */
export function pushRedisLibrary(stack: Stack, version: string, current: () => ScriptRun): void {
  stack.pushTable();
  stack.setFunctions({
    call: () => (call(stack, current()) ? 1 : stack.raise()),
    pcall: () => {
      call(stack, current());
      return 1;
    },
    acl_check_cmd: () => aclCheck(stack, current()),
    setresp: () => setProtocol(stack, current()),
    log: () => log(stack, current().host),
    error_reply: errorReply,
    status_reply: () => (hasOneString(stack) ? pushTagged(stack, 'ok', stack.text(1)) : pushBadArguments(stack)),
    sha1hex,
    set_repl: setReplication,
    replicate_commands: () => stack.pushBoolean(true),
    breakpoint: () => stack.pushBoolean(false),
    debug: () => 0,
  });
  setConstants(stack, version);
}

/** Sets them in the table on top. */
export function setConstants(stack: Stack, version: string): void {
  const versionNumber = version.split('.').reduce((sum, part) => sum * 256 + Number(part), 0);
  for (const [name, value] of Object.entries({ ...CONSTANTS, REDIS_VERSION_NUM: versionNumber })) {
    stack.pushNumber(value);
    stack.setField(-2, name);
  }
  stack.pushString(version);
  stack.setField(-2, 'REDIS_VERSION');
}

/** Pushes the reply, and returns false if it is an error. */
function call(stack: Stack, run: ScriptRun): boolean {
  // The first failure is raised as a Lua error, which keeps the machine usable. This script has caught it.
  if (run.failure !== undefined) throw run.failure.error;
  const args = takeCommand(stack);
  if (args === undefined) return false;
  let reply: RespValue;
  try {
    reply = inProtocol(run.host.call(args, stack.machine), run.protocol);
  } catch (error) {
    run.failure = { error };
    return raise(stack, 'the script was aborted');
  }
  pushReply(stack, reply, run.protocol);
  return !isFailure(reply);
}

/** Pops all arguments. Undefined if they are not a command; an error is then on the stack. */
function takeCommand(stack: Stack): readonly Buffer[] | undefined {
  const args = commandArguments(stack);
  stack.top = 0;
  if (args === undefined) pushError(stack, 'Lua redis lib command arguments must be strings or integers');
  else if (args.length === 0) pushError(stack, 'Please specify at least one argument for this redis lib call');
  else return args;
  return undefined;
}

function aclCheck(stack: Stack, { host }: ScriptRun): number {
  const isPermitted = host.isPermitted(takeCommand(stack) ?? stack.raise());
  return stack.pushBoolean(isPermitted ?? raise(stack, 'Invalid command passed to redis.acl_check_cmd()'));
}

function setProtocol(stack: Stack, run: ScriptRun): number {
  if (stack.top !== 1) raise(stack, 'redis.setresp() requires one argument.');
  const protocol = Math.trunc(stack.number(1));
  run.protocol = protocol === 2 || protocol === 3 ? protocol : raise(stack, 'RESP version must be 2 or 3.');
  return 0;
}

export function log(stack: Stack, host: Pick<ScriptHost, 'log'>): number {
  if (stack.top < 2) raise(stack, 'redis.log() requires two arguments or more.');
  if (!stack.isNumeric(1)) raise(stack, 'First argument must be a number (log level).');
  const level = LOG_LEVELS[Math.trunc(stack.number(1))] ?? raise(stack, 'Invalid log level.');
  const words: string[] = [];
  for (let index = 2; index <= stack.top; index++)
    if (stack.isText(index)) words.push(stack.bytes(index).toString('utf8', 0, LOG_BYTES_MAX));
  stack.machine.spend(LOG_STEPS + words.length * VALUE_STEPS);
  host.log(level, words.join(' ').slice(0, LOG_BYTES_MAX));
  return 0;
}

/** The first word is the error's code. A single word gets the code ERR. */
function errorReply(stack: Stack): number {
  if (!hasOneString(stack)) return pushBadArguments(stack);
  const [text = ''] = stack.text(1).replace(/^-/, '').split('\0', 1);
  stack.machine.spend(text.length);
  const space = text.indexOf(' ');
  return pushTagged(
    stack,
    'err',
    `${space < 0 ? 'ERR' : text.slice(0, space)} ${withoutOuterBreaks(text.slice(space + 1))}`,
  );
}

function sha1hex(stack: Stack): number {
  if (stack.top !== 1) raise(stack, 'wrong number of arguments');
  const bytes = stack.bytes(1);
  stack.machine.spend(FORMAT_STEPS + (bytes.length >> 1));
  return stack.pushString(sha1Hex(bytes));
}

/** The flags have no effect: a write that only one replica had would be spread by repair anyway. */
function setReplication(stack: Stack): number {
  if (stack.top !== 1) raise(stack, 'redis.set_repl() requires one argument.');
  if ((stack.number(1) & ~REPLICATE_ALL) !== 0)
    raise(stack, 'Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.');
  return 0;
}

function hasOneString(stack: Stack): boolean {
  return stack.top === 1 && stack.type(1) === STRING;
}

function pushBadArguments(stack: Stack): number {
  return pushError(stack, 'wrong number or type of arguments');
}

function pushError(stack: Stack, message: string): number {
  return pushTagged(stack, 'err', `ERR ${message}`);
}

export function raise(stack: Stack, message: string): never {
  pushError(stack, message);
  return stack.raise();
}
