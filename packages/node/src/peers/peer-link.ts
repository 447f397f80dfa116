/**
 * This node's own connection to one peer. It redials for ever, with exponential backoff up to a bound. Jitter keeps the
 * nodes of a cluster from all dialling a returned peer at the same instant.
 */
import type { Random, Timers } from '../runtime/runtime.ts';
import type { PeerConnection } from './peer-connection.ts';
import { NextStep } from '../runtime/next-step.ts';

/** The wait before the first new attempt. Each further one waits twice as long, up to the maximum. */
const RECONNECT_MIN_MS = 50;
export const RECONNECT_MAX_MS = 500;

export interface PeerLinkDependencies {
  readonly timers: Timers;
  readonly random: Random;
  /** Begins a connection to the peer; its end is reported by `lost`. */
  readonly dial: (link: PeerLink) => PeerConnection;
}

export class PeerLink {
  readonly id: string;
  /** Why the last attempt was refused, by either side; `undefined` once one has succeeded. */
  refusal: string | undefined;
  readonly #dependencies: PeerLinkDependencies;
  readonly #nextDial: NextStep;
  #connection: PeerConnection | undefined;
  /** The number of attempts that have ended since the last good connection. */
  attempts = 0;

  constructor(id: string, dependencies: PeerLinkDependencies) {
    this.id = id;
    this.#dependencies = dependencies;
    this.#nextDial = new NextStep(dependencies.timers, () => this.dial());
  }

  /** The connection that can be sent on now. */
  get open(): PeerConnection | undefined {
    return this.#connection?.isOpen ? this.#connection : undefined;
  }

  /** An attempt has ended without a connection, or one was lost: the peer may not be there at all. */
  get hasFailed(): boolean {
    return this.attempts > 0;
  }

  /** Dials, unless it does or has done so already. A wait is cut short: the peer has given a sign of life. */
  dial(): void {
    if (this.#nextDial.isStopped || this.#connection) return;
    this.#nextDial.cancel();
    this.#connection = this.#dependencies.dial(this);
  }

  /** Gives up an attempt that has not succeeded yet, and begins another at once. */
  redial(): void {
    if (this.open !== undefined) return;
    this.#connection?.close({ kind: 'replaced' });
    this.attempts = 0;
    this.dial();
  }

  /** The connection is no longer of use. `livedMs`: how long it was open, 0 if never. */
  lost(connection: PeerConnection, livedMs: number): void {
    if (this.#connection !== connection) return;
    this.#connection = undefined;
    // A peer that accepts and breaks at once is not called in a tight loop.
    if (livedMs >= RECONNECT_MAX_MS) this.attempts = 0;
    if (!this.#nextDial.isStopped) this.#dialLater();
  }

  /** Ends the link and its connection. */
  stop(): void {
    this.#nextDial.stop();
    this.#connection?.finish();
  }

  #dialLater(): void {
    const waitMs = Math.min(RECONNECT_MAX_MS, RECONNECT_MIN_MS * 2 ** Math.min(this.attempts++, 16));
    const spread = 0.5 + this.#dependencies.random.uint32() / 0x200000000;
    this.#nextDial.after(waitMs * spread);
  }
}
