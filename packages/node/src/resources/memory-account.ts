/**
 * The memory that all requests of a node hold together, in all databases.
 *
 *   client ─► arguments ─► forwarded ─► changes ─► replies ─► client
 *             entry node   └─ leader or coordinator ─┘   entry node
 *
 * A request keeps what it has while it waits for its next stage, so stages must not starve each other. Each stage has a
 * share that it may use whatever the others hold. Below that share it admits a request of any size. Above it, a request
 * waits until the total has room. So the account exceeds its limit by at most one share and one request for each stage.
 */
import type { Timers } from '../runtime/runtime.ts';

/**
 * - `buffered`: small commands, and what a connection holds while it waits or is idle. Nothing waits in this stage.
 * - `arguments`: large commands of this node's clients, from their first bytes until their reply.
 * - `forwarded`: large requests that other nodes have sent, until they have run.
 * - `changes`: the changes, messages and replies of transactions, until they are stored and delivered.
 * - `gathered`: the values that an MGET has read so far, from many slots.
 * - `replies`: what this node's clients have yet to read.
 */
export const STAGES = ['buffered', 'arguments', 'forwarded', 'changes', 'gathered', 'replies'] as const;
export type Stage = (typeof STAGES)[number];

/** A request that holds less never waits for the account. The limits on running commands bound all of them together. */
export const SMALL_REQUEST_BYTES = 1024 * 1024;

/** A transaction's bytes are copied about this often after it has run: for the log, the engine and the other nodes. */
const LATER_COPIES = 5;

function byStage<Value>(make: () => Value): Record<Stage, Value> {
  return { buffered: make(), arguments: make(), forwarded: make(), changes: make(), gathered: make(), replies: make() };
}

export class MemoryAccount {
  readonly limitBytes: number;
  /** What each stage may use whatever the others hold. */
  readonly shareBytes: number;
  /** Rises whenever a request has ended its wait. */
  resumed = 0;
  bytes = 0;
  /** The requests that wait for memory. */
  waiting = 0;
  readonly #timers: Pick<Timers, 'defer'>;
  readonly #spareBytes: () => number;
  readonly #held = byStage(() => 0);
  /** In arrival order, each with the bytes that it needs. */
  readonly #queues = byStage(() => new Map<() => void, number>());
  #isResumeDue = false;

  /** `spareBytes` returns how much more memory the process can get. */
  constructor(limitBytes: number, timers: Pick<Timers, 'defer'>, spareBytes: () => number = () => 0) {
    this.limitBytes = limitBytes;
    this.shareBytes = limitBytes / 4;
    this.#timers = timers;
    this.#spareBytes = spareBytes;
  }

  bytesIn(stage: Stage): number {
    return this.#held[stage];
  }

  isAwaited(stage: Stage): boolean {
    return this.#queues[stage].size > 0;
  }

  /** A negative number gives memory back. */
  add(stage: Stage, bytes: number): void {
    this.#held[stage] += bytes;
    this.bytes += bytes;
    if (bytes < 0) this.#resumeSoon();
  }

  fits(stage: Stage, bytes: number): boolean {
    return this.#held[stage] < this.shareBytes || this.bytes + bytes <= this.limitBytes;
  }

  /** Whether a new request may take the bytes now. It does not overtake those that wait. */
  admits(stage: Stage, bytes: number): boolean {
    return !this.isAwaited(stage) && this.fits(stage, bytes);
  }

  /**
   * Whether a transaction may store or send this many bytes. The budget provides for `assuredBytes`. More is allowed
   * while the machine or container has the memory for all copies.
   */
  affords(bytes: number, assuredBytes: number): boolean {
    return bytes <= assuredBytes || LATER_COPIES * bytes <= this.#spareBytes();
  }

  /** Calls `resume` once, in a later event, when the bytes fit. It must add them before it returns. */
  wait(stage: Stage, bytes: number, resume: () => void): void {
    if (!this.#queues[stage].has(resume)) this.waiting++;
    this.#queues[stage].set(resume, bytes);
    this.#resumeSoon();
  }

  forget(stage: Stage, resume: () => void): void {
    if (!this.#queues[stage].delete(resume)) return;
    this.waiting--;
    this.#resumeSoon();
  }

  #resumeSoon(): void {
    if (this.waiting === 0 || this.#isResumeDue) return;
    this.#isResumeDue = true;
    this.#timers.defer(this.#resume);
  }

  /** Later stages go first, because they give memory back sooner. */
  readonly #resume = (): void => {
    this.#isResumeDue = false;
    for (const stage of STAGES.toReversed()) {
      for (const [resume, bytes] of this.#queues[stage]) {
        if (!this.fits(stage, bytes)) break;
        this.#queues[stage].delete(resume);
        this.waiting--;
        this.resumed++;
        resume();
      }
    }
  };
}

/** What one holder has in one stage of the account. */
export class Holding {
  bytes = 0;
  readonly #account: MemoryAccount;
  readonly #stage: Stage;
  #resume: (() => void) | undefined;

  constructor(account: MemoryAccount, stage: Stage) {
    this.#account = account;
    this.#stage = stage;
  }

  get isWaiting(): boolean {
    return this.#resume !== undefined;
  }

  set(bytes: number): void {
    if (bytes !== this.bytes) this.#account.add(this.#stage, bytes - this.bytes);
    this.bytes = bytes;
  }

  /** Waits for its turn, takes the bytes, and calls back. */
  reserve(bytes: number, done: () => void): void {
    this.release();
    this.#resume = () => {
      this.#resume = undefined;
      this.set(bytes);
      done();
    };
    this.#account.wait(this.#stage, bytes, this.#resume);
  }

  /** Gives all back, and ends a wait. */
  release(): void {
    if (this.#resume !== undefined) this.#account.forget(this.#stage, this.#resume);
    this.#resume = undefined;
    this.set(0);
  }
}
