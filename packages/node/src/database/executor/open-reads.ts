/**
 * Long replies that are partly sent and wait for their client to ask for the next piece. If the client's node died, no
 * request comes; the read is then abandoned and releases its data.
 */
import type { Runtime, TimerHandle } from '../../runtime/runtime.ts';

/** Longer than any client that is still reading needs for one piece. */
const FORGOTTEN_MS = 300_000;
const READS_MAX = 4096;

export class OpenReads<Read extends { close(): void }> {
  readonly #runtime: Pick<Runtime, 'timers' | 'clock'>;
  /** The oldest first. */
  readonly #reads = new Map<string, { readonly read: Read; readonly atMs: number }>();
  #last: number;
  #look: TimerHandle | undefined;

  /** The names are the numbers after `lastName`. */
  constructor(runtime: Pick<Runtime, 'timers' | 'clock'>, lastName = 0) {
    this.#runtime = runtime;
    this.#last = lastName;
  }

  /** Stores the read and returns its name for `take`. Abandons the oldest read if there are too many. */
  put(read: Read): string {
    const name = String(++this.#last);
    this.#reads.set(name, { read, atMs: this.#runtime.clock.monotonicMs() });
    const [oldest] = this.#reads.keys();
    if (this.#reads.size > READS_MAX) this.take(oldest as string)?.close();
    this.#look ??= this.#runtime.timers.set(FORGOTTEN_MS, () => this.#giveUp());
    return name;
  }

  peek(name: string): Read | undefined {
    return this.#reads.get(name)?.read;
  }

  /** Returns undefined if the read was abandoned. */
  take(name: string): Read | undefined {
    const open = this.#reads.get(name);
    this.#reads.delete(name);
    return open?.read;
  }

  #giveUp(): void {
    const lastMs = this.#runtime.clock.monotonicMs() - FORGOTTEN_MS;
    for (const [name, { atMs }] of this.#reads) if (atMs <= lastMs) this.take(name)?.close();
    this.#look = this.#reads.size === 0 ? undefined : this.#runtime.timers.set(FORGOTTEN_MS, () => this.#giveUp());
  }

  stop(): void {
    if (this.#look !== undefined) this.#runtime.timers.clear(this.#look);
    for (const { read } of this.#reads.values()) read.close();
    this.#reads.clear();
  }
}
