/**
 * A script travels to its coordinator as an internal command. That command names the script by its digest, and carries
 * what only the entry node knows. The body is sent only after a coordinator has replied that it lacks the script.
 *
 *   EVAL body numkeys key… arg…  ─►  run-script digest body mode seed user numkeys key… arg…
 *
 * FCALL travels in the same way. The body is the code of the library, and the mode names the function.
 */
import { Buffer } from 'node:buffer';
import {
  bytesOfLatin1,
  type Command,
  int64Of,
  latin1Of,
  NOTHING,
  readDecimal,
  Refused,
  type Source,
  spells,
  unlessRefused,
} from '@kvd/redis';
import type { Reader } from '../../messaging/tracking/invalidations.ts';
import type { Session } from '../../sessions/session.ts';
import type { Call, DatabaseServices } from '../database.ts';
import { identityOf, scriptWithBody } from './bodies.ts';
import { catalogOf, currentCatalog } from './libraries.ts';

/** The name of the internal command `reply-error text`, which replaces a script that cannot run and replies `text`. */
export const REPLY_ERROR = 'reply-error';
/** The coordinator lacks the script. The entry node then sends the script again, with its body. */
export class ScriptUnknown extends Refused {
  constructor() {
    super('ERR kvd: the coordinator does not have the script');
  }
}

export const WRITE_FLAG = 'ERR Can not execute a script with write flag using *_ro command.';

const NO_SCRIPT = 'NOSCRIPT No matching script. Please use EVAL.';
export const RUN_SCRIPT = 'run-script';
const NAME = Buffer.from(RUN_SCRIPT);
const READ_ONLY = Buffer.from('ro');
const COUNT_AT = 2;
export const SHIPPED_COUNT_AT = 6;

/** One EVAL, EVALSHA or FCALL, ready to run on any node. */
export interface ScriptCall {
  readonly script: Source;
  /** The name of the function to call. Set only if `script` is a function library. */
  readonly functionName?: string | undefined;
  /** True for EVAL_RO, EVALSHA_RO and a function with the flag `no-writes`. */
  readonly isReadOnly: boolean;
  readonly seed: number;
  /** The client to notify when keys that the script reads change. Set only if the client tracks those keys. */
  readonly reader?: Reader | undefined;
  /** The entry node, if it has clients that have sent MONITOR. */
  readonly monitoredAt?: string | undefined;
  /** The ACL user who runs the script. Undefined for the default user. */
  readonly user: Session['user'];
  readonly keys: readonly Buffer[];
  readonly args: readonly Buffer[];
}

export function isScript(command: Command): boolean {
  const name = command[0] as Buffer;
  return spells(name, 'eval') || spells(name, 'eval_ro') || isByDigest(command) || isFunctionCall(command);
}

export function isFunctionCall(command: Command): boolean {
  return spells(command[0] as Buffer, 'fcall') || spells(command[0] as Buffer, 'fcall_ro');
}

function isByDigest(command: Command): boolean {
  return spells(command[0] as Buffer, 'evalsha') || spells(command[0] as Buffer, 'evalsha_ro');
}

/** Returns the keys that follow the key count. Returns no keys if the count is invalid. */
export function declaredKeys(command: Command, countAt = COUNT_AT): readonly Buffer[] {
  const count = readDecimal(command[countAt] as Buffer);
  return count >= 0 && countAt + count < command.length ? command.slice(countAt + 1, countAt + 1 + count) : [];
}

/** Returns the digest in lower case, or '' if the argument cannot be a digest. */
export function digestOf(argument: Buffer): string {
  return argument.length === 40 ? latin1Of(argument).toLowerCase() : '';
}

/** Calls back once this node has the scripts and functions that the commands name, if any member has them. */
export function fetchScripts(
  { scripts, keyspaceSync }: DatabaseServices,
  commands: Iterable<Command>,
  done: () => void,
): void {
  let lacking: Set<string> | undefined;
  let hasFunctions = false;
  for (const command of commands) {
    const digest = isByDigest(command) ? digestOf(command[1] as Buffer) : '';
    if (digest === '') hasFunctions ||= isFunctionCall(command);
    else if (scripts.get(digest) === undefined) (lacking ??= new Set()).add(digest);
  }
  const next = hasFunctions ? () => keyspaceSync.catchUp(done) : done;
  if (lacking === undefined) next();
  else scripts.fetch([...lacking], next);
}

/**
 * Stores the script of an EVAL or a queued SCRIPT LOAD as soon as the connection has read the command. Otherwise a
 * later EVALSHA for another slot could overtake the waiting command, and would not find the script.
 */
export function storeEarly(services: DatabaseServices, session: Session, name: string, command: Command): void {
  const isLoad = name === 'script|load' && session.queued !== undefined;
  if (!isLoad && name !== 'eval' && name !== 'eval_ro') return;
  unlessRefused(() => scriptWithBody({ services, session }, command[isLoad ? 2 : 1] as Buffer));
}

/**
 * Resolves an EVAL, EVALSHA or FCALL to its script, keys and arguments. Call `fetchScripts` first. Throws Refused if
 * the script is unknown or the command is invalid.
 */
export function scriptCallOf({ services, session }: Call, command: Command, seed: number): ScriptCall {
  const { 0: name, 1: source } = command as [Buffer, Buffer];
  const isTracked = (session.tracker?.scriptReads.size ?? 0) > 0;
  const reader = isTracked ? { node: services.config.id, clientId: session.id } : undefined;
  const isMonitored = session.clients.monitors.size > 0;
  const monitoredAt = isMonitored ? services.config.id : undefined;
  if (isFunctionCall(command))
    return { ...functionCallOf(services, command), seed, reader, monitoredAt, user: session.user };
  const digest = isByDigest(command) ? digestOf(source) : undefined;
  if (digest === '') throw new Refused(NO_SCRIPT);
  const { keys, args } = keysAndArguments(command);
  const script = digest === undefined ? scriptWithBody({ services, session }, source) : services.scripts.get(digest);
  if (script === undefined) throw new Refused(NO_SCRIPT);
  const isReadOnly = spells(name, 'eval_ro') || spells(name, 'evalsha_ro');
  return { script, isReadOnly, seed, reader, monitoredAt, user: session.user, keys, args };
}

function functionCallOf(services: DatabaseServices, command: Command): Omit<ScriptCall, 'seed' | 'user'> {
  const found = currentCatalog(services).find(command[1] as Buffer);
  if (found === undefined) throw new Refused('ERR Function not found');
  const { keys, args } = keysAndArguments(command, 'ERR Bad number of keys provided');
  const isReadOnly = found.flags.includes('no-writes');
  if (!isReadOnly && spells(command[0] as Buffer, 'fcall_ro')) throw new Refused(WRITE_FLAG);
  return { script: found.library, functionName: found.name, isReadOnly, keys, args };
}

function keysAndArguments(command: Command, notANumber?: string): Pick<ScriptCall, 'keys' | 'args'> {
  const count = Number(int64Of(command[COUNT_AT], notANumber));
  if (COUNT_AT + count >= command.length) throw new Refused("ERR Number of keys can't be greater than number of args");
  if (count < 0) throw new Refused("ERR Number of keys can't be negative");
  return { keys: command.slice(COUNT_AT + 1, COUNT_AT + 1 + count), args: command.slice(COUNT_AT + 1 + count) };
}

interface Shipment {
  readonly commands: Iterable<Command>;
  /** The random seed that the scripts used in an earlier run of these commands, if there was one. */
  readonly seed?: number;
}

/**
 * Replaces each EVAL, EVALSHA and FCALL among the commands with an internal command for the coordinator. `send` gets a
 * function that lists the resulting commands, with or without the scripts' bodies.
 */
export function ship(
  call: Call,
  shipment: Shipment,
  send: (shipped: (hasBodies: boolean) => Generator<Command, void>) => void,
): void {
  fetchScripts(call.services, shipment.commands, () => send((hasBodies) => shipped(call, shipment, hasBodies)));
}

function* shipped(call: Call, { commands, seed }: Shipment, hasBodies: boolean): Generator<Command, void> {
  // The digest of the previous script. Consecutive calls of one script carry its body only once, because a transaction
  // may have thousands of them.
  let last = '';
  for (const command of commands) {
    const each = isScript(command) ? callOrError(call, command, seed) : command;
    if (Array.isArray(each)) yield each;
    else {
      const { digest } = (each as ScriptCall).script;
      yield encode(each as ScriptCall, hasBodies && digest !== last);
      last = digest;
    }
  }
}

function callOrError(call: Call, command: Command, seed = call.services.runtime.random.uint32()): ScriptCall | Command {
  try {
    return scriptCallOf(call, command, seed);
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    return [Buffer.from(REPLY_ERROR), Buffer.from(error.message)];
  }
}

function encode(
  { script, functionName, isReadOnly, seed, reader, monitoredAt, user, keys, args }: ScriptCall,
  hasBody: boolean,
): Command {
  const mode = isReadOnly ? READ_ONLY : NOTHING;
  const observers =
    (reader ?? monitoredAt) === undefined ? '' : ['', reader?.node, reader?.clientId, monitoredAt].join(' ').trimEnd();
  return [
    NAME,
    bytesOfLatin1(script.digest),
    hasBody ? script.body : NOTHING,
    functionName === undefined ? mode : Buffer.from(`${mode} ${functionName}`),
    bytesOfLatin1(`${seed}${observers}`),
    user === undefined ? NOTHING : Buffer.from(identityOf(user)),
    bytesOfLatin1(String(keys.length)),
  ].concat(keys, args);
}

export function isShipped(command: readonly Uint8Array[]): boolean {
  return spells(command[0] as Uint8Array, RUN_SCRIPT);
}

/**
 * Splits an argument at its spaces. Most arguments are empty or have no space, and skip `split`, which would take
 * longer than the rest of `decodeShipped`.
 */
function wordsOf(argument: Buffer): readonly string[] {
  const text = argument.length === 0 ? '' : latin1Of(argument);
  return text.includes(' ') ? text.split(' ') : [text];
}

const DIGEST_OF_NOTHING = 'da39a3ee5e6b4b0d3255bfef95601890afd80709';

/** Decodes a `run-script` command at the coordinator. Throws ScriptUnknown if this node lacks the script's body. */
export function decodeShipped(services: DatabaseServices, command: Command): ScriptCall {
  const { scripts } = services;
  const { 1: name, 2: body, 3: mode, 4: seed, 5: login } = command as [Buffer, Buffer, Buffer, Buffer, Buffer, Buffer];
  const digest = latin1Of(name);
  const hasBody = body.length > 0 || digest === DIGEST_OF_NOTHING;
  const { 0: access, 1: functionName } = wordsOf(mode);
  const library = functionName === undefined ? undefined : catalogOf(services.keyspaces()).byDigest.get(digest);
  const script = library ?? scripts.get(digest) ?? (hasBody ? scripts.keep(digest, body) : undefined);
  if (script === undefined) throw new ScriptUnknown();
  const { 0: seedText, 1: node, 2: clientId, 3: monitoredAt } = wordsOf(seed);
  const reader = node ? { node, clientId: Number(clientId) } : undefined;
  const space = login.length === 0 ? -1 : login.indexOf(' ');
  const user =
    space < 0
      ? undefined
      : { createdAt: Number(login.toString('latin1', 0, space)), name: login.toString('utf8', space + 1) };
  const keys = declaredKeys(command, SHIPPED_COUNT_AT);
  const args = command.slice(SHIPPED_COUNT_AT + 1 + keys.length);
  return {
    script,
    functionName,
    isReadOnly: access !== '',
    seed: Number(seedText),
    reader,
    monitoredAt,
    user,
    keys,
    args,
  };
}
