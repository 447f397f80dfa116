/** Finds a command by its name, and runs it. commands/dispatch.ts fills the table. */
import { Buffer } from 'node:buffer';
import {
  encodeReply,
  errorOf,
  failure,
  NAME_BYTES_MAX,
  nameOf,
  Refused,
  type RespValue,
  spells,
  unknownCommand,
  unknownSubcommand,
  wrongArity,
} from '@kvd/redis';
import { hasCode, reportBug } from '../errors.ts';
import { arityFits, isReadOnly } from './command-traits.ts';
import { type Call, type CommandSpec, derivedCall, kindOf } from './database.ts';
import { refusedByDesign } from './refused-commands.ts';
import { internalError, NOT_AUTHENTICATED } from './reply-errors.ts';
import { rankOf } from './write-ranks.ts';

/** A command that can be run, with its full name (`client|info`). */
export interface FoundSpec {
  readonly spec: CommandSpec;
  readonly name: string;
  readonly refusal: undefined;
}

const BUCKETS = 1024;
/** Setting this bit makes an ASCII letter lower case. */
const LOWER_CASE = 0x20;

/**
 * Each request reads a dozen fields of its spec. V8 needs no lookup for that if all specs have one shape, so each gets
 * every field that any of them has, in the same order.
 */
function ofOneShape(specs: readonly CommandSpec[]): readonly CommandSpec[] {
  const all = specs.flatMap((spec) => [spec, spec.variant ?? spec, ...(spec.subcommands ?? [])]);
  const fields = [...new Set([...all.flatMap(Object.keys), 'rank'])] as (keyof CommandSpec)[];
  const shaped = (spec: CommandSpec): CommandSpec => {
    const whole = {
      ...spec,
      rank: isReadOnly(spec) ? undefined : rankOf(spec),
      subcommands: spec.subcommands?.map(shaped),
      variant: spec.variant && shaped(spec.variant),
    };
    return Object.fromEntries(fields.map((field) => [field, whole[field]])) as unknown as CommandSpec;
  };
  return specs.map(shaped);
}

export class CommandTable {
  /** Sorted by name. */
  readonly specs: CommandSpec[] = [];
  readonly #byName = new Map<string, FoundSpec>();
  /** The commands without their subcommands, by a hash of the name, so that a lookup creates no string. */
  readonly #buckets = Array.from({ length: BUCKETS }, (): FoundSpec[] => []);

  add(specs: readonly CommandSpec[]): void {
    for (const spec of ofOneShape(specs)) {
      if (this.#byName.has(spec.name)) throw new Error(`two commands are called ${spec.name}`);
      const found = { spec, name: spec.name, refusal: undefined };
      this.specs.push(spec);
      this.#byName.set(spec.name, found);
      this.#bucketOf(Buffer.from(spec.name)).push(found);
      for (const sub of spec.subcommands ?? []) {
        const name = `${spec.name}|${sub.name}`;
        this.#byName.set(name, { spec: sub, name, refusal: undefined });
      }
    }
    this.specs.sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  get size(): number {
    return this.specs.length;
  }

  /** The number of names, including those of subcommands. */
  get nameCount(): number {
    return this.#byName.size;
  }

  /** Finds a spec by its full name in lower case: `get`, `client|id`. */
  find(name: string): FoundSpec | undefined {
    return this.#byName.get(name);
  }

  /** Finds the command that a client names, in any case. */
  lookUp(name: Buffer): FoundSpec | undefined {
    if (name.length > NAME_BYTES_MAX) return undefined;
    const bucket = this.#bucketOf(name);
    for (let i = 0; i < bucket.length; i++) if (spells(name, (bucket[i] as FoundSpec).name)) return bucket[i];
    return undefined;
  }

  #bucketOf(name: Buffer): FoundSpec[] {
    let hash = 0;
    for (let i = 0; i < name.length; i++) hash = (hash * 31 + ((name[i] as number) | LOWER_CASE)) % BUCKETS;
    return this.#buckets[hash] as FoundSpec[];
  }
}

const TABLE = new CommandTable();

export function commandTable(): CommandTable {
  return TABLE;
}

/** The error to reply with instead of running the command. */
export interface Unresolved {
  readonly spec: undefined;
  /** '' when there is no such command. */
  readonly name: string;
  readonly refusal: RespValue;
  /** True if Redis would not know the command or its subcommand either. */
  readonly isUnknown?: boolean;
}

/** A command that can be run, or what to say instead. */
export type Resolved = FoundSpec | Unresolved;

/** Finds the spec, that of the subcommand if there is one, and checks the number of arguments. */
export function resolve(args: readonly Buffer[]): Resolved {
  const found = TABLE.lookUp(args[0] as Buffer);
  if (found === undefined) return notFound('', args, unknownCommand(args));
  if (found.spec.subcommands !== undefined && args.length > 1) return resolveSubcommand(found, args);
  if (!arityFits(found.spec, args.length)) return refusal(found.name, wrongArity(found.name));
  const { variant } = found.spec;
  return variant?.appliesTo?.(args) ? { spec: variant, name: found.name, refusal: undefined } : found;
}

/** KVD.EXPLAIN KVD.WITH … is the longest chain of prefixes; a longer one is refused when it runs. */
const PREFIXES_MAX = 2;

/** The command and those that it runs, each with its arguments. The list ends before one that cannot be run. */
export function commandChain(args: readonly Buffer[]): readonly (readonly [FoundSpec, readonly Buffer[]])[] {
  const chain: (readonly [FoundSpec, readonly Buffer[]])[] = [];
  for (let own = args; own.length > 0 && chain.length <= PREFIXES_MAX;) {
    const found = resolve(own);
    if (found.spec === undefined) break;
    chain.push([found, own]);
    own = found.spec.behind?.(own) ?? [];
  }
  return chain;
}

function resolveSubcommand(command: FoundSpec, args: readonly Buffer[]): Resolved {
  const word = args[1] as Buffer;
  const found = TABLE.find(`${command.name}|${nameOf(word)}`);
  if (found === undefined) return notFound(command.name, args, unknownSubcommand(command.name, word));
  return arityFits(found.spec, args.length) ? found : refusal(found.name, wrongArity(found.name));
}

function notFound(name: string, args: readonly Buffer[], unknown: RespValue): Unresolved {
  const byDesign = refusedByDesign(args);
  return { ...refusal(name, byDesign ?? unknown), isUnknown: byDesign === undefined };
}

function refusal(name: string, refusal: RespValue): Unresolved {
  return { spec: undefined, name, refusal };
}

/** Runs a command that was looked up. A handler may reject its arguments by throwing Refused. */
export function run(resolved: Resolved, call: Call): void {
  if (resolved.spec === undefined) return call.reply(resolved.refusal);
  if (!call.session.authenticated && !resolved.spec.flags.includes('no_auth')) return call.reply(NOT_AUTHENTICATED);
  try {
    const { spec } = resolved;
    if (spec.handler === undefined) kindOf(call.services).run(call, spec);
    else spec.handler(call);
  } catch (error) {
    if (error instanceof Refused) return call.reply(failure(error.message));
    if (!hasCode(error)) return call.reply(internalError(reportBug(call.services.runtime.log, error)));
    const fields = { command: resolved.name, code: error.code, error: error.message };
    call.services.runtime.log('error', 'command-failed', fields);
    call.reply(internalError(error));
  }
}

/** The call for a command of the node's own. `done` gets its encoded reply. If it fails, the client gets the error. */
export function ownCall(call: Call, words: readonly (Buffer | string)[], done: (reply: Buffer) => void): Call {
  const reply = (value: RespValue): void =>
    errorOf(value) === undefined ? done(encodeReply(value, call.protocol)) : call.reply(value);
  return derivedCall(call, { args: words.map((word) => (typeof word === 'string' ? Buffer.from(word) : word)), reply });
}

/** Runs a command of the node's own on the call's database, as `ownCall` describes. */
export function ask(call: Call, words: readonly string[], done: (reply: Buffer) => void): void {
  const own = ownCall(call, words, done);
  kindOf(call.services).run(own, resolve(own.args).spec as CommandSpec);
}
