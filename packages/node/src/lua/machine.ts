/**
 * One instance of the Lua interpreter in WebAssembly: its memory, its limits, and the functions that it imports. It can
 * reach no file, clock or process.
 *
 * A Lua error is a C `longjmp`, which travels as an exception. Any other exception leaves the interpreter's C code half
 * done, and the machine must not be used again.
 */
import { Buffer } from 'node:buffer';
import { readLuaBinary } from '../runtime/node-lua.ts';
import type { CApi, CFunction } from './c-api.ts';
import { STEPS_ADDRESS, withMetering } from './metering.ts';

/** TypeScript declares it only together with the DOM. */
declare const WebAssembly: {
  readonly Module: (new (bytes: Uint8Array) => object) & { imports(module: object): readonly { name: string }[] };
  readonly Instance: new (module: object, imports: object) => { readonly exports: unknown };
  readonly RuntimeError: new () => Error;
};

export type Limit = 'steps' | 'memory' | 'stack';

export class LimitExceeded extends Error {
  readonly limit: Limit;

  constructor(limit: Limit) {
    super(`a script has exceeded the limit on ${limit}`);
    this.limit = limit;
  }
}

export interface MachineLimits {
  /** A step is one iteration of a loop in the interpreter. A simple Lua instruction takes one. */
  readonly steps: number;
  readonly memoryBytes: number;
}

const PAGE_BYTES = 64 * 1024;
const GROWTH_BYTES = 1024 * 1024;
/** Copying this many bytes takes about as long as a step. */
const BYTES_PER_STEP = 16;
const STEPS_INDEX = STEPS_ADDRESS / 4;
const LONGJMP = Symbol('longjmp');

/** A module that exports the function `(i32) => i32` that it imports. Only such a function can get a C pointer. */
const ADAPTER = Buffer.from(
  ['0061736d01000000', '01060160017f017f', '020701016501660000', '07050101660000'].join(''),
  'hex',
);

let compiled: { readonly lua: object; readonly adapter: object } | undefined;

export class Machine {
  readonly api: CApi;
  /** Views of the memory. They are replaced when it grows, which any allocation may cause. */
  bytes!: Buffer;
  words!: Int32Array;
  readonly #limits: MachineLimits;
  readonly #adapter: object;
  readonly #functions: ((...args: number[]) => number)[] = [];
  #sizeBytesMax = Infinity;

  constructor(limits: MachineLimits) {
    compiled ??= {
      lua: new WebAssembly.Module(withMetering(readLuaBinary())),
      adapter: new WebAssembly.Module(ADAPTER),
    };
    const imports = this.#imports(compiled.lua);
    this.#limits = limits;
    this.#adapter = compiled.adapter;
    this.api = new WebAssembly.Instance(compiled.lua, { env: imports, wasi_snapshot_preview1: imports })
      .exports as CApi;
    this.#view();
    this.words[STEPS_INDEX] = 2 ** 31 - 1;
    this.api.emscripten_stack_init();
    this.api.__wasm_call_ctors();
  }

  #imports(module: object): object {
    const unavailable = (name: string) => (): never => {
      throw new Error(`the Lua interpreter has called ${name}`);
    };
    return {
      ...Object.fromEntries(WebAssembly.Module.imports(module).map(({ name }) => [name, unavailable(name)])),
      environ_sizes_get: (count: number, size: number) => {
        this.words[count >> 2] = this.words[size >> 2] = 0;
        return 0;
      },
      environ_get: () => 0,
      emscripten_memcpy_js: (to: number, from: number, length: number) => {
        this.spendOnBytes(length);
        this.bytes.copyWithin(to, from, from + length);
      },
      emscripten_resize_heap: (sizeBytes: number) => this.#grow(sizeBytes >>> 0),
      _emscripten_throw_longjmp: () => {
        throw LONGJMP;
      },
      invoke_vii: (pointer: number, first: number, second: number) => {
        const stack = this.api.stackSave();
        try {
          this.functionAt(pointer)(first, second);
        } catch (error) {
          if (error !== LONGJMP) throw error;
          this.api.stackRestore(stack);
          this.api.setThrew(1, 0);
        }
      },
    };
  }

  #grow(sizeBytes: number): number {
    if (sizeBytes > this.#sizeBytesMax) throw new LimitExceeded('memory');
    this.api.memory.grow(Math.ceil((sizeBytes + GROWTH_BYTES - this.bytes.length) / PAGE_BYTES));
    this.#view();
    return 1;
  }

  #view(): void {
    this.bytes = Buffer.from(this.api.memory.buffer);
    this.words = new Int32Array(this.api.memory.buffer);
  }

  /** Runs `work` with all the steps and all the memory that the limits allow. Throws LimitExceeded. */
  limited<Result>(work: () => Result): Result {
    this.words[STEPS_INDEX] = this.#limits.steps;
    this.#sizeBytesMax = this.bytes.length + this.#limits.memoryBytes;
    try {
      return work();
    } catch (error) {
      const isOutOfSteps = error instanceof WebAssembly.RuntimeError && this.stepsLeft < 0;
      if (isOutOfSteps) throw new LimitExceeded('steps');
      if (error instanceof RangeError && error.message.includes('call stack')) throw new LimitExceeded('stack');
      throw error;
    }
  }

  get stepsLeft(): number {
    return this.words[STEPS_INDEX] as number;
  }

  /** Counts work that is done in JavaScript. Throws LimitExceeded. */
  spend(steps: number): void {
    const left = this.stepsLeft - steps;
    if (left < 0) throw new LimitExceeded('steps');
    this.words[STEPS_INDEX] = left;
  }

  spendOnBytes(length: number): void {
    this.spend(Math.floor(length / BYTES_PER_STEP));
  }

  /** Checks the size of something that JavaScript holds for the script. Throws LimitExceeded. */
  mayHold(sizeBytes: number): void {
    if (sizeBytes > this.#limits.memoryBytes) throw new LimitExceeded('memory');
  }

  /** Gives the function a C pointer. */
  pointerTo(action: CFunction): number {
    const { f } = new WebAssembly.Instance(this.#adapter, { e: { f: action } }).exports as { readonly f: unknown };
    const pointer = this.api.__indirect_function_table.grow(1);
    this.api.__indirect_function_table.set(pointer, f);
    return pointer;
  }

  functionAt(pointer: number): (...args: number[]) => number {
    this.#functions[pointer] ??= this.api.__indirect_function_table.get(pointer);
    return this.#functions[pointer];
  }
}
