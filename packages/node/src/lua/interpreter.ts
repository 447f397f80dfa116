/**
 * Compiles and runs the scripts of one node. The machine is made when the first script needs it, and keeps the compiled
 * functions. It is dropped when a script was ended by force or has made it large; the next script gets a new one.
 */
import { Buffer } from 'node:buffer';
import type { RespProtocol } from '../resp/encoder.ts';
import { BOOLEAN, GC_COUNT_KIB, NIL, REGISTRY, TABLE } from './c-api.ts';
import { Machine, type MachineLimits } from './machine.ts';
import { pushRedisLibrary, type ScriptHost, type ScriptRun } from './redis-library.ts';
import { lineOf, ResultEncoder, withoutOuterBreaks } from './replies.ts';
import { Sandbox } from './sandbox.ts';
import { Stack } from './stack.ts';

export interface Source {
  /** The SHA-1 of the body, in hex. */
  readonly digest: string;
  readonly body: Buffer;
}

export interface Invocation {
  readonly keys: readonly Buffer[];
  readonly args: readonly Buffer[];
  /** That of the client. */
  readonly protocol: RespProtocol;
  /** For `math.random`. */
  readonly seed: number;
  readonly host: ScriptHost;
}

export interface InterpreterOptions extends MachineLimits {
  /** What scripts are told in `redis.REDIS_VERSION`. */
  readonly redisVersion: string;
}

/** WebAssembly memory never shrinks. A machine starts with 16 MiB. */
const KEPT_BYTES_MAX = 32 * 1024 * 1024;
const LF = 0x0a;

export class Interpreter {
  /** The steps of all scripts so far. */
  stepsTaken = 0;
  readonly #options: InterpreterOptions;
  #instance: Instance | undefined;

  constructor(options: InterpreterOptions) {
    this.#options = options;
  }

  /** Returns the error if the script does not compile. Throws LimitExceeded. */
  compile(source: Source): string | undefined {
    return this.#use((instance) => instance.compile(source));
  }

  /** Returns the encoded reply, which may be the script's error. Throws LimitExceeded, and what the host throws. */
  run(source: Source, invocation: Invocation): Buffer {
    const run: ScriptRun = { host: invocation.host, protocol: 2, failure: undefined };
    let reply: Buffer;
    try {
      reply = this.#use((instance) => instance.run(source, invocation, run));
    } catch (error) {
      throw run.failure === undefined ? error : run.failure.error;
    }
    if (run.failure !== undefined) throw run.failure.error;
    return reply;
  }

  /** The size of Lua's heap, garbage included. */
  get usedBytes(): number {
    const stack = this.#instance?.stack;
    return stack === undefined ? 0 : 1024 * stack.api.lua_gc(stack.state, GC_COUNT_KIB, 0);
  }

  #use<Result>(work: (instance: Instance) => Result): Result {
    const instance = this.#instance ?? new Instance(this.#options);
    this.#instance = undefined;
    const result = instance.stack.machine.limited(() => work(instance));
    this.stepsTaken += this.#options.steps - instance.stack.machine.stepsLeft;
    instance.stack.top = 0;
    if (instance.isReusable) this.#instance = instance;
    return result;
  }
}

class Instance {
  readonly stack: Stack;
  readonly #sandbox: Sandbox;
  /** The registry's references to the compiled scripts, by digest. */
  readonly #functions = new Map<string, number>();
  readonly #errorHandler: number;
  #run: ScriptRun | undefined;
  /** Where the last uncaught error was raised. */
  #errorPlace = '';

  constructor(options: InterpreterOptions) {
    const stack = new Stack(new Machine(options));
    this.stack = stack;
    this.#sandbox = new Sandbox(stack, () =>
      pushRedisLibrary(stack, options.redisVersion, () => this.#run as ScriptRun),
    );
    stack.pushClosure(stack.register(() => this.#noteErrorPlace()));
    this.#errorHandler = stack.api.luaL_ref(stack.state, REGISTRY);
  }

  get isReusable(): boolean {
    return this.stack.machine.bytes.length <= KEPT_BYTES_MAX && !this.#sandbox.isAltered;
  }

  compile({ digest, body }: Source): string | undefined {
    const { stack } = this;
    if (this.#functions.has(digest)) return undefined;
    // The line break of a shebang stays, so that line numbers are right.
    const code = body.toString('latin1', 0, 2) === '#!' ? body.subarray(body.indexOf(LF)) : body;
    if (!stack.compile(code, '@user_script')) return `ERR Error compiling script (new function): ${stack.bytes(-1)}`;
    this.#functions.set(digest, stack.api.luaL_ref(stack.state, REGISTRY));
    return undefined;
  }

  run(source: Source, { keys, args, seed, protocol }: Invocation, run: ScriptRun): Buffer {
    const { stack } = this;
    const problem = this.compile(source);
    if (problem !== undefined) return Buffer.from(lineOf('-', problem));
    stack.getItem(REGISTRY, this.#errorHandler);
    stack.getItem(REGISTRY, this.#functions.get(source.digest) as number);
    this.#sandbox.enter(keys, args, seed);
    this.#run = run;
    this.#errorPlace = '';
    const status = stack.api.lua_pcall(stack.state, 0, 1, 1);
    this.#run = undefined;
    if (status !== 0) {
      const place = this.#errorPlace === '' ? '' : ` script: ${source.digest}, on ${this.#errorPlace}.`;
      return Buffer.from(lineOf('-', withoutOuterBreaks(`${errorText(stack)}${place}`)), 'latin1');
    }
    const encoder = new ResultEncoder(stack, { client: protocol, script: run.protocol });
    encoder.addValue();
    return encoder.output.bytes;
  }

  #noteErrorPlace(): number {
    const raiser = this.stack.frame(1);
    const frame = raiser?.isLua === false ? this.stack.frame(2) : raiser;
    this.#errorPlace = frame === undefined ? '' : `${frame.source}:${frame.line}`;
    return 1;
  }
}

/** The text of the error on top. An error of a command is a table, and has its own code. */
function errorText(stack: Stack): string {
  const type = stack.type(-1);
  if (type === TABLE) stack.getField(-1, 'err');
  if (stack.isText(-1)) return `${type === TABLE ? '' : 'ERR '}${stack.text(-1).split('\0', 1)[0]}`;
  if (type === BOOLEAN) return `ERR ${stack.boolean(-1)}`;
  return type === NIL ? 'ERR nil' : 'ERR unknown error';
}
