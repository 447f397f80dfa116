/**
 * Holds answers to writes back while flush and compaction are behind: a delay that grows with the square of the
 * pressure, so that writers slow down long before a bound is met. Only the answer waits; the write is done and visible.
 */
import type { Done } from '../file-system/file-system.ts';
import type { ResolvedOptions } from '../options.ts';
import type { Timers, TimerHandle } from '../runtime/timers.ts';

export interface WritePressure {
  readonly level0Tables: number;
  readonly sealedMemtables: number;
  /** Bytes by which the levels exceed their targets. */
  readonly debtBytes: number;
}

/** Compaction debt, in sizes of level 1, at which the delay begins, and at which it is longest. */
const DEBT_SOFT = 4;
const DEBT_HARD = 32;

/**
 * While a compaction runs, level 0 may hold this many times `level0TablesMax`, and the delay grows until then. If
 * flushes stopped earlier, some writers would get no answer for as long as a large compaction takes.
 */
export const LEVEL0_OVERDRAFT = 4;

/** The delay in ms: 0 without pressure, `writeDelayMaxMs` at a bound, and more where level 0 is beyond its own. */
export function writeDelayMs(options: ResolvedOptions, pressure: WritePressure): number {
  const level0 = share(pressure.level0Tables, level0Soft(options), options.level0TablesMax, LEVEL0_OVERDRAFT);
  const sealed = share(pressure.sealedMemtables, sealedSoft(options.sealedMemtablesMax), options.sealedMemtablesMax);
  const debt = share(pressure.debtBytes, options.level1SizeBytes * DEBT_SOFT, options.level1SizeBytes * DEBT_HARD);
  const worst = Math.max(level0, sealed, debt);
  return worst * worst * options.writeDelayMaxMs;
}

/** 0 while compaction keeps up, and 1 where the delay begins. */
export function compactionBacklog(options: ResolvedOptions, { level0Tables, debtBytes }: WritePressure): number {
  return Math.max(
    share(level0Tables, options.level0CompactionTables, level0Soft(options)),
    share(debtBytes, 0, options.level1SizeBytes * DEBT_SOFT),
  );
}

/** The level-0 tables at which the delay begins. */
function level0Soft({ level0CompactionTables, level0TablesMax }: ResolvedOptions): number {
  return Math.max(level0CompactionTables * 2, level0TablesMax / 4);
}

/**
 * The delay begins at half of the sealed memtables allowed, so that a burst delays nobody. Even the smallest delay
 * makes a writer that awaits each put a thousand times slower.
 */
function sealedSoft(sealedMax: number): number {
  return Math.min(Math.ceil(sealedMax / 2), sealedMax - 1);
}

function share(value: number, soft: number, hard: number, most = 1): number {
  return Math.min(most, Math.max(0, (value - soft) / (hard - soft)));
}

/** Below this the delay is not worth a timer. */
const DELAY_MS_MIN = 0.5;

export class WriteStall {
  readonly #timers: Timers;
  readonly #held = new Map<TimerHandle, readonly Done[]>();
  /** These writers are never held back. */
  readonly exempt: WeakSet<Done> = new WeakSet();
  delayMs = 0;
  /** Answers that were held back since open. */
  delayedAnswers = 0;

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  /** Answers successful writers, now or after the delay. */
  answer(waiting: readonly Done[]): void {
    if (this.delayMs < DELAY_MS_MIN) {
      for (const done of waiting) done();
      return;
    }
    const held = waiting.filter((done) => !this.exempt.has(done));
    if (held.length > 0) this.#hold(held);
    for (const done of waiting) if (this.exempt.has(done)) done();
  }

  #hold(waiting: readonly Done[]): void {
    this.delayedAnswers += waiting.length;
    const handle = this.#timers.setTimer(this.delayMs, () => {
      this.#held.delete(handle);
      for (const done of waiting) done();
    });
    this.#held.set(handle, waiting);
  }

  /** Answers all that are held back. */
  release(): void {
    this.delayMs = 0;
    for (const [handle, waiting] of this.#held) {
      this.#timers.clearTimer(handle);
      for (const done of waiting) done();
    }
    this.#held.clear();
  }
}
