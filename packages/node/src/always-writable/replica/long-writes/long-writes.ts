/**
 * An atomic write of many records runs in steps. It holds its slot, not the node.
 *
 *   coordinator: run the commands ─┐
 *                                  ├─► log the bundle as one value ─► store its records ─► delete that value
 *   other owner: check the bundle ─┘
 *
 * Invariants:
 * - One long write runs at a time. Requests for its slot wait, in order, from when it is queued until it ends.
 * - Background work pauses while it runs, so that no job sees or changes a part of it.
 * - Once the bundle is logged, the write happens. After a crash or a refused batch, it is replayed (unapplied-bundles.ts).
 */
import { type Durability, type Engine, WriteBatch } from '@kvd/lsm';
import { backlogOf } from '@kvd/lsm/internal';
import { newestTimeOf, type ReplicaItem, type SlotsOfRun, slotOfAddress } from '@kvd/replication';
import { decodeOutline } from '@kvd/replication/internal';
import { FLUSH, type Job, Lane, LongWork } from '../../../database/executor/long-work.ts';
import { LONG_WORK_MS } from '../../../peers/peer-health.ts';
import { NextStep } from '../../../runtime/next-step.ts';
import type { ReplicaDependencies } from '../dependencies.ts';
import { isCurrent } from '../records/known-address.ts';
import type { RecordStore } from '../records/record-store.ts';
import { unappliedBundles, unappliedKey } from './unapplied-bundles.ts';

/** A larger bundle is stored at once, because the memory plan has no room for another copy of it. */
const LOGGED_BYTES_MAX = 16 * 1024 * 1024;
const REPLAY_AFTER_MS = 1000;
/** A write goes on after it has waited this long for flushes, because a flush may fail for long. */
const FLUSH_WAIT_MS_MAX = 10_000;

/** The records of a logged bundle, and how to store each. */
export interface Application<Item extends ReplicaItem = ReplicaItem> {
  readonly address: Uint8Array;
  readonly items: readonly Item[];
  put(batch: WriteBatch, item: Item): void;
}

export class LongWrites {
  /** False while any slot is held. */
  isIdle = true;
  /** The slot of the write that is running. */
  runningSlot: number | undefined;
  /** While records are stored: when their write took effect. What they replace has not expired since. */
  effectiveMs: number | undefined;
  /** Stores a record whose stored state is unknown. */
  readonly mergeRecord: Application['put'];
  readonly #deps: ReplicaDependencies;
  readonly #store: RecordStore;
  readonly #work = new LongWork(() => this.#later());
  readonly #lane = new Lane(this.#work, 1);
  /** By held slot, the requests that wait for it. The slots are in the order of their writes. */
  readonly #held = new Map<number, (() => void)[]>();
  readonly #replayLater: NextStep;
  #isTurnDue = false;
  #announcedMs = 0;
  /** How long the running write has waited for flushes. */
  #flushWaitMs = 0;

  constructor(dependencies: ReplicaDependencies, store: RecordStore, mergeRecord: Application['put']) {
    this.#deps = dependencies;
    this.#store = store;
    this.mergeRecord = mergeRecord;
    this.#replayLater = new NextStep(dependencies.timers, () => this.replay());
  }

  /** The long writes that run or wait. */
  get count(): number {
    return this.#held.size;
  }

  holds(slot: number): boolean {
    return this.#held.has(slot);
  }

  /** Of the held slots in these runs, the one whose write ends last. */
  lastHeldIn(runs: readonly SlotsOfRun[]): number | undefined {
    return [...this.#held.keys()].findLast((slot) => runs.some(({ from, to }) => from <= slot && slot <= to));
  }

  /** The slot must be held. Another long write may hold it again by the time that `resume` is called. */
  wait(slot: number, resume: () => void): void {
    this.#held.get(slot)?.push(resume);
  }

  /** The slot must not be held. The job must not throw. */
  start(slot: number, job: Job): void {
    this.#held.set(slot, []);
    if (this.isIdle) this.#announcedMs = this.#deps.clock.monotonicMs();
    this.isIdle = false;
    this.#lane.start(this.#holding(slot, job));
    this.#later();
  }

  /** Otherwise the records are stored at once. A nearly full disk takes deletes, but would refuse their bundle. */
  mayLog(bundleBytes: number): boolean {
    const isDiskWell = this.#store.partialSlots.size === 0 && !this.#deps.engine.stats().space.isLow;
    return isDiskWell && bundleBytes <= LOGGED_BYTES_MAX;
  }

  /** Finishes the bundles that are logged, but not completely stored. Call it before the first request. */
  replay(): void {
    const { engine, generations, unreadable, probe, stable } = this.#deps;
    const { partialSlots } = this.#store;
    const interrupted = new Set(partialSlots.keys());
    if ([...interrupted].some((slot) => this.holds(slot))) return this.#replayLater.after(REPLAY_AFTER_MS);
    partialSlots.clear();
    try {
      for (const { address, items: logged } of unappliedBundles(engine)) {
        const slot = slotOfAddress(address);
        if (!isCurrent(address, generations) || this.holds(slot)) continue;
        probe('long-write-replayed');
        // Corruption may bring an old bundle back. Its values may have been deleted, and the deletes forgotten.
        const isRecent = logged.some(({ record }) => newestTimeOf(decodeOutline(record)) >= stable());
        const items = isRecent || interrupted.has(slot) ? logged : [];
        this.start(
          slot,
          this.apply({ address, items, put: this.mergeRecord }, 'memory', () => {}),
        );
      }
    } catch (error) {
      unreadable(error);
    }
  }

  /** Stores the records of a logged bundle. `done` is called when they are durable, or some of them will not be soon. */
  *apply<Item extends ReplicaItem>(
    { address, items, put }: Application<Item>,
    durability: Durability,
    done: (error?: Error) => void,
  ): Job {
    const { engine, keeper, generations, longWriteSizes: sizes } = this.#deps;
    const [slot, batch] = [slotOfAddress(address), new WriteBatch()];
    const loggedMs = this.#deps.clock.wallMs();
    let failure: Error | undefined;
    const store = (some: readonly Item[]): Error | undefined => {
      try {
        keeper.together(batch.clear().useReserve(), () => {
          for (const item of some) put(batch, item);
        });
      } catch (error) {
        // The repair of corruption takes over an unreadable record. Its neighbours are still stored.
        failure ??= error as Error;
        this.#store.undo(slot);
        return some.length === 1 ? undefined : some.map((item) => store([item])).find(Boolean);
      }
      return commitNow(engine, batch);
    };
    for (let at = 0; at < items.length; at += sizes.items) {
      yield;
      // After a flush, the bundle stays for the kept copy. It is dropped with its generation. Only request keys remain.
      if (!isCurrent(address, generations)) {
        const refusal = store(items.slice(at).filter((item) => isCurrent(item.address, generations)));
        if (refusal !== undefined) this.#store.undo(slot);
        return engine.commit(batch.clear(), durability, done);
      }
      this.effectiveMs = loggedMs;
      const refusal = store(items.slice(at, at + sizes.items));
      this.effectiveMs = undefined;
      if (refusal === undefined) continue;
      this.#store.undo(slot);
      this.#store.partialSlots.set(slot, refusal);
      this.#replayLater.after(REPLAY_AFTER_MS);
      return done(refusal);
    }
    this.#deps.probe('long-write');
    batch.clear().useReserve().waitForRoom().delete(unappliedKey(address));
    engine.commit(batch, durability, (error) => done(error ?? failure));
  }

  stop(): void {
    this.#replayLater.stop();
    this.#work.stop();
  }

  #later(): void {
    if (!this.#isTurnDue) this.#deps.scheduler.laterBriefly(this.#turn);
    this.#isTurnDue = true;
  }

  /** Runs some steps of the first write. */
  readonly #turn = (): void => {
    const [work, { engine, scheduler, timers, clock, announceLongWork, longWriteSizes: sizes }] = [
      this.#work,
      this.#deps,
    ];
    this.#isTurnDue = false;
    if (!work.poll()) return;
    [this.runningSlot] = this.#held.keys();
    scheduler.pauseBackground();
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#announcedMs >= LONG_WORK_MS) {
      this.#announcedMs = nowMs;
      announceLongWork();
    }
    if (this.#flushWaitMs < FLUSH_WAIT_MS_MAX && backlogOf(engine).flush > FLUSH.backlogMax) {
      this.#flushWaitMs += FLUSH.pollMs;
      this.#isTurnDue = true;
      return void timers.set(FLUSH.pollMs, () => scheduler.laterBriefly(this.#turn));
    }
    let steps = 0;
    do work.runNext();
    while (++steps < sizes.stepsPerTurn && this.runningSlot !== undefined && work.isReady && !scheduler.isSpent);
    if (work.isReady) this.#later();
  };

  /** The job begins in a later turn. Its slot is released after it. */
  *#holding(slot: number, job: Job): Job {
    yield;
    yield* job;
    const waiting = this.#held.get(slot) ?? [];
    this.#held.delete(slot);
    this.runningSlot = undefined;
    this.#flushWaitMs = 0;
    for (const resume of waiting) resume();
    this.#deps.scheduler.resumeBackground();
    this.isIdle = this.#held.size === 0;
  }
}

/** Returns the engine's refusal, which comes within the call or not at all. */
export function commitNow(engine: Engine, batch: WriteBatch): Error | undefined {
  let refusal: Error | undefined;
  engine.commit(batch, 'memory', (error) => void (refusal = error));
  return refusal;
}
