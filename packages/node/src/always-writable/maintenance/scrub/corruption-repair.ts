/**
 * Finds and repairs unreadable data. Any reader that hits corruption reports it to the engine. All tables
 * are also scrubbed periodically, to find corruption in data that nobody reads.
 *
 *   1. The engine finds the keys that cannot be read.
 *   2. The node durably marks its replicas of their slots as missing.
 *   3. The engine rewrites the table without those keys.
 *   4. The node recounts what it holds of those slots.
 *   5. The replicas are rebuilt from other nodes, like any replica that is not in sync.
 *
 * Older data of the lost ranges may reappear. It is merged like any other, and no read sees it before the copy is
 * in sync.
 *
 * If no other node has the data, nothing is repaired. The table stays unchanged, because someone may be able to recover
 * it. The log and this node's health report the corrupt slots for as long as they are corrupt.
 */
import { Buffer } from 'node:buffer';
import { type LostRange, WriteBatch } from '@kvd/lsm';
import { FAMILY, SLOT_MAX, type SlotsOfRun } from '@kvd/replication';
import type { ReplicaParts } from '../../replica/dependencies.ts';
import { ALL_SLOTS, type Recount } from './recount.ts';
import type { Runtime } from '../../../runtime/runtime.ts';
import { corruptHealth, MENDED } from '../../../cluster/replicas/rebuild-progress.ts';
import { NextStep } from '../../../runtime/next-step.ts';
import { PLACE_BYTES } from '../../replica/records/known-address.ts';

/** The first scrub runs soon after the start, because disks are replaced or repaired while the node is down. */
const FIRST_SCRUB_MS = 2000;
const SCRUB_EVERY_MS = 24 * 3600 * 1000;
const TRY_AGAIN_MS = 5000;
/** The longest that a node keeps running after its directory has disappeared. */
const DIRECTORY_LOOK_MS = 1000;
/**
 * Corruption that is repaired at once is still reported for this long, so that a monitor that polls every few seconds
 * learns that a disk is failing.
 */
const REPAIRED_NOTICE_MS = 15_000;

export interface CorruptionRepairDependencies extends Pick<ReplicaParts, 'engine' | 'copies' | 'dots'> {
  readonly counting: Recount;
  readonly runtime: Pick<Runtime, 'timers' | 'log'>;
  /** Whether other nodes hold replicas of this node's data. */
  readonly hasOtherCopies: () => boolean;
  /** Called when the result of `health` has changed, or when replicas are no longer in sync and can be rebuilt. */
  readonly changed: () => void;
  /**
   * Called when the node's own state may be lost. Adds that state to the batch, and calls `done` once any state that is
   * stored outside the batch is durable.
   */
  readonly saveSelf: (batch: WriteBatch, done: (error?: Error) => void) => void;
}

export class CorruptionRepair {
  readonly #deps: CorruptionRepairDependencies;
  /** True if corruption was found since the last repair began. Another repair then follows. */
  #isMoreFound = false;
  /** The unreadable ranges that no other node has. */
  #lost: readonly LostRange[] = [];
  /** The slots that have lost data here since all replicas were last in sync. */
  #healing: readonly SlotsOfRun[] = [];
  #placesFound = 0;
  /** The number of corrupt key ranges that had been found when this node's replicas were last completely rebuilt. */
  #placesHealed = 0;
  #isRepairing = false;
  readonly #nextScrub: NextStep;
  readonly #nextDirectoryCheck: NextStep;
  readonly #nextRepair: NextStep;
  /** Health reports MENDED until this timer fires. */
  readonly #repairedNotice: NextStep;

  constructor(dependencies: CorruptionRepairDependencies) {
    const { timers } = dependencies.runtime;
    this.#deps = dependencies;
    this.#nextScrub = new NextStep(timers, () => this.#scrub());
    this.#nextDirectoryCheck = new NextStep(timers, () => this.#lookAtDirectory());
    this.#nextRepair = new NextStep(timers, () => void this.#repair());
    this.#repairedNotice = new NextStep(timers, dependencies.changed);
  }

  /** Resumes the repair of corruption that was found before the last stop, and starts the periodic checks. */
  start(): void {
    const { engine } = this.#deps;
    engine.events.subscribe((event) => {
      // Check again when the engine drops whole tables. A delete or a flush may have removed data that was beyond
      // repair.
      const isPerhapsGone = event.type === 'excision' && this.#lost.length > 0;
      if (event.type !== 'corruption' && !isPerhapsGone) return;
      this.#isMoreFound = true;
      this.#repairLater();
    });
    if (engine.stats().damagedTables.length > 0) this.#repairLater();
    this.#nextScrub.after(FIRST_SCRUB_MS);
    this.#lookAtDirectory();
  }

  /** Checks that the directory still exists. If not, open files would accept writes that vanish with the process. */
  #lookAtDirectory(): void {
    this.#deps.engine.checkDirectory();
    this.#nextDirectoryCheck.after(DIRECTORY_LOOK_MS);
  }

  stop(): void {
    for (const step of [this.#nextScrub, this.#nextDirectoryCheck, this.#nextRepair]) step.stop();
    this.#repairedNotice.cancel();
  }

  /** The number of corrupt key ranges found since the node started, and how many were rebuilt from other nodes. */
  get counters(): { readonly placesFound: number; readonly placesHealed: number } {
    return { placesFound: this.#placesFound, placesHealed: this.#isAllHealed ? this.#placesFound : this.#placesHealed };
  }

  /**
   * Adds `corruptRanges` to the count of corrupt key ranges. Called after the salvage of a data directory that the
   * engine refused to open. `corruptRanges` is the number of ranges that the salvage left out.
   */
  tookOver(corruptRanges: number): void {
    this.#placesFound += corruptRanges;
  }

  /**
   * Returns the health status that reports corruption. Returns undefined if this node has no permanently corrupt data,
   * and has not repaired any recently.
   */
  health(): string | undefined {
    if (this.#lost.length > 0) return corruptHealth(this.#lost.map(slotsOf));
    return this.#repairedNotice.isDue ? MENDED : undefined;
  }

  /** The slots that had corrupt data and have not been rebuilt from other nodes yet. */
  get healing(): readonly SlotsOfRun[] {
    if (this.#isAllHealed) this.#healing = [];
    return this.#healing;
  }

  get #isAllHealed(): boolean {
    return this.#deps.hasOtherCopies() && this.#deps.copies.progress.missing === 0;
  }

  /** Schedules a repair in its own turn, so that it does not run inside the read that found the corruption. */
  #repairLater(delayMs = 0): void {
    if (!this.#isRepairing && !this.#nextRepair.isDue) this.#nextRepair.after(delayMs);
  }

  /** If other nodes have the data, removes the corrupt ranges. Otherwise only finds out which they are. */
  async #repair(): Promise<void> {
    const { engine, runtime, changed, counting, hasOtherCopies } = this.#deps;
    this.#isMoreFound = false;
    this.#isRepairing = true;
    counting.isHeld = true;
    let isAnyLost = false;
    let isDone = false;
    try {
      if (!hasOtherCopies()) isAnyLost = this.#reportLosses(await engine.lostRanges());
      else {
        await engine.mend((ranges) => {
          isAnyLost ||= ranges.length > 0;
          return this.#note(ranges);
        });
      }
      isDone = true;
    } catch (error) {
      if (!this.#nextRepair.isStopped) runtime.log('error', 'mend-failed', { error: (error as Error).message });
    }
    this.#isRepairing = false;
    counting.isHeld = false;
    if (this.#nextRepair.isStopped) return;
    if (!isDone || this.#isMoreFound) this.#repairLater(isDone ? 0 : TRY_AGAIN_MS);
    if (isAnyLost) changed();
  }

  /** Records and logs the lost ranges. Returns true if they have changed. */
  #reportLosses(ranges: readonly LostRange[]): boolean {
    const before = this.#lost;
    // Look up the known ranges in a set, because one corrupt blob file can produce thousands of single-key ranges.
    const startOf = ({ gte }: LostRange): string => Buffer.from(gte).toString('latin1');
    const known = new Set(before.map(startOf));
    const news = ranges.filter((range) => !known.has(startOf(range)));
    this.#lost = ranges;
    this.#placesFound += news.length;
    for (const range of news)
      this.#log(range, 'no other node has these keys: docs/manual/recovering.md "Corrupted data"');
    return news.length > 0 || ranges.length !== before.length;
  }

  #log(range: LostRange, todo?: string): void {
    const { from: fromSlot, to: toSlot } = slotsOf(range);
    const place = { fromSlot, toSlot, from: nameOf(range.gte), to: nameOf(range.lte) };
    this.#deps.runtime.log('error', 'data-damaged', todo === undefined ? place : { ...place, todo });
  }

  /**
   * Durably marks this node's replicas of the slots in `ranges` as missing. Runs before the corrupt table is removed,
   * so that no later start treats these slots as in sync.
   */
  #note(ranges: readonly LostRange[]): Promise<void> {
    const { copies, counting, dots, engine, saveSelf } = this.#deps;
    const slots = new Set<number>();
    for (const range of ranges) {
      const { from, to } = slotsOf(range);
      for (let slot = from; slot <= to; slot++) slots.add(slot);
      this.#log(range);
    }
    const isSelfLost = slots.delete(SLOT_MAX + 1);
    // Leave out ranges that hold only the node's own state, which belongs to no slot.
    this.#healing = [...this.healing, ...ranges.map(slotsOf).filter(({ from }) => from <= SLOT_MAX)];
    // Mark the replicas as missing now, so that reads avoid them during the commit below. They are marked again after
    // the commit, to discard any comparisons with other replicas that were made in between.
    copies.lost(slots);
    // Recount every slot if the node's own state is corrupt, because the sums of all slots are stored with that state.
    counting.recount(isSelfLost ? ALL_SLOTS : slots);
    // Forget the tenures of these slots. The repair may uncover older tenures, which must never be used again.
    const batch = new WriteBatch().useReserve();
    for (const slot of slots) dots.forget(slot, batch);
    return new Promise((resolve, reject) => {
      const next =
        (go: () => void) =>
        (error?: Error): void =>
          error === undefined ? go() : reject(error);
      const note = next(() =>
        engine.commit(
          batch,
          'sync',
          next(() => {
            if (this.#isAllHealed) this.#placesHealed = this.#placesFound;
            copies.lost(slots, next(resolve));
            this.#placesFound += ranges.length;
            if (ranges.length > 0) this.#reportRepaired();
          }),
        ),
      );
      if (isSelfLost) saveSelf(batch, note);
      else note();
    });
  }

  #reportRepaired(): void {
    this.#repairedNotice.cancel();
    this.#repairedNotice.after(REPAIRED_NOTICE_MS);
  }

  #scrub(): void {
    const { engine, hasOtherCopies } = this.#deps;
    const again = (): void => {
      this.#nextScrub.after(SCRUB_EVERY_MS);
      // Determine the corrupt ranges again, because corruption may have spread in a table that cannot be repaired.
      if (!hasOtherCopies()) this.#repairLater();
    };
    // resources/disk-shares.ts sets the pace of the scrub.
    engine.verify().then(again, again);
  }
}

/** Returns the slot of an engine key, or SLOT_MAX + 1 for the node-local area. */
function slotOfKey(key: Uint8Array): number {
  if (key.length < 2) return 0;
  return Math.min((key[0] as number) * 256 + (key[1] as number), SLOT_MAX + 1);
}

function slotsOf({ gte, lte }: LostRange): SlotsOfRun {
  return { from: slotOfKey(gte), to: slotOfKey(lte) };
}

/** Returns the client's key, or '-' for the node's internal data. The slot prefix is reported separately. */
function nameOf(key: Uint8Array): string {
  if (key[PLACE_BYTES] !== FAMILY.records) return '-';
  return Buffer.from(key.subarray(PLACE_BYTES + 1))
    .toString('latin1')
    .replace(/[^\x20-\x7e]+$/, '')
    .replace(/[^\x20-\x7e]/g, '.');
}
