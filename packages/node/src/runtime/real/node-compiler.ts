/**
 * Pauses V8's optimizing compiler, TurboFan, when lifecycle/compiler-pause.ts says so.
 *
 * A membership change or a failure sends requests down new paths, and V8 then compiles much of the node again. TurboFan
 * needs several CPU seconds for that, and its thread draws on the same limit as the requests. Meanwhile the cheaper
 * compiler, Maglev, goes on. V8 asks TurboFan again for a function that stays hot.
 */
import { setFlagsFromString } from 'node:v8';

/** Without this flag (`heapFlags`), the code that Maglev makes during a pause would never go to TurboFan. */
const NEEDED_FLAG = '--force-emit-interrupt-budget-checks';
/** The work of the main thread between two looks at the load. */
const WORK_MS = 100;
/** The architectures that have Maglev. */
const ARCHITECTURES: readonly string[] = ['x64', 'arm64'];

export class NodeCompiler {
  readonly #mustWait: () => boolean;
  readonly #mayPause = process.execArgv.includes(NEEDED_FLAG) && ARCHITECTURES.includes(process.arch);
  #workedMs = 0;
  #isPaused = false;

  constructor(mustWait: () => boolean) {
    this.#mustWait = mustWait;
  }

  /** Call it after each turn of the event loop. */
  worked(busyMs: number): void {
    if ((this.#workedMs += busyMs) < WORK_MS) return;
    this.#workedMs = 0;
    this.#setPaused(this.#mustWait());
  }

  resume(): void {
    this.#setPaused(false);
  }

  #setPaused(isPaused: boolean): void {
    if (isPaused === this.#isPaused || !this.#mayPause) return;
    this.#isPaused = isPaused;
    setFlagsFromString(isPaused ? '--no-turbofan' : '--turbofan');
  }
}
