/**
 * Compiles and runs the scripts of one node. Each user has a machine with its own memory, so not even a bug in Lua lets a
 * script read or change the scripts of another user.
 *
 * A machine is made when a script needs it, and keeps the compiled functions. It is dropped when a script was ended by
 * force or has made it large, or to make space for others. The user's next script gets a new one.
 *
 * The local variables of a function library are the only state that outlives a run. A run may be discarded, so a library
 * is loaded again unless the transaction of its latest run has taken effect.
 */
import { Buffer } from 'node:buffer';
import type { RespProtocol } from '../resp/encoder.ts';
import { BOOLEAN, GC_COUNT_KIB, NIL, REGISTRY, TABLE } from './c-api.ts';
import { Machine, type MachineOptions } from './machine.ts';
import { log, pushRedisLibrary, type ScriptHost, type ScriptRun, setConstants } from './redis-library.ts';
import { type FunctionInfo, registerFunction, Registrations } from './registration.ts';
import { lineOf, ResultEncoder, withoutOuterBreaks } from './replies.ts';
import { Sandbox } from './sandbox.ts';
import { Stack } from './stack.ts';

export interface Source {
  /** Identifies the body. For a script, its SHA-1 in hex. */
  readonly digest: string;
  readonly body: Buffer;
}

/** Stands for one run of a transaction. Its owner sets `isKept` once that run has taken effect. */
export interface Fate {
  isKept: boolean;
}

export interface Invocation {
  /** Scripts share a machine only if this is the same. */
  readonly user: string;
  /** If set, the source is a library, and this function of it runs. */
  readonly functionName?: string | undefined;
  /** That of the function's transaction. Without it, the run counts as kept. */
  readonly fate?: Fate | undefined;
  readonly keys: readonly Buffer[];
  readonly args: readonly Buffer[];
  /** That of the client. */
  readonly protocol: RespProtocol;
  /** For `math.random`. */
  readonly seed: number;
  readonly host: ScriptHost;
}

type Logger = Pick<ScriptHost, 'log'>;

export interface InterpreterOptions extends MachineOptions {
  /** What scripts are told in `redis.REDIS_VERSION`. */
  readonly redisVersion: string;
}

interface Library {
  /** The registry's reference to its compiled code. */
  readonly code: number;
  /** Undefined if the code has to run again. */
  functions: Registrations | undefined;
  /** That of the latest run of one of its functions. */
  fate: Fate | undefined;
}

/** The heap that one machine may keep between scripts, and that all may keep together. Each starts with 1 MiB. */
const KEPT_BYTES_MAX = 28 * 1024 * 1024;
const KEPT_IN_ALL_BYTES_MAX = 64 * 1024 * 1024;
const LF = 0x0a;

export class Interpreter {
  /** The steps of all scripts so far. */
  stepsTaken = 0;
  /** True within `run`. */
  isRunning = false;
  readonly #options: InterpreterOptions;
  /** By user. */
  readonly #instances = new Map<string, Instance>();
  #uses = 0;

  constructor(options: InterpreterOptions) {
    this.#options = options;
  }

  /** Returns the error if the script does not compile. Throws LimitExceeded. */
  compile(source: Source, user: string): string | undefined {
    return this.#use(user, (instance) => instance.compile(source));
  }

  /** Runs the code of a library. Returns its functions, or the error. Throws LimitExceeded. */
  loadLibrary(source: Source, user: string, logger: Logger): readonly FunctionInfo[] | string {
    const loaded = this.#use(user, (instance) => instance.loadLibrary(source, logger));
    return typeof loaded === 'string' ? loaded : Array.from(loaded.byName.values(), ({ callback, ...info }) => info);
  }

  /** Returns the encoded reply, which may be the script's error. Throws LimitExceeded, and what the host throws. */
  run(source: Source, invocation: Invocation): Buffer {
    const run: ScriptRun = { host: invocation.host, protocol: 2, failure: undefined };
    let reply: Buffer;
    this.isRunning = true;
    try {
      reply = this.#use(invocation.user, (instance) => instance.run(source, invocation, run));
    } catch (error) {
      throw run.failure === undefined ? error : run.failure.error;
    } finally {
      this.isRunning = false;
    }
    if (run.failure !== undefined) throw run.failure.error;
    return reply;
  }

  /** Frees all machines with their compiled scripts. */
  clear(): void {
    this.#instances.clear();
  }

  /** Resets the local variables of all libraries. Call it when runs are undone after they were kept. */
  resetLibraries(): void {
    for (const instance of this.#instances.values()) instance.resetLibraries();
  }

  /** The size of all Lua objects, garbage included. */
  get usedBytes(): number {
    let bytes = 0;
    for (const { stack } of this.#instances.values()) bytes += 1024 * stack.api.lua_gc(stack.state, GC_COUNT_KIB, 0);
    return bytes;
  }

  #use<Result>(user: string, work: (instance: Instance) => Result): Result {
    const instance = this.#instances.get(user) ?? new Instance(this.#options);
    const { machine } = instance.stack;
    let isReusable = false;
    try {
      const result = machine.limited(() => work(instance));
      this.stepsTaken += machine.stepsTaken;
      instance.stack.top = 0;
      isReusable = instance.isReusable;
      return result;
    } finally {
      if (isReusable) this.#keep(user, instance);
      else this.#instances.delete(user);
    }
  }

  /** If the machine is new or has grown, the least recently used ones may have to go. */
  #keep(user: string, instance: Instance): void {
    instance.usedAt = ++this.#uses;
    if (instance.keptBytes === instance.stack.machine.heapBytes) return;
    instance.keptBytes = instance.stack.machine.heapBytes;
    this.#instances.set(user, instance);
    let bytes = 0;
    for (const [name, { keptBytes }] of [...this.#instances].sort(([, a], [, b]) => b.usedAt - a.usedAt))
      if ((bytes += keptBytes) > KEPT_IN_ALL_BYTES_MAX) this.#instances.delete(name);
  }
}

class Instance {
  /** The number of its latest use. */
  usedAt = 0;
  /** The size of its heap after that use. */
  keptBytes = 0;
  readonly stack: Stack;
  readonly #sandbox: Sandbox;
  /** The registry's references to the compiled scripts, by digest. */
  readonly #functions = new Map<string, number>();
  /** By digest. */
  readonly #libraries = new Map<string, Library>();
  #librariesBytes = 0;
  #loading: { readonly functions: Registrations; readonly logger: Logger } | undefined;
  readonly #errorHandler: number;
  #run: ScriptRun | undefined;
  /** Where the last uncaught error was raised. */
  #errorPlace = '';

  constructor(options: InterpreterOptions) {
    const onBusy = (): void => {
      options.onBusy?.();
      this.#run?.host.onBusy?.(stack.machine);
    };
    const stack: Stack = new Stack(new Machine({ ...options, onBusy }));
    // The first machine compiles Lua itself, which takes long enough for the node to seem slow.
    options.onBusy?.();
    const current = (): ScriptRun => this.#run as ScriptRun;
    this.stack = stack;
    this.#sandbox = new Sandbox(stack, {
      pushRedis: () => pushRedisLibrary(stack, options.redisVersion, current),
      pushLoadingRedis: () => {
        stack.pushTable();
        stack.setFunctions({
          register_function: () => registerFunction(stack, this.#loading?.functions),
          log: () => log(stack, this.#loading?.logger ?? current().host),
        });
        setConstants(stack, options.redisVersion);
      },
      monotonicMs: () => current().host.monotonicMs(),
    });
    stack.pushClosure(stack.register(() => this.#noteErrorPlace()));
    this.#errorHandler = stack.api.luaL_ref(stack.state, REGISTRY);
  }

  get isReusable(): boolean {
    return this.stack.machine.heapBytes + this.#librariesBytes <= KEPT_BYTES_MAX && !this.#sandbox.isAltered;
  }

  compile({ digest, body }: Source): string | undefined {
    const { stack } = this;
    if (this.#functions.has(digest)) return undefined;
    if (!stack.compile(withoutShebang(body), '@user_script'))
      return `ERR Error compiling script (new function): ${stack.bytes(-1)}`;
    this.#functions.set(digest, stack.api.luaL_ref(stack.state, REGISTRY));
    return undefined;
  }

  loadLibrary({ digest, body }: Source, logger: Logger): Registrations | string {
    const { stack } = this;
    let library = this.#libraries.get(digest);
    if (library?.functions !== undefined) return library.functions;
    if (library === undefined) {
      if (!stack.compile(withoutShebang(body), '@user_function'))
        return `ERR Error compiling function: ${stack.bytes(-1)}`;
      library = { code: stack.api.luaL_ref(stack.state, REGISTRY), functions: undefined, fate: undefined };
      this.#libraries.set(digest, library);
    }
    const functions = new Registrations();
    stack.getItem(REGISTRY, library.code);
    this.#sandbox.enter(0);
    this.#loading = { functions, logger };
    const status = this.#sandbox.whileLoading(() => stack.api.lua_pcall(stack.state, 0, 0, 0));
    this.#loading = undefined;
    if (status !== 0) return `ERR Error registering functions: ${errorText(stack)}`;
    this.#librariesBytes += functions.sizeBytes;
    return (library.functions = functions);
  }

  resetLibraries(): void {
    for (const library of this.#libraries.values()) library.fate = { isKept: false };
  }

  #unload(library: Library): void {
    const { api, state } = this.stack;
    for (const { callback } of library.functions?.byName.values() ?? []) api.luaL_unref(state, REGISTRY, callback);
    this.#librariesBytes -= library.functions?.sizeBytes ?? 0;
    library.functions = undefined;
  }

  run(source: Source, invocation: Invocation, run: ScriptRun): Buffer {
    const { stack } = this;
    const { functionName, protocol } = invocation;
    stack.getItem(REGISTRY, this.#errorHandler);
    const problem =
      functionName === undefined
        ? this.#pushScript(source, invocation)
        : this.#pushFunction(source, functionName, invocation);
    if (problem !== undefined) return Buffer.from(lineOf('-', problem));
    this.#run = run;
    this.#errorPlace = '';
    const status = stack.api.lua_pcall(stack.state, stack.top - 2, 1, 1);
    this.#run = undefined;
    if (status !== 0) {
      const place = this.#errorPlace === '' ? '' : ` script: ${functionName ?? source.digest}, on ${this.#errorPlace}.`;
      return Buffer.from(lineOf('-', withoutOuterBreaks(`${errorText(stack)}${place}`)), 'latin1');
    }
    const encoder = new ResultEncoder(stack, { client: protocol, script: run.protocol });
    encoder.addValue();
    return encoder.output.bytes;
  }

  /** Returns the error if the script does not compile. */
  #pushScript(source: Source, invocation: Invocation): string | undefined {
    const problem = this.compile(source);
    if (problem !== undefined) return problem;
    this.stack.getItem(REGISTRY, this.#functions.get(source.digest) as number);
    this.#sandbox.enter(invocation.seed, invocation);
    return undefined;
  }

  /** Pushes the function and its two arguments, or returns the error. */
  #pushFunction(source: Source, name: string, { keys, args, seed, host, fate }: Invocation): string | undefined {
    const known = this.#libraries.get(source.digest);
    if (known?.fate?.isKept === false && known.fate !== fate) this.#unload(known);
    const functions = this.loadLibrary(source, host);
    if (typeof functions === 'string') return functions;
    (this.#libraries.get(source.digest) as Library).fate = fate;
    const registered = functions.byName.get(name.toLowerCase());
    if (registered === undefined) return 'ERR Function not found';
    this.stack.getItem(REGISTRY, registered.callback);
    this.#sandbox.enter(seed);
    this.stack.pushStrings(keys);
    this.stack.pushStrings(args);
    return undefined;
  }

  #noteErrorPlace(): number {
    const raiser = this.stack.frame(1);
    const frame = raiser?.isLua === false ? this.stack.frame(2) : raiser;
    this.#errorPlace = frame === undefined ? '' : `${frame.source}:${frame.line}`;
    return 1;
  }
}

/** The line break stays, so that line numbers are right. */
function withoutShebang(body: Buffer): Buffer {
  return body.toString('latin1', 0, 2) === '#!' ? body.subarray(body.indexOf(LF)) : body;
}

/** The text of the error on top. An error of a command is a table, and has its own code. */
function errorText(stack: Stack): string {
  const type = stack.type(-1);
  if (type === TABLE) stack.getField(-1, 'err');
  if (stack.isText(-1)) return `${type === TABLE ? '' : 'ERR '}${stack.text(-1).split('\0', 1)[0]}`;
  if (type === BOOLEAN) return `ERR ${stack.boolean(-1)}`;
  return type === NIL ? 'ERR nil' : 'ERR unknown error';
}
