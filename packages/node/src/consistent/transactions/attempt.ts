/** One attempt of a transaction at its coordinator: its rounds of steps, and the shards that may hold its locks. */
import type { Pending } from '../pending.ts';
import type { Result } from '../protocol.ts';
import type { AttemptTime } from './attempt-time.ts';
import type { Overlay } from './overlay.ts';
import type { Steps } from './shard.ts';
import type { AttemptId, Step } from './steps.ts';

export class Attempt {
  readonly id: AttemptId;
  readonly overlay: Overlay;
  readonly shards = new Set<number>();
  readonly draws: number[] = [];
  readonly time: AttemptTime;
  /** The version of the history settings that all its shards must have. */
  historyVersion = 0;
  /** The highest stamp of the shards that have granted it a lock. */
  grantedStamp = 0;
  /** Its own stamp, once that is reserved. */
  stamp: number | undefined = undefined;
  readonly #steps: Steps;
  /** By shard. */
  readonly #awaited = new Map<number, Pending | undefined>();

  constructor(id: AttemptId, overlay: Overlay, time: AttemptTime, steps: Steps) {
    this.id = id;
    this.overlay = overlay;
    this.time = time;
    this.#steps = steps;
  }

  get awaitedShards(): Iterable<number> {
    return this.#awaited.keys();
  }

  /** Sends all steps at once. It calls `done` with all results, or `failed` with the first that is not `ok`. */
  round(
    steps: ReadonlyMap<number, Step>,
    failed: (result: Result) => void,
    done: (results: ReadonlyMap<number, Result>) => void,
  ): void {
    const results = new Map<number, Result>();
    for (const [shard, step] of steps) {
      const pending = this.#steps.send(shard, step, (result) => {
        if (!this.#awaited.delete(shard)) return;
        if (result.status !== 'ok') failed(result);
        else if (results.set(shard, result).size === steps.size) done(results);
      });
      this.#awaited.set(shard, pending);
      this.shards.add(shard);
    }
    if (steps.size === 0) done(results);
  }

  /** A shard that misses this asks later. */
  abort(): void {
    for (const pending of this.#awaited.values()) if (pending !== undefined) this.#steps.abandon(pending);
    for (const shard of this.shards) this.#steps.send(shard, { kind: 'abort', id: this.id });
    this.#awaited.clear();
    this.shards.clear();
  }
}
