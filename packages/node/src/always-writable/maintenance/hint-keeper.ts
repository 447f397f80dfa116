/**
 * Keeps hints for owners that have not acknowledged a write. If the engine has no space for a hint, it is retried until
 * there is. Without the hint, the owner would wait for anti-entropy, and nobody would know that it lacks the write.
 *
 * When a link breaks, each write of the last seconds may need a hint. Each turn of the event loop stores as many as it
 * has time for.
 *
 * Invariants: a hint is counted as lost only when the node stops, the engine has failed, or WAITING_HINTS_BYTES wait for space already. They
 * go in the order in which they came, so that a small one does not starve the rest.
 */
import type { Scheduler } from '../../resources/scheduler.ts';
import type { Replica } from '../replica/replica.ts';
import { WAITING_HINTS_BYTES } from '../../resources/memory-plan.ts';

/** The delay after the engine had no space. A flush takes about this long. */
const RETRY_MS = 50;
const HINT_OVERHEAD_BYTES = 128;
/** This many finished hints stay in the queue before they are removed together. */
const KEPT_MAX = 1024;
/** The engine's errors that mean "try later": after a memtable is flushed, or when the disk has space again. */
const LATER: ReadonlySet<unknown> = new Set(['LSM_BUSY', 'LSM_NO_SPACE']);

interface Waiting {
  readonly target: string;
  readonly address: Uint8Array;
  readonly record: Uint8Array;
}

export interface HintKeeperDependencies {
  readonly replica: Pick<Replica, 'merges' | 'counters'>;
  readonly scheduler: Pick<Scheduler, 'isSpent' | 'later'>;
  readonly wakeAt: (at: number) => void;
  readonly now: () => number;
  /** A hint for the node is kept, durably. */
  readonly kept: (target: string) => void;
}

export class HintKeeper {
  readonly #deps: HintKeeperDependencies;
  /** The waiting hints, from index `#first` on. */
  #waiting: Waiting[] = [];
  #first = 0;
  #waitingBytes = 0;
  /** The engine has no space until then. */
  #retryAt = Infinity;
  #isNextTurn = false;
  #stopped = false;

  constructor(dependencies: HintKeeperDependencies) {
    this.#deps = dependencies;
  }

  /** Hints that wait for space, or for a later turn. */
  get waiting(): number {
    return this.#waiting.length - this.#first;
  }

  keep(target: string, address: Uint8Array, record: Uint8Array): void {
    const hint = { target, address, record };
    if (!this.#stopped && (this.waiting > 0 || this.#deps.scheduler.isSpent)) this.#wait(hint);
    else this.#try(hint);
  }

  tick(now: number): void {
    if (now < this.#retryAt) return;
    this.#retryAt = Infinity;
    if (!this.#isNextTurn) this.#goOn();
  }

  /** The node stops: hints that still wait for space are lost. */
  stop(): void {
    this.#stopped = true;
    const waiting = this.#waiting.slice(this.#first);
    this.#clear();
    if (this.#retryAt < Infinity) this.#deps.replica.counters.hintsLost += waiting.length;
    else for (const hint of waiting) this.#try(hint);
  }

  #clear(): void {
    this.#waiting = [];
    this.#first = 0;
    this.#waitingBytes = 0;
  }

  /** Stores as many hints as this turn has time for, and at least one. */
  #goOn(): void {
    while (this.waiting > 0 && this.#retryAt === Infinity) {
      const hint = this.#waiting[this.#first++] as Waiting;
      this.#waitingBytes -= bytesOf(hint);
      this.#try(hint);
      if (this.#deps.scheduler.isSpent) break;
    }
    if (this.waiting === 0) return this.#clear();
    if (this.#first >= KEPT_MAX) {
      this.#waiting = this.#waiting.slice(this.#first);
      this.#first = 0;
    }
    if (this.#retryAt === Infinity) this.#goOnLater();
  }

  #goOnLater(): void {
    if (this.#isNextTurn) return;
    this.#isNextTurn = true;
    this.#deps.scheduler.later(() => {
      this.#isNextTurn = false;
      this.#goOn();
    });
  }

  #try(hint: Waiting): void {
    this.#deps.replica.merges.keepHint(hint.target, hint.address, hint.record, (error) => {
      if (error === undefined) this.#deps.kept(hint.target);
      else if (LATER.has((error as { code?: unknown }).code)) this.#tryAgain(hint);
      else this.#deps.replica.counters.hintsLost++;
    });
  }

  #tryAgain(hint: Waiting): void {
    if (!this.#stopped && this.#retryAt === Infinity) {
      this.#retryAt = this.#deps.now() + RETRY_MS;
      this.#deps.wakeAt(this.#retryAt);
    }
    if (this.#waiting[this.#first - 1] !== hint) return this.#wait(hint);
    // It was the first, and still is.
    this.#first--;
    this.#waitingBytes += bytesOf(hint);
  }

  #wait(hint: Waiting): void {
    const bytes = bytesOf(hint);
    // A single hint may exceed the limit, for example with the siblings from both sides of a partition.
    const isOverLimit = this.waiting > 0 && this.#waitingBytes + bytes > WAITING_HINTS_BYTES;
    // There may be room for it in the engine.
    if (isOverLimit && this.#retryAt === Infinity) return this.#try(hint);
    if (this.#stopped || isOverLimit) {
      this.#deps.replica.counters.hintsLost++;
      return;
    }
    this.#waiting.push(hint);
    this.#waitingBytes += bytes;
    if (this.#retryAt === Infinity) this.#goOnLater();
  }
}

function bytesOf({ address, record }: Waiting): number {
  return address.length + record.length + HINT_OVERHEAD_BYTES;
}
