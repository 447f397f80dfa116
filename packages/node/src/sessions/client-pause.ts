/**
 * CLIENT PAUSE at one node: commands of its clients are held back, unread and undone, until the time is over or CLIENT UNPAUSE.
 *
 * Invariants: what the other nodes ask of this one is not held back; a pause only grows, in time and in what it holds.
 * Which commands it holds: `isHeldBack` in commands/command-table.ts.
 */
import type { Runtime, TimerHandle } from '../runtime/runtime.ts';

/** Longer times are made of several timers. */
const TIMER_MS_MAX = 60_000;

export type PauseMode = 'write' | 'all';

export class ClientPause {
  /** False while no pause is on; then nothing else needs to be checked. */
  isOn = false;
  /** What is held back while `isOn`. */
  mode: PauseMode = 'write';
  #untilMs = 0;
  #timer: TimerHandle | undefined;
  readonly #held = new Set<() => void>();

  /** Clients that are held back. */
  get heldCount(): number {
    return this.#held.size;
  }

  /** Pauses for `forMs` from now, or until the current pause ends if that is later. If the modes differ, `all` wins. */
  begin(mode: PauseMode, forMs: number, runtime: Pick<Runtime, 'clock' | 'timers'>): void {
    const untilMs = runtime.clock.monotonicMs() + forMs;
    this.mode = this.isOn && this.mode === 'all' ? 'all' : mode;
    this.#untilMs = this.isOn ? Math.max(this.#untilMs, untilMs) : untilMs;
    this.isOn = true;
    if (this.#timer === undefined) this.#wait(runtime);
  }

  /** A client is held back: `goOn` is called once, after the end. */
  hold(goOn: () => void): void {
    this.#held.add(goOn);
  }

  /** The client has gone. */
  forget(goOn: () => void): void {
    this.#held.delete(goOn);
  }

  end({ timers }: Pick<Runtime, 'timers'>): void {
    this.isOn = false;
    if (this.#timer !== undefined) timers.clear(this.#timer);
    this.#timer = undefined;
    const held = [...this.#held];
    this.#held.clear();
    // Do not resume within the command that ended the pause. Each client continues as if its bytes had just arrived.
    if (held.length === 0) return;
    timers.defer(() => {
      for (const goOn of held) goOn();
    });
  }

  #wait(runtime: Pick<Runtime, 'clock' | 'timers'>): void {
    const leftMs = this.#untilMs - runtime.clock.monotonicMs();
    if (leftMs <= 0) return this.end(runtime);
    this.#timer = runtime.timers.set(Math.min(leftMs, TIMER_MS_MAX), () => this.#wait(runtime));
  }
}
