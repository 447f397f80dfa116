/**
 * The queue of one database's shards that have work on this node, and the step that serves it at the end of a turn.
 *
 * The shards share the turn's time for small requests. What they send to each other is delivered within the step, so a
 * transaction among them takes no further turn until it needs the log.
 */
import type { Scheduler } from '../../resources/scheduler.ts';
import { Fifo } from '../../runtime/fifo.ts';
import type { Runtime } from '../../runtime/runtime.ts';

/** So many shards end their turn together even if it is spent, because they share their sync and their messages. */
const SHARDS_AT_ONCE = 16;
/** A request and its answer take a pass each. The bound stops a shard that asks for turn after turn. */
const PASSES_MAX = 6;

export interface DueShard {
  endTurn(): void;
}

interface Parts {
  readonly shards: number;
  readonly runtime: Pick<Runtime, 'clock'>;
  readonly scheduler: Pick<Scheduler, 'isSpent' | 'workMs'>;
}

export class SharedStep {
  readonly #parts: Parts;
  readonly #due = new Fifo<DueShard>();
  #startedMs = 0;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  get hasWork(): boolean {
    return this.#due.length > 0;
  }

  /** Once it is true, each remaining shard runs only one request. */
  get isSpent(): boolean {
    return this.#parts.runtime.clock.monotonicMs() - this.#startedMs > this.#parts.scheduler.workMs;
  }

  /** The shard must not be in the queue already. */
  add(shard: DueShard): void {
    this.#due.push(shard);
  }

  run(): void {
    this.#startedMs = this.#parts.runtime.clock.monotonicMs();
    this.#pass();
    if (this.#parts.shards === 1) return;
    for (let passes = 1; passes < PASSES_MAX && this.hasWork && !this.isSpent; passes++) this.#pass();
  }

  #pass(): void {
    const count = this.#due.length;
    for (let ended = 0; ended < count && (ended < SHARDS_AT_ONCE || !this.#parts.scheduler.isSpent); ended++)
      this.#due.shift()?.endTurn();
  }
}
