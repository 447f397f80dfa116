/**
 * The globals that scripts see. All scripts of a user share them, so no script may change them.
 *
 * Lua has no read-only tables. Each shared table is therefore hidden behind an empty proxy, whose metatable forwards
 * reads and refuses writes. The functions that ignore metatables are replaced by versions that know the proxies.
 */
import { type CFunction, FIRST_UPVALUE, FUNCTION, GLOBALS, LIGHT_USERDATA, REGISTRY, TABLE } from './c-api.ts';
import { BIT } from './libraries/bit.ts';
import { JsonLibrary } from './libraries/cjson.ts';
import { CMSGPACK } from './libraries/cmsgpack.ts';
import { RandomLibrary } from './libraries/random.ts';
import { STRUCT } from './libraries/struct.ts';
import { format, tonumber, withWideEnd } from './libraries/wide-integers.ts';
import { Output } from './output.ts';
import type { Stack } from './stack.ts';

const READ_ONLY = 'Attempt to modify a readonly table';
/** `newproxy` makes finalizers, which would run during another client's script. */
const REMOVED = ['dofile', 'loadfile', 'print', 'newproxy'];
const LIBRARIES = ['coroutine', 'table', 'string', 'math', 'os', 'bit', 'struct', 'cmsgpack', 'cjson', 'redis'];

export interface SandboxDependencies {
  /** Pushes the table `redis`. */
  readonly pushRedis: () => void;
  /** Pushes the table `redis` that the code of a function library sees while it is loaded. */
  readonly pushLoadingRedis: () => void;
  readonly monotonicMs: () => number;
}

export class Sandbox {
  /** True once a script has changed the settings of the garbage collector. */
  isAltered = false;
  readonly #stack: Stack;
  readonly #random = new RandomLibrary();
  readonly #json: JsonLibrary;
  /** For each proxy, the registry's reference to the table behind it. */
  readonly #hidden = new Map<number, number>();
  readonly #refuseWrite: number;
  /** References to the globals and to their proxy. */
  readonly #globals: number;
  readonly #environment: number;
  readonly #loadingGlobals: number;

  constructor(stack: Stack, { pushRedis, pushLoadingRedis, monotonicMs }: SandboxDependencies) {
    this.#stack = stack;
    this.#json = new JsonLibrary(stack);
    this.#refuseWrite = stack.register(() => stack.fail(READ_ONLY));
    stack.pushCopy(GLOBALS);
    this.#openStandardLibraries();
    const os = { clock: () => stack.pushNumber(monotonicMs() / 1000) };
    for (const [name, library] of Object.entries({ os, bit: BIT, struct: STRUCT, cmsgpack: CMSGPACK })) {
      stack.pushTable();
      stack.setFunctions(library);
      stack.setField(GLOBALS, name);
    }
    this.#json.pushInstance(stack);
    stack.setField(GLOBALS, 'cjson');
    pushRedis();
    stack.setField(GLOBALS, 'redis');
    this.#protectLibraries();
    this.#aliasRedis();
    this.#globals = this.#reference(-1);
    this.#protectGlobals();
    this.#environment = this.#reference(-1);
    stack.replace(GLOBALS);
    this.#loadingGlobals = this.#makeLoadingGlobals(pushLoadingRedis);
  }

  /** Runs the code of a function library. It sees only `redis`, so it registers the same functions on every node. */
  whileLoading<Result>(work: () => Result): Result {
    this.#showGlobals(this.#loadingGlobals);
    const result = work();
    this.#showGlobals(this.#globals);
    return result;
  }

  #showGlobals(globals: number): void {
    const stack = this.#stack;
    stack.getItem(REGISTRY, this.#environment);
    stack.api.lua_getmetatable(stack.state, -1);
    stack.getItem(REGISTRY, globals);
    stack.setField(-2, '__index');
    stack.pop(2);
  }

  #makeLoadingGlobals(pushRedis: () => void): number {
    const stack = this.#stack;
    stack.pushTable();
    this.#refuseUnknownNames();
    pushRedis();
    this.#refuseUnknownNames();
    this.#hide();
    stack.setField(-2, 'redis');
    this.#aliasRedis();
    return stack.api.luaL_ref(stack.state, REGISTRY);
  }

  /** Adds Valkey's name for `redis` to the globals on top. */
  #aliasRedis(): void {
    this.#stack.getField(-1, 'redis');
    this.#stack.setField(-2, 'server');
  }

  /** Prepares a run of the function on top. An earlier run may have changed environments with `setfenv`. */
  enter(seed: number, lists?: Readonly<Record<'keys' | 'args', readonly Uint8Array[]>>): void {
    const stack = this.#stack;
    this.#random.seed(seed);
    this.#json.reset();
    stack.getItem(REGISTRY, this.#environment);
    stack.pushCopy(-1);
    stack.replace(GLOBALS);
    stack.api.lua_setfenv(stack.state, -2);
    stack.getItem(REGISTRY, this.#globals);
    this.#setList('KEYS', lists?.keys);
    this.#setList('ARGV', lists?.args);
    stack.pop();
  }

  #setList(name: string, items: readonly Uint8Array[] | undefined): void {
    const stack = this.#stack;
    if (items === undefined) stack.pushNil();
    else stack.pushStrings(items);
    stack.setField(-2, name);
  }

  /** The globals are on top. */
  #openStandardLibraries(): void {
    const stack = this.#stack;
    const { api } = stack;
    const open = (library: CFunction, adapt: () => void): void => {
      stack.pushClosure(stack.register(() => library(stack.state)));
      api.lua_call(stack.state, 0, 1);
      adapt();
      stack.pop();
    };
    open(api.luaopen_base, () => {});
    open(api.luaopen_table, () => stack.wrap('insert', this.#writing));
    open(api.luaopen_string, () => {
      stack.wrap('format', format);
      stack.wrap('sub', withWideEnd);
      stack.wrap('byte', withWideEnd);
    });
    open(api.luaopen_math, () => stack.setFunctions(this.#random.functions));
    for (const name of REMOVED) {
      stack.pushNil();
      stack.setField(GLOBALS, name);
    }
    stack.setFunctions({ load, loadstring });
    stack.wrap('tonumber', tonumber);
    stack.wrap('tostring', tostring);
    stack.wrap('pcall', pcall);
    stack.wrap('collectgarbage', (_, original) => {
      this.isAltered ||= ['stop', 'setpause', 'setstepmul'].some((option) => stack.text(1).startsWith(option));
      return original();
    });
    stack.wrap('rawset', this.#writing);
    stack.wrap('setmetatable', this.#writing);
    stack.wrap('rawget', this.#reading);
    stack.getField(GLOBALS, 'next');
    stack.pushCopy(GLOBALS);
    stack.wrap('next', this.#reading);
    stack.getField(-1, 'next');
    stack.replace(-2);
    stack.pushClosure(stack.register(this.#pairs), 2);
    stack.setField(GLOBALS, 'pairs');
  }

  readonly #writing = (stack: Stack, original: () => number): number =>
    this.#hidden.has(stack.pointer(1)) ? stack.fail(READ_ONLY) : original();

  readonly #reading = (stack: Stack, original: () => number): number => {
    const hidden = this.#hidden.get(stack.pointer(1));
    if (hidden !== undefined) {
      stack.getItem(REGISTRY, hidden);
      stack.replace(1);
    }
    return original();
  };

  /** Its upvalues are Lua's own `next`, which is faster, and the one that knows proxies. */
  readonly #pairs = (stack: Stack): number => {
    stack.checkType(1, TABLE);
    stack.pushCopy(this.#hidden.has(stack.pointer(1)) ? FIRST_UPVALUE - 1 : FIRST_UPVALUE);
    return 1 + stack.pushCopy(1) + stack.pushNil();
  };

  #protectLibraries(): void {
    const stack = this.#stack;
    for (const name of LIBRARIES) {
      stack.getField(GLOBALS, name);
      if (name === 'string') this.#protectMethodsOfStrings();
      this.#hide();
      stack.setField(GLOBALS, name);
    }
  }

  /** The table `string` is on top. `getmetatable('')` must not lead to it. */
  #protectMethodsOfStrings(): void {
    const stack = this.#stack;
    stack.pushString('');
    stack.pushTable();
    stack.pushCopy(-3);
    stack.setField(-2, '__index');
    stack.pushTable();
    stack.pushCopy(-4);
    this.#hide();
    stack.setField(-2, '__index');
    this.#hide();
    stack.setField(-2, '__metatable');
    stack.api.lua_setmetatable(stack.state, -2);
    stack.pop();
  }

  /** Makes it an error to read a field that the table on top lacks. */
  #refuseUnknownNames(): void {
    const stack = this.#stack;
    stack.pushTable();
    stack.setFunctions({
      __index: () => stack.fail(`Script attempted to access nonexistent global variable '${stack.text(2)}'`),
    });
    stack.api.lua_setmetatable(stack.state, -2);
  }

  /** Replaces the globals on top with their proxy. */
  #protectGlobals(): void {
    const stack = this.#stack;
    this.#refuseUnknownNames();
    stack.pushTable();
    this.#hide();
    this.#hide(true);
    stack.pushCopy(-1);
    stack.setField(GLOBALS, '_G');
  }

  /**
   * Replaces the table on top with a proxy. With `showsMetatable`, the top value is what `getmetatable` gives for the
   * proxy, and the table is below it.
   */
  #hide(showsMetatable = false): void {
    const stack = this.#stack;
    if (!showsMetatable) stack.pushBoolean(false);
    const table = stack.top - 1;
    stack.pushTable();
    this.#hidden.set(stack.pointer(-1), this.#reference(table));
    stack.pushTable();
    stack.pushCopy(table);
    stack.setField(-2, '__index');
    stack.pushClosure(this.#refuseWrite);
    stack.setField(-2, '__newindex');
    stack.pushCopy(table + 1);
    stack.setField(-2, '__metatable');
    stack.api.lua_setmetatable(stack.state, -2);
    stack.replace(table);
    stack.top = table;
  }

  #reference(index: number): number {
    this.#stack.pushCopy(index);
    return this.#stack.api.luaL_ref(this.#stack.state, REGISTRY);
  }
}

/** `cjson.null` is the only light userdata. Scripts compare its text with that of a null pointer in Redis's C library. */
function tostring(stack: Stack, original: () => number): number {
  return stack.type(1) === LIGHT_USERDATA ? stack.pushString('userdata: (nil)') : original();
}

/** As in Redis, the error of a failed `redis.call` is caught as a string. */
function pcall(stack: Stack, original: () => number): number {
  const results = original();
  if (stack.boolean(1) || stack.type(2) !== TABLE) return results;
  stack.getField(2, 'err');
  if (stack.isText(-1)) stack.replace(2);
  else stack.pop();
  return results;
}

function loadstring(stack: Stack): number {
  const source = stack.checkBytes(1);
  return loaded(stack, source, stack.isAbsent(2) ? source.toString('latin1') : stack.checkText(2));
}

/** It reads the whole source first. A reader that runs during parsing could free the chunk's name (CVE-2025-49844). */
function load(stack: Stack): number {
  const name = stack.isAbsent(2) ? '=(load)' : stack.checkText(2);
  const source = new Output(stack.machine);
  stack.checkType(1, FUNCTION);
  for (;;) {
    stack.top = 1;
    stack.pushCopy(1);
    if (stack.api.lua_pcall(stack.state, 0, 1, 0) !== 0) return notLoaded(stack);
    if (!stack.isAbsent(-1) && !stack.isText(-1)) {
      stack.pushString('reader function must return a string');
      return notLoaded(stack);
    }
    const piece = stack.bytes(-1);
    if (piece.length === 0) return loaded(stack, source.bytes, name);
    source.add(piece);
  }
}

function loaded(stack: Stack, source: Buffer, name: string): number {
  return stack.compile(source, name) ? 1 : notLoaded(stack);
}

/** Returns nil and the error on top. */
function notLoaded(stack: Stack): number {
  return stack.pushNil() + stack.pushCopy(-2);
}
