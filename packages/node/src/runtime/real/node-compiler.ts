/**
 * Gives V8's optimizing compiler, TurboFan, only the time that requests leave of a CPU limit below one core.
 *
 * A membership change or a failure sends requests down new paths, and V8 then compiles much of the node again. TurboFan
 * needs several CPU seconds for that, and its thread draws on the same limit as the requests. Meanwhile the cheaper
 * compiler, Maglev, goes on. V8 asks TurboFan again for a function that stays hot.
 */
import { setFlagsFromString } from 'node:v8';
import type { Clock, Cpu } from '../runtime.ts';

/** Without this flag (`heapFlags`), the code that Maglev makes during a pause would never go to TurboFan. */
const NEEDED_FLAG = '--force-emit-interrupt-budget-checks';
/** The work of the main thread between two looks at the load. */
const WORK_MS = 100;
/** TurboFan waits while the process uses more than this share of its limit. */
const BUSY_FROM = 2 / 3;
/** The architectures that have Maglev. */
const ARCHITECTURES: readonly string[] = ['x64', 'arm64'];

export interface NodeCompilerDependencies {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly cpu?: Cpu | undefined;
}

export class NodeCompiler {
  readonly #deps: NodeCompilerDependencies;
  readonly #mayPause = process.execArgv.includes(NEEDED_FLAG) && ARCHITECTURES.includes(process.arch);
  #workedMs = 0;
  #last = { atMs: 0, usedMs: 0 };
  #isPaused = false;

  constructor(dependencies: NodeCompilerDependencies) {
    this.#deps = dependencies;
  }

  /** Call it after each turn of the event loop. */
  worked(busyMs: number): void {
    const { clock, cpu } = this.#deps;
    if ((this.#workedMs += busyMs) < WORK_MS || cpu === undefined) return;
    this.#workedMs = 0;
    const cores = cpu.limitCores();
    if (cores >= 1) return this.resume();
    const before = this.#last;
    this.#last = { atMs: clock.monotonicMs(), usedMs: cpu.usedMs() };
    this.#setPaused(this.#last.usedMs - before.usedMs > BUSY_FROM * cores * (this.#last.atMs - before.atMs));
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
