/**
 * Moves the requests that a busy node coordinates in portions: to the node once it is warm and has its hints, and away
 * from it before it stops. The other owners substitute for it in the portions that it cedes, as they do for a slow member
 * in all of them.
 */
import { PORTIONS } from '../peers/slow-members.ts';
import type { ClientLoad } from '../resources/client-load.ts';
import { HandOverRamp } from '../resources/hand-over-ramp.ts';
import { NextStep } from '../runtime/next-step.ts';
import type { Runtime } from '../runtime/runtime.ts';
import type { MemberStatus } from './member-status.ts';
import { type CurrentSlots, HINTS_GAP_MS } from './replicas/current-slots.ts';

const STEP_MS = 50;

export interface PrimaryRampDependencies extends Pick<Runtime, 'clock' | 'timers'> {
  readonly self: string;
  readonly status: MemberStatus;
  readonly clients: ClientLoad;
  readonly currentSlots: Pick<CurrentSlots, 'hintsCameMs'>;
}

export class PrimaryRamp {
  readonly #deps: PrimaryRampDependencies;
  readonly #pace: HandOverRamp;
  readonly #next: NextStep;
  #ceded = 0;
  #wanted = 0;

  constructor(deps: PrimaryRampDependencies) {
    this.#deps = deps;
    this.#pace = new HandOverRamp(deps.clock, deps.clients, PORTIONS);
    this.#next = new NextStep(deps.timers, () => this.#step());
  }

  get isMoving(): boolean {
    return this.#next.isDue;
  }

  /** Call it while the node is still passed over. It cedes all portions, and then takes them back. */
  takeOver(): void {
    this.#move(PORTIONS, 0);
  }

  handOver(): void {
    this.#next.cancel();
    if (!this.#deps.clients.isQuiet(this.#deps.clock.monotonicMs())) this.#move(this.#ceded, PORTIONS);
  }

  stop(): void {
    this.#next.stop();
  }

  #move(from: number, to: number): void {
    [this.#ceded, this.#wanted] = [from, to];
    this.#next.cancel();
    this.#step();
  }

  #step(): void {
    const { self, status, currentSlots, clock } = this.#deps;
    const isStopping = this.#wanted === PORTIONS;
    const isCatchingUp = clock.monotonicMs() < currentSlots.hintsCameMs + HINTS_GAP_MS;
    // A node that is slow or lacks data gets no requests anyway, so all portions would arrive when that ends.
    const mayMove = isStopping || !(status.isSlow(self) || status.isKnownToRebuild(self) || isCatchingUp);
    // If requests are late while this node has time to spare, the others need it sooner.
    if (mayMove && this.#ceded !== this.#wanted && this.#pace.take(isStopping, this.#pace.isBusy))
      this.#ceded += isStopping ? 1 : -1;
    status.slow.cede(this.#ceded);
    if (this.#ceded !== this.#wanted) this.#next.after(STEP_MS);
  }
}
