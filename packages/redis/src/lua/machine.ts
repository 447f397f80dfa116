/**
 * One instance of the Lua interpreter in WebAssembly: its memory, its limits, and the functions that it imports. It can
 * reach no file, clock or process.
 *
 * A Lua error is a C `longjmp`, which travels as an exception. Any other exception leaves the interpreter's C code half
 * done, and the machine must not be used again.
 */
import { Buffer } from 'node:buffer';
import { readLuaBinary } from './system.ts';
import type { CApi, CFunction } from './c-api.ts';
import { OUT_OF_STEPS, STEPS_ADDRESS, withMetering } from './metering.ts';
import { withPatches } from './patches.ts';
import { PAGE_BYTES, rewriteModule } from './wasm-module.ts';

/** TypeScript declares it only together with the DOM. */
declare const WebAssembly: {
  readonly Module: (new (bytes: Uint8Array) => object) & { imports(module: object): readonly { name: string }[] };
  readonly Instance: new (module: object, imports: object) => { readonly exports: unknown };
  readonly RuntimeError: new () => Error;
};

/** `bounds`: WebAssembly has stopped an invalid access, which only a bug in Lua can make. */
export type Limit = 'steps' | 'memory' | 'stack' | 'bounds';

export class LimitExceeded extends Error {
  readonly limit: Limit;

  constructor(limit: Limit) {
    super(`a script has exceeded the limit on ${limit}`);
    this.limit = limit;
  }
}

export interface MachineOptions {
  /** A step is one iteration of a loop in the interpreter. A simple Lua instruction takes one. */
  readonly steps: number;
  readonly memoryBytes: number;
  /** Called every few milliseconds while a long script runs. */
  readonly onBusy?: () => void;
}

/** The C stack lies below the heap. Only its top is ever touched. */
const C_STACK_BYTES = 4 * 1024 * 1024;
const GROWTH_BYTES = 1024 * 1024;
/** The limit on memory counts from this size at least, which leaves room for libraries and compiled scripts. */
const BASE_BYTES = 16 * 1024 * 1024;
/** Copying this many bytes takes about as long as a step. */
export const BYTES_PER_STEP = 16;
const STEPS_INDEX = STEPS_ADDRESS / 4;
/** The counter in the machine's memory gets this many steps at a time. */
const SLICE_STEPS = 1_000_000;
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
  readonly #options: MachineOptions;
  readonly #adapter: object;
  readonly #functions: ((...args: number[]) => number)[] = [];
  #sizeBytesMax = Infinity;
  /** The steps that are left beside those in the counter. */
  #reserveSteps = 0;

  constructor(options: MachineOptions) {
    compiled ??= {
      lua: new WebAssembly.Module(
        rewriteModule(readLuaBinary(), {
          initialMemoryBytes: C_STACK_BYTES + GROWTH_BYTES,
          code: (bodies) => withPatches(bodies).map(withMetering),
        }),
      ),
      adapter: new WebAssembly.Module(ADAPTER),
    };
    const imports = this.#imports(compiled.lua);
    this.#options = options;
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
      exit: (status: number) => (status === OUT_OF_STEPS ? this.#nextSlice(this.stepsLeft) : unavailable('exit')()),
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
    this.#setSteps(this.#options.steps);
    this.#sizeBytesMax = Math.max(this.bytes.length, BASE_BYTES) + this.#options.memoryBytes;
    try {
      return work();
    } catch (error) {
      if (error instanceof WebAssembly.RuntimeError) throw new LimitExceeded('bounds');
      if (error instanceof RangeError && error.message.includes('call stack')) throw new LimitExceeded('stack');
      throw error;
    }
  }

  /** It never shrinks. */
  get heapBytes(): number {
    return this.bytes.length - C_STACK_BYTES;
  }

  get stepsLeft(): number {
    return this.#reserveSteps + (this.words[STEPS_INDEX] as number);
  }

  /** Since `limited` was last called. */
  get stepsTaken(): number {
    return this.#options.steps - this.stepsLeft;
  }

  #setSteps(steps: number): void {
    this.#reserveSteps = Math.max(0, steps - SLICE_STEPS);
    this.words[STEPS_INDEX] = steps - this.#reserveSteps;
  }

  #nextSlice(stepsLeft: number): void {
    if (stepsLeft < 0) throw new LimitExceeded('steps');
    this.#setSteps(stepsLeft);
    this.#options.onBusy?.();
  }

  /** Counts work that is done in JavaScript. Throws LimitExceeded. */
  spend(steps: number): void {
    const left = (this.words[STEPS_INDEX] as number) - steps;
    if (left < 0) this.#nextSlice(this.#reserveSteps + left);
    else this.words[STEPS_INDEX] = left;
  }

  spendOnBytes(length: number): void {
    if (length >= BYTES_PER_STEP) this.spend(Math.floor(length / BYTES_PER_STEP));
  }

  /** Checks the size of something that JavaScript holds for the script. Throws LimitExceeded. */
  mayHold(sizeBytes: number): void {
    if (sizeBytes > this.#options.memoryBytes) throw new LimitExceeded('memory');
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
