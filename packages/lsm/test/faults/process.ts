/**
 * One process on a disk in memory, moved by hand: no real timer, no real disk, no event loop. What it waits for either
 * comes when its turns and its clock are moved on, or never does: that is a hang, and an error here.
 */
import { Engine } from '../../src/engine.ts';
import type { EngineOptions } from '../../src/options.ts';
import { MemoryFileSystem } from '../../src/testing/memory-file-system.ts';
import { ManualTimers } from '../../src/testing/manual-timers.ts';
import { SeededRandom } from '../../src/testing/seeded-random.ts';
import { InlineRunner } from '../../src/task-runner/inline-runner.ts';
import { slowCompactions } from './slow-compactions.ts';

export const DIRECTORY = '/db';
/** Microtasks that the longest chain of promises takes between two turns, and some more. */
const MICROTASKS = 12;
const CLOCK_STEP_MS = 10;
/** Virtual time after which nothing comes any more. */
const HANG_MS = 120_000;

/** Like Node's timers, these run microtasks, and then `afterMicrotasks` callbacks, before the next turn. They allow blocking syncs. */
class EagerTimers extends ManualTimers {
  readonly #microtasks: (() => void)[] = [];
  readonly #beforeTurn: (() => void)[] = [];

  microtask(callback: () => void): void {
    this.#microtasks.push(callback);
  }

  afterMicrotasks(callback: () => void): void {
    this.#beforeTurn.push(callback);
  }

  mayBlock(): boolean {
    return true;
  }

  override turn(): boolean {
    const callbacks = (this.#microtasks.length > 0 ? this.#microtasks : this.#beforeTurn).splice(0);
    for (const callback of callbacks) callback();
    return callbacks.length > 0 || super.turn();
  }
}

export class SimulatedProcess {
  readonly timers: ManualTimers;
  readonly disk: MemoryFileSystem;
  readonly #random: SeededRandom;
  readonly #turns: SeededRandom;

  /** Without `of` the disk is new; else it is a copy of that one. */
  constructor(seed: number, of?: MemoryFileSystem) {
    this.timers = seed % 2 === 0 ? new EagerTimers() : new ManualTimers();
    const options = { deferAsync: (completion: () => void) => this.timers.defer(completion) };
    this.disk = of === undefined ? new MemoryFileSystem(options) : of.fork(options);
    this.#random = new SeededRandom(seed);
    this.#turns = new SeededRandom(seed + 1);
    const misses = new SeededRandom(seed + 2);
    this.disk.wouldWait = () => misses.uint32() % 2 === 0;
  }

  open(options: EngineOptions, directory = DIRECTORY): Promise<Engine> {
    const { timers, disk } = this;
    const tasks = slowCompactions(new InlineRunner({ fileSystem: disk, timers }), timers, this.#turns);
    return this.drive(
      Engine.open(
        directory,
        { writeDelayMaxMs: 0, ...options },
        { fileSystem: disk, timers, random: this.#random, tasks },
      ),
    );
  }

  /** Moves the process on until the work is done. Throws `Hang` when it never will be. */
  async drive<T>(work: Promise<T>): Promise<T> {
    let isSettled = false;
    const settle = (): void => void (isSettled = true);
    work.then(settle, settle);
    for (let idle = 0, waitedMs = 0; ;) {
      for (let i = 0; i < MICROTASKS && !isSettled; i++) await undefined;
      if (isSettled) return work;
      if (this.timers.turn()) idle = 0;
      else if (++idle > 2) {
        waitedMs += CLOCK_STEP_MS;
        if (waitedMs > HANG_MS) throw new Hang(`nothing came in ${HANG_MS / 1000} s of virtual time`);
        this.timers.advance(CLOCK_STEP_MS);
      }
    }
  }
}

class Hang extends Error {}
