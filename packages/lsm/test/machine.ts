/**
 * A machine for tests: a memory disk and, on it, one process at a time. A process that has died touches nothing any
 * more, whatever it still had under way.
 */
import type { Job } from '../src/compaction/job.ts';
import type { EngineOptions } from '../src/options.ts';
import { Engine } from '../src/engine.ts';
import type { FileSystem } from '../src/file-system/file-system.ts';
import { type CrashOptions, MemoryFileSystem } from '../src/testing/memory-file-system.ts';
import { nodeTimers } from '../src/runtime/node-timers.ts';
import { SeededRandom } from '../src/testing/seeded-random.ts';
import { InlineRunner } from '../src/task-runner/inline-runner.ts';
import { slowCompactions } from './faults/slow-compactions.ts';
import type { TaskRunner } from '../src/task-runner/task-runner.ts';
import type { Timers } from '../src/runtime/timers.ts';

export const DIRECTORY = '/db';
const MEMORY_BYTES = 2 ** 30;

export class Machine {
  readonly disk: MemoryFileSystem;
  readonly #random: SeededRandom;
  readonly #turns: SeededRandom;
  /** The clock of its processes is ahead of the real one by this much: a test moves it on. */
  skippedMs = 0;
  #process = { isDead: false };
  /** Jobs of the living process that asked for more file numbers: where a codec that compresses less follows. */
  jobsShortOfOutputs = 0;
  /** The callbacks of idle timers, which run only when a test calls them. */
  readonly idleTimers: (() => void)[] = [];
  readonly logged: string[] = [];
  /** Is to call `run` when the job may begin. */
  onJob: ((job: Job, run: () => void) => void) | undefined;

  /** Without `of` its disk is new; else it is a copy of that one. */
  constructor(seed = 1, of?: MemoryFileSystem) {
    const options = { deferAsync: (completion: () => void) => void setImmediate(completion) };
    this.disk = of === undefined ? new MemoryFileSystem(options) : of.fork(options);
    this.#random = new SeededRandom(seed);
    this.#turns = new SeededRandom(seed + 1);
    const misses = new SeededRandom(seed + 2);
    this.disk.wouldWait = () => misses.uint32() % 3 === 0;
  }

  get processIsDead(): boolean {
    return this.#process.isDead;
  }

  /** Opens the engine in a new process. Writes are not synced unless a test asks for it, so that a crash can lose them. */
  open(options: EngineOptions = {}, directory = DIRECTORY): Promise<Engine> {
    const process = { isDead: false };
    this.#process = process;
    const fileSystem = this.#fileSystemOf(process);
    const timers = {
      ...timersOf(process, () => this.skippedMs),
      setIdleTimer: (_: number, callback: () => void) => void this.idleTimers.push(callback),
    };
    const runner = slowCompactions(new InlineRunner({ fileSystem, timers }), timers, this.#turns);
    const tasks = this.#counted(runner);
    const log = (line: string) => void this.logged.push(line);
    this.jobsShortOfOutputs = 0;
    return Engine.open(
      directory,
      { writeDelayMaxMs: 0, durability: 'os', ...options },
      { fileSystem, timers, random: this.#random, tasks, log, memoryLimitBytes: MEMORY_BYTES },
    );
  }

  /** Kills the process, with the power or without. */
  crash(mode: CrashOptions['mode'], seed = 1): void {
    const random = new SeededRandom(seed);
    this.#process.isDead = true;
    this.disk.onCall = undefined;
    this.disk.crash({ mode, random: () => random.uint32() / 2 ** 32 });
  }

  /** The same, in the middle of whatever makes the given call to the file system. */
  crashAtCall(calls: number, mode: CrashOptions['mode'], seed: number): void {
    let left = calls;
    const process = this.#process;
    this.disk.onCall = () => {
      if (process.isDead) return undefined;
      if (left-- > 0) return undefined;
      this.crash(mode, seed);
      return Object.assign(new Error('the process is dead'), { code: 'EIO' });
    };
  }

  #counted(runner: TaskRunner): TaskRunner {
    return {
      run: (job, done) => {
        const run = (): void =>
          runner.run(job, (error, result) => {
            if (error?.message.includes('needs more than its')) this.jobsShortOfOutputs++;
            done(error, result);
          });
        if (this.onJob === undefined) run();
        else this.onJob(job, run);
      },
      close: () => runner.close(),
    };
  }

  #fileSystemOf(process: { readonly isDead: boolean }): FileSystem {
    return new Proxy(this.disk, {
      get: (disk, name) => {
        const member = disk[name as keyof MemoryFileSystem] as unknown;
        if (typeof member !== 'function') return member;
        return (...args: unknown[]) => {
          if (process.isDead) throw Object.assign(new Error('the process is dead'), { code: 'EIO' });
          return member.apply(disk, args);
        };
      },
    });
  }
}

function timersOf(process: { readonly isDead: boolean }, skippedMs: () => number): Timers {
  const unlessDead = (callback: () => void) => () => void (process.isDead || callback());
  return {
    monotonicMs: () => nodeTimers.monotonicMs() + skippedMs(),
    // Time runs faster here: tests wait for what happens, not for the clock.
    setTimer: (delayMs, callback) => nodeTimers.setTimer(Math.min(delayMs, 1), unlessDead(callback)),
    clearTimer: nodeTimers.clearTimer,
    defer: (callback) => nodeTimers.defer(unlessDead(callback)),
    microtask: (callback) => nodeTimers.microtask?.(unlessDead(callback)),
    afterMicrotasks: (callback) => nodeTimers.afterMicrotasks?.(unlessDead(callback)),
  };
}

/** Lets the event loop turn. */
export async function turns(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve));
}

/** Lets the timers of a machine fire `count` times in a row, however long that takes. */
export async function timerRounds(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await new Promise<void>((resolve) => nodeTimers.setTimer(1, resolve));
}
