/** The time and the alarm of one Raft machine. Both can be stopped, and the machine does not notice the gap. */
import { NextStep } from '../../runtime/next-step.ts';
import type { Runtime } from '../../runtime/runtime.ts';

export class RaftClock {
  /** The time for which the machine has last asked. */
  wakeAtMs = 0;
  readonly #clock: Runtime['clock'];
  readonly #alarm: NextStep;
  #pausedAtMs: number | undefined;
  #behindMs = 0;

  constructor({ clock, timers }: Runtime, onAlarm: () => void) {
    this.#clock = clock;
    this.#alarm = new NextStep(timers, onAlarm);
  }

  get nowMs(): number {
    return this.#pausedAtMs ?? this.#clock.monotonicMs() - this.#behindMs;
  }

  get isPaused(): boolean {
    return this.#pausedAtMs !== undefined;
  }

  get isStopped(): boolean {
    return this.#alarm.isStopped;
  }

  wakeAt(atMs: number): void {
    this.wakeAtMs = atMs;
    this.#alarm.cancel();
    if (!this.isPaused) this.#alarm.after(Math.max(0, atMs - this.nowMs));
  }

  pause(): void {
    this.#pausedAtMs = this.nowMs;
    this.#alarm.cancel();
  }

  /** Pauses at the time of the alarm, and returns that. */
  skipToAlarm(): number {
    this.pause();
    return (this.#pausedAtMs = Math.max(this.nowMs, this.wakeAtMs));
  }

  /** The last `countedMs` of the pause count as time. */
  resume(countedMs = 0): void {
    if (this.#pausedAtMs === undefined) return;
    this.#behindMs = this.#clock.monotonicMs() - this.#pausedAtMs - countedMs;
    this.#pausedAtMs = undefined;
    this.wakeAt(this.wakeAtMs);
  }

  stop(): void {
    this.#alarm.stop();
  }
}
