/**
 * Keeps a reserve of the disk for what must always be possible: flushes, compactions, and deletes. While less than the
 * reserve is free, batches that put anything are refused with LSM_NO_SPACE before the log is touched; those that only
 * delete are taken as long as a quarter of it stays free when they are flushed, and essential ones almost to its end. It looks
 * at the disk each second while there are writes or too little room, and writes go on by themselves.
 *
 * A log that meets a full disk is lost for good (health.ts), so it must never come to that. A job in a worker can take
 * megabytes between two looks: it stops by itself where only what is kept from it is left (compaction/job-outputs.ts), and the
 * log writes less than that between two looks. On a small disk a memtable is flushed before it is full, while there is still
 * room for its table.
 */
import { COMPACTION_TABLES } from '../compaction/picking/picker.ts';
import type { EngineLog } from '../engine-log.ts';
import { LsmError } from '../errors.ts';
import type { EventHub } from '../event-hub.ts';
import type { DiskSpace, FileSystem } from '../file-system/file-system.ts';
import { memtableCapacityBytes, type ResolvedOptions } from '../options.ts';
import type { TimerHandle, Timers } from '../runtime/timers.ts';
import type { WriteBatch } from './write-batch.ts';

const LOOK_MS = 1000;
/** At most this share of the disk is kept free, however much a compaction may need. */
const DISK_SHARE = 10;
const LOOK_BYTES_MAX = 8 * 1024 * 1024;
/** Deletes leave this share of the reserve free, their flush included; compactions leave twice as much. */
const KEPT_SHARE = 4;
/** A flush leaves less than deletes do: each delete that was taken must get into a table, or its room never comes back. */
const KEPT_FROM_FLUSHES_SHARE = 5;
/** Not even essential writes may use these last bytes: a log that meets a full disk is lost. */
const LAST_BYTES = 64 * 1024;
/** Puts are taken again once the free room is this many times the limit below which they are refused. */
const ROOM_AGAIN = 1.05;
const SCARCE_RESERVES = 3;
/** The room that an open needs for a log, a MANIFEST and essential writes. At most half the largest reserve. */
const OPEN_BYTES = 4 * LAST_BYTES;

/** False if less is free than an open needs plus `moreBytes`. The engine then opens only for reads (resumption.ts). */
export function hasRoomToOpen({ freeBytes, totalBytes }: DiskSpace, moreBytes = 0): boolean {
  return freeBytes >= Math.min(OPEN_BYTES, totalBytes / DISK_SHARE / 2) + moreBytes;
}

export interface SpaceWatchDependencies {
  readonly fileSystem: FileSystem;
  readonly directory: string;
  readonly timers: Timers;
  readonly options: ResolvedOptions;
  readonly events: EventHub;
  readonly log: EngineLog | undefined;
  /** What is in memory and must fit into tables, in bytes; and the part of it whose flush is due or under way. */
  readonly unflushedBytes: () => number;
  readonly sealedBytes: () => number;
  /** Called when a flush would not leave the reserve free if it came later. */
  readonly onTight: () => void;
  /** Called when there is room again. */
  readonly onRoom: () => void;
}

export class SpaceWatch {
  readonly #dependencies: SpaceWatchDependencies;
  /** As of the last look; infinite where the file system does not tell. */
  freeBytes = Number.POSITIVE_INFINITY;
  reserveBytes = 0;
  /** Written since the last look, and how much may be until the next. */
  #takenBytes = 0;
  #bytesToLook = 0;
  #lookedAtMs = 0;
  /** True while less than the reserve is free. */
  isLow = false;
  /** When a flush was last asked for. */
  #tightMs = Number.NEGATIVE_INFINITY;
  #flushBytes = 0;
  #timer: TimerHandle | undefined;
  #closed = false;

  constructor(dependencies: SpaceWatchDependencies) {
    this.#dependencies = dependencies;
    this.look();
  }

  /** What a compaction must leave free. */
  get keptFromCompactionsBytes(): number {
    return Math.floor((2 * this.reserveBytes) / KEPT_SHARE);
  }

  /** What a flush must leave free. */
  get keptFromFlushesBytes(): number {
    return Math.floor(this.reserveBytes / KEPT_FROM_FLUSHES_SHARE);
  }

  /** Makes puts wait until there is room for a flush of this many bytes. 0: no flush waits for room. */
  waitForFlush(bytes: number): void {
    if (bytes === this.#flushBytes) return;
    this.#flushBytes = bytes;
    this.look();
  }

  /** True when a flush of this many bytes can be expected to succeed. */
  hasRoomForFlush(bytes: number): boolean {
    const space = this.#space();
    return space === undefined || space.freeBytes >= bytes + this.keptFromFlushesBytes;
  }

  /** What a compaction should take at most. It leaves room for puts while it can, and else takes half of the reserve. */
  roomForCompactionBytes(): number {
    const freeBytes = this.#space()?.freeBytes ?? Number.POSITIVE_INFINITY;
    const keptBytes = this.keptFromCompactionsBytes;
    return Math.max((freeBytes - this.reserveBytes) / 2, Math.min(keptBytes, freeBytes - keptBytes));
  }

  /** What a rewrite of blob files may take. It is certain to give that back, so it may use more of the reserve. */
  spaceForSweepBytes(): number {
    return (this.#space()?.freeBytes ?? Number.POSITIVE_INFINITY) - this.reserveBytes / KEPT_SHARE;
  }

  /** True from well before puts are refused. Garbage is then worth more work. */
  get isScarce(): boolean {
    return this.isLow || this.freeBytes < SCARCE_RESERVES * this.reserveBytes;
  }

  /** False when the MANIFEST might meet the end of the disk: the engine would take no more writes. */
  hasRoomForEdit(): boolean {
    const space = this.#space();
    return space === undefined || hasRoomToOpen(space);
  }

  #space(): DiskSpace | undefined {
    const { fileSystem, directory } = this.#dependencies;
    try {
      return fileSystem.space?.(directory);
    } catch {
      // The next write meets the same failure, and reports it.
      return undefined;
    }
  }

  /** Why the batch is not taken; `undefined` when it is. */
  refusal({
    byteLength: bytes,
    isOnlyDeletes,
    isEssential,
  }: Partial<WriteBatch> & { readonly byteLength: number }): LsmError | undefined {
    this.#takenBytes += bytes;
    if (this.#takenBytes > this.#bytesToLook || this.#isStale()) this.look();
    const free = this.freeBytes - bytes;
    const isRoom = !this.isLow && free >= this.reserveBytes;
    if (isRoom && free >= this.reserveBytes + this.#dependencies.sealedBytes()) return undefined;
    const freeForFlush = isOnlyDeletes ? free - this.reserveBytes / KEPT_SHARE : -1;
    if (freeForFlush >= 0 && freeForFlush >= this.#dependencies.unflushedBytes()) return undefined;
    if (isEssential && free >= LAST_BYTES) return undefined;
    if (isRoom || freeForFlush >= 0)
      return new LsmError('LSM_BUSY', 'a flush needs the remaining disk space; try again later');
    const what = `${this.freeBytes} bytes are free, ${this.reserveBytes} are kept for compactions and deletes`;
    const why = this.#dependencies.fileSystem.whyFull ?? `the disk is nearly full: ${what}`;
    return new LsmError('LSM_NO_SPACE', `${why}; nothing was written`);
  }

  look(): void {
    this.#takenBytes = 0;
    this.#lookedAtMs = this.#dependencies.timers.monotonicMs();
    const space = this.#space();
    if (space === undefined) {
      this.#bytesToLook = Number.POSITIVE_INFINITY;
      return;
    }
    this.freeBytes = space.freeBytes;
    this.reserveBytes = Math.min(this.#reserve(), Math.floor(space.totalBytes / DISK_SHARE));
    const spare = Math.max(0, space.freeBytes - this.reserveBytes);
    this.#bytesToLook = Math.min(LOOK_BYTES_MAX, spare / 2, this.reserveBytes / KEPT_SHARE / 2);
    const neededBytes = this.#flushBytes === 0 ? 0 : this.#flushBytes + this.keptFromFlushesBytes;
    const limit = Math.max(this.reserveBytes, neededBytes);
    // Without the margin, the state would flip with every few writes near the limit.
    this.#setLow(space.freeBytes < (this.isLow ? limit * ROOM_AGAIN : limit));
    // Deletes give their room back only once they are in a table; each table of them takes some, too.
    const isDue = !this.isLow || this.#lookedAtMs - this.#tightMs >= LOOK_MS;
    // Within the margin there is spare room, but only a flush can end the shortage.
    if (!isDue || (this.isLow ? 0 : spare) >= this.#dependencies.unflushedBytes()) return;
    this.#tightMs = this.#lookedAtMs;
    this.#dependencies.onTight();
  }

  /** Whether the last check of the disk is too old to trust. Other programs fill the disk too. */
  #isStale(): boolean {
    return this.#dependencies.timers.monotonicMs() - this.#lookedAtMs >= LOOK_MS;
  }

  close(): void {
    this.#closed = true;
    if (this.#timer !== undefined) this.#dependencies.timers.clearTimer(this.#timer);
    this.#timer = undefined;
  }

  #reserve(): number {
    const { options } = this.#dependencies;
    const { spaceReserveBytes, sealedMemtablesMax, tableSizeBytes } = options;
    if (spaceReserveBytes > 0) return spaceReserveBytes;
    return memtableCapacityBytes(options) * (sealedMemtablesMax + 1) + tableSizeBytes * COMPACTION_TABLES;
  }

  #setLow(isLow: boolean): void {
    if (isLow) this.#lookLater();
    if (isLow === this.isLow) return;
    this.isLow = isLow;
    const freeBytes = this.freeBytes;
    // Deferred: a write may have caused this check, and a listener must not write before that write is made.
    this.#dependencies.timers.defer(() => this.#tell(isLow, freeBytes));
  }

  #tell(isLow: boolean, freeBytes: number): void {
    const { events, log, directory, onRoom } = this.#dependencies;
    events.emit({ type: 'space', isLow, freeBytes });
    if (isLow) log?.(`${directory}: the disk is nearly full, ${freeBytes} bytes are free: no puts`, 'error');
    else log?.(`${directory}: space is available again, ${freeBytes} bytes`, 'warning');
    if (!isLow) onRoom();
  }

  #lookLater(): void {
    if (this.#timer !== undefined || this.#closed) return;
    this.#timer = this.#dependencies.timers.setTimer(LOOK_MS, () => {
      this.#timer = undefined;
      if (!this.#closed) this.look();
    });
  }
}
